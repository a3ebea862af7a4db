"""Waits for a synchronous standby. If a cancel ends one, the server reports that only in a notice."""

import asyncio
import concurrent.futures
import contextlib
import os

import assent
import pytest
from banks import BANK_B, UNCHANGED, admin, balances, growing_timeouts_ms, move, sql, stopped, wait_until
from scene import CREDIT, port_of, with_drivers


@contextlib.contextmanager
def synchronous(standby):
    try:
        require_standby(standby)
        yield
    finally:
        require_standby("")


def require_standby(name):
    sql(admin(BANK_B), f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
    sql(admin(BANK_B), "SELECT pg_reload_conf()")
    wait_until(lambda: sql(admin(BANK_B), "SHOW synchronous_standby_names") == name)
    sql(admin(BANK_B), "CHECKPOINT")  # the checkpointer puts the setting into effect


def cancel_waits(pid, commit):
    cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE (pid, wait_event) = (%s, %s)"
    wait_until(lambda: not sql(admin(BANK_B), cancel, pid, "SyncRep") and commit.done())


def commit_and_cancel_waits(t, conn):
    pid = conn.info.backend_pid
    with concurrent.futures.ThreadPoolExecutor(1) as threads, synchronous("absent"):
        cancel_waits(pid, commit := threads.submit(t.commit))
    commit.result()


@pytest.mark.parametrize("messages", ["notice", "error"])
def test_an_unconfirmed_prepare_is_no_vote(client, a, b, messages):
    with pytest.raises(assent.RolledBack, match="synchronous standby"), client.transaction() as t:
        move(t, a, b)
        sql(b, f"SET client_min_messages = {messages}")
        commit_and_cancel_waits(t, b)
    assert balances() == UNCHANGED


def test_an_unconfirmed_commit_is_in_doubt(connect):
    for timeout_ms in growing_timeouts_ms():
        b = connect(BANK_B)
        with assent.Client(commit_timeout_ms=timeout_ms) as hasty:
            with pytest.raises(assent.Error) as caught, hasty.transaction() as t:
                t.enlist("bank_b", b)
                sql(b, "UPDATE accounts SET balance = 1 WHERE id = 1")
                commit_and_cancel_waits(t, b)
        if "synchronous standby" in str(caught.value):
            break
    assert caught.type is assent.InDoubt


@pytest.mark.parametrize("scope", ["SESSION", "LOCAL"])
def test_remote_apply_waits_until_the_standby_shows_the_commit(client, a, b, scope):
    standby = admin(os.environ["STAGE_STANDBY"])
    waits = ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
             " AND query LIKE '%COMMIT PREPARED%' AND query_start < now() - interval '200 ms'")
    with concurrent.futures.ThreadPoolExecutor(1) as threads, synchronous("standby"):
        with client.transaction() as t:
            move(t, a, b)
            sql(b, f"SET {scope} synchronous_commit = remote_apply")
            try:
                sql(standby, "SELECT pg_wal_replay_pause()")
                commit = threads.submit(t.commit)
                wait_until(lambda: commit.done() or sql(admin(BANK_B), waits))
                assert not commit.done()
            finally:
                sql(standby, "SELECT pg_wal_replay_resume()")
            commit.result()
        assert sql(standby, "SELECT balance FROM accounts WHERE id = 1") == 1010


@contextlib.asynccontextmanager
async def connected_to_b(s):
    conn = await s.driver.connect(port_of(BANK_B))
    try:
        yield conn
    finally:
        conn.terminate()


@pytest.mark.parametrize("messages", ["notice", "error"])
@with_drivers("asyncpg")
async def test_asyncpg_hears_of_an_unconfirmed_prepare(s, messages):
    async with connected_to_b(s) as b:
        with pytest.raises(assent.RolledBack, match="synchronous standby"):
            async with s.transaction() as t:
                await s.enlist(t)
                await t.enlist("bank_b", b)
                await s.sql(CREDIT)
                await b.execute(f"SET client_min_messages = {messages}; {CREDIT}")
                with synchronous("absent"):
                    commit = asyncio.create_task(t.commit())
                    await asyncio.to_thread(cancel_waits, b.get_server_pid(), commit)
                await commit
    assert balances() == UNCHANGED


@with_drivers("asyncpg")
async def test_asyncpg_commits_beside_a_standby_without_the_agent(s):
    async with connected_to_b(s) as b:
        with synchronous("standby"), stopped("AGENT"):
            for _ in range(3):
                async with s.transaction() as t:
                    await t.enlist("bank_b", b)
                    await b.execute(CREDIT)
    assert balances() == [1000, 1030]
