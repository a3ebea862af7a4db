"""Direct branches, with both drivers."""

import asyncio
import concurrent.futures
import contextlib
import gc
import pickle
import signal
import threading

import assent
import assent.testing
import psycopg
import psycopg2
import pytest
from assent._native.libtx import libtx
from banks import (BANK_A, BANK_B, MOVED, UNCHANGED, admin, assert_usable, balances, move, sql, unseen_sql,
                   wait_until)

only_psycopg = pytest.mark.parametrize("driver", [psycopg])
only_psycopg2 = pytest.mark.parametrize("driver", [psycopg2])


@pytest.mark.parametrize("wait", [True, False])
def test_the_block_commits(client, a, b, wait):
    with client.transaction(wait=wait) as t:
        move(t, a, b)
    assert (balances(), t.is_open, t.is_completed) == (MOVED, False, wait)
    assert_usable(a)


@pytest.mark.parametrize("exception", [ValueError, KeyboardInterrupt])
def test_an_exception_rolls_back(client, a, b, exception):
    with pytest.raises(exception), client.transaction() as t:
        move(t, a, b)
        raise exception
    assert balances() == UNCHANGED
    assert_usable(a)


def test_two_drivers_and_nobody_keeps_a_reference():
    with assent.Client().transaction() as t:
        move(t, psycopg.connect(BANK_A), psycopg2.connect(BANK_B))
        gc.collect()
    assert balances() == MOVED


@pytest.mark.parametrize("end, expected", [("commit", MOVED), ("rollback", UNCHANGED)])
def test_ending_early(client, a, b, end, expected):
    with client.transaction() as t:
        move(t, a, b)
        getattr(t, end)()
        assert balances() == expected
        with pytest.raises(assent.UsageError, match="over already"):
            t.commit()


@pytest.mark.parametrize("error", [assent.RolledBack("another transaction"), ValueError()])
def test_an_error_after_an_early_commit_says_committed(client, a, b, error):
    with pytest.raises(assent.CommittedWithError, match="is committed") as caught, client.transaction() as t:
        move(t, a, b)
        t.commit()
        raise error
    assert (caught.value.__cause__, caught.value.transaction_id, balances()) == (error, t.id, MOVED)
    assert not isinstance(caught.value, assent.RolledBack)


def test_a_later_error_does_not_hide_a_heuristic_outcome(client, a, b):
    with pytest.raises(assent.Heuristic), client.transaction() as t:
        move(t, a, b)
        unseen_sql(a, "COMMIT")
        with pytest.raises(assent.Heuristic):
            t.commit()
        raise assent.RolledBack("another transaction")


@pytest.mark.parametrize("values, outcome, expected", [
    ("(1), (1)", assent.RolledBack, UNCHANGED), ("(NULL)", assent.CommittedWithError, MOVED)])
def test_a_signal_handler_raises_during_the_commit(client, driver, a, b, meddler, values, outcome, expected):
    """In psycopg2 the handler runs while the driver reads the vote, which is then lost."""
    def time_out(*_):
        raise TimeoutError

    def signal_and_resume():
        wait_until(lambda: sql(admin(BANK_B), "SELECT count(*) FROM pg_locks WHERE NOT granted"))
        try:
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        finally:
            sql(admin(BANK_B), "SELECT pg_advisory_unlock(1)")

    previous = signal.signal(signal.SIGUSR1, time_out)
    sql(admin(BANK_B), "SELECT pg_advisory_lock(1)")
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        if driver is psycopg2:  # It blocks until the server has voted.
            outcome, expected = assent.RolledBack, UNCHANGED
            threads.submit(signal_and_resume)
        else:
            meddler.while_two_vote(signal_and_resume)
        with pytest.raises(outcome) as caught, client.transaction() as t:
            move(t, a, b)
            sql(b, f"INSERT INTO gate VALUES (1); INSERT INTO once VALUES {values}")
    signal.signal(signal.SIGUSR1, previous)
    assert (type(caught.value.__cause__), balances()) == (TimeoutError, expected)
    assert b.closed == (driver is psycopg2)
    assert_usable(a if b.closed else b)


@only_psycopg2
def test_a_failed_clean_up_only_closes_the_connection(client, a, caplog):
    class Connection(psycopg2.extensions.connection):
        def tpc_rollback(self):
            raise ValueError("no clean-up")

    with client.transaction() as t:
        move(t, a, b := Connection(BANK_B))
    with pytest.raises(assent.RolledBack), client.transaction() as t:
        move(t, a, refusing := Connection(BANK_B))
        sql(refusing, "INSERT INTO once VALUES (1), (1)")
    with client.snapshot({"bank_a": a, "bank_b": (reader := Connection(BANK_B))}):
        pass
    assert b.closed and refusing.closed and reader.closed and "no clean-up" in caplog.text
    assert balances() == MOVED
    assert_usable(a)


