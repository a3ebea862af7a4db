"""Every way in which a session reaches a database must stay in the branch, and report the true outcome."""

import concurrent.futures
import contextlib
import functools

import assent
import psycopg2
import pymysql
import pytest
import wrapt
from assent.sqlalchemy import atomic
from banks import BANK_A, BANK_M, MOVED, UNCHANGED, admin, before_next, python, sql, wait_until
from engines import (ASYNC, DRIVERS, MARIADB, SYNC, Banks, Payee, Payer, execute_raw, fail_after,
                     open_banks, prepare_to_cut, transfer)
from sqlalchemy import event, exc, pool, select, text, update
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.ext.horizontal_shard import ShardedSession

CREDIT = "UPDATE accounts SET balance = balance + 10 WHERE id = 1"


@pytest.fixture(params=DRIVERS)
def banks(request, client):
    with open_banks(request.param, client) as banks:
        yield banks


def connect_payee(session):
    return session.connection(bind_arguments={"mapper": Payee})


def assert_all_or_nothing(banks, work, expected=MOVED):
    with pytest.raises(LookupError):
        banks.run(fail_after(work))
    assert banks.balances() == UNCHANGED
    banks.run(work)
    assert banks.balances() == expected


def test_core_bulk_and_streaming_statements(banks):
    def work(session):
        session.bulk_update_mappings(Payer, [{"id": 1, "balance": 990}])
        connect_payee(session).execute(text(CREDIT))
        session.execute(update(Payee).where(Payee.id == 1).values(balance=Payee.balance + 10))
        for payee in session.query(Payee).filter_by(id=1).with_for_update().yield_per(1):
            session.expire(payee)
        payee.balance += 10

    assert_all_or_nothing(banks, work, [990, 1030])


@pytest.mark.filterwarnings("ignore:Previous unbuffered result")
@pytest.mark.parametrize("error", [LookupError, None])
def test_a_stream_that_is_left_open(banks, error):
    def work(session):
        transfer(session)
        session.flush()
        streams.append(connect_payee(session).execute(select(Payee.id).execution_options(stream_results=True)))
        streams[0].fetchone()
        if error:
            raise error

    streams = []
    # mysqlclient cannot send anything while rows are waiting.
    outcome = error or (assent.RolledBack if banks.b.dialect.driver == "mysqldb" else None)
    with pytest.raises(outcome) if outcome else contextlib.nullcontext():
        banks.run(work)
    assert banks.balances() == (UNCHANGED if outcome else MOVED)


@pytest.mark.parametrize("banks", SYNC, indirect=True)
def test_a_sharded_session(banks):
    def work(session):
        transfer(session)
        session.flush()
        session.execute(text(CREDIT), bind_arguments={"shard_id": "copy"})

    def choose(mapper, *_, **__):
        return "a" if getattr(mapper, "class_", mapper) is Payer else "b"

    plain, banks.session = banks.session, ShardedSession(
        shards={"a": banks.a, "b": banks.b, "copy": banks.b.execution_options(color="red")},
        shard_chooser=choose, execute_chooser=lambda state: [choose(state.bind_mapper)],
        identity_chooser=lambda mapper, *_, **__: [choose(mapper)])
    assert_all_or_nothing(banks, work, [990, 1020])
    banks.session = plain


@pytest.mark.parametrize("banks", SYNC, indirect=True)
def test_a_second_session_has_its_own_transaction(banks, client):
    def work(session):
        transfer(session)
        session.flush()
        with assent.outside(), banks.make_session() as inner, atomic(client, inner, banks.engines):
            inner.get(Payer, 3).balance = inner.get(Payee, 3).balance = 3
        with assent.outside(), banks.make_session() as plain, plain.begin():
            plain.get(Payee, 4).balance = 4

    event.listen(banks.b, "begin", lambda connection: None)
    with pytest.raises(LookupError):
        banks.run(fail_after(work))
    assert [banks.balances(account) for account in (1, 3, 4)] == [UNCHANGED, [3, 3], [1000, 4]]


