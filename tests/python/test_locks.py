"""Named locks."""

import concurrent.futures

import assent
import pytest
from banks import UNCHANGED, balances, move, txadmin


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
