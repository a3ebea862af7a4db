"""What only an AsyncSession can do: be cancelled, run beside others, and stream."""

import asyncio
import itertools
import types

import assent
import pytest
from assent.sqlalchemy import atomic
from banks import BANK_A, MOVED, UNCHANGED, count_prepared
from engines import ASYNC, Payee, Payer, open_banks, transfer
from sqlalchemy import event, select
from sqlalchemy.ext.asyncio import async_scoped_session
from sqlalchemy.orm import Session


@pytest.fixture(params=ASYNC)
def banks(request, client):
    with open_banks(request.param, client) as banks:
        yield banks


@types.coroutine
def observed(work, on_suspension):
    """Await a coroutine, and report each time that it suspends."""
    resume, value = work.send, None
    while True:
        try:
            awaited = resume(value)
        except StopIteration:
            return
        on_suspension()
        try:
            resume, value = work.send, (yield awaited)
        except BaseException as exception:
            resume, value = work.throw, exception


@pytest.mark.parametrize("error", [None, LookupError])
@pytest.mark.parametrize("again", [False, True], ids=["once", "again"])
def test_a_cancellation_at_each_suspension(banks, error, again, monkeypatch):
    async def block():
        async with atomic(banks.client, banks.session, banks.engines) as t:
            begun.append(t)
            async with banks.session.begin_nested():
                (await banks.session.get(Payer, 1)).balance -= 10
            (await banks.session.get(Payee, 1)).balance += 10
            if error:
                raise error

    async def run(point):
        def cancel():
            if (n := next(suspensions)) == point or (again and n > point):
                asyncio.current_task().cancel()

        async def cancelled():
            await observed(block(), cancel)

        suspensions = itertools.count()
        task = asyncio.create_task(cancelled())
        await asyncio.wait([task])
        assert task.cancelled() or isinstance(task.exception(), error or type(None))
        assert task.cancelled() == (next(suspensions) > point)
        return task.cancelled()

    async def warm_up():  # Otherwise each new connection would add suspensions, and shift the later ones.
        async with atomic(banks.client, banks.session, banks.engines):
            await banks.session.get(Payer, 1), await banks.session.get(Payee, 1)

    # In a busy loop, newer versions of psycopg suspend even in a call that sends nothing.
    monkeypatch.setattr("psycopg.waiting.MAX_BUSY_TIME", 0, raising=False)
    point, moved, commits, was_commit_cancelled = 0, 0, [], False
    event.listen(banks.maker, "after_commit", lambda session: commits.append(session.in_nested_transaction()))
    while True:
        banks.finish(warm_up())
        begun, commits[:] = [], []
        is_cancelled = banks.finish(run(point))
        is_committed = bool(begun) and begun[0].is_committed
        moved += 10 * is_committed
        assert (count_prepared(BANK_A), count_prepared(banks.bank)) == (0, 0)
        assert banks.balances() == [1000 - moved, 1000 + moved]
        assert banks.is_mariadb or commits.count(False) == is_committed
        assert not banks.session.in_transaction()
        banks.check_pools()
        was_commit_cancelled |= is_cancelled and is_committed
        if not is_cancelled and (error or was_commit_cancelled):
            break
        # An early reply saves a suspension, so a run can end before the point that was to hit its commit.
        point += 1 if is_cancelled else -1
        assert moved < 1000
    assert point > 5 and not (error and moved)


def test_each_task_has_its_own_scoped_session(banks):
    async def move(account):
        async with atomic(banks.client, scoped, banks.engines):
            (await scoped.get(Payer, account)).balance -= 10
            await barrier.wait()
            (await scoped.get(Payee, account)).balance += 10
        await scoped.remove()

    async def run():
        await asyncio.gather(*map(move, accounts))

    accounts, barrier = (3, 4, 5), asyncio.Barrier(3)
    scoped = async_scoped_session(banks.make_session, asyncio.current_task)
    event.listen(banks.sync_b, "begin", lambda connection: None)
    banks.finish(run())
    assert [banks.balances(account) for account in accounts] == [MOVED] * 3


def test_a_stream_and_an_agent(banks):
    async def run():
        async with atomic(banks.client, banks.session, {banks.name: banks.b}) as t:
            assert banks.session.get_bind(Payee) is banks.sync_b
            async for payee in await banks.session.stream_scalars(select(Payee).where(Payee.id == 1)):
                payee.balance += 10
            await t.execute("bank_a", "UPDATE accounts SET balance = balance - 10 WHERE id = 1")

    event.listen(banks.sync_b, "begin", lambda connection: None)
    banks.finish(run())
    assert banks.balances() == MOVED


@pytest.mark.parametrize("end, error", [
    ("commit", assent.UsageError), ("rollback", assent.RolledBack), ("close", assent.RolledBack)])
def test_the_session_cannot_end_it_silently(banks, end, error):
    with pytest.raises(error, match="inside atomic"):
        banks.run(lambda session: (transfer(session), session.flush(), getattr(session, end)()))
    assert banks.balances() == UNCHANGED


@pytest.mark.parametrize("banks", ASYNC[:1], indirect=True)
def test_the_wrong_kind_of_client(banks, client):
    async def run():
        async with atomic(banks.client, Session(), {}):
            pass

    with pytest.raises(TypeError, match="Use assent.AsyncClient"):
        atomic(client, banks.session, {})  # before `async with` could complain about the result
    with pytest.raises(TypeError, match="Use assent.Client"):
        banks.finish(run())