@pytest.mark.parametrize("url", DRIVERS)
@pytest.mark.parametrize("kind", [pool.NullPool, pool.StaticPool])
def test_other_pools(client, url, kind):
    with contextlib.closing(Banks(url, client, poolclass=kind, pool_pre_ping=True)) as banks:
        assert_all_or_nothing(banks, transfer)
        assert not banks.returned_in_branch


@pytest.mark.parametrize("banks", [url for url in SYNC if "psycopg2" not in url], indirect=True)
def test_a_pool_of_tracing_proxies(banks):
    @event.listens_for(banks.b, "do_connect")
    def connect(dialect, record, arguments, options):
        made.append(dialect.connect(*arguments, **options))
        return wrapt.ObjectProxy(made[-1])

    made = []
    assert_all_or_nothing(banks, transfer)
    assert len(made) == 1 and not {"begin", "commit", "rollback", "ping", "query"} & set(vars(made[0]))


@pytest.mark.parametrize("url", DRIVERS)
@pytest.mark.parametrize("end", ["flush", "other connection", "loss"])
def test_a_kept_connection_writes_nothing_after_a_rollback(client, url, end):
    def work(session):
        kept = connect_payee(session)
        if end == "flush":
            session.add(Payer(id=1))
            with pytest.raises(exc.IntegrityError):
                session.flush()
        elif end == "loss":
            prepare_to_cut(banks, session)()
            with pytest.raises(exc.DBAPIError):
                kept.execute(text(CREDIT))
            kept.get_transaction().rollback()
        else:
            session.connection(bind_arguments={"mapper": Payer}).get_transaction().rollback()
        kept.execute(text(CREDIT))

    with open_banks(url, client, isolation_level="AUTOCOMMIT") as banks:
        with pytest.raises(assent.RolledBack):
            banks.run(work)
        assert banks.balances() == UNCHANGED


def test_a_listener_for_statements_sees_only_the_programs(banks):
    def count(connection, cursor, statement, *_):
        seen.append(statement)
        execute_raw(connection.connection, "UPDATE accounts SET balance = balance + 1 WHERE id = 5")

    seen = []
    banks.run(lambda session: session.get(Payee, 1))
    event.listen(banks.sync_b, "before_cursor_execute", count)
    with pytest.raises(LookupError):
        banks.run(fail_after(lambda session: banks.execute(session, CREDIT)))
    event.remove(banks.sync_b, "before_cursor_execute", count)
    assert (banks.balances(5), seen) == (UNCHANGED, [CREDIT])


def test_asking_for_an_engine_without_a_name_is_harmless(banks):
    def work(session):
        session.get(Payer, 1).balance -= 10
        assert session.get_bind(Payee) is banks.sync_b

    del banks.engines[banks.name]
    event.listen(banks.sync_b, "begin", lambda connection: None)
    banks.run(work)
    assert banks.balances() == [990, 1000]


@pytest.mark.parametrize("banks", ASYNC, indirect=True)
def test_a_refused_outer_transaction_keeps_its_work(banks):
    async def run():
        async with banks.b.begin() as outer, outer.begin_nested():
            await outer.execute(text(CREDIT))
            await outer.begin_nested()
            with pytest.raises(assent.UsageError, match="outer transaction"):
                async with AsyncSession(outer) as session, atomic(banks.client, session, banks.engines):
                    await session.get(Payee, 1)

    banks.finish(run())
    assert banks.balances() == [1000, 1010]


@pytest.mark.parametrize("banks", [*MARIADB, "postgresql+psycopg2", "postgresql+asyncpg"], indirect=True)
def test_a_connection_that_is_lost_after_the_commit(banks, monkeypatch):
    def work(session):
        transfer(session)
        session.add(added)
        before_next(monkeypatch, "txn_free_after_end", prepare_to_cut(banks, session))

    commits, added = [], Payer(id=4711, balance=0)
    event.listen(banks.maker, "after_commit", commits.append)
    try:
        banks.run(work)
        assert (banks.balances(), len(commits), added in banks.session) == (MOVED, 1, True)
    finally:
        sql(admin(BANK_A), "DELETE FROM accounts WHERE id = 4711")
    if banks.b.dialect.driver == "psycopg2":
        banks.b.dispose()  # Drop the stale connection, because beside other threads nothing follows its commit.


