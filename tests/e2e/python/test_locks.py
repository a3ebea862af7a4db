"""Named locks."""

import asyncio
import concurrent.futures
import contextvars

import assent
import assent.testing
import django_site
import pytest
from assent.django import atomic, get_client
from banks import MOVED, UNCHANGED, balances, move, txadmin
from django.db import transaction
from test_gate import both_clients

site = django_site.site


def test_only_readers_share(client):
    with client.transaction() as first, assent.outside(), client.transaction() as second:
        first.lock("prices", shared=True)
        with pytest.raises(assent.Locked):
            second.lock("prices", wait_ms=0)
        second.lock("prices", shared=True, wait_ms=0)


def test_a_broken_lock_prevents_the_commit(client, a, b):
    with client.lock("job", wait_ms=None) as lock:
        with pytest.raises(assent.RolledBack), client.transaction() as t:
            t.require(lock)
            move(t, a, b)
            txadmin("unlock", "job", "--yes")
        with pytest.raises(assent.LockLost):
            lock.watch(None)
    assert balances() == UNCHANGED


def test_a_lock_outlives_its_client_and_is_released_under_a_watcher(client):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with assent.Client() as own, own.lock("watched", wait_ms=0) as lock:
            watcher = pool.submit(lock.watch, None)
            own.close()
            lock.watch(50)
    assert "released" in str(watcher.exception())
    with client.lock("watched", wait_ms=60_000) as later:
        assert later.token > lock.token


@pytest.mark.parametrize("name, wait_ms", [("", 0), ("a\0b", 0), ("a", -1), ("a", 2**32)])
def test_bad_arguments(client, name, wait_ms):
    with pytest.raises(assent.UsageError), client.lock(name, wait_ms=wait_ms):
        pass


@pytest.mark.parametrize("mistake, reason", [
    (lambda t, released: t.lock(""), "name"),
    (lambda t, released: t.lock("a\0b"), "zero byte"),
    (lambda t, released: t.lock(7), "must be a str"),
    (lambda t, released: t.lock("job", wait_ms=0.5), "wait_ms is 0.5"),
    (lambda t, released: t.require("job"), "expected the Lock"),
    (lambda t, released: t.require(released), "is released"),
])
def test_a_rejected_lock_prevents_the_commit(client, a, b, mistake, reason):
    with client.lock("released", wait_ms=None) as released:
        pass
    with pytest.raises(assent.RolledBack, match=reason), client.transaction() as t:
        move(t, a, b)
        with pytest.raises((assent.UsageError, TypeError)):
            mistake(t, released)
    assert balances() == UNCHANGED


def test_a_busy_or_early_lock_leaves_the_transaction_usable(client, a, b):
    t = client.transaction()
    with pytest.raises(assent.UsageError):
        t.lock("busy", wait_ms=-1)
    with client.transaction() as owner, assent.outside(), t:
        owner.lock("busy")
        with pytest.raises(assent.Locked):
            t.lock("busy", wait_ms=0)
        move(t, a, b)
    assert balances() == MOVED


# The client's lock inside a transaction

def is_free(client, name):
    def probe():
        try:
            with client.lock(name, wait_ms=0):
                return True
        except assent.Locked:
            return False

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return contextvars.Context().run(pool.submit, probe).result()


@both_clients
def test_a_kept_lock_serves_later_requests(package):
    with package.Client() as client:
        with client.transaction() as t:
            with client.lock("kept", wait_ms=0) as first:
                t.require(first)
                with pytest.raises(assent.Deadlock), client.lock("kept", wait_ms=None):
                    pass
            with pytest.raises(assent.UsageError, match="released"):
                first.watch()
            t.lock("kept")
            with client.lock("kept", wait_ms=0, shared=True) as second:
                assert second.token == first.token
            assert not is_free(client, "kept")
        with client.lock("kept", wait_ms=60_000):
            pass


@both_clients
def test_a_kept_lock_may_outlive_its_transaction(package):
    with package.Client() as client:
        with client.transaction() as t, client.lock("long", wait_ms=0) as lock:
            t.commit()
            lock.watch()
            assert not is_free(client, "long")
        assert is_free(client, "long")


