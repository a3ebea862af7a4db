"""libtx watches and drives the connections of psycopg and psycopg2 with their own libpq."""

import concurrent.futures
import contextlib
import logging
import signal
import threading
from unittest import mock

import assent
import assent.testing
import psycopg
import psycopg2
import pytest
from assent._drivers import find_link_class, make_link
from assent._drivers.link import Purpose, TxConn
from assent._native.libtx import TX_MARIADB, TX_POSTGRESQL, call, libtx
from assent._native.runtime import THREADS
from banks import (BANK_A, BANK_B, MOVED, ROOT, UNCHANGED, admin, assert_usable, balances, count_prepared,
                   kill_session, move, python, sql, unseen_sql, wait_until)
from scene import CREDIT, DEBIT
from test_gate import LATE, both_clients

only_psycopg2 = pytest.mark.parametrize("driver", [psycopg2])


@pytest.mark.parametrize("goes_on", [True, False])
@pytest.mark.parametrize("statements, outcome", [
    ([f"{DEBIT}; COMMIT; BEGIN"], assent.Heuristic), (["ROLLBACK", DEBIT], assent.Hazard),
    (["SAVEPOINT s", "ROLLBACK", DEBIT, "BEGIN"], assent.Hazard)], ids=["commit", "rollback", "savepoint"])
@both_clients
def test_a_loss_does_not_hide_an_unseen_end(package, connect, statements, outcome, goes_on):
    @assent.retry
    def withdraw():
        with client.transaction() as t:
            t.enlist("bank_a", conn := connect(BANK_A))
            for statement in statements:
                unseen_sql(conn, statement)
            kill_session(BANK_A, conn.info.backend_pid)
            if goes_on:
                sql(conn, "SELECT 1")

    with package.Client() as client, pytest.raises(outcome):
        withdraw()
    assert balances() == [990, 1000]


@only_psycopg2
@both_clients
def test_an_older_cursors_unanswered_commit_is_a_hazard(package, a):
    with package.Client() as client, pytest.raises(assent.Hazard, match="a cursor"):
        with a.cursor() as cursor, client.transaction() as t:
            t.enlist("bank_a", a)
            kill_session(BANK_A, a.info.backend_pid)
            cursor.execute("COMMIT")


@both_clients
def test_an_older_cursor_does_not_prevent_a_retry(package, connect):
    @assent.retry
    def withdraw():
        with (conn := connect(BANK_A)).cursor() as cursor, client.transaction() as t:
            t.enlist("bank_a", conn)
            for statement in "SAVEPOINT s", "ROLLBACK TO s", DEBIT:
                cursor.execute(statement)
            if next(is_lost):
                kill_session(BANK_A, conn.info.backend_pid)

    is_lost = iter([True, False])
    with package.Client() as client:
        withdraw()
    assert balances() == [990, 1000]


def test_an_unseen_statement_during_the_commit_is_a_hazard(client, a, b, meddler):
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        meddler.before_phase_two(lambda: threads.submit(unseen_sql, a, LATE).result())
        with pytest.raises(assent.Hazard, match="bank_a: .* is committed, but"), client.transaction() as t:
            move(t, a, b)
    assert (t.is_committed, balances()) == (True, MOVED)
    with client.transaction() as t:
        move(t, a, b)


@contextlib.contextmanager
def holding_the_vote_of_b(action):
    """Another thread acts once bank_a is prepared, while the vote of bank_b still waits."""
    def act():
        try:
            wait_until(lambda: count_prepared(BANK_A))
            wait_until(lambda: sql(admin(BANK_B), "SELECT count(*) FROM pg_locks WHERE NOT granted"))
            action()
        finally:
            sql(admin(BANK_B), "SELECT pg_advisory_unlock(1)")

    sql(admin(BANK_B), "SELECT pg_advisory_lock(1)")
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        acted = threads.submit(act)
        # That thread leaves psycopg2's connections alone, so they may be driven.
        with mock.patch("threading.enumerate", return_value=[threading.current_thread()]):
            yield
    acted.result()


def move_through_the_gate(t, a, b):
    """In turn, bank_b would vote first."""
    t.enlist("bank_b", b)
    t.enlist("bank_a", a)
    sql(b, f"{CREDIT}; INSERT INTO gate VALUES (1)")
    sql(a, DEBIT)


def test_branches_vote_at_the_same_time(client, a, b):
    with holding_the_vote_of_b(lambda: None), client.transaction() as t:
        move_through_the_gate(t, a, b)
    assert balances() == MOVED
    assert_usable(b)


