"""AsyncClient does what Client does, and never blocks the loop."""

import asyncio
import contextlib
import os
import socket

import assent
import psycopg
import pytest
from aio import (ADD, BALANCE, NAMES, POOLS, count_sessions, fetch, in_loop, move, open_pools, stopped_backend,
                 until)
from banks import BANK_B, BANKS, MOVED, UNCHANGED, admin, balances, sql, stopped, txadmin

each_driver = pytest.mark.parametrize("kind", POOLS)


@contextlib.asynccontextmanager
async def stage(kind):
    async with assent.AsyncClient() as client, open_pools(kind) as take, take() as (a, b):
        yield client, a, b


@each_driver
@in_loop
async def test_commit_rollback_and_outcome(kind):
    async with stage(kind) as (client, a, b):
        with pytest.raises(LookupError):
            async with client.transaction() as t:
                await move(t, a, b)
                raise LookupError
        async with client.transaction() as t:
            await move(t, a, b)
            await t.rollback()
        with pytest.raises(assent.RolledBack, match="bank_b"):
            async with client.transaction() as t:
                await move(t, a, b)
                await b.execute("INSERT INTO once VALUES (1), (1)")
        assert (t.is_committed, balances()) == (False, UNCHANGED)
        async with client.transaction() as t:
            await move(t, a, b)
            assert await client.outcome(t.id) is assent.Outcome.PENDING
        assert (t.is_committed, t.is_completed, balances()) == (True, True, MOVED)


@in_loop
async def test_tasks_take_turns_in_a_transaction():
    async with assent.AsyncClient() as client, client.transaction() as t:
        rows = await asyncio.gather(*(t.execute("bank_a", "SELECT $1::int", [n]) for n in range(5)))
        await t.execute_all({"bank_a": (ADD.format(-10, 1), ()), "bank_b": (ADD.format(10, 1), ())}, last=True)
    assert (rows, balances()) == ([[(str(n),)] for n in range(5)], MOVED)


@each_driver
@in_loop
async def test_many_tasks(kind):
    async def transfer(account):
        async with take() as (a, b), client.transaction() as t:
            await move(t, a, b, account)

    async with assent.AsyncClient() as client, open_pools(kind, 4) as take:
        await asyncio.gather(*map(transfer, [1, 2, 3, 4] * 15))
    assert [balances(account) for account in (1, 2, 3, 4)] == [[850, 1150]] * 4


@each_driver
@in_loop
async def test_a_snapshot_hides_a_later_commit(kind):
    async with stage(kind) as (client, a, b):
        async with client.snapshot({"bank_a": a, "bank_b": b}):
            async with client.transaction() as t:
                await t.execute_all({"bank_a": (ADD.format(-10, 1), ()), "bank_b": (ADD.format(10, 1), ())})
            assert [await fetch(a, BALANCE), await fetch(b, BALANCE)] == UNCHANGED
        async with client.snapshot({"bank_a": a, "bank_b": b}):
            assert [await fetch(a, BALANCE), await fetch(b, BALANCE)] == MOVED


@each_driver
@in_loop
async def test_a_deadlocks_victim(kind):
    async def update(order):
        async with take() as pair, client.transaction() as t:
            for resource, conn in list(zip(NAMES, pair))[::order]:
                await t.enlist(resource, conn)
                await conn.execute(ADD.format(1, 1))
                if not halfway.broken:
                    with contextlib.suppress(asyncio.BrokenBarrierError):
                        await halfway.wait()
                    await halfway.abort()

    halfway = asyncio.Barrier(2)
    async with assent.AsyncClient() as client, open_pools(kind, 2) as take:
        results = await asyncio.gather(update(1), update(-1), return_exceptions=True)
    assert {type(result) for result in results} == {assent.Deadlock, type(None)}
    assert balances() == [1001, 1001]


def test_a_client_serves_one_loop_after_another():
    async def add():
        async with client.transaction() as t:
            await t.execute("bank_a", ADD.format(1, 1))

    client = assent.AsyncClient()
    for work in add, add, client.close:
        asyncio.run(work())
    assert balances() == [1002, 1000]


# Locks

@in_loop
async def test_a_broken_lock_ends_the_watch_and_the_commit():
    async with assent.AsyncClient() as client, client.lock("job", wait_ms=None) as lock:
        await lock.watch()
        watcher = asyncio.create_task(lock.watch(None))
        with pytest.raises(assent.RolledBack):
            async with client.transaction() as t:
                await t.require(lock)
                await t.execute("bank_a", ADD.format(1, 1))
                txadmin("unlock", "job", "--yes")
        with pytest.raises(assent.LockLost):
            await watcher
    assert balances() == UNCHANGED


@contextlib.asynccontextmanager
async def transaction_lock(client, name):
    async with client.transaction() as t:
        await t.lock(name)
        yield


def handle_lock(client, name):
    return client.lock(name, wait_ms=None)


