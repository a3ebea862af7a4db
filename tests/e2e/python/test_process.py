"""The client, threads, fork(), crashes and shared libraries."""

import concurrent.futures
import contextlib
import os
import signal
import socket
import threading

import assent
import psycopg
import pytest
from banks import (BANK_A, BANK_B, BANKS, MOVED, UNCHANGED, admin, assert_usable, balances, before_next,
                   growing_timeouts_ms, kill_session, move, python, sql, stopped, txadmin, wait_until)

only_psycopg = pytest.mark.parametrize("driver", [psycopg])

IS_IDLE = "SELECT state = 'idle' FROM pg_stat_activity WHERE pid = %s"
TRANSFER = """
import sys, assent, psycopg2
with assent.Client(session_timeout_ms=3000) as client, client.transaction() as t:
    for resource, bank, amount in zip(["bank_a", "bank_b"], sys.argv[1:], [-10, 10]):
        t.enlist(resource, conn := psycopg2.connect(bank))
        conn.cursor().execute("UPDATE accounts SET balance = balance + %s WHERE id = 1", [amount])
"""


@pytest.fixture
def threads():
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        yield pool


@pytest.mark.parametrize("name, value", [
    ("commit_timeout_ms", -1), ("commit_timeout_ms", 2**32), ("connect_timeout_ms", 0.5),
    ("insecure", "false"), ("application_name", "a\nb"), ("keys", "a\0b"),
])
def test_a_bad_option_is_named(name, value):
    with pytest.raises(assent.UsageError, match=name):
        assent.Client(**{name: value})


def test_a_missing_key(tmp_path):
    with pytest.raises(assent.Error, match="absent.key") as caught:
        assent.Client(identity=tmp_path / "absent.key")
    assert (caught.value.code, caught.value.transaction_id) == (-3, None)


def test_no_coordinator():
    with socket.socket() as deaf, pytest.raises(assent.Unreachable):
        deaf.bind(("127.0.0.1", 0))
        with assent.Client(f"tcp://127.0.0.1:{deaf.getsockname()[1]}", connect_timeout_ms=200):
            pass


def test_a_transaction_needs_one_block(client):
    t = client.transaction()
    with pytest.raises(assent.UsageError, match="has not begun"):
        t.export("stock")
    with t, pytest.raises(assent.UsageError, match="one `with` block"), t:
        pass


def test_threads_share_a_client(client, connect, threads):
    def work(account):
        a, b = map(connect, BANKS)
        for _ in range(10):
            with client.transaction() as t:
                move(t, a, b, account)

    list(threads.map(work, [1, 1, 2, 2]))
    assert balances(1) == balances(2) == [800, 1200]


def test_threads_take_turns_in_a_transaction(client, threads):
    with client.transaction() as t:
        results = list(threads.map(lambda n: t.execute("bank_a", "SELECT $1::int", [n]), range(20)))
    assert results == [[(str(n),)] for n in range(20)]


def test_another_threads_statement_prevents_the_commit(client, driver, a, b, threads):
    with pytest.raises(assent.RolledBack, match="bank_a.*busy"), client.transaction() as t:
        move(t, a, b)
        statement = threads.submit(sql, a, "SELECT pg_sleep(100)")
        wait_until(lambda: sql(admin(BANK_A), "SELECT bool_or(wait_event = 'PgSleep') FROM pg_stat_activity"))
        wait_until(lambda: a.info.transaction_status == psycopg.pq.TransactionStatus.ACTIVE)
    assert isinstance(statement.exception(), driver.OperationalError)
    assert balances() == UNCHANGED


@only_psycopg
def test_a_statement_during_the_commit_waits_and_commits_nothing(client, a, b, threads):
    pid = b.info.backend_pid
    with client.transaction() as t:
        move(t, a, b)
        with stopped("COORDINATOR"):
            commit = threads.submit(t.commit)
            wait_until(lambda: sql(admin(BANK_B), IS_IDLE, pid))
            late = threads.submit(sql, b, "UPDATE accounts SET balance = 0 WHERE id = 2")
            assert concurrent.futures.wait([late], timeout=0.2).not_done
        commit.result()
    late.result()
    b.rollback()
    assert (balances(1), balances(2)) == (MOVED, UNCHANGED)
    assert_usable(b)


@only_psycopg
@pytest.mark.parametrize("autocommit", [False, True])
@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_waiting_statements_find_the_connection_as_it_was(client, a, b, threads, monkeypatch, end, autocommit):
    """A thread that hogs the interpreter's lock delays each step of handing the connection back."""
    def hog():
        while not is_over.is_set():
            pass

    def write():
        count = 0
        while not (count and is_over.is_set()):
            sql(b, "UPDATE accounts SET balance = balance + 1 WHERE id = 2")
            count += 1
        return count

    b.autocommit, written = autocommit, 0
    for _ in range(5):
        is_over, tasks = threading.Event(), []
        try:
            with client.transaction() as t:
                move(t, a, b)
                before_next(monkeypatch, f"txn_start_{end}",
                            lambda: tasks.extend(map(threads.submit, [hog, write])))
                getattr(t, end)()
        finally:
            is_over.set()
        written += tasks[1].result()
        b.commit()
        assert (b.autocommit, b.info.transaction_status, getattr(b, "notices", [])) == (autocommit, 0, [])
        assert balances(2) == [1000, 1000 + written]


