"""Lends a driver's connection to libtx, and keeps the driver from ending the transaction meanwhile."""

import abc
import contextlib
import logging
import sys
from collections.abc import Callable
from typing import Any, NoReturn

from ._libpq import check_same_libpq
from ._libtx import libtx
from ._mutex import Mutex
from .errors import Error, UsageError

PQTRANS_IDLE, PQTRANS_ACTIVE = 0, 1
CANCEL_WAIT_SECONDS = 2

# Passes a PGconn to libtx.
Join = Callable[[int], None]

_log = logging.getLogger("assent")


class Loan(abc.ABC):
    """A connection from `enlist()` or `snapshot()` to the end of the block."""

    def __init__(self, resource: str, connection: Any, is_snapshot: bool) -> None:
        self.resource = resource
        self.connection = connection
        self.is_snapshot = is_snapshot  # then libtx must get it idle, and chooses the isolation level

    @abc.abstractmethod
    def pgconn(self) -> Any:
        """Return the address of the PGconn, or None if the driver has freed it."""

    @abc.abstractmethod
    def begin(self, join: Join) -> None:
        """Begin with the connection's own isolation level, and make its commit() and rollback() raise."""

    @abc.abstractmethod
    def seize(self) -> bool:
        """Make other threads wait until `give_back()` is done. False: it had to cancel a statement."""

    @abc.abstractmethod
    def give_back(self, is_clean: bool) -> None:
        """Leave the connection idle or closed, and let other threads use it.

        `is_clean`: libtx has ended the transaction, and has undone no write.
        """

    def refuse(self, why: str) -> NoReturn:
        raise UsageError(f"{self.resource}: {why}")


class PsycopgLoan(Loan):
    """psycopg 3 asks libpq for the state of the transaction, so it follows what libtx does."""

    has_lock = False
    is_guarded = False

    def pgconn(self) -> Any:
        return self.connection.pgconn.pgconn_ptr

    def begin(self, join: Join) -> None:
        conn = self.connection
        if isinstance(getattr(conn.commit, "__self__", None), Loan):
            self.refuse(f"the connection is enlisted already, for {conn.commit.__self__.resource}")
        if conn._num_transactions or conn._tpc:
            self.refuse("the connection is inside its own transaction() or tpc_begin(), which would commit it "
                        "alone. Enlist it first")
        if not conn.lock.acquire(blocking=False):
            self.refuse("the connection is busy with another thread's statement, or an unfinished stream()")
        try:
            self._join(join)
        finally:
            conn.lock.release()

    def _join(self, join: Join) -> None:
        conn = self.connection
        modes = self._modes() if conn.pgconn.transaction_status == PQTRANS_IDLE and not self.is_snapshot else ""
        join(self.pgconn())
        self.notice_handler, conn.pgconn.notice_handler = conn.pgconn.notice_handler, self._forward_notice
        conn.commit = conn.rollback = self._forbid
        conn._num_transactions += 1  # psycopg's own guard also stops methods that were looked up earlier
        self.is_guarded = True
        if modes:  # If this fails, so does the branch, and libtx reports the server's reason.
            conn.pgconn.exec_(f"SET TRANSACTION{modes}".encode())

    def _forward_notice(self, notice: Any) -> None:
        """libtx must see the warning that the server has stopped waiting for its synchronous standby."""
        libtx().PQfireResultCreateEvents(self.pgconn(), notice.pgresult_ptr)
        if self.notice_handler:
            self.notice_handler(notice)

    def _modes(self) -> str:
        conn = self.connection
        level = conn.isolation_level
        return ((f" ISOLATION LEVEL {level.name.replace('_', ' ')}" if level else "")
                + {None: "", True: " READ ONLY", False: " READ WRITE"}[conn.read_only]
                + {None: "", True: " DEFERRABLE", False: " NOT DEFERRABLE"}[conn.deferrable])

    def _forbid(self) -> NoReturn:
        if self.is_snapshot:
            self.refuse("the connection's commit() and rollback() cannot be used during a snapshot")
        raise UsageError(f"{self.resource}: the connection's commit() and rollback() cannot be used during a "
                         "two-phase transaction. Leave the block to commit, or raise an exception to roll back")

    def seize(self) -> bool:
        conn = self.connection
        self.has_lock = conn.lock.acquire(blocking=False)
        if self.has_lock:
            return True
        with contextlib.suppress(conn.Error):
            conn.cancel()
        # Another thread now releases the lock. A suspended stream() never does; libtx discards its rows.
        self.has_lock = conn.lock.acquire(timeout=CANCEL_WAIT_SECONDS)
        return False

    def give_back(self, is_clean: bool) -> None:
        conn = self.connection
        try:
            if self.is_guarded:
                conn.pgconn.notice_handler = self.notice_handler
                del conn.commit, conn.rollback
                conn._num_transactions -= 1
            if self.has_lock and not is_clean and not conn.closed:
                # psycopg must see a rollback, to drop prepared statements that refer to objects which are gone.
                if conn.pgconn.transaction_status == PQTRANS_IDLE:
                    conn.pgconn.exec_(b"BEGIN")
                conn.wait(conn._rollback_gen())  # rollback() needs the lock, so it could undo a waiter's work
        except Exception:
            conn.close()
            raise
        finally:
            if self.has_lock:
                conn.lock.release()


