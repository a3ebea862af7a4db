"""Sessions that choose among engines: replicas, and pools in different orders."""

import asyncio
import concurrent.futures
import contextlib
import functools
import os
import threading

import assent
import pytest
import sqlalchemy
from assent.sqlalchemy import atomic
from banks import BANK_M, MOVED, UNCHANGED, wait_until
from engines import ASYNC, DRIVERS, SYNC, Payee, Payer, execute_raw, fail_after, make_url, open_banks
from scene import CREDIT
from sqlalchemy import exc
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import await_only

ORDERS = (Payer, Payee), (Payee, Payer)
sync_and_async = pytest.mark.parametrize("url", [SYNC[0], ASYNC[0]])


@contextlib.contextmanager
def reading_from_replica(banks, url):
    """Route as SQLAlchemy's manual does. For MariaDB, a read-only session stands for the replica."""
    def get_bind(session, mapper=None, clause=None, **_):
        if mapper in (Payer, Payer.__mapper__):
            return getattr(banks.a, "sync_engine", banks.a)
        return getattr(replica, "sync_engine", replica) if getattr(clause, "is_select", False) else banks.sync_b

    create = create_async_engine if banks.is_async else sqlalchemy.create_engine
    replica = (create(make_url(url, BANK_M), connect_args={"init_command": "SET SESSION TRANSACTION READ ONLY"})
               if banks.is_mariadb else create(make_url(url, os.environ["STAGE_STANDBY"])))
    banks.maker.class_.get_bind = get_bind
    yield getattr(replica, "sync_engine", replica)
    del banks.maker.class_.get_bind
    assert replica.pool.checkedout() == 0
    banks.finish(replica.dispose())


@pytest.mark.parametrize("url", DRIVERS)
def test_a_replica_needs_no_name(client, url):
    def work(session):
        with session.begin_nested():
            session.get(Payee, 1).balance = 1010
        session.get(Payer, 1).balance -= 10

    def write_on_replica(session):
        work(session)
        execute_raw(session.connection(bind_arguments={"bind": replica}).connection, CREDIT)

    with open_banks(url, client) as banks, reading_from_replica(banks, url) as replica:
        assert banks.run(lambda session: session.get(Payee, 1).id) == 1
        with pytest.raises(LookupError):
            banks.run(fail_after(work))
        with pytest.raises(Exception, match="(?i)read.only"):
            banks.run(write_on_replica)
        assert banks.balances() == UNCHANGED
        banks.run(work)
        assert banks.balances() == MOVED


def run_at_once(banks, works, **options):
    """Retry each function in a block of its own."""
    @assent.retry(**options)
    def run(work):
        with banks.make_session() as session, atomic(banks.client, session, banks.engines):
            work(session)

    @assent.retry(**options)
    async def run_async(work):
        async with banks.make_session() as session, atomic(banks.client, session, banks.engines):
            await session.run_sync(work)

    async def gather():
        await asyncio.gather(*map(run_async, works))

    if banks.is_async:
        return banks.finish(gather())
    with concurrent.futures.ThreadPoolExecutor(len(works)) as threads:
        list(threads.map(run, works))


@sync_and_async
def test_a_wait_for_each_others_pools_is_broken(client, url):
    def make_work(account, first, second):
        def work(session):
            session.get(first, account).balance += 1
            if not refusals:
                await_only(barrier.wait()) if banks.is_async else barrier.wait()
            try:
                session.get(second, account).balance += 1
            except assent.Deadlock as error:
                refusals.append(error)  # The commit must not go on without this write.
        return work

    refusals, barrier = [], (asyncio if url in ASYNC else threading).Barrier(2)
    with open_banks(url, client, is_tight=True) as banks:
        run_at_once(banks, [make_work(account, *order) for account, order in enumerate(ORDERS, 3)])
        assert banks.balances(3) == banks.balances(4) == [1001, 1001]
    assert "pools of bank_a and bank_b. Use the databases in one order" in refusals[0].text


@sync_and_async
def test_a_burst_gets_through_pools_of_one_connection(client, url):
    def add(account, session):
        for model in ORDERS[account % 2]:
            session.get(model, account).balance += 1

    with open_banks(url, client, is_tight=True) as banks:
        run_at_once(banks, [functools.partial(add, account) for account in range(11, 31)], attempts=20)
        assert [banks.balances(account) for account in range(11, 31)] == [[1001, 1001]] * 20


def test_a_connection_outside_of_any_transaction_will_come_back(client):
    def work(session):
        session.get(Payer, 1).balance -= 10
        runs.append(session)
        session.get(Payee, 1).balance += 10

    runs = []
    with open_banks(SYNC[0], client, is_tight=True) as banks:
        with concurrent.futures.ThreadPoolExecutor() as threads, banks.b.connect():
            future = threads.submit(banks.run, work)
            wait_until(lambda: runs)
        future.result()
        assert banks.balances() == MOVED


def test_a_pools_timeout_is_temporary(client):
    def work(session):
        try:
            session.get(Payee, 1).balance += 10
        except exc.TimeoutError:
            other.close()
            raise

    with open_banks(SYNC[0], client, is_tight=True, pool_timeout=0.01) as banks, banks.b.connect() as other:
        run_at_once(banks, [work])
        assert banks.balances() == [1000, 1010]
