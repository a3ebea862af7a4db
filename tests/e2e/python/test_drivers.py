"""What the shared scenarios leave out, with every driver."""

import asyncio
import contextlib
import sqlite3
import threading
import weakref

import assent
import assent.testing
import pytest
import wrapt
from banks import BANK_A, BANK_M, ISOLATION, MOVED, UNCHANGED
from drivers import DRIVERS, done, entered
from scene import CREDIT, DEBIT, LOCK_OTHER, MARIADB, READ, Scene, port_of, with_drivers


class Forwarder:
    """A proxy in plain Python, which claims its target's class."""

    def __init__(self, target):
        vars(self)["target"] = target

    def __getattribute__(self, name):
        return super().__getattribute__(name) if name == "__dict__" else getattr(vars(self)["target"], name)

    def __setattr__(self, name, value):
        setattr(vars(self)["target"], name, value)


@with_drivers()
async def test_commits_and_rolls_back_together_with_postgresql(s):
    with pytest.raises(KeyError):
        async with s.transaction() as t:
            await s.move(t)
            raise KeyError
    with pytest.raises(assent.RolledBack) as refusal:
        async with s.transaction() as t:
            await s.move(t)
            await s.partner.sql(s.other, "INSERT INTO once VALUES (1), (1)")
    assert (refusal.value.resource, refusal.value.sqlstate) == ("bank_b", "23505")
    await s.assert_moves()


@pytest.mark.parametrize("proxy", [wrapt.ObjectProxy, weakref.proxy, Forwarder], ids=["wrapt", "weak", "plain"])
@with_drivers()
async def test_connection_behind_a_proxy(s, proxy):
    with pytest.raises(assent.UsageError, match="enlisted already"):
        async with s.transaction() as t:
            await s.move(t, proxy(s.conn))
            await done(t.enlist("again", s.conn))
    await s.assert_moves(proxy(s.conn))


@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
@with_drivers()
async def test_enlisting_again_does_nothing(s, package):
    async with entered(s.driver.make_client(package)) as client, entered(client.transaction()) as t:
        await s.move(t)
        await s.move(t)
    assert s.balances() == [980, 1020]


@with_drivers()
async def test_the_sessions_settings_stay_as_they_were(s):
    async def read():
        settings = await s.sql(query)
        if s.driver.name != "asyncpg":
            await done(s.conn.rollback())
        return settings

    query = (f"SELECT concat_ws(' ', @@autocommit, {ISOLATION}, @@sql_mode, @@wait_timeout, DATABASE())"
             if s.driver.is_mariadb else "SELECT string_agg(name || setting || source, ' ') FROM pg_settings")
    before = await read()
    await s.assert_moves()
    assert await read() == before


@with_drivers("asyncpg", *MARIADB)
async def test_snapshot_does_not_see_later_commits(s):
    reader, other_reader = await s.connect(), await s.connect_other()
    async with entered(s.client.snapshot({s.resource: reader, "bank_b": other_reader})):
        await s.assert_moves()
        assert [await s.sql(READ, reader), await s.partner.sql(other_reader, READ)] == UNCHANGED
        with pytest.raises(s.driver.errors, match="(?i)read.only"):
            await s.sql(DEBIT, reader)
    assert await s.sql(READ, reader) == MOVED[0]


@with_drivers("asyncpg", *MARIADB)
async def test_refuses_a_closed_connection(s):
    conn = await s.driver.connect(port_of(s.bank))
    await s.driver.close(conn)
    async with s.transaction() as t:
        with pytest.raises(assent.UsageError, match="closed"):
            await s.enlist(t, conn)
        await s.move(t)
    assert s.balances() == MOVED


@with_drivers("asyncpg", *MARIADB)
async def test_refuses_a_connection_in_a_transaction_and_keeps_its_work(s):
    await s.sql("BEGIN")
    await s.sql(DEBIT)
    # Only the server can tell for mysqlclient.
    with pytest.raises(assent.StatementError if s.driver.name == "mysqlclient" else assent.UsageError,
                       match="in a transaction"):
        async with s.transaction() as t:
            await s.enlist(t)
    with pytest.raises(assent.UsageError, match="in a transaction"):
        async with entered(s.client.snapshot({s.resource: s.conn})):
            pass
    assert await s.sql(READ) == 990
    await s.sql("ROLLBACK")
    await s.assert_moves()


@with_drivers()
async def test_lost_connection_rolls_back_and_can_still_be_closed(s):
    """The scene closes it afterwards, as a program's clean-up would."""
    with pytest.raises(assent.RolledBack) as loss:
        async with s.transaction() as t:
            await s.move(t)
            await s.kill()
    assert (loss.value.resource, loss.value.retryable, s.balances()) == (s.resource, True, UNCHANGED)


@with_drivers("psycopg_async", "asyncpg", *MARIADB)
async def test_victim_of_a_deadlock(s):
    async def cross(s, is_younger):
        """The younger transaction is the victim. It waits in the driver under test."""
        steps = [lambda: s.sql(DEBIT), lambda: s.partner.sql(s.other, CREDIT)]
        if is_younger:
            meeting.wait()
        async with s.transaction() as t:
            await s.enlist(t)
            await done(t.enlist("bank_b", s.other))
            await steps[is_younger]()
            for _ in range(1 if is_younger else 2):
                meeting.wait()
            await steps[not is_younger]()

    meeting = threading.Barrier(2, timeout=60)
    plays = [Scene.play(s.driver.name, cross, is_younger=is_younger) for is_younger in (False, True)]
    results = await asyncio.gather(*(asyncio.to_thread(asyncio.run, p) for p in plays), return_exceptions=True)
    [error] = filter(None, results)
    assert isinstance(error, assent.Deadlock) and error.retryable
    assert isinstance(error.__cause__, s.driver.errors)
    assert s.balances() == MOVED


@with_drivers("psycopg", "psycopg_async")
async def test_wrong_kind_of_connection(s):
    unfit = DRIVERS["pymysql" if s.driver.is_async else "asyncpg"]
    conn = await unfit.connect(port_of(BANK_M if unfit.is_mariadb else BANK_A))
    async with s.transaction() as t:
        with pytest.raises(TypeError, match="would block" if s.driver.is_async else "Use assent.AsyncClient"):
            await s.enlist(t, conn)
        with contextlib.closing(sqlite3.connect(":memory:")) as unknown, pytest.raises(TypeError) as refusal:
            await s.enlist(t, unknown)
        await done(t.rollback())
    await unfit.close(conn)
    for word in "sqlite3.Connection", "psycopg 3", "psycopg2", "asyncpg", "PyMySQL", "mysqlclient", "aiomysql":
        assert word in str(refusal.value)


@with_drivers("asyncpg", "aiomysql")
async def test_statement_of_another_task_at_the_commit(s):
    blocker = await s.connect()
    await s.sql("BEGIN", blocker)
    await s.sql(LOCK_OTHER, blocker)
    with pytest.raises(assent.RolledBack, match="busy at the commit"):
        async with s.transaction() as t:
            await s.move(t)
            straggler = asyncio.create_task(s.sql(LOCK_OTHER))
            await s.await_lock_wait()
    with pytest.raises(s.driver.errors):
        await straggler
    await s.sql("ROLLBACK", blocker)
    assert s.balances() == UNCHANGED
