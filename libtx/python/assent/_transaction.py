"""A transaction and how it ends."""

import contextlib
import ctypes
import functools
import logging
import operator
import threading
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Self

from ._drivers import Loan, give_back_all, lend
from ._handle import Handle
from ._libtx import (TXN_COMPLETED, TXN_CONTEXT_SIZE, TXN_DECISION_LOGGED, TxError, TxnStatement, call, encode,
                     libtx)
from ._lock import Lock, lock_arguments
from ._rows import Parameter, Rows, make_statement, read_rows
from .errors import (CommittedWithError, Deadlock, Error, Hazard, Heuristic, InDoubt, RolledBack, Timeout,
                     UsageError)

_FINAL = Deadlock, Heuristic, Hazard, InDoubt, CommittedWithError
_log = logging.getLogger("assent")


class Transaction:
    """Commits at the end of its `with` block, and rolls back on an exception. See `Client.transaction()`.

    >>> with client.transaction() as t:
    ...     t.enlist("bank_a", conn_a)
    ...     _ = conn_a.execute("UPDATE accounts SET balance = 0")
    ...     raise LookupError("no such customer")
    Traceback (most recent call last):
    LookupError: no such customer
    >>> conn_a.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
    (1000,)

    Afterwards `is_completed` says whether all branches are known to have committed already.
    """

    def __init__(self, client: Handle, owner: object, name: str | None, wait: bool) -> None:
        self._client = client
        self._owner = owner  # the Client, which the garbage collector would close
        self._name = name
        self._when = TXN_COMPLETED if wait else TXN_DECISION_LOGGED
        self._pointer = ctypes.c_void_p()  # NULL unless the transaction is open
        self._final_id: str | None = None  # None until it is over
        self._loans: list[Loan] = []
        self._lock = threading.RLock()
        self._deadlock: Error | None = None  # set by the rollback of a victim
        self._veto: str | None = None  # why the commit must roll back, although libtx may know no reason
        self._is_committed = False
        self._verdict: Error | None = None  # the exception that reports the outcome
        self._refusal: str | None = None  # why commit() and rollback() are not allowed
        self.is_completed = False

    def __enter__(self) -> Self:
        with self._locked():
            if self._pointer or self._final_id is not None:
                raise UsageError("a transaction serves one `with` block; call client.transaction() again")
            client = self._client.acquire()
            try:
                call(libtx().txn_begin, client, self._pointer)
                if self._name is not None:
                    self.set_name(self._name)
            except BaseException:
                self._free()
                raise
        return self

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        if exception is not None and self._client.is_inherited():
            return  # a forked child on its way out
        with self._locked():
            if self._pointer:
                self._finish(commit=exception is None)
        # Any exception means "rolled back", so the program may replace only that verdict with its own.
        if isinstance(exception, Exception) and not isinstance(self._verdict, RolledBack):
            self._raise_outcome_instead(exception)
        # A victim's driver reports only that its statement was cancelled.
        if self._deadlock and isinstance(exception, Exception) and not isinstance(exception, _FINAL):
            raise self._deadlock from exception

    @property
    def is_open(self) -> bool:
        """True from the start of the block until the commit or rollback."""
        return bool(self._pointer)

    @property
    def id(self) -> str:
        """The id for `txadmin` and `Client.outcome()`.

        Reading it before the commit makes the coordinators log the outcome even if only one resource is
        written. After a transaction that they did not log, it is "".
        """
        with self._locked():
            if self._final_id is not None:
                return self._final_id
            self._check_open()
            return str(libtx().txn_id(self._pointer), "ascii")

    def set_name(self, name: str) -> None:
        """Set the label that `Client.transaction()` takes, if you only know it later. "" removes it."""
        with self._locked():
            self._check_open()
            # A label must not fail a transaction. libtx cuts a long one.
            libtx().txn_set_name(self._pointer, str(name).replace("\0", "?").encode(errors="replace"))

    def enlist(self, resource: str, connection: object) -> None:
        """Make a connection of psycopg 3 or psycopg2 the transaction's branch on `resource`.

        Use the connection as always. Until the transaction is over, its commit() and rollback() raise:

        >>> with client.transaction() as t:
        ...     t.enlist("bank_a", conn_a)
        ...     conn_a.commit()  # doctest: +ELLIPSIS
        Traceback (most recent call last):
        assent.errors.UsageError: bank_a: the connection's commit() and rollback() cannot be used during ...
        """
        name = encode("the resource", resource)
        with self._locked():
            self._check_open()
            lend(self._loans, resource, connection, functools.partial(self._call, libtx().txn_enlist_pg, name))

    def execute(self, resource: str, statement: str, parameters: Sequence[Parameter] = ()) -> Rows:
        """Have the resource's agent execute a statement.

        After any `Error` but `UsageError`, the transaction cannot commit. If the arguments are rejected, with
        `UsageError`, `TypeError` or `ValueError`, nothing is sent and the transaction stays as it was.

        Write parameters as $1, $2 for PostgreSQL, and as ? for MariaDB. They travel apart from the statement.

        >>> with client.transaction() as t:
        ...     t.execute("bank_a", "SELECT balance, $1::text FROM accounts WHERE id = $2", ["it's", 1])
        [('1000', "it's")]
        """
        return self.execute_all({resource: (statement, parameters)})[resource]

    def execute_all(self, statements: Mapping[str, tuple[str, Sequence[Parameter]]], *,
                    last: bool = False) -> dict[str, Rows]:
        """Execute one statement on each of several resources, all at the same time.

        `last=True` promises that no further statement follows on them, which saves the commit a round trip.

        >>> add = "UPDATE accounts SET balance = balance + $1 WHERE id = 1 RETURNING balance"
        >>> with client.transaction() as t:
        ...     t.execute_all({"bank_a": (add, [-10]), "bank_b": (add, [10])}, last=True)
        {'bank_a': [('990',)], 'bank_b': [('1010',)]}
        """
        made = {name: make_statement(name, text, values) for name, (text, values) in statements.items()}
        try:
            array = (TxnStatement * len(made))(*made.values())
            self._call(libtx().txn_exec_all_typed, array, len(made), bool(last))
            return {name: read_rows(statement.rows[0]) for name, statement in made.items()}
        finally:
            for statement in made.values():
                libtx().txn_rows_free(statement.rows[0])

    def export(self, resource: str) -> str:
        """Return the context to send along with one request to the service that takes part as `resource`.

        Get a new context for each request. If one of them does not reach the service, the commit fails.

        >>> with client.transaction() as t:
        ...     ask_stock(f"take {t.export('stock')} bolt 3")
        'ok'
        """
        context = ctypes.create_string_buffer(TXN_CONTEXT_SIZE)
        self._call(libtx().txn_export, encode("the resource", resource), context)
        return context.value.decode()

    def lock(self, name: str, *, wait_ms: int | None = None, shared: bool = False) -> None:
        """Hold a named lock until the transaction is finished. Call it before reading anything.

        Raises `Locked` if others still hold it after `wait_ms`, or at the transaction's timeout. After any
        other exception the transaction cannot commit.
        """
        with self._vetoing():
            self._call(libtx().txn_lock, *lock_arguments(name, shared, wait_ms))

    def require(self, lock: Lock) -> None:
        """Commit only if this lock from `Client.lock()` is still held.

        Raises `LockLost` if it is lost now. After any exception the transaction cannot commit.
        """
        with self._vetoing():
            if not isinstance(lock, Lock):
                raise TypeError(f"expected the Lock from `with client.lock(...)`, not {type(lock).__name__}")
            with lock._handle as pointer:
                self._call(libtx().txn_require_lock, pointer)

    def commit(self) -> None:
        """Commit before the end of the block. Raises `RolledBack`, `InDoubt`, `Heuristic` or `Hazard`.

        If the rest of the block then fails, its end raises `CommittedWithError`.
        """
        self._end_early(commit=True)

    def rollback(self) -> None:
        """Roll back before the end of the block. Raises `Heuristic` or `Hazard`."""
        self._end_early(commit=False)

    def _locked(self) -> contextlib.AbstractContextManager[bool]:
        self._client.check_process()
        return self._lock

    def _check_open(self) -> None:
        if self._final_id is not None:
            raise UsageError("the transaction is over already", self._final_id)
        if not self._pointer:
            raise UsageError("the transaction has not begun; write `with client.transaction() as t:`")

    def _call(self, function: Any, *arguments: object) -> None:
        error = TxError()
        with self._locked():
            self._check_open()
            if code := function(self._pointer, *arguments, error):
                # The transaction may go on after a UsageError, and reading its id would change how it commits.
                raise error.to_exception(code, None if code == UsageError.code else self.id)

    @contextlib.contextmanager
    def _vetoing(self) -> Iterator[None]:
        """Forbid the commit if a lock's arguments are rejected. libtx does so for the errors that it sees."""
        with self._locked():
            self._check_open()
            try:
                yield
            except (UsageError, TypeError, ValueError) as cause:
                self._veto = self._veto or f"rolled back, because a request for a lock failed: {cause}"
                raise

    def _end_early(self, commit: bool) -> None:
        if self._refusal is not None:
            raise UsageError(self._refusal)
        self._end(commit)

    def _end(self, commit: bool) -> None:
        with self._locked():
            self._check_open()
            self._finish(commit)

    def _finish(self, commit: bool) -> None:
        try:
            try:
                busy = [loan.resource for loan in self._loans if not loan.seize()]
                if busy:
                    self._veto = (f"{busy[0]}: rolled back, because the connection was busy at the commit. "
                                  "Wait for other threads, and read or close every stream, inside the block")
                if commit and not self._veto:
                    self._conclude(commit=True)
                else:
                    self._roll_back()
                if commit and self._veto and self._verdict is None:
                    self._verdict = RolledBack(self._veto, self.id)
            finally:
                self._free()
        except Exception as mishap:  # from a signal handler, for example
            self._raise_outcome_instead(mishap)
            raise
        if self._verdict:
            raise self._verdict

    def _roll_back(self) -> None:
        error = TxError()
        if code := libtx().txn_check(self._pointer, error):
            self._deadlock = error.to_exception(code, self.id)
        self._conclude(commit=False)

    def _conclude(self, commit: bool) -> None:
        """Have libtx end the transaction, and record the outcome."""
        error = TxError()
        end = (functools.partial(libtx().txn_commit, self._pointer, self._when, error) if commit else
               functools.partial(libtx().txn_rollback, self._pointer, error))
        codes: list[int] = []
        try:
            # A signal handler runs as soon as libtx returns to bytecode. By then extend() has saved the result.
            codes.extend(map(operator.methodcaller("__call__"), [end]))
        finally:
            for code in codes:
                self._is_committed = commit and code in (0, Timeout.code)
                self.is_completed = commit and code == 0 and self._when == TXN_COMPLETED
                if code and self._is_committed:  # An exception would invite a second run.
                    _log.warning("%s", error.to_exception(code, self.id))
                elif code:
                    self._verdict = error.to_exception(code, self.id)

    def _raise_outcome_instead(self, mishap: Exception) -> None:
        """Return only if `mishap` reports the outcome truly."""
        if mishap is self._verdict:
            return
        if self._is_committed:
            self._verdict = CommittedWithError("the transaction is committed, so do not run it again. "
                                               f"Afterwards this failed: {mishap!r}", self._final_id)
        if self._verdict:
            raise self._verdict from mishap

    def _free(self) -> None:
        self._final_id = self.id if self._pointer else ""
        pointer, self._pointer = self._pointer, ctypes.c_void_p()
        try:
            libtx().txn_free(pointer)
        finally:
            try:
                give_back_all(self._loans, self._is_committed)
            finally:
                self._client.release()
