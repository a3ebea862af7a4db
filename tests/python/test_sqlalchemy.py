"""A session over two engines."""

import contextlib

import assent
import pytest
from assent.sqlalchemy import atomic
from banks import MOVED, UNCHANGED, balances
from sqlalchemy import event, exc, text
from sqlalchemy.orm import Session


@pytest.fixture(params=[True] + [False] * hasattr(Session, "transaction"), ids=lambda future: f"{future=}")
def session(orm, request):
    with Session(binds={orm.AccountA: orm.engine_a, orm.AccountB: orm.engine_b}, future=request.param) as s:
        yield s
        assert orm.engine_a.pool.checkedout() == orm.engine_b.pool.checkedout() == 0
        s.get(orm.AccountA, 2).balance = 7
        s.commit()
        assert balances(2) == [7, 1000]


@pytest.fixture
def transfer(client, session, orm):
    @contextlib.contextmanager
    def block():
        with atomic(client, session, {"bank_a": orm.engine_a, "bank_b": orm.engine_b}) as t:
            session.get(orm.AccountA, 1).balance -= 10
            session.get(orm.AccountB, 1).balance += 10
            yield t
    return block


def test_it_commits_again_and_again(transfer):
    for _ in range(3):
        with transfer() as t:
            pass
        assert t.id and t.is_completed
    assert balances() == [970, 1030]


def test_an_exception_rolls_back(transfer):
    with pytest.raises(ValueError), transfer():
        raise ValueError
    assert balances() == UNCHANGED


@pytest.mark.parametrize("engine", ["engine_a", "engine_b"])
def test_either_database_can_refuse_the_commit(transfer, session, orm, engine):
    with pytest.raises(assent.RolledBack, match="duplicate key"), transfer():
        session.add(new := orm.AccountA(id=500, balance=0))
        session.execute(text("INSERT INTO once VALUES (1), (1)"), bind_arguments={"bind": getattr(orm, engine)})
    assert balances() == UNCHANGED and new not in session


def test_a_hooks_changes_belong_to_the_transaction(transfer, session, orm):
    event.listen(session, "before_commit", lambda _: session.add(orm.AccountB(id=3, balance=0)), once=True)
    with pytest.raises(exc.IntegrityError), transfer():
        pass
    assert balances() == UNCHANGED


@pytest.mark.parametrize("end, error", [
    ("commit", assent.UsageError), ("rollback", assent.RolledBack), ("close", assent.RolledBack)])
def test_the_session_cannot_end_it_silently(transfer, session, end, error):
    with pytest.raises(error, match="inside atomic"), transfer():
        getattr(session, end)()
    assert balances() == UNCHANGED


def test_one_connection_cannot_commit(transfer, session, orm):
    with pytest.raises(assent.UsageError, match="inside atomic"), transfer():
        session.connection(bind_arguments={"bind": orm.engine_a}).get_transaction().commit()
    assert balances() == UNCHANGED


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_the_transaction_cannot_end_before_the_last_flush(transfer, end):
    with pytest.raises(assent.UsageError, match="inside atomic"), transfer() as t:
        getattr(t, end)()
    assert balances() == UNCHANGED


def test_an_ignored_failure_rolls_back(transfer, session, orm):
    with pytest.raises(assent.RolledBack), transfer(), pytest.raises(exc.IntegrityError):
        session.add(orm.AccountB(id=3, balance=0))
        session.flush()
    assert balances() == UNCHANGED


def test_a_lost_connection(transfer, session, orm):
    with pytest.raises(exc.OperationalError), transfer():
        session.execute(text("SELECT pg_terminate_backend(pg_backend_pid())"),
                        bind_arguments={"bind": orm.engine_b})
    assert balances() == UNCHANGED


def test_savepoints(transfer, session, orm):
    with transfer():
        with pytest.raises(exc.IntegrityError), session.begin_nested():
            session.add(orm.AccountB(id=3, balance=0))
        with session.begin_nested():
            session.get(orm.AccountB, 4).balance = 4
    assert (balances(), balances(4)) == (MOVED, [1000, 4])


def test_an_engine_without_a_name(client, session, orm):
    with pytest.raises(assent.RolledBack), atomic(client, session, {"bank_a": orm.engine_a}):
        session.get(orm.AccountA, 1).balance = 0
        with pytest.raises(assent.UsageError, match="without a resource name"):
            session.get(orm.AccountB, 1)
    assert balances() == UNCHANGED


def test_only_an_agent_writes(client, session):
    with atomic(client, session, {}) as t:
        t.execute("bank_a", "UPDATE accounts SET balance = 1 WHERE id = 1")
    assert balances() == [1, 1000]


def test_unfit_sessions(client, session):
    with session.begin():
        for unfit, why in (session, "already"), (Session(twophase=True), "twophase"), (Session, "expected"):
            with pytest.raises((assent.UsageError, TypeError), match=why), atomic(client, unfit, {}):
                pass
