"""A task that is cancelled at any moment leaves all or nothing, and nothing behind."""

import asyncio
import contextlib
import itertools
import weakref

import anyio
import assent
import pytest
from aio import (ADD, BALANCE, POOLS, count_descriptors_and_threads, count_sessions, fetch, in_loop, move,
                 open_pools, stopped_backend, until, with_hook)
from assent._native.libtx import libtx
from banks import (BANK_A, BANKS, MOVED, UNCHANGED, admin, balances, before_next, count_prepared, sql, stopped,
                   txadmin)


# Each of these runs `start(cancel)`, and lets that cancel it.

async def once(start):
    task = asyncio.create_task(start(lambda: task.cancel()))
    await asyncio.wait([task])
    if not task.cancelled():
        task.result()


async def repeatedly(start):
    async def work():
        with anyio.CancelScope() as scope:
            await start(scope.cancel)

    await asyncio.create_task(work())


async def by_timeout(start):
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(None) as timeout:
            await start(lambda: timeout.reschedule(0))


async def by_task_group(start):
    async def fail():
        await is_due.wait()
        raise ZeroDivisionError

    is_due = asyncio.Event()
    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())
            group.create_task(start(is_due.set)).add_done_callback(lambda _: is_due.set())
    except* ZeroDivisionError:
        pass


async def with_all_its_tasks(start):
    """As asyncio.run() does at its end, but the pools' own tasks go on."""
    def cancel():
        for task in asyncio.all_tasks() - others:
            task.cancel()

    others = asyncio.all_tasks()
    await once(lambda _: start(cancel))


async def cancel_at(point, way, work):
    """Cancel at this suspension of the work or of a task that it starts. False: there are not that many."""
    def start(cancel):
        def hook():
            if next(suspensions) == point:
                loop.call_soon(lambda: is_over or cancel())

        async def follow(coroutine):
            return await with_hook(coroutine, hook)

        def make_task(loop, coroutine, **options):
            (task := asyncio.Task(follow(coroutine), loop=loop, **options)).add_done_callback(
                lambda _: coroutine.close())
            return task

        async def run():
            nonlocal is_over
            loop.set_task_factory(make_task)
            try:
                await follow(work())
            finally:
                is_over = True
                loop.set_task_factory(None)

        return run()

    loop, suspensions, is_over = asyncio.get_running_loop(), itertools.count(), False
    await way(start)
    return next(suspensions) > point


async def check_nothing_is_left(client):
    await until(lambda: count_sessions("xact_start IS NOT NULL") + sum(map(count_prepared, BANKS)) == 0)
    for name in "handle", "transaction":
        async with client.lock(name, wait_ms=60_000):
            pass


async def transfer(client, t, a, b):
    async with t:
        await move(t, a, b)


async def transfer_with_locks(client, t, a, b):
    async with client.lock("handle", wait_ms=None) as lock, t:
        await t.lock("transaction")
        await t.require(lock)
        await t.execute_all({"bank_a": (ADD.format(-10, 1), ()), "bank_b": (ADD.format(10, 1), ())})


async def transfer_with_a_helper(client, t, a, b):
    """The end of the block must wait for its turn."""
    helpers = []
    try:
        async with t:
            await t.execute("bank_a", ADD.format(-10, 1))
            helpers.append(asyncio.create_task(t.execute("bank_b", ADD.format(10, 1))))
            await asyncio.sleep(0)
    finally:
        await asyncio.gather(*helpers, return_exceptions=True)


async def read_snapshot(client, t, a, b):
    async with client.snapshot({"bank_a": a, "bank_b": b}):
        await fetch(a, BALANCE)


CASES = [(transfer, kind, way) for kind in POOLS
         for way in (once, repeatedly, by_timeout, by_task_group, with_all_its_tasks)]
CASES += [(work, kind, way) for way in (repeatedly, with_all_its_tasks)
          for work, kind in [(transfer_with_locks, "psycopg"), (transfer_with_a_helper, "psycopg"),
                             *((read_snapshot, kind) for kind in POOLS)]]


@pytest.mark.parametrize("work, kind, way", CASES)
@in_loop
async def test_at_every_suspension(work, kind, way):
    descriptors, threads = count_descriptors_and_threads()
    outcomes = []
    async with assent.AsyncClient() as client, open_pools(kind) as take:
        for point in itertools.count():
            t = client.transaction()
            async with take() as (a, b):
                was_reached = await cancel_at(point, way, lambda: work(client, t, a, b))
            outcomes.append(t.is_committed)
            assert not t.is_open
            await check_nothing_is_left(client)
            assert balances() == [1000 - 10 * sum(outcomes), 1000 + 10 * sum(outcomes)], point
            if not was_reached:
                break
    assert len(outcomes) > 3 and (work is read_snapshot or (not outcomes[0] and outcomes[-1]))
    await asyncio.get_running_loop().shutdown_default_executor()  # The drivers resolve names there.
    await until(lambda: all(map(int.__le__, count_descriptors_and_threads(), (descriptors, threads))))