def test_a_stale_connection_in_the_pool(banks):
    banks.run(functools.partial(prepare_to_cut, banks))()
    with pytest.raises((assent.Error, exc.DBAPIError, psycopg2.OperationalError)) as caught:
        banks.run(transfer)
    assert getattr(caught.value, "retryable", True)
    banks.run(transfer)
    assert banks.balances() == MOVED


@pytest.mark.parametrize("url", MARIADB)
@pytest.mark.parametrize("level", ["REPEATABLE READ", "AUTOCOMMIT"])
@pytest.mark.parametrize("mishap", ["kill", "deadlock"])
def test_mariadb_ends_the_branch_and_the_program_goes_on(client, url, level, mishap):
    def deadlock(session):
        with pymysql.connect(**BANK_M) as rival, concurrent.futures.ThreadPoolExecutor(1) as threads:
            sql(rival, "UPDATE accounts SET balance = 0 WHERE id IN (2, 3, 4, 5, 6)")  # The lighter one loses.
            threads.submit(sql, rival, CREDIT)
            wait_until(lambda: sql(admin(BANK_M), "SELECT count(*) FROM information_schema.processlist "
                                                  "WHERE info = %s", CREDIT))
            with pytest.raises(exc.OperationalError, match="Deadlock"):
                banks.execute(session, "UPDATE accounts SET balance = 0 WHERE id = 2")

    def work(session):
        transfer(session)
        session.flush()
        deadlock(session) if mishap == "deadlock" else prepare_to_cut(banks, session)()
        for _ in range(3):
            with contextlib.suppress(exc.SQLAlchemyError):
                banks.execute(session, CREDIT)

    with open_banks(url, client, isolation_level=level) as banks:
        with pytest.raises(assent.RolledBack) as caught:
            banks.run(work)
        assert (banks.balances(), caught.value.retryable) == (UNCHANGED, True)


def test_a_copy_of_a_copy_that_is_made_for_each_block(banks):
    for _ in range(3):
        banks.session = banks.make_session(banks.b.execution_options(color="red").execution_options(size=1))
        banks.run(transfer)
    assert banks.balances() == [970, 1030]


COUNT_CALLS = """
import cProfile, pstats, sqlalchemy

def count_calls():
    with cProfile.Profile() as profile, engine.begin() as connection:
        connection.execute(sqlalchemy.text("SELECT 1"))
    return pstats.Stats(profile).total_calls

engine = sqlalchemy.create_engine("sqlite://")
before = [count_calls() for _ in range(3)][-1]
import assent.sqlalchemy
after = [count_calls() for _ in range(3)][-1]
assert after == before, (before, after)
"""


def test_the_import_costs_other_engines_nothing():
    python("-c", "import gc; gc.disable()" + COUNT_CALLS)


def test_a_second_copy_cannot_switch_the_shared_connection_to_autocommit(banks):
    def work(session):
        transfer(session)
        session.flush()
        session.connection(bind_arguments={"bind": banks.sync_b.execution_options(color="red")},
                           execution_options={"isolation_level": "AUTOCOMMIT"}).execute(text(CREDIT))

    with pytest.raises(assent.UsageError, match="two copies.*isolation_level"):
        banks.run(work)
    assert banks.balances() == UNCHANGED


def test_a_branch_cannot_switch_to_autocommit(banks):
    def work(session):
        transfer(session)
        connect_payee(session).execution_options(isolation_level="AUTOCOMMIT").execute(text(CREDIT))

    with pytest.raises(exc.InvalidRequestError, match="isolation_level"):
        banks.run(work)
    assert banks.balances() == UNCHANGED
