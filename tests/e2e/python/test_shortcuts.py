"""The ways in which the links save round trips, and what makes them take the long way."""

import asyncio
import contextlib
import inspect
import re
from unittest import mock

import assent
import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pytest
from assent._drivers import AsyncpgLink, Psycopg2Link
from assent._native.libtx import libtx
from banks import (BANK_A, BANK_B, BANK_M, MOVED, UNCHANGED, admin, assert_usable, balances, count_prepared,
                   kill_session, move, sql, wait_until)
from engines import open_banks, transfer
from scene import CREDIT, DEBIT, LOCK_OTHER, with_drivers
from test_asyncpg import blocking_other


@pytest.mark.parametrize("driver", [psycopg2])
@pytest.mark.parametrize("way", ["plain", "autocommit", "with", "modes"])
@pytest.mark.parametrize("is_driven", [False, True])
def test_psycopg2_leaves_its_transaction_with_the_vote(client, a, b, monkeypatch, is_driven, way):
    monkeypatch.setattr(Psycopg2Link, "can_be_driven", lambda _: is_driven)
    b.autocommit = way == "autocommit"
    if way == "modes":
        b.isolation_level = "SERIALIZABLE"
    with b if way == "with" else contextlib.nullcontext(), client.transaction() as t:
        move(t, a, b)
    last = sql(admin(BANK_B), "SELECT query FROM pg_stat_activity WHERE pid = %s", b.info.backend_pid)
    assert last.startswith("ROLLBACK" if way in ("with", "modes") and not is_driven else "COMMIT PREPARED")
    assert (balances(), b.autocommit) == (MOVED, way == "autocommit")
    b.autocommit = False
    with b:
        assert_usable(b)


@pytest.mark.parametrize("driver", [psycopg2])
@pytest.mark.parametrize("is_driven", [False, True])
def test_psycopg2_cleans_up_if_no_wait_follows_the_votes(a, b, monkeypatch, is_driven):
    monkeypatch.setattr(Psycopg2Link, "can_be_driven", lambda _: is_driven)
    with assent.Client(parallel_commit=True) as client:
        for _ in range(3):
            with client.transaction() as t:
                move(t, a, b)
            last = sql(admin(BANK_B), "SELECT query FROM pg_stat_activity WHERE pid = %s", b.info.backend_pid)
            assert last.startswith("COMMIT PREPARED")
    assert balances() == [970, 1030]
    assert_usable(b)


@pytest.mark.parametrize("driver", [psycopg2])
def test_psycopg2_adds_no_begin_after_it_has_left_early(client, a, b, monkeypatch):
    """libtx drives the vote, but leaves the commit to the driver, because the encoding has changed."""
    monkeypatch.setattr(Psycopg2Link, "can_be_driven", lambda _: True)
    b.isolation_level = "SERIALIZABLE"
    b.set_client_encoding("LATIN1")
    with client.transaction() as t:
        move(t, a, b)
        sql(b, "SET LOCAL client_encoding = UTF8")
    log = sql(admin(BANK_B), "SELECT pg_read_file('/proc/self/fd/2', -2000, 2000)")
    assert not re.search(rf"\[{b.info.backend_pid}\] .*cannot run inside", log)
    assert balances() == MOVED
    assert_usable(b)


@pytest.mark.parametrize("is_noticed", [True, False])
@with_drivers("psycopg", "psycopg_async")
async def test_a_dead_connection_of_psycopg_can_be_replaced(s, monkeypatch, is_noticed):
    kill_session(BANK_A, s.conn.info.backend_pid)
    if not is_noticed:  # as if the network had dropped it
        monkeypatch.setattr("assent._drivers.psycopg.is_quiet", lambda _: True)
    async with s.transaction() as t:
        with pytest.raises(psycopg.OperationalError):
            await s.enlist(t)
        await s.move(t, await s.connect())
    assert (s.conn.broken, s.balances()) == (True, MOVED)


@pytest.mark.parametrize("driver", [psycopg2])
def test_the_next_vote_does_not_wait_for_that_of_mysqlclient(client, b, meddler):
    def release():
        wait_until(lambda: count_prepared(BANK_B))
        sql(admin(BANK_M), "UNLOCK TABLES")

    with contextlib.closing(MySQLdb.connect(**BANK_M)) as m, client.transaction() as t:
        for resource, conn, statement in ("bank_m", m, DEBIT), ("bank_b", b, CREDIT):
            t.enlist(resource, conn)
            sql(conn, statement)
        sql(admin(BANK_M), "FLUSH TABLES WITH READ LOCK")
        meddler.after_postgresqls_vote(release)
    assert balances(banks=(BANK_M, BANK_B)) == MOVED


@with_drivers("asyncpg")
async def test_asyncpg_needs_no_probe_on_a_known_connection(s, monkeypatch):
    async with s.transaction() as t:
        await s.enlist(t)
    monkeypatch.delattr(AsyncpgLink, "_probe")
    await s.assert_moves()
    last = sql(admin(s.bank), "SELECT query FROM pg_stat_activity WHERE pid = %s", s.conn.get_server_pid())
    assert last.startswith("COMMIT PREPARED")


@with_drivers("asyncpg")
async def test_a_known_connection_of_asyncpg_is_busy(s):
    async with s.transaction() as t:
        await s.enlist(t)
    async with blocking_other(s), s.transaction() as t:
        statement = asyncio.create_task((await s.conn.prepare(LOCK_OTHER)).fetchval())
        await s.await_lock_wait()
        with pytest.raises(assent.UsageError, match="busy"):
            await s.enlist(t)
        await t.rollback()
    assert await statement == 1000
    with pytest.raises(assent.RolledBack, match="busy at the commit"):
        async with blocking_other(s), s.transaction() as t:
            await s.move(t)
            statement = asyncio.create_task((await s.conn.cursor(LOCK_OTHER)).fetchrow())
            await s.await_lock_wait()
    await asyncio.gather(statement, return_exceptions=True)
    assert s.balances() == UNCHANGED


@with_drivers("asyncpg")
async def test_a_class_that_hides_asyncpgs_begin(s):
    class Connection(asyncpg.Connection):
        execute = inspect.unwrap(asyncpg.Connection.execute)

    conn = await s.connect(connection_class=Connection, command_timeout=120)
    async with s.client.snapshot({"bank_a": conn}):
        pass
    await s.assert_moves(conn)
    assert not conn.is_in_transaction()


@pytest.fixture
def note_write():
    with mock.patch.object(libtx(), "tx_conn_note_write", wraps=libtx().tx_conn_note_write) as spy:
        yield spy


@pytest.mark.parametrize("method", ["fetch", "fetchrow", "fetchval"])
@with_drivers("asyncpg")
async def test_asyncpgs_returned_rows_show_a_write(s, note_write, method):
    cases = {f"{DEBIT} RETURNING 0": 1, f"{DEBIT} AND false RETURNING 0": 0, LOCK_OTHER: 0}
    for statement, writes in cases.items():
        prepared = await s.conn.prepare(statement)
        for target, arguments in (s.conn, [statement]), (prepared, []):
            note_write.reset_mock()
            async with s.transaction() as t:
                await s.enlist(t)
                await getattr(target, method)(*arguments)
            assert note_write.call_count == writes


def test_sqlalchemys_asyncpg_dialect_shows_its_writes(client, note_write):
    with open_banks("postgresql+asyncpg", client) as banks:
        banks.run(transfer)
        banks.run(lambda session: banks.execute(session, f"{CREDIT} AND false"))
    assert note_write.call_count == 2