@pytest.mark.parametrize("kind", POOLS)
@pytest.mark.parametrize("way", [once, repeatedly])
@in_loop
async def test_a_commit_goes_on_and_keeps_its_connections(kind, way):
    async def commit(cancel):
        async with t:
            await move(t, a, b)
            cancel()

    async with assent.AsyncClient() as client, open_pools(kind) as take, take() as (a, b):
        t = client.transaction()
        await way(commit)
        assert (t.is_completed, balances()) == (True, MOVED)
        async with client.transaction() as t:
            await move(t, a, b)


@pytest.mark.parametrize("kind", POOLS)
@pytest.mark.parametrize("turns", range(6))
def test_the_end_of_the_loop(kind, turns):
    async def commit(is_ending):
        async with assent.AsyncClient() as client, open_pools(kind) as take, take() as (a, b):
            async with client.transaction() as t:
                transactions.append(t)
                await move(t, a, b)
                is_ending.set()
                for _ in range(3):
                    await asyncio.sleep(0)
                has_begun.append(True)

    async def main():
        tasks.append(asyncio.create_task(commit(is_ending := asyncio.Event())))
        await is_ending.wait()
        for _ in range(turns):
            await asyncio.sleep(0)

    tasks, transactions, has_begun = [], [], []
    asyncio.run(main())
    assert tasks[0].cancelled()
    assert balances() == (MOVED if transactions[0].is_committed else UNCHANGED)
    if kind == "psycopg":  # asyncpg's requests run in tasks, which the loop cancels too.
        assert transactions[0].is_committed == bool(has_begun)


# A wait that would never end by itself

async def cancel_when(condition, way, work):
    async def start(cancel):
        async def watch():
            await until(condition)
            cancel()

        watchers.append(asyncio.create_task(watch()))
        await work
        pytest.fail("not cancelled")

    watchers = []
    await way(start)
    await watchers[0]


def after_turns(count=5):
    turns = itertools.count()
    return lambda: next(turns) >= count


FOREVER = dict.fromkeys(["transaction_timeout_ms", "commit_timeout_ms", "connect_timeout_ms"], 3_000_000)


@pytest.mark.parametrize("way", [once, repeatedly])
@in_loop
async def test_a_wait_for_a_lock_or_a_statement_ends(client, way):
    async def take_handle():
        async with own.lock("handle", wait_ms=None):
            pass

    async def in_transaction(call):
        async with own.transaction() as t:
            await call(t)

    async with assent.AsyncClient(application_name="waiter", **FOREVER) as own:
        with client.lock("handle", wait_ms=None):
            for work in take_handle(), in_transaction(lambda t: t.lock("handle")):
                await cancel_when(lambda: "waiter" in txadmin("locks"), way, work)
                await until(lambda: "waiter" not in txadmin("locks"))
        is_asleep = "SELECT bool_or(wait_event = 'PgSleep') FROM pg_stat_activity"
        await cancel_when(lambda: sql(admin(BANK_A), is_asleep), way,
                          in_transaction(lambda t: t.execute("bank_a", "SELECT pg_sleep(3000)")))
        await until(lambda: not sql(admin(BANK_A), is_asleep))
        await check_nothing_is_left(own)


@in_loop
async def test_a_wait_for_a_silent_coordinator_ends():
    async with assent.AsyncClient(**FOREVER) as client, client.transaction() as t:
        unused = assent.AsyncClient(**FOREVER)
        with stopped("COORDINATOR"):
            for work in client.outcome(t.id), unused.__aenter__(), unused.transaction().__aenter__():
                await cancel_when(after_turns(), once, work)
        await unused.close()


@in_loop
async def test_a_cancelled_watch_leaves_the_lock_free():
    async def watch():
        async with client.lock("handle", wait_ms=0) as lock:
            is_held.set()
            await lock.watch(None)

    async with assent.AsyncClient() as client:
        await cancel_when((is_held := asyncio.Event()).is_set, once, watch())
        async with client.lock("handle", wait_ms=0):
            pass


@pytest.mark.parametrize("kind", POOLS)
@in_loop
async def test_a_wait_for_a_silent_database_ends(kind):
    async def enlist():
        async with client.transaction() as t:
            await t.enlist("bank_a", a)

    async with assent.AsyncClient(**FOREVER) as client, open_pools(kind) as take, take() as (a, _):
        with stopped_backend(a):
            await cancel_when(after_turns(), repeatedly, enlist())  # After one, psycopg 3.2 awaits its reply.


def test_a_task_that_is_destroyed_leaves_libtx_its_arguments(monkeypatch):
    """The garbage collector closes the coroutines of a loop that has stopped, the innermost first."""
    async def work():
        async with assent.AsyncClient().transaction() as t:
            await t.execute("bank_a", "SELECT pg_sleep(600)")

    def start(pointer, statements, *others, function=libtx().txn_start_exec):
        borrowed.append(weakref.ref(statements))
        loop.stop()
        return function(pointer, statements, *others)

    borrowed, at_the_end, loop = [], [], asyncio.new_event_loop()
    monkeypatch.setattr(libtx(), "txn_start_exec", start)
    before_next(monkeypatch, "txn_free", lambda: at_the_end.append(borrowed[0]()))
    loop.set_exception_handler(lambda *_: None)  # It would report the destroyed task.
    task = loop.create_task(work())
    loop.run_forever()
    task.get_coro().close()
    loop.close()
    assert at_the_end != [None] and len(at_the_end) == 1