@in_loop
async def test_locks_belong_to_the_task():
    async def wait_for_itself(name, outer, inner):
        async with outer(client, name):
            with pytest.raises(assent.Deadlock), assent.outside():
                async with inner(client, name):
                    pass

    async def queue(way):
        async with way(client, "queue"):
            passed.append(way)

    ways, passed = (transaction_lock, handle_lock), []
    async with assent.AsyncClient() as client, asyncio.TaskGroup() as waiters:
        async with handle_lock(client, "queue"):
            for way in ways:
                waiters.create_task(queue(way))
            for _ in range(2):  # The detector has had the time to misjudge the queue.
                await asyncio.gather(wait_for_itself("a", *ways), wait_for_itself("b", *ways[::-1]),
                                     wait_for_itself("c", handle_lock, handle_lock))
            assert passed == []
    assert set(passed) == set(ways)


# Nothing blocks the loop

async def meanwhile(pause, call):
    """Check that the loop runs while the call waits for a stopped process. Return the call's result."""
    with pause:
        task = asyncio.ensure_future(call)
        for _ in range(20):
            await asyncio.sleep(0.001)
        assert not task.done()
    return await task


@in_loop
async def test_the_loop_runs_while_a_daemon_is_stopped():
    def waiting(call, daemon="COORDINATOR"):
        return meanwhile(stopped(daemon), call)

    client = await waiting(assent.AsyncClient().__aenter__())
    await waiting(client.close())
    client = assent.AsyncClient()
    t = await waiting(client.transaction().__aenter__())
    lock = await waiting((block := client.lock("handle", wait_ms=None)).__aenter__())
    await waiting(lock.watch())
    await waiting(t.require(lock))
    await waiting(t.lock("transaction"))
    await waiting(t.execute("bank_a", ADD.format(-10, 1)))
    await waiting(t.execute("bank_b", ADD.format(10, 1)), "AGENT")
    await waiting(client.outcome(t.id))
    await waiting(t.__aexit__(None, None, None))
    await waiting(block.__aexit__(None, None, None))
    t = await client.transaction().__aenter__()
    await client.close()
    await waiting(t.__aexit__(None, None, None))  # The last transaction ends the session.
    assert balances() == MOVED


@each_driver
@in_loop
async def test_the_loop_runs_while_a_database_is_stopped(kind):
    async with stage(kind) as (client, a, b):
        for end, pause in (("rollback", stopped_backend(b)), ("commit", stopped_backend(b)),
                           ("commit", stopped("COORDINATOR"))):
            async with client.transaction() as t:
                for resource, conn in zip(NAMES, (a, b)):
                    await meanwhile(stopped_backend(conn), t.enlist(resource, conn))
                    await conn.execute(ADD.format(1, 1))
                await meanwhile(pause, getattr(t, end)())
        for pause in stopped_backend(b), stopped("COORDINATOR"):
            await meanwhile(pause, (block := client.snapshot({"bank_a": a, "bank_b": b})).__aenter__())
            await meanwhile(stopped_backend(b), block.__aexit__(None, None, None))
    assert balances() == [1002, 1002]


@in_loop
async def test_a_connection_that_is_closed_under_the_commit_leaves_its_number_to_others():
    loop = asyncio.get_running_loop()
    a, b = [await psycopg.AsyncConnection.connect(bank) for bank in BANKS]
    near, far = socket.socketpair()
    async with assent.AsyncClient() as client, client.transaction() as t, a:
        await move(t, a, b)
        await b.execute("INSERT INTO gate VALUES (1)")
        with near, far, admin(BANK_B).transaction():
            sql(admin(BANK_B), "SELECT pg_advisory_xact_lock(1)")
            commit = asyncio.create_task(t.commit())
            await until(lambda: sql(admin(BANK_B), "SELECT count(*) FROM pg_locks WHERE NOT granted"))
            number = b.fileno()
            await b.close()
            os.dup2(near.fileno(), number)
            loop.add_reader(number, (is_readable := asyncio.Event()).set)
            far.send(b".")
            await asyncio.wait_for(is_readable.wait(), 60)
        with pytest.raises(assent.RolledBack):
            await commit
        assert loop.remove_reader(number)
        os.close(number)
    await until(lambda: count_sessions("xact_start IS NOT NULL") == 0)
    assert balances() == UNCHANGED


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("name", ["enlist", "execute", "execute_all", "lock", "require", "rollback"])
@in_loop
async def test_a_forgotten_await_prevents_the_commit(name):
    async with stage("psycopg") as (client, a, b):
        arguments = dict(enlist=["bank_b", b], execute=["bank_b", "SELECT 1"], execute_all=[{}], lock=["job"],
                         require=[None], rollback=[])
        with pytest.raises(assent.RolledBack, match=f"await t.{name}") as caught:
            async with client.transaction() as t:
                await t.enlist("bank_a", a)
                await a.execute(ADD.format(-10, 1))
                getattr(t, name)(*arguments[name])
    assert (balances(), caught.value.retryable) == (UNCHANGED, False)
