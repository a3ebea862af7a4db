"""Named locks."""

import concurrent.futures

import assent
import pytest
from banks import MOVED, UNCHANGED, balances, move, txadmin


def test_only_readers_share(client):
    with client.transaction() as first, client.transaction() as second:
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
    with client.transaction() as owner, t:
        owner.lock("busy")
        with pytest.raises(assent.Locked):
            t.lock("busy", wait_ms=0)
        move(t, a, b)
    assert balances() == MOVED
