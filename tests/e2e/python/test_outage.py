"""A client that starts while no coordinator answers. The scenario `outage` has the cases of each driver."""

import socket

import assent
import assent.sqlalchemy
import pytest
from banks import MOVED, UNCHANGED, balances, move, sql, stopped
from sqlalchemy.orm import Session

WITHDRAW = "UPDATE accounts SET balance = balance - 10 WHERE id = 1"
NEEDS = {
    "a write to a second database": lambda t, b: (t.enlist("bank_b", b), sql(b, WITHDRAW)),
    "a remote branch": lambda t, b: t.execute("bank_b", WITHDRAW),
    "a named lock": lambda t, b: t.lock("a name"),
    "a call": lambda t, b: t.call("shop"),
    "reading the transaction's id": lambda t, b: t.id,
}


@pytest.fixture
def lonely():
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        client = assent.Client(f"tcp://127.0.0.1:{deaf.getsockname()[1]}", connect_timeout_ms=50)
        yield client
        client.close()


def test_one_database_commits_with_one_warning(lonely, a, caplog):
    for _ in range(2):
        with lonely.transaction() as t:
            t.enlist("bank_a", a)
            sql(a, WITHDRAW)
    assert (balances(), t.is_committed, t.id) == ([980, 1000], True, "")
    logged = [(each.levelname, "no coordinator answered" in each.message) for each in caplog.records]
    assert logged == [("WARNING", True)]


@pytest.mark.parametrize("need", NEEDS)
def test_what_needs_a_session_commits_nothing_and_is_retried(lonely, a, b, need):
    @assent.retry(attempts=2)
    def work():
        runs.append(None)
        with lonely.transaction() as t:
            t.enlist("bank_a", a)
            sql(a, WITHDRAW)
            NEEDS[need](t, b)

    runs = []
    with pytest.raises(assent.Error, match=f"{need}.* needs a session.*no coordinator answered") as caught:
        work()
    assert (balances(), len(runs), caught.value.retryable) == (UNCHANGED, 2, True)


def test_a_retry_gets_past_the_end_of_the_outage(a, b):
    @assent.retry(attempts=100)
    def work():
        with client.transaction() as t:
            move(t, a, b)

    client = assent.Client(connect_timeout_ms=50)
    with stopped("COORDINATOR"), pytest.raises(assent.RolledBack), client.transaction() as t:
        move(t, a, b)
    work()
    client.close()
    assert balances() == MOVED


def test_sqlalchemy_writes_to_one_engine_and_reads_another(lonely, orm):
    with Session(binds={orm.AccountA: orm.engine_a, orm.AccountB: orm.engine_b}) as session:
        with assent.sqlalchemy.atomic(lonely, session, {"bank_a": orm.engine_a, "bank_b": orm.engine_b}):
            session.get(orm.AccountA, 1).balance = session.get(orm.AccountB, 1).balance - 10
    assert balances() == [990, 1000]


def test_a_running_client_can_fail_instead_of_waiting(a, b):
    with assent.Client(outage="fail", connect_timeout_ms=2000, commit_timeout_ms=3_600_000) as client:
        with stopped("COORDINATOR"):
            with pytest.raises(assent.Error, match="no coordinator answered"), client.transaction() as t:
                t.lock("a name")  # It waits until the client has noticed the outage.
            with pytest.raises(assent.RolledBack, match="needs the coordinators") as caught:
                with client.transaction() as t:
                    move(t, a, b)
    assert (balances(), caught.value.retryable) == (UNCHANGED, True)
