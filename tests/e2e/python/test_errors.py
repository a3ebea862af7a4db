"""What an error says about its cause. test_testing.py has the causes that the stand-in shares."""

import contextlib
import os
import pickle
from collections.abc import Callable

import assent
import pytest
from banks import BANK_A, BANK_B, UNCHANGED, admin, balances, move, sql, stopped, wait_until
from test_deadlock import ADD, collide


def cause(error):
    """Return the cause as a Celery worker's caller would get it."""
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), vars(copy), str(copy)) == (type(error), vars(error), str(error))
    return copy.resource, copy.sqlstate, copy.number, copy.retryable


def skew(conn, rival):
    """Make the serializable transaction of `conn`, which has written account 1, fail at its commit."""
    sql(conn, "SELECT balance FROM accounts WHERE id = 3")
    sql(rival, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
    sql(rival, "SELECT balance FROM accounts WHERE id = 1")
    sql(rival, "UPDATE accounts SET balance = balance WHERE id = 3")
    rival.commit()


@pytest.mark.parametrize("is_alone", [False, True], ids=["at_prepare", "in_one_phase"])
def test_a_deferred_unique_violation(client, a, b, is_alone):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        t.enlist("bank_b", b) if is_alone else move(t, a, b)
        sql(b, "INSERT INTO once VALUES (1), (1)")
    assert cause(caught.value) == ("bank_b", "23505", None, False)


def test_a_serialization_failure_at_prepare(client, a, b, connect):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        t.enlist("bank_a", a)
        t.enlist("bank_b", b)
        sql(b, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        sql(a, ADD)
        sql(b, ADD)
        skew(b, connect(BANK_B))
    assert (cause(caught.value), balances()) == (("bank_b", "40001", None, True), UNCHANGED)


@pytest.mark.parametrize("statement, expected", [
    ("INSERT INTO accounts VALUES (1, 0)", ("bank_a", "23505", None, False)),
    ("DO 'BEGIN RAISE serialization_failure; END'", ("bank_a", "40001", None, True)),
    ("INSERT INTO accounts VALUES (1, 0)", ("bank_m", None, 1062, False)),
])
def test_a_remote_statement_and_the_commit_after_it(client, statement, expected):
    with pytest.raises(assent.RolledBack) as at_commit, client.transaction() as t:
        with pytest.raises(assent.StatementError) as at_once:
            t.execute(expected[0], statement)
    assert cause(at_once.value) == cause(at_commit.value) == expected


def test_a_deferred_violation_in_a_remote_branch(client):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        t.execute("bank_a", ADD)
        t.execute("bank_b", "INSERT INTO once VALUES (1), (1)")
    assert cause(caught.value) == ("bank_b", "23505", None, False)


def test_a_lost_connection(client, a, b):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        move(t, a, b)
        sql(admin(BANK_A), "SELECT pg_terminate_backend(%s, 60000)", a.info.backend_pid)
    assert cause(caught.value) in [("bank_a", sqlstate, None, True) for sqlstate in ("57P01", None)]


def test_a_fatal_protocol_violation_is_a_loss(client, a, b, driver):
    """An unknown message gets the error with which PgBouncer reports a crashed server."""
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        move(t, a, b)
        os.write(a.fileno(), b"?\0\0\0\4")
        with contextlib.suppress(driver.Error):
            sql(a, "SELECT 1")
    assert caught.value.retryable


@pytest.mark.parametrize("message, expected",
                         [("server conn crashed?", 2), ("password authentication failed", 1)])
def test_only_a_poolers_lost_server_is_retried(client, message, expected):
    asyncpg, runs = pytest.importorskip("asyncpg"), []

    @assent.retry(attempts=2)
    def work():
        with client.transaction():
            runs.append(message)
            raise asyncpg.PostgresError.new({"S": "FATAL", "C": "08P01", "M": message})

    with pytest.raises(asyncpg.ProtocolViolationError):
        work()
    assert len(runs) == expected


def test_an_ignored_failure(client, a, b, driver):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        move(t, a, b)
        with contextlib.suppress(driver.Error):
            sql(a, "SELECT 1 / 0")
    assert cause(caught.value) == ("bank_a", "25P02", None, False)


def test_a_deadlock(client):
    def transaction(resources):
        with client.transaction() as t:
            for resource in resources:
                t.execute(resource, ADD)

    assert cause(collide(transaction))[3] is True


def test_an_unknown_outcome():
    with assent.Client(commit_timeout_ms=200) as own, contextlib.ExitStack() as outage:
        with pytest.raises(assent.InDoubt) as caught, own.transaction() as t:
            t.export("stock")
            outage.enter_context(stopped("COORDINATOR"))
    assert cause(caught.value) == (None, None, None, False)


def test_an_unknown_outcome_names_every_coordinator():
    live = os.environ["ASSENT_COORDINATORS"]
    addresses = [live, *(live.replace("127.0.0.1", f"127.0.0.{host}") for host in range(2, 6))]
    with assent.Client(coordinators=",".join(addresses), commit_timeout_ms=200) as own:
        with contextlib.ExitStack() as outage, pytest.raises(assent.InDoubt) as caught, own.transaction() as t:
            t.export("stock")
            outage.enter_context(stopped("COORDINATOR"))
    assert all(f"{address} (" in caught.value.text for address in addresses)


@pytest.mark.parametrize("wait", [lambda t: t.lock("free"), lambda t: t.execute("bank_a", "SELECT 1")],
                         ids=["lock", "statement"])
def test_a_timeout_blames_silent_coordinators(wait: Callable[[assent.Transaction], object]) -> None:
    with assent.Client(transaction_timeout_ms=1000, session_timeout_ms=120_000) as own:
        with own.lock("opens the session", wait_ms=None):
            pass
        with stopped("COORDINATOR"), pytest.raises(assent.RolledBack) as caught, own.transaction() as t:
            with contextlib.suppress(assent.Error):
                wait(t)
            wait_until(t._core.gate.make_error)
    assert caught.match("its timeout is 1000 ms; the coordinators do not answer")
    assert "shorten" not in str(caught.value) and not caught.value.retryable


def test_no_coordinator():
    with stopped("COORDINATOR"), pytest.raises((assent.Unreachable, assent.Timeout)) as caught:
        with assent.Client(connect_timeout_ms=50).transaction() as t:
            t.lock("a name")
    assert cause(caught.value) == (None, None, None, True)


@pytest.mark.parametrize("module", [b"_client", b"_backend"], ids=["0.2.0", "0.3.0 to 0.12.0"])
def test_the_pickles_of_releases_load(module):
    stored = (b"(cassent.%b\nOutcome\np0\n(I2\ntp1\nRp2\ncassent.errors\nInDoubt\np3\n(Vno answer\np4\n"
              b"tp5\nRp6\n(dp7\nVtext\np8\ng4\nsVtransaction_id\np9\nV1.2\np10\nsbtp11\n.")
    outcome, error = pickle.loads(stored % module)
    assert outcome is assent.Outcome.PENDING
    assert (type(error), error.transaction_id, error.retryable) == (assent.InDoubt, "1.2", False)
