"""gevent_scenes.py early|late|never: runs every scene. The argument says when gevent patches the process."""

import contextlib
import importlib
import itertools
import sys

import gevent
import gevent.event
import gevent.monkey

if sys.argv[1] == "early":
    gevent.monkey.patch_all()
assent = importlib.import_module("assent")
client = assent.Client()
if sys.argv[1] == "late":
    with client.transaction():
        gevent.monkey.patch_all()
banks = importlib.import_module("banks")
psycopg = importlib.import_module("psycopg")


def meanwhile(call, *arguments, daemon="COORDINATOR"):
    """Check that this greenlet runs while another one waits for a stopped daemon."""
    with banks.stopped(daemon):
        waiter = gevent.spawn(call, *arguments)
        for _ in range(20):
            gevent.sleep(0.001)
        assert not waiter.dead, waiter.exception
    return waiter.get()


def a_wait_blocks_only_its_greenlet(a, b):
    own = meanwhile(assent.Client().__enter__)
    meanwhile(own.close)
    own = assent.Client()
    t = meanwhile(own.transaction().__enter__)
    lock = meanwhile((block := own.lock("handle", wait_ms=None)).__enter__)
    meanwhile(lock.watch)
    meanwhile(t.require, lock)
    meanwhile(t.lock, "transaction")
    meanwhile(t.execute, "bank_m", "SELECT 1")
    meanwhile(t.execute, "bank_m", "SELECT 1", daemon="AGENT")
    meanwhile(own.outcome, t.id)
    banks.move(t, a, b)
    meanwhile(t.commit)
    meanwhile(block.__exit__, None, None, None)
    own.close()
    assert banks.balances() == banks.MOVED


@contextlib.contextmanager
def transaction_lock(name):
    with client.transaction() as t:
        t.lock(name)
        yield


def handle_lock(name):
    return client.lock(name, wait_ms=None)


def locks_belong_to_the_greenlet(a, b):
    def take(way, name):
        with way(name):
            pass

    def wait_for_itself(name, outer, inner):
        with outer(name), contextlib.suppress(assent.Deadlock), assent.outside():
            take(inner, name)
            raise AssertionError("it has the lock twice")

    ways = transaction_lock, handle_lock
    with handle_lock("queue"):
        queue, killed = ([gevent.spawn(take, way, "queue") for way in ways] for _ in range(2))
        cases = ("a", *ways), ("b", *ways[::-1]), ("c", handle_lock, handle_lock)
        gevent.joinall([gevent.spawn(wait_for_itself, *case) for case in cases], raise_error=True)
        assert not any(waiter.dead for waiter in queue + killed)
        gevent.killall(killed)
    gevent.joinall(queue, raise_error=True)


def an_interrupted_commit_leaves_all_or_nothing(a, b):
    """Interrupts the commit after no turn of the loop, then after one, and so on."""
    def transfer():
        with contextlib.suppress(gevent.Timeout), client.transaction() as t:
            transactions.append(t)
            banks.move(t, a, b, account=2)
            is_ending.set()

    transactions = []
    for exception in gevent.GreenletExit, gevent.Timeout():
        for turns in itertools.count():
            is_ending = gevent.event.Event()
            greenlet = gevent.spawn(transfer)
            is_ending.wait()
            for _ in range(turns):
                gevent.sleep(0.0002 * turns)
            was_over = greenlet.dead
            greenlet.kill(exception)
            greenlet.get()
            moved = 10 * sum(t.is_committed for t in transactions)
            assert banks.balances(2) == [1000 - moved, 1000 + moved]
            assert (a.info.transaction_status, b.info.transaction_status) == (0, 0)
            if was_over:
                break


def a_timeout_waits_for_the_outcome(a, b):
    with contextlib.ExitStack() as pause, contextlib.suppress(gevent.Timeout):
        with client.transaction() as t:
            banks.move(t, a, b, account=3)
            pause.enter_context(banks.stopped("COORDINATOR"))
            gevent.Timeout(0.01).start()
            gevent.spawn_later(0.05, pause.close)
        raise AssertionError("the timeout is lost")
    assert t.is_completed and banks.balances(3) == banks.MOVED


def the_time_limit_frees_the_rows(a, b):
    is_free = "SELECT count(*) FROM (SELECT FROM accounts WHERE id = 1 FOR UPDATE SKIP LOCKED) AS unlocked"
    for timeout_ms in banks.growing_timeouts_ms():
        with (contextlib.closing(psycopg.connect(banks.BANK_A)) as conn, contextlib.suppress(assent.Error),
              assent.Client(transaction_timeout_ms=timeout_ms) as hasty, hasty.transaction() as t):
            t.enlist("bank_a", conn)
            conn.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
            banks.wait_until(lambda: gevent.sleep(0.01) or banks.sql(a, is_free))
            return t.rollback()


for scene in (a_wait_blocks_only_its_greenlet, locks_belong_to_the_greenlet, the_time_limit_frees_the_rows,
              an_interrupted_commit_leaves_all_or_nothing, a_timeout_waits_for_the_outcome):
    with psycopg.connect(banks.BANK_A) as conn_a, psycopg.connect(banks.BANK_B) as conn_b:
        gevent.spawn(scene, conn_a, conn_b).get()
    print(scene.__name__)
