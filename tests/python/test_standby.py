"""A cancel ends the wait for a synchronous standby. The server reports that only in a notice."""

import concurrent.futures
import contextlib

import assent
import pytest
from banks import BANK_B, UNCHANGED, admin, balances, move, sql, wait_until


@pytest.fixture
def hasty_client():
    with assent.Client(commit_timeout_ms=3000) as client:
        yield client


@contextlib.contextmanager
def absent_standby():
    try:
        require_standby("absent")
        yield
    finally:
        require_standby("")


def require_standby(name):
    sql(admin(BANK_B), f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
    sql(admin(BANK_B), "SELECT pg_reload_conf()")
    wait_until(lambda: sql(admin(BANK_B), "SHOW synchronous_standby_names") == name)
    sql(admin(BANK_B), "CHECKPOINT")  # the checkpointer puts the setting into effect


def commit_and_cancel_waits(t, conn):
    pid = conn.info.backend_pid
    cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE (pid, wait_event) = (%s, %s)"
    with concurrent.futures.ThreadPoolExecutor(1) as threads, absent_standby():
        commit = threads.submit(t.commit)
        wait_until(lambda: not sql(admin(BANK_B), cancel, pid, "SyncRep") and commit.done())
    commit.result()


def test_an_unconfirmed_prepare_is_no_vote(client, a, b):
    with pytest.raises(assent.RolledBack, match="synchronous standby"), client.transaction() as t:
        move(t, a, b)
        commit_and_cancel_waits(t, b)
    assert balances() == UNCHANGED


def test_an_unconfirmed_commit_is_in_doubt(hasty_client, b):
    with pytest.raises(assent.InDoubt, match="synchronous standby"), hasty_client.transaction() as t:
        t.enlist("bank_b", b)
        sql(b, "UPDATE accounts SET balance = 1 WHERE id = 1")
        commit_and_cancel_waits(t, b)