@pytest.mark.parametrize("autocommit", [False, True])
@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_the_connection_cannot_end_its_branch(client, driver, a, b, end, autocommit):
    a.autocommit = autocommit
    with pytest.raises((assent.UsageError, driver.ProgrammingError), match="during a two-phase transaction"):
        with client.transaction() as t:
            move(t, a, b)
            getattr(a, end)()
    assert (balances(), a.autocommit) == (UNCHANGED, autocommit)


def test_the_connections_own_block_cannot_commit(client, a, b):
    with pytest.raises(Exception, match="during a two-phase transaction"), client.transaction() as t:
        move(t, a, b)
        with a:
            pass
    assert balances() == UNCHANGED


def test_a_method_from_before_the_block_cannot_commit(client, driver, a, b):
    commit = a.commit
    with pytest.raises(driver.ProgrammingError, match="commit"), client.transaction() as t:
        move(t, a, b)
        commit()
    assert balances() == UNCHANGED


@pytest.mark.parametrize("name, expected", [
    ("txn_start", UNCHANGED), ("txn_enlist", UNCHANGED), ("txn_start_commit", MOVED),
    ("txn_free_after_end", MOVED)])
def test_ctrl_c_while_libtx_works(client, a, b, monkeypatch, name, expected):
    def interrupted(*arguments, function=getattr(libtx(), name)):
        function(*arguments)
        raise KeyboardInterrupt

    monkeypatch.setattr(libtx(), name, interrupted)
    with pytest.raises(KeyboardInterrupt), client.transaction() as t:
        move(t, a, b)
    assert balances() == expected
    assert_usable(a)


def test_commit_as_a_statement_is_reported(client, a, b):
    with pytest.raises(assent.Heuristic, match="bank_a: its branch is committed"), client.transaction() as t:
        move(t, a, b)
        unseen_sql(a, "COMMIT")
    assert balances() == [990, 1000]
    assert_usable(a)


def test_prepare_as_a_statement_is_reported(client, a, b):
    with pytest.raises(assent.Hazard), client.transaction() as t:
        move(t, a, b)
        unseen_sql(a, "PREPARE TRANSACTION 'mine'")
    sql(admin(BANK_A), "ROLLBACK PREPARED 'mine'")


def test_a_no_vote(client, a, b):
    with pytest.raises(assent.RolledBack, match="bank_b.*duplicate key") as caught, client.transaction() as t:
        move(t, a, b)
        sql(b, "INSERT INTO once VALUES (1), (1)")
    copy = pickle.loads(pickle.dumps(caught.value))
    assert (copy.code, copy.text, copy.transaction_id) == (-11, caught.value.text, t.id)
    assert t.id in str(copy)
    assert balances() == UNCHANGED
    assert_usable(b)


@pytest.mark.parametrize("mishap", [
    lambda conn: sql(conn, "SELECT 1 / 0"),
    lambda conn: sql(conn, "SELECT pg_terminate_backend(pg_backend_pid())"),
    lambda conn: conn.close(),
], ids=["failed", "lost", "closed"])
def test_an_ignored_mishap_rolls_back(client, driver, a, b, mishap):
    with pytest.raises(assent.RolledBack, match="bank_b"), client.transaction() as t:
        move(t, a, b)
        with contextlib.suppress(driver.Error):
            mishap(b)
    assert balances() == UNCHANGED


def test_in_doubt_and_the_look_up(client, a, b, meddler):
    with assent.Client(commit_timeout_ms=500) as hasty:
        with hasty.transaction() as t:
            move(t, a, b)
            with meddler.withholding_the_decision(), pytest.raises(assent.InDoubt) as caught:
                t.commit()
        wait_until(lambda: client.outcome(caught.value.transaction_id) is not assent.Outcome.PENDING)
        assert (client.outcome(t.id), balances()) == (assent.Outcome.COMMITTED, MOVED)
    assert_usable(a)


@pytest.mark.parametrize("is_real", [True, False])
def test_the_connections_modes_apply(client, driver, a, is_real):
    client = client if is_real else assent.testing.Client()
    if driver is psycopg:
        a.isolation_level, a.read_only, a.deferrable = psycopg.IsolationLevel.REPEATABLE_READ, True, True
    else:
        a.set_session("REPEATABLE READ", readonly=True, deferrable=True)
    with client.transaction() as t:
        t.enlist("bank_a", a)
        modes = [sql(a, f"SHOW transaction_{mode}") for mode in ("isolation", "read_only", "deferrable")]
    assert modes == ["repeatable read", "on", "on"]


def test_one_database_needs_no_prepare(client, a):
    with client.transaction() as t:
        t.enlist("bank_a", a)
        sql(a, "UPDATE accounts SET balance = 1 WHERE id = 1; NOTIFY cannot_be_prepared")
    assert (balances(), t.id) == ([1, 1000], "")