class Psycopg2Loan(Loan):
    """psycopg2's methods cannot be replaced. But after tpc_begin() it refuses commit() and rollback()."""

    had_autocommit = False
    mutex: Mutex | None = None  # None if psycopg2's version is unknown

    def pgconn(self) -> Any:
        return self.connection.pgconn_ptr

    def begin(self, join: Join) -> None:
        conn = self.connection
        if conn.get_transaction_status() != PQTRANS_IDLE:
            self.refuse("the psycopg2 connection is in a transaction already; even a SELECT begins one. "
                        "Enlist it before its first statement, or call its commit() or rollback() first")
        mutex = Mutex.find(conn)
        if mutex and not mutex.make_recursive():
            self.refuse("the connection is busy with another thread's statement")
        self.mutex = mutex
        self.had_autocommit = conn.autocommit
        if self.had_autocommit:
            conn.autocommit = False
        try:
            conn.tpc_begin("assent")  # Sends only BEGIN. The name never reaches the server.
            if self.is_snapshot:
                self._execute("ROLLBACK")  # psycopg2 does not notice this
            join(self.pgconn())
        except (conn.Error, Error):
            give_back_all([self], False)
            raise

    def _execute(self, statement: str) -> None:
        with self.connection.cursor() as cursor:
            cursor.execute(statement)

    def seize(self) -> bool:
        conn = self.connection
        # libpq's status changes only after a statement was sent, so this tests the mutex too.
        has_lock = self.mutex is None or self.mutex.try_lock()
        if conn.closed or (has_lock and conn.get_transaction_status() != PQTRANS_ACTIVE):
            return True
        with contextlib.suppress(conn.Error):
            conn.cancel()
        if self.mutex and not has_lock:
            self.mutex.lock()
        else:
            with contextlib.suppress(conn.Error):
                self._execute("SELECT")  # waits for the other thread, on psycopg2's own lock
        return False

    def give_back(self, is_clean: bool) -> None:
        """Other threads must wait until the end of this.

        Before tpc_rollback(), psycopg2 would send no BEGIN for them. And tpc_rollback() resets the connection's
        state after it has released the mutex, so it would forget a BEGIN that a waiting thread has just sent.
        """
        conn = self.connection
        try:
            # psycopg2 leaves its transaction only by sending ROLLBACK. Without BEGIN the server logs a warning.
            if conn.get_transaction_status() == PQTRANS_IDLE:
                self._execute("BEGIN")
            conn.tpc_rollback()
            if self.had_autocommit:
                conn.autocommit = True
        except BaseException:
            conn.close()  # Otherwise psycopg2 would send no BEGIN, and each later statement would commit.
            raise
        finally:
            if self.mutex:
                self.mutex.unlock()


def _is_instance(connection: object, module: str, name: str) -> bool:
    return isinstance(connection, getattr(sys.modules.get(module), name, ()))


def _make_loan(resource: str, connection: Any, is_snapshot: bool) -> Loan:
    """Return the loan for a connection's driver, without importing any driver."""
    loan: Loan
    if _is_instance(connection, "psycopg", "Connection"):
        driver, loan = "psycopg", PsycopgLoan(resource, connection, is_snapshot)
    elif _is_instance(connection, "psycopg2.extensions", "connection") and not connection.async_:
        driver, loan = "psycopg2", Psycopg2Loan(resource, connection, is_snapshot)
    else:
        kind = type(connection)
        raise TypeError(f"{resource}: expected a synchronous connection of psycopg 3 or psycopg2, not "
                        f"{kind.__module__}.{kind.__name__}. For SQLAlchemy use assent.sqlalchemy.atomic(), "
                        "and for MariaDB Transaction.execute()")
    check_same_libpq(driver)
    if connection.closed:
        loan.refuse("the connection is closed")
    return loan


def lend(loans: list[Loan], resource: str, connection: Any, join: Join, is_snapshot: bool = False) -> None:
    """Begin a loan and add it to `loans`. A connection that is refused stays as it was."""
    loan = _make_loan(resource, connection, is_snapshot)
    loans.append(loan)  # first, because a signal's handler can raise at any point below
    try:
        loan.begin(join)
    except (Error, connection.Error):
        loans.pop()
        raise


def give_back_all(loans: list[Loan], is_clean: bool) -> None:
    """End every loan, even if Ctrl-C interrupts one of them. Raises no error, which would hide the outcome."""
    if not loans:
        return
    loan = loans.pop()
    try:
        loan.give_back(is_clean)
    except Exception as cause:
        if not isinstance(cause, loan.connection.Error):  # The outcome reports a lost connection if it matters.
            _log.warning("%s: closed the connection, because its clean-up failed: %r", loan.resource, cause)
    finally:
        give_back_all(loans, is_clean)
