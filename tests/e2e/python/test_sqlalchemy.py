"""A session over two engines."""

import contextlib

import assent
import pytest
from assent.sqlalchemy import atomic
from banks import BANK_A, BANK_B, MOVED, UNCHANGED, admin, balances, sql
from sqlalchemy import event, exc, text
from sqlalchemy.orm import Session


@pytest.fixture
def session(orm):
    with Session(binds={orm.AccountA: orm.engine_a, orm.AccountB: orm.engine_b}) as s:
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


def execute_in_b(session, orm, statement):
    return session.execute(text(statement), bind_arguments={"bind": orm.engine_b})


def prepare_to_cut(session, orm):
    """Return a function that ends the session's connection to bank_b."""
    session.flush()
    pid = execute_in_b(session, orm, "SELECT pg_backend_pid()").scalar()
    return lambda: sql(admin(BANK_B), "SELECT pg_terminate_backend(%s, 60000)", pid)


def test_a_connection_that_is_lost_after_its_prepare(transfer, session, orm, meddler, caplog):
    commits = []
    event.listen(session, "after_commit", commits.append, once=True)
    with transfer():
        session.add(new := orm.AccountA(id=501, balance=0))
        meddler.before_phase_two(prepare_to_cut(session, orm))
    sql(admin(BANK_A), "DELETE FROM accounts WHERE id = 501")
    assert (balances(), commits, new in session) == (MOVED, [session], True)
    assert not [record for record in caplog.records if record.name.startswith("sqlalchemy")]


@pytest.mark.parametrize("error", [assent.RolledBack, ValueError])
def test_a_lost_connection_does_not_hide_why_it_rolled_back(transfer, session, orm, caplog, error):
    with pytest.raises(error), transfer():
        prepare_to_cut(session, orm)()
        if error is ValueError:
            raise error
    assert (balances(), caplog.records) == (UNCHANGED, [])


@contextlib.contextmanager
def failing(session, orm, name):
    """Let an event's listener fail once, as if its own transaction had been rolled back."""
    def fail(*_):
        if errors:
            raise errors.pop()

    errors = [assent.RolledBack("the hook's transaction")]
    target = session if name.startswith("after_") else orm.engine_b
    event.listen(target, name, fail)
    try:
        yield errors[0]
    finally:
        event.remove(target, name, fail)
        if name == "checkin":  # SQLAlchemy does not return the connections then
            orm.engine_a.dispose()
            orm.engine_b.dispose()
    assert not errors


@pytest.mark.parametrize("name", ["commit", "after_commit", "after_transaction_end", "checkin"])
def test_a_listener_fails_after_the_commit(transfer, session, orm, name):
    with contextlib.ExitStack() as stack:
        with pytest.raises(assent.CommittedWithError) as caught, transfer() as t:
            session.flush()
            error = stack.enter_context(failing(session, orm, name))
    assert (caught.value.__cause__, caught.value.transaction_id, balances()) == (error, t.id, MOVED)


@pytest.mark.parametrize("name", ["after_rollback", "after_soft_rollback", "after_transaction_end", "checkin"])
@pytest.mark.parametrize("statement, outcome, why", [
    ("INSERT INTO once VALUES (1), (1)", assent.RolledBack, "duplicate key"),
    ("COMMIT", assent.RolledBack, "tried to end"), ("SELECT 1 / 0", exc.DataError, "zero")])
def test_a_listener_does_not_hide_a_failure(transfer, session, orm, name, statement, outcome, why):
    with contextlib.ExitStack() as stack, pytest.raises(outcome, match=why), transfer():
        session.flush()
        stack.enter_context(failing(session, orm, name))
        execute_in_b(session, orm, statement)


def test_a_listener_does_not_hide_a_doubt(session, orm, meddler):
    with assent.Client(commit_timeout_ms=500) as client, contextlib.ExitStack() as stack:
        with pytest.raises(assent.InDoubt):
            with atomic(client, session, {"bank_a": orm.engine_a, "bank_b": orm.engine_b}):
                session.get(orm.AccountA, 1).balance -= 10
                session.get(orm.AccountB, 1).balance += 10
                stack.enter_context(failing(session, orm, "after_rollback"))
                stack.enter_context(meddler.withholding_the_decision())


def test_after_commit_follows_the_commit_of_an_agent(client, session):
    seen = []
    event.listen(session, "after_commit", lambda _: seen.append(t.is_completed), once=True)
    with atomic(client, session, {}) as t:
        t.execute("bank_a", "UPDATE accounts SET balance = 1 WHERE id = 1")
    assert seen == [True]


@pytest.mark.parametrize("vetoes", [False, True])
def test_a_late_before_commit_hook_precedes_the_commit_of_an_agent(client, session, orm, vetoes):
    def hook(_):
        if vetoes:
            raise ValueError
        session.get(orm.AccountB, 1).balance += 10

    with pytest.raises(ValueError) if vetoes else contextlib.nullcontext():
        with atomic(client, session, {"bank_b": orm.engine_b}) as t:
            t.execute("bank_a", "UPDATE accounts SET balance = balance - 10 WHERE id = 1")
            event.listen(session, "before_commit", hook, once=True)
    assert balances() == (UNCHANGED if vetoes else MOVED)


@pytest.mark.parametrize("outer", [[], ["begin"], ["begin", "begin_nested"]], ids=str)
def test_the_programs_own_connections(client, orm, outer):
    with orm.engine_a.connect() as a, orm.engine_b.connect() as b:
        for method in outer:
            getattr(b, method)()
        refusal = pytest.raises(assent.UsageError, match="outer") if outer else contextlib.nullcontext()
        with refusal, Session(binds={orm.AccountA: a, orm.AccountB: b}) as session:
            with atomic(client, session, {"bank_a": orm.engine_a, "bank_b": orm.engine_b}):
                session.get(orm.AccountA, 1).balance -= 10
                session.get(orm.AccountB, 1).balance += 10
    assert balances() == (UNCHANGED if outer else MOVED)


@pytest.mark.parametrize("way", ["connection", "execute"])
def test_an_outer_transaction_that_begins_inside_the_block(session, orm, client, way):
    with orm.engine_b.connect() as b, pytest.raises(assent.UsageError, match="outer"):
        with atomic(client, session, {"bank_b": orm.engine_b}):
            b.begin()
            getattr(session, way)(*[text("SELECT 1")] * (way == "execute"), bind_arguments={"bind": b})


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