@both_clients
@pytest.mark.parametrize("is_the_transactions", [False, True])
def test_a_kept_shared_lock_can_become_exclusive(package, is_the_transactions):
    def share():
        with client.lock("prices", wait_ms=0, shared=True):
            pass

    with package.Client() as client:
        with client.transaction() as t:
            share()
            if is_the_transactions:
                t.lock("prices", wait_ms=5000)
            else:
                with client.lock("prices", wait_ms=5000):
                    pass
            with pytest.raises(assent.Locked):
                contextvars.Context().run(share)
        with client.lock("prices", wait_ms=5000):
            pass


@both_clients
@pytest.mark.parametrize("wait_ms, error", [(5000, assent.Deadlock), (0, assent.Locked)])
def test_the_transactions_own_lock_is_not_asked_for_again(package, wait_ms, error):
    with package.Client() as client, client.transaction() as t:
        t.lock("own", shared=True)
        with client.lock("own", wait_ms=wait_ms, shared=True):
            pass
        for is_shared in False, True:
            with pytest.raises(error, match=r"Use t\.lock\(\)") as caught:
                with client.lock("own", wait_ms=wait_ms, shared=is_shared):
                    pass
            assert not caught.value.retryable
            t.lock("own")


@both_clients
def test_another_task_or_thread_waits_for_the_transactions_own_lock(package):
    async def helper(client, wait_ms):
        async with client.lock("own", wait_ms=wait_ms):
            pass

    async def main():
        async with package.AsyncClient() as client:
            async with client.transaction() as t:
                await t.lock("own")
                with pytest.raises(assent.Locked):
                    await asyncio.create_task(helper(client, 100))
                later = asyncio.create_task(helper(client, None))
                await asyncio.sleep(0)
            await later

    def wait():
        with client.lock("own", wait_ms=100):
            pass

    asyncio.run(main())
    with package.Client() as client, client.transaction() as t:
        t.lock("own", wait_ms=60_000)
        with concurrent.futures.ThreadPoolExecutor(1) as pool, pytest.raises(assent.Locked):
            pool.submit(contextvars.copy_context().run, wait).result()


def test_a_lost_kept_lock_prevents_the_commit(client, a, b):
    with pytest.raises(assent.RolledBack) as caught, client.transaction() as t:
        with client.lock("job", wait_ms=None):
            move(t, a, b)
        txadmin("unlock", "job", "--yes")
    assert (caught.value.retryable, balances()) == (True, UNCHANGED)


def test_a_transaction_that_keeps_a_lock_waits_for_completion(client, a, b):
    with client.transaction(wait=False) as t, client.lock("job", wait_ms=None):
        move(t, a, b)
    assert t.is_completed


@both_clients
def test_the_timeout_ends_the_wait_for_a_lock(package):
    with package.Client() as rival, rival.lock("slow", wait_ms=0):
        with package.Client(transaction_timeout_ms=300) as client:
            def wait():
                with client.transaction(), client.lock("slow", wait_ms=None):
                    pass

            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                assert pool.submit(wait).exception().retryable


@both_clients
def test_kept_locks_in_opposite_order_are_a_deadlock(package):
    async def helper(client, name):
        async with client.lock(name, wait_ms=None):
            pass

    async def work(client, barrier, first, second):
        async with client.transaction():
            await asyncio.create_task(helper(client, first))
            await barrier.wait()
            await asyncio.create_task(helper(client, second))

    async def main():
        async with package.AsyncClient() as client:
            barrier = asyncio.Barrier(2)
            return await asyncio.gather(work(client, barrier, "x", "y"), work(client, barrier, "y", "x"),
                                        return_exceptions=True)

    assert {type(each) for each in asyncio.run(main())} == {assent.Deadlock, type(None)}


@django_site.once
@pytest.mark.parametrize("has_work", [False, True])
def test_django_keeps_a_lock_and_its_hooks_may_take_it(site, has_work):
    def helper():
        with get_client().lock("kept", wait_ms=0):
            calls.append(1)

    calls = []
    with atomic("default"):
        helper()
        transaction.on_commit(helper)
        if has_work:
            django_site.add("default", 1)
        assert not is_free(get_client(), "kept")
    assert (calls, is_free(get_client(), "kept")) == ([1, 1], True)
