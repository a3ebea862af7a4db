"""A program ends or undoes a part of its session's work. Both clients must report what became of the rest."""

from contextlib import nullcontext

import assent
import assent.testing
import pytest
from banks import MOVED, UNCHANGED
from blocks import failing
from engines import DRIVERS, Payee, Payer, open_banks, transfer
from redis_jobs import mails
from sqlalchemy import util

ADD = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"


@pytest.fixture(params=[assent, assent.testing], ids=["real", "testing"])
def package(request):
    return request.param


@pytest.fixture(params=DRIVERS)
def banks(request, client, package):
    with open_banks(request.param, client) as banks:
        if package is assent.testing:
            banks.client = package.AsyncClient() if banks.is_async else package.Client()
        yield banks


def nest_in_session(session):
    return session.begin_nested()


def nest_in_connection(session):
    return session.connection({"mapper": Payee}).begin_nested()


@pytest.mark.parametrize("nest", [nest_in_session, nest_in_connection])
def test_remote_work_in_an_undone_savepoint_forbids_the_commit(banks, nest, r):
    def push():
        result = banks.t.execute("jobs", "RPUSH", ["mail", "a"])
        if banks.is_async:
            util.await_only(result)

    def undo(session):
        transfer(session)
        with failing(nest(session)), nest(session):
            push()

    def keep(session):
        with nest(session):
            push()
            with failing(nest(session)):
                pass
        transfer(session)

    with pytest.raises(assent.RolledBack, match="no savepoints"):
        banks.run(undo)
    assert (banks.balances(), mails(r)) == (UNCHANGED, [])
    banks.run(keep)
    assert banks.balances() == MOVED


@pytest.mark.parametrize("ending", ["/* why */ ROLLBACK", "COMMIT"])
def test_an_ignored_refusal_stops_the_block(banks, ending):
    def work(session):
        banks.execute(session, ADD)
        for statement in ending, ADD:
            with pytest.raises(assent.RolledBack):
                banks.execute(session, statement)
        with pytest.raises(assent.RolledBack):
            session.get(Payer, 1)

    banks.outside(lambda session: (banks.execute(session, ending), session.rollback()))  # asyncpg caches it
    with pytest.raises(assent.RolledBack, match="tried to end") as caught:
        banks.run(work)
    assert (caught.value.retryable, banks.balances()) == (False, UNCHANGED)


@pytest.mark.parametrize("ending", ["commit", "rollback"])
def test_the_pooled_connection_cannot_end_the_transaction(banks, ending):
    def work(session):
        transfer(session)
        session.flush()
        with pytest.raises((assent.Error, banks.b.dialect.dbapi.Error)):
            getattr(session.connection({"mapper": Payee}).connection, ending)()

    with nullcontext() if ending == "commit" else pytest.raises(assent.RolledBack, match="tried to end"):
        banks.run(work)
    assert banks.balances() == (MOVED if ending == "commit" else UNCHANGED)