def test_a_refused_enlistment_leaves_the_connection_alone(client, a, b, connect):
    other = connect(BANK_A)
    with (pytest.raises(assent.RolledBack, match="enlist"), client.transaction() as t, assent.outside(),
          client.transaction() as second):
        move(t, a, b)
        for into, resource, conn in (t, "c", a), (second, "c", a), (t, "bank_a", other), (t, "no name", other):
            with pytest.raises(assent.UsageError):
                into.enlist(resource, conn)
        assert_usable(other)
        other.close()
        with pytest.raises(assent.UsageError, match="closed"):
            t.enlist("c", other)
    assert balances() == UNCHANGED


def test_other_objects_are_refused(client):
    for thing in None, 4711, asyncio.run(psycopg.AsyncConnection.connect(BANK_A)):
        with pytest.raises(TypeError, match="synchronous connection"), client.transaction() as t:
            t.enlist("bank_a", thing)


@only_psycopg2
def test_psycopg2_must_be_idle(client, a):
    sql(a, "SELECT 1")
    with pytest.raises(assent.UsageError, match="before its first statement"), client.transaction() as t:
        t.enlist("bank_a", a)


@only_psycopg
def test_psycopg_brings_its_transaction_along(client, a, b):
    sql(a, "UPDATE accounts SET balance = 110 WHERE id = 1")
    with client.transaction() as t:
        move(t, a, b)
    assert balances() == [100, 1010]


@only_psycopg
def test_psycopgs_blocks_are_savepoints(client, a, b):
    with client.transaction() as t:
        with pytest.raises(assent.UsageError, match="Enlist it first"), a.transaction():
            t.enlist("bank_a", a)
        move(t, a, b)
        with pytest.raises(psycopg.DataError), a.transaction():
            sql(a, "SELECT 1 / 0")
    assert balances() == MOVED


@only_psycopg
def test_psycopg_drops_prepared_statements_after_a_rollback(client, a):
    for kind, value in ("int", 1), ("text", "1"):
        with client.transaction() as t:
            t.enlist("bank_a", a)
            sql(a, f"CREATE TABLE brief AS SELECT 1::{kind}")
            assert a.execute("TABLE brief", prepare=True).fetchone() == (value,)
            t.rollback()


@only_psycopg
def test_an_unfinished_stream_rolls_back(client, a, b):
    with pytest.raises(assent.RolledBack, match="busy"), client.transaction() as t:
        move(t, a, b)
        stream = a.cursor().stream("SELECT generate_series(1, 10)")
        next(stream)
    stream.close()
    assert balances() == UNCHANGED
    assert_usable(a)


def test_ctrl_c_does_not_hide_a_heuristic_outcome(client, a, b, monkeypatch, caplog):
    def interrupted(*arguments, function=libtx().txn_start_commit):
        function(*arguments)
        raise KeyboardInterrupt

    monkeypatch.setattr(libtx(), "txn_start_commit", interrupted)
    with pytest.raises(KeyboardInterrupt) as caught, client.transaction() as t:
        move(t, a, b)
        unseen_sql(a, "COMMIT")
    assert isinstance(caught.value.__cause__, assent.Heuristic) and t.id in caplog.text


@pytest.mark.parametrize("driver", [psycopg2])
@pytest.mark.parametrize("is_in_with", [False, True])
@pytest.mark.parametrize("is_default", [False, True])
def test_psycopg2_keeps_its_sessions_modes_under_autocommit(client, a, is_default, is_in_with):
    """psycopg2 makes them the session's defaults only if autocommit is on already."""
    modes = ("SELECT concat_ws(' ', current_setting('transaction_isolation'), "
             "current_setting('transaction_read_only'), current_setting('transaction_deferrable'))")
    a.autocommit = is_default
    a.set_session("SERIALIZABLE", readonly=True, deferrable=True)
    a.autocommit = True
    before = sql(a, modes)
    with a if is_in_with else contextlib.nullcontext():
        with client.transaction() as t:
            t.enlist("bank_a", a)
            assert sql(a, modes) == "serializable on on"
        assert a.status == psycopg2.extensions.STATUS_READY
    assert sql(a, modes) == before == ("serializable on on" if is_default else "read committed off off")


@pytest.mark.parametrize("driver", [psycopg2])
@pytest.mark.parametrize("is_default", [False, True])
def test_psycopg2_goes_on_inheriting_the_servers_defaults(client, a, is_default):
    a.autocommit = is_default
    a.isolation_level = "READ COMMITTED"
    a.autocommit = True
    with client.transaction() as t:
        t.enlist("bank_a", a)
    pinned = sql(a, "SELECT string_agg(name, ' ') FROM pg_settings WHERE source = 'session'")
    assert pinned == ("default_transaction_isolation" if is_default else None)
