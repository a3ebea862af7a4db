"""A program ends or undoes a part of its session's work. Both clients must report what became of the rest."""

import assent
import assent.testing
import pytest
from banks import MOVED, UNCHANGED
from engines import DRIVERS, Payee, open_banks, transfer
from sqlalchemy import util
from test_redis import failing, mails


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
