"""What must work on macOS and Windows. test_foreign_systems.py runs it without conftest.py and libtx."""

import asyncio
import importlib
import pkgutil

import assent
import assent.testing
import pytest
from assent import AsyncClient, Client
from banks import BANK_M, BANKS, MOVED, UNCHANGED, admin, sql
from joining import FAIL_TEMPORARILY
from scene import DEBIT, LOCK_OTHER, Scene, port_of, with_drivers
from test_django_testing import site, test_on_real_databases  # noqa: F401
from test_gate import outlast_the_timeout
from test_sqlalchemy_testing import (engines, test_commits_and_planned_failures,  # noqa: F401
                                     test_the_rollback_fixture_in_asyncio)
from test_testing import (each, lite, test_every_driver, test_locks, test_sqlite,  # noqa: F401
                          test_tasks_commit_and_exclude_each_other,
                          test_threads_deadlock_on_locks_and_one_goes_on)


@pytest.fixture(autouse=True)
def package(monkeypatch):
    for name in "Client", "AsyncClient":  # for Scene
        monkeypatch.setattr(assent, name, getattr(assent.testing, name))
    yield assent.testing
    for bank in *BANKS, BANK_M:
        sql(admin(bank), "UPDATE accounts SET balance = 1000 WHERE balance <> 1000")


def test_every_module_can_be_imported():
    for module in pkgutil.walk_packages(assent.__path__, "assent."):
        importlib.import_module(module.name)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_the_real_client_names_the_remedy(kind):
    with pytest.raises(assent.LibraryError, match="only on Linux.*container.*assent.testing"):
        kind()


@with_drivers("psycopg2")
async def test_the_timeout_frees_the_rows(s):
    await outlast_the_timeout(s, assent.testing)


@with_drivers("psycopg_async")
async def test_a_temporary_error_is_retried(s):
    @assent.retry
    async def transfer():
        async with s.transaction() as t:
            await s.move(t)
            await s.sql(statements.pop(0))

    statements = [FAIL_TEMPORARILY, "SELECT 1"]
    await transfer()
    assert s.balances() == MOVED


@with_drivers("psycopg_async")
async def test_a_running_statement_is_cancelled(s):
    await s.sql(LOCK_OTHER, await s.connect())
    with pytest.raises(assent.RolledBack):
        async with s.transaction() as t:
            await s.move(t)
            running = asyncio.create_task(s.sql(LOCK_OTHER))
            await s.await_lock_wait()
    with pytest.raises(s.driver.errors):
        await running
    assert s.balances() == UNCHANGED


@pytest.mark.parametrize("name", ["asyncpg", "aiomysql"])
def test_the_default_loop_of_windows_cannot_watch_sockets(name):
    """psycopg refuses that loop itself."""
    async def commit():
        asyncio.get_running_loop().add_reader = None
        s = Scene(name, None)
        conn = await s.driver.connect(port_of(s.bank))
        async with assent.testing.AsyncClient().transaction() as t:
            await t.lock("job")
            await s.enlist(t, conn)
            await s.sql(DEBIT, conn)
        await s.driver.close(conn)
        assert s.balances() == [990, 1000]

    asyncio.run(commit())
