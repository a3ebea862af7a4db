"""What only an AsyncSession can do: be cancelled, run beside others, and stream."""

import asyncio

import assent
import pytest
from aio import with_hook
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


class Canceller:
    """Cancels a coroutine's task at its suspension number `point`, and with `again` at every later one too."""

    def __init__(self, point, again):
        self.point, self.again, self.suspensions = point, again, 0

    async def run(self, work):
        """Run the coroutine in a task of its own, and return the finished task."""
        task = asyncio.create_task(self._await(work))
        await asyncio.wait([task])
        assert task.cancelled() == (self.suspensions > self.point)
        return task

    async def _await(self, work):  # A task refuses a generator.
        await with_hook(work, self._on_suspension)

    def _on_suspension(self):
        if self.suspensions == self.point or (self.again and self.suspensions > self.point):
            asyncio.current_task().cancel()
        self.suspensions += 1


class Transfers:
    """Repeats a transfer whose block ends with `error`, if that is given, and checks what each run leaves."""

    def __init__(self, banks, error):
        self.banks, self.error = banks, error
        self.transaction = None
        self.commit_events = 0
        self.moved = 0
        self.has_cancelled_a_commit = False
        event.listen(banks.maker, "after_commit", self._count_commit)

    def _count_commit(self, session):
        self.commit_events += not session.in_nested_transaction()

    async def _warm_up(self):
        """Open the connections, which would otherwise add suspensions and shift the later ones."""
        session = self.banks.session
        async with atomic(self.banks.client, session, self.banks.engines):
            await session.get(Payer, 1)
            await session.get(Payee, 1)

    async def _transfer(self):
        session = self.banks.session
        async with atomic(self.banks.client, session, self.banks.engines) as self.transaction:
            async with session.begin_nested():
                (await session.get(Payer, 1)).balance -= 10
            (await session.get(Payee, 1)).balance += 10
            if self.error:
                raise self.error

    def run(self, canceller):
        """Return whether the transfer was cancelled."""
        banks = self.banks
        banks.finish(self._warm_up())
        self.transaction, self.commit_events = None, 0
        task = banks.finish(canceller.run(self._transfer()))
        is_committed = self.transaction is not None and self.transaction.is_committed
        self.moved += 10 * is_committed
        self.has_cancelled_a_commit |= task.cancelled() and is_committed

        assert task.cancelled() or isinstance(task.exception(), self.error or type(None))
        assert (count_prepared(BANK_A), count_prepared(banks.bank)) == (0, 0)
        assert banks.balances() == [1000 - self.moved, 1000 + self.moved]
        assert banks.is_mariadb or self.commit_events == is_committed
        assert not banks.session.in_transaction()
        banks.check_pools()
        return task.cancelled()

    def cancel_at_each_suspension(self, again):
        point = 0
        while self.run(Canceller(point, again)):
            point += 1
        assert point > 5


@pytest.fixture
def no_idle_suspensions(monkeypatch):
    """In a busy loop, newer versions of psycopg suspend even in a call that sends nothing."""
    monkeypatch.setattr("psycopg.waiting.MAX_BUSY_TIME", 0, raising=False)


@pytest.mark.parametrize("again", [False, True], ids=["once", "again"])
def test_a_cancellation_at_each_suspension(banks, again, no_idle_suspensions):
    transfers = Transfers(banks, error=None)
    # Repeat a series that has missed the commit. An early reply saves a suspension, and so can end it too soon.
    for _ in range(50):
        transfers.cancel_at_each_suspension(again)
        if transfers.has_cancelled_a_commit:
            break
    assert transfers.has_cancelled_a_commit


@pytest.mark.parametrize("again", [False, True], ids=["once", "again"])
def test_a_cancellation_at_each_suspension_of_a_failing_block(banks, again, no_idle_suspensions):
    transfers = Transfers(banks, error=LookupError)
    transfers.cancel_at_each_suspension(again)
    assert transfers.moved == 0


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