@pytest.fixture
def close_by_signal(b):
    previous = signal.signal(signal.SIGUSR1, lambda *_: b.close())
    yield lambda: signal.raise_signal(signal.SIGUSR1)
    signal.signal(signal.SIGUSR1, previous)


def test_a_signal_handler_closes_a_connection_at_the_commit(client, a, b, meddler, close_by_signal):
    meddler.before_phase_two(close_by_signal)
    with client.transaction() as t:
        move(t, a, b)
    assert b.closed and balances() == MOVED


@only_psycopg
def test_a_signal_handler_closes_a_connection_whose_vote_is_unread(client, a, b, meddler, close_by_signal):
    def close_once_prepared():
        wait_until(lambda: sql(admin(BANK_B), IS_IDLE, b.info.backend_pid))
        close_by_signal()

    meddler.while_two_vote(close_once_prepared)
    with pytest.raises(assent.RolledBack, match="bank_b: prepare: connection lost"), client.transaction() as t:
        move(t, a, b)
    assert b.closed and balances() == UNCHANGED


def test_a_database_that_hangs_does_not_hang_the_commit(connect):
    for timeout_ms in growing_timeouts_ms():
        a, b = map(connect, BANKS)
        pid = b.info.backend_pid
        with assent.Client(transaction_timeout_ms=timeout_ms, commit_timeout_ms=4 * timeout_ms) as client:
            try:
                with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
                    move(t, a, b)
                    os.kill(pid, signal.SIGSTOP)
            finally:
                os.kill(pid, signal.SIGCONT)
            assert balances() == UNCHANGED
        if "ms old" not in str(caught.value) and not a.closed:
            break
    assert caught.match("bank_b") and b.closed
    assert_usable(a)


def test_close_lets_open_transactions_finish(a, b, threads):
    with assent.Client(application_name="closing") as client, client.transaction() as t:
        move(t, a, b)
        threads.submit(client.close).result()
        with pytest.raises(assent.UsageError, match="closed"):
            client.outcome(t.id)
        assert "closing" in txadmin("sessions")
    assert balances() == MOVED
    wait_until(lambda: "closing" not in txadmin("sessions"))


def test_a_commit_that_an_agent_must_finish_is_no_error(connect, meddler, caplog):
    for account, timeout_ms in enumerate(growing_timeouts_ms(), 1):  # a failed attempt may still commit
        a, b = map(connect, BANKS)
        with assent.Client(commit_timeout_ms=timeout_ms) as client, contextlib.ExitStack() as outage:
            try:
                with client.transaction("Grüße\0" * 20) as t:
                    move(t, a, b, account)
                    meddler.before_the_votes(lambda: outage.enter_context(stopped("AGENT")))
                    meddler.before_phase_two(lambda: kill_session(BANK_B, b.info.backend_pid))
            except (assent.InDoubt, assent.RolledBack):
                if meddler.is_done():
                    raise
            if not meddler.is_done():  # the timeout has expired before phase two
                meddler.cancel()
                continue
            assert "Grüße?Grüße" in txadmin("show", t.id)
            assert client.stats().unfinished == 1
            break
    assert (balances(account), t.is_completed) == (MOVED, False)
    assert t.id in caplog.text


def act_as_child(client, t, connect):
    for attempt in t.commit, t.rollback, lambda: t.export("stock"):
        with pytest.raises(assent.UsageError, match="fork"):
            attempt()
    t.__exit__(SystemExit, SystemExit(), None)
    with client.transaction() as t:
        move(t, *map(connect, BANKS), account=2)
    client.close()


def test_fork_in_a_transaction(client, a, b, connect):
    with client.transaction() as t:
        move(t, a, b)
        if (pid := os.fork()) == 0:
            try:
                act_as_child(client, t, connect)
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(pid, 0)[1] == 0
    assert balances(1) == balances(2) == MOVED


@pytest.mark.parametrize("point, expected", [("all_prepared", UNCHANGED), ("one_committed", MOVED)])
def test_the_program_dies_in_its_commit(point, expected):
    python("-c", TRANSFER, *BANKS, status=-signal.SIGKILL, ASSENT_CRASH=f"client.{point}=kill")
    assert balances() == expected


def test_no_socket_replaces_a_closed_standard_descriptor():
    python("-c", """
import os
from assent._native.system import copy_socket, open_socket_pair
os.closerange(0, 3)
pair = open_socket_pair()
os._exit(min(*pair, copy_socket(pair[0])) < 3)
""")


@pytest.mark.parametrize("soname, advice", [("libtx.so.absent", "libtx0"), ("libc.so.6", "Upgrade libtx")])
def test_no_suitable_libtx(monkeypatch, soname, advice):
    monkeypatch.setattr(assent._native.libtx, "SONAME", soname)
    with pytest.raises(assent.LibraryError, match=advice):
        assent._native.libtx.libtx.__wrapped__()
