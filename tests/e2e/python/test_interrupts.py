"""A signal's handler can raise anywhere in a transaction. ASSENT_INTERRUPTS=all tries every pass of a line."""

import collections
import contextlib
import gc
import linecache
import os
import select
import sys

import assent
import psycopg
import pytest
from assent._drivers import watchdog
from assent._native.libtx import TX_WAIT, libtx
from banks import BANKS, admin, move, sql, wait_until

PACKAGE = os.path.dirname(assent.__file__)
IS_THOROUGH = os.environ.get("ASSENT_INTERRUPTS") == "all"
# Python runs handlers only at calls and in loops. These lines undo a step, and no call precedes them.
SAFE = "try:", "self._is_busy = False", "self._lock.release()"


class Alarm(Exception):
    pass


class Tracer:
    """Raises at the first line of the package that is not yet in `tried`."""

    def __init__(self, kind, tried):
        self.exception, self.tried = kind(), tried
        self.phase, self.place = "start", None
        self.passes = collections.Counter()
        self.blocks = set()

    def __call__(self, frame, event, _):
        if not frame.f_code.co_filename.startswith(PACKAGE):
            return None
        if frame.f_globals["__name__"] == "assent._native.tracing" and isinstance(self.exception, Exception):
            return None  # It would count as a failure of OpenTelemetry, which is only logged.
        if event == "line" and self.is_exposed(frame):
            place = self.phase, frame.f_code.co_qualname, frame.f_lineno
            self.passes[place] += IS_THOROUGH
            if (place, self.passes[place]) not in self.tried:
                self.tried.add((place, self.passes[place]))
                self.place = place
                raise self.exception
        return self

    def is_exposed(self, frame):
        text = linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip()
        if text.startswith("with "):  # Its second event is the call of __exit__().
            self.blocks ^= {block := (frame, frame.f_lineno)}
            return block in self.blocks
        return text not in SAFE


def transfer(t, connections, tracer, end):
    """Return the exception that leaves the block."""
    sys.settrace(tracer)
    try:
        with t:
            tracer.phase = "work"
            for resource, conn in zip(["bank_a", "bank_b"], connections):
                t.enlist(resource, conn)
                sql(conn, "UPDATE accounts SET balance = balance + 1 WHERE id = 1")
            tracer.phase = "end"
            if end == "rollback":
                raise LookupError
            if end == "early":
                t.commit()
    except BaseException as exception:
        return exception
    finally:
        sys.settrace(None)


def ring_leftover_watches():
    deadlines = watchdog._deadlines.get(os.getpid(), {})
    for action in deadlines.copy():
        if action.__qualname__.startswith("Watch.") and deadlines.pop(action, None):
            action()


def assert_free_or_closed(driver, conn):
    assert not (hasattr(conn, "lock") and conn.lock.locked())
    if conn.closed:
        with contextlib.suppress(driver.Error):
            conn.rollback()
    else:
        assert conn.info.transaction_status == 0
        sql(conn, "SELECT 1")
        assert conn.info.transaction_status == 2
        conn.commit()


def assert_truth(t, injected, raised, is_moved):
    assert (t.is_open, t.is_committed) == (False, is_moved)
    if isinstance(injected, KeyboardInterrupt):
        assert raised is injected
    elif is_moved:
        assert isinstance(raised, assent.CommittedWithError | None)
    else:
        assert isinstance(raised, (Alarm, LookupError, assent.RolledBack))


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("kind, end", [(Alarm, "commit"), (KeyboardInterrupt, "rollback")] + IS_THOROUGH * [
    (KeyboardInterrupt, "commit"), (Alarm, "rollback"), (Alarm, "early")])
def test_an_exception_at_each_line(driver, connect, kind, end):
    gc.collect()  # An exception in the finalizer of an earlier client would be ignored.
    tried, connections, balance = set(), list(map(connect, BANKS)), 1000
    with assent.Client() as client:
        while True:
            t, tracer = client.transaction(), Tracer(kind, tried)
            raised = transfer(t, connections, tracer, end)
            if tracer.place is None:
                break
            print(tracer.place)
            ring_leftover_watches()
            for conn in connections:
                assert_free_or_closed(driver, conn)
            a, b = (sql(admin(bank), "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE") for bank in BANKS)
            assert a == b
            assert_truth(t, tracer.exception, raised, a > balance)
            balance = a
            connections = [connect(bank) if conn.closed else conn for conn, bank in zip(connections, BANKS)]
    assert len(tried) > 100 and t.is_committed == (end != "rollback")


@pytest.mark.parametrize("driver", [psycopg])
def test_replies_that_arrive_with_the_exception_end_the_wait(a, b, monkeypatch):
    """Otherwise the commit would sleep until the transaction's timeout."""
    def step(*arguments, function=libtx().txn_step):
        action = function(*arguments)
        asked = [conn for conn in (a, b) if conn.info.transaction_status == psycopg.pq.TransactionStatus.ACTIVE]
        if action == TX_WAIT and asked and exceptions:
            wait_until(lambda: select.select(asked, [], [], 0)[0] == asked)
            raise exceptions.pop()
        return action

    exceptions = []
    monkeypatch.setattr(libtx(), "txn_drive", step)
    with pytest.raises(KeyboardInterrupt), assent.Client() as client, client.transaction() as t:
        move(t, a, b)
        exceptions.append(KeyboardInterrupt)
    assert t.is_committed
