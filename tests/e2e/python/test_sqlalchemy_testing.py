"""SQLAlchemy with the clients of assent.testing."""

import asyncio
import contextlib

import assent
import assent.testing
import pytest
import sqlalchemy
from assent.sqlalchemy import atomic
from banks import BANKS, MOVED, UNCHANGED
from engines import DRIVERS, Payee, Payer, make_url, open_banks, transfer
from sqlalchemy import event, exc
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session
from sqlalchemy.pool import NullPool


def make_sqlite(path):
    """sqlite3 begins a transaction too late for savepoints, unless it leaves that to SQLAlchemy."""
    engine = sqlalchemy.create_engine(f"sqlite:///{path}", connect_args={"isolation_level": None})
    event.listen(engine, "begin", lambda connection: connection.connection.cursor().execute("BEGIN"))
    Payer.metadata.create_all(engine)
    with Session(engine) as session, session.begin():
        session.add_all([Payer(id=1, balance=1000), Payer(id=3, balance=1000)])
    return engine


@pytest.fixture(params=["sqlite", "postgresql"])
def engines(request, tmp_path):
    a, b = (make_sqlite(tmp_path / str(n)) if request.param == "sqlite"
            else sqlalchemy.create_engine(make_url(DRIVERS[0], bank)) for n, bank in enumerate(BANKS))
    yield {"bank_a": a, "bank_b": b}
    a.dispose()
    b.dispose()


@contextlib.contextmanager
def rollback_fixture(a, b):
    """The session of SQLAlchemy's "Joining a Session into an External Transaction"."""
    outer = a.begin(), b.begin()
    with Session(binds={Payer: a, Payee: b}, join_transaction_mode="create_savepoint") as s:
        yield s
    for transaction in outer:
        transaction.rollback()


def read(session):
    values = [session.get(Payer, 1).balance, session.get(Payee, 1).balance]
    session.rollback()
    return values


def exercise(session, engines):
    client = assent.testing.Client()
    commits = []
    event.listen(session, "after_commit", lambda _: commits.append(t.is_committed))
    with atomic(client, session, engines) as t:
        transfer(session)
        with pytest.raises(exc.IntegrityError), session.begin_nested():
            session.add(Payee(id=3, balance=0))
    assert (read(session), commits) == (MOVED, [True])
    for error in assent.RolledBack, assent.InDoubt:
        client.fail_next_commit(error)
        with pytest.raises(error), atomic(client, session, engines) as t:
            transfer(session)
    with pytest.raises(assent.UsageError, match="inside atomic"), atomic(client, session, engines):
        transfer(session)
        session.flush()
        session.commit()
    with pytest.raises(assent.RolledBack), atomic(client, session, engines):
        transfer(session)
        session.rollback()
    assert (read(session), commits) == (MOVED, [True])


@pytest.mark.parametrize("rolls_back", [False, True])
def test_commits_and_planned_failures(engines, rolls_back):
    a, b = engines.values()
    with Session(binds={Payer: a, Payee: b}) as plain:
        if rolls_back:
            with a.connect() as one, b.connect() as other, rollback_fixture(one, other) as session:
                exercise(session, engines)
        else:
            exercise(plain, engines)
        assert read(plain) == (UNCHANGED if rolls_back else MOVED)


@pytest.mark.parametrize("engines", ["postgresql"], indirect=True)
def test_the_real_client_names_the_remedy(client, engines):
    with engines["bank_a"].connect() as a, engines["bank_b"].connect() as b, rollback_fixture(a, b) as session:
        with pytest.raises(assent.UsageError, match="outer transaction.*assent.testing"):
            with atomic(client, session, engines):
                transfer(session)


def test_the_rollback_fixture_in_asyncio():
    async def run():
        client = assent.testing.AsyncClient()
        async with engines["bank_a"].connect() as a, engines["bank_b"].connect() as b:
            for connection in a, b:
                await connection.begin()
                await connection.begin_nested()
            async with AsyncSession(binds={Payer: a, Payee: b}) as session:
                async with atomic(client, session, engines):
                    await session.run_sync(transfer)
                assert await session.run_sync(read) == MOVED
        async with AsyncSession(binds={Payer: engines["bank_a"], Payee: engines["bank_b"]}) as session:
            assert await session.run_sync(read) == UNCHANGED

    engines = {name: create_async_engine(make_url("postgresql+asyncpg", bank), poolclass=NullPool)
               for name, bank in zip(("bank_a", "bank_b"), BANKS)}
    asyncio.run(run())


@pytest.mark.parametrize("url", DRIVERS)
def test_every_driver(client, url):
    with open_banks(url, client) as banks:
        banks.client = assent.testing.AsyncClient() if banks.is_async else assent.testing.Client()
        banks.client.fail_next_commit(assent.RolledBack)
        with pytest.raises(assent.RolledBack):
            banks.run(transfer)
        banks.run(transfer)
        assert banks.balances() == MOVED