@pytest.mark.parametrize("handle, outcome, expected", [
    (lambda conn: 1 / 0, assent.CommittedWithError, MOVED),
    (lambda conn: conn.close(), assent.RolledBack, UNCHANGED),
    (lambda conn: unseen_sql(conn, "SELECT 1"), assent.Hazard, UNCHANGED),
], ids=["raises", "closes", "takes the reply"])
def test_a_signal_handler_runs_while_libtx_waits(client, a, b, handle, outcome, expected):
    def interrupt():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        assert is_handling.wait(120)

    is_handling = threading.Event()
    previous = signal.signal(signal.SIGUSR1, lambda *_: is_handling.set() or handle(b))
    with holding_the_vote_of_b(interrupt), pytest.raises(outcome), client.transaction() as t:
        move_through_the_gate(t, a, b)
    signal.signal(signal.SIGUSR1, previous)
    assert balances() == expected


@pytest.mark.parametrize("driver", [psycopg])
def test_another_thread_closes_the_connection_while_libtx_waits(client, a, b):
    with holding_the_vote_of_b(b.close), pytest.raises(assent.RolledBack), client.transaction() as t:
        move_through_the_gate(t, a, b)
    assert balances() == UNCHANGED


def test_a_connection_that_another_thread_could_close_unguarded_is_not_driven():
    python("-c", """if True:
        import assent, psycopg2, threading
        from banks import *
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        for driver in psycopg, psycopg2:
            close = (conn := driver.connect(BANK_A)).close
            with assent.Client() as client, client.transaction() as t:
                t._core._steps._drive = "must not be called"
                t._enlist_managed("bank_a", conn)
        """, cwd=ROOT / "tests/e2e/python")


def test_both_drivers_in_one_transaction_of_a_lone_thread():
    """Each binary wheel has its own libpq."""
    python("-c", """if True:
        import assent, psycopg2
        from assent._drivers import Psycopg2Link, PsycopgLink
        from banks import *
        with assent.Client() as client, client.transaction() as t:
            move(t, psycopg.connect(BANK_A), psycopg2.connect(BANK_B))
            Psycopg2Link.send = PsycopgLink.send = None""", cwd=ROOT / "tests/e2e/python")
    assert balances() == MOVED


def test_the_timers_thread_does_not_keep_psycopg2_from_being_driven():
    python("-c", """if True:
        import assent, assent.django, django_site, psycopg2, pytest
        from assent._drivers import Psycopg2Link
        from banks import *
        from unittest import mock
        with assent.Client(transaction_timeout_ms=200) as client, pytest.raises(assent.Error):
            with client.transaction() as t:
                t.enlist("bank_a", conn := psycopg2.connect(BANK_A))
                wait_until(lambda: not sql(conn, "SELECT 1"))
        with assent.Client() as client, contextlib.ExitStack() as patches, client.transaction() as t:
            move(t, psycopg2.connect(BANK_A), psycopg2.connect(BANK_B))
            patches.enter_context(mock.patch.object(Psycopg2Link, "send", None))
        with assent.django.atomic(*django_site.ALL):
            django_site.add_everywhere(1)
            Psycopg2Link.send = None""", cwd=ROOT / "tests/e2e/python", TEST_DJANGO_ON_PSYCOPG2="1")
    assert balances() == [991, 1011]


@pytest.mark.parametrize("file, version, why", [
    ("missing.so", None, "not loaded"), ("libc.so.6", None, "has no PQ"), (None, 1, "version")])
def test_a_doubtful_libpq_is_not_used(client, a, b, monkeypatch, caplog, file, version, why):
    def mislead(link):
        pgconn, real_file, real_version = find(link)
        return pgconn, file or real_file, version or real_version

    find = (link_class := find_link_class("", a, False)).find_libpq
    monkeypatch.setattr(link_class, "find_libpq", mislead)
    with caplog.at_level(logging.INFO, "assent"), client.transaction() as t:
        move(t, a, b)
    assert why in caplog.text and balances() == MOVED


def test_libtx_checks_what_it_is_asked_to_watch(a):
    def watch(conn, pgconn):
        call(libtx().tx_conn_watch_libpq, conn.address, pgconn, file.encode(), version)

    (pgconn, file, version), pid = make_link("a", a, Purpose.OWN, THREADS).find_libpq(), a.info.backend_pid
    with pytest.raises(assent.Refused, match="another session"):
        watch(TxConn(TX_POSTGRESQL, 0, pid + 1), pgconn)
    watch(TxConn(TX_POSTGRESQL, 0, pid), pgconn)  # It is freed before the PGconn.
    watch(watched := TxConn(TX_POSTGRESQL, 0, pid), pgconn)
    for wrong in (watched, pgconn), (TxConn(TX_MARIADB, 0, pid), pgconn), (TxConn(TX_POSTGRESQL, 0, pid), None):
        with pytest.raises(assent.UsageError):
            watch(*wrong)
    assert_usable(a)
