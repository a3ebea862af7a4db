"""The synchronous API, for threads and gevent."""

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Self

from .._native.arguments import lock_arguments
from .._native.libtx import encode
from .._native.rows import Parameter, Rows
from .._native.runtime import find_runtime, run_now
from .._rules.runs import sending_own_sql
from ..errors import Error
from .backend import Outcome
from .base import BaseClient, BaseLock, BaseTransaction
from .locks import make_holder
from .transaction import Core


class Lock(BaseLock):
    """A lock from `Client.lock()`. Its fencing `token` is greater than that of every earlier owner."""

    def watch(self, wait_ms: int | None = 0) -> None:
        """Raise `LockLost` if the lock is lost now or within `wait_ms`; None has no limit.

        After any other exception the lock is unconfirmed or released, so stop the work then too.
        """
        run_now(self._holder.watch(find_runtime(), wait_ms))


class Transaction(BaseTransaction):
    """Commits at the end of its `with` block, and rolls back on an exception. See `Client.transaction()`.

    >>> with client.transaction() as t:
    ...     t.enlist("bank_a", conn_a)
    ...     _ = conn_a.execute("UPDATE accounts SET balance = 0")
    ...     raise LookupError("no such customer")
    Traceback (most recent call last):
    LookupError: no such customer
    >>> conn_a.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
    (1000,)
    """

    def __init__(self, core: Core, mutex: contextlib.AbstractContextManager[Any]) -> None:
        super().__init__(core)
        self._mutex = mutex

    def _exclusive(self) -> contextlib.AbstractContextManager[Any]:
        self._core.check_process()
        return self._mutex

    def __enter__(self) -> Self:
        try:
            with self._exclusive():
                run_now(self._core.enter())
            return self
        except BaseException as mishap:
            self._recover(mishap)
            raise

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        try:
            if exception is not None and self._core.is_inherited():
                return  # a forked child on its way out
            with self._exclusive():
                run_now(self._core.leave(exception))
        except BaseException as mishap:
            self._recover(mishap)
            raise

    def _recover(self, mishap: BaseException) -> None:
        if not isinstance(mishap, Error) and not self._core.is_inherited():
            with self._mutex:
                run_now(self._core.recover(mishap))

    def enlist(self, resource: str, connection: object) -> None:
        """Make a connection of psycopg, psycopg2, PyMySQL or mysqlclient the branch on `resource`.

        Enlisting it again under the same name does nothing. After an exception, the transaction commits only if
        a later call enlists that resource.

        Use the connection as always. Until the transaction is over, its commit() and rollback() raise:

        >>> with client.transaction() as t:
        ...     t.enlist("bank_a", conn_a)
        ...     conn_a.commit()  # doctest: +ELLIPSIS
        Traceback (most recent call last):
        assent.errors.UsageError: bank_a: the connection's commit() and rollback() cannot be used during ...

        For Redis, pass a pipeline of redis-py, and leave out its execute(): the commit sends its commands.
        Or pass a Celery application or a queue of RQ: the commit queues the tasks that this thread then sends.
        """
        with self._exclusive():
            run_now(self._core.enlist(resource, connection))

    def execute(self, resource: str, statement: str, parameters: Sequence[Parameter] = ()) -> Rows:
        """Have the resource's agent execute a statement.

        After any exception the transaction cannot commit.

        Write parameters as $1, $2 for PostgreSQL, and as ? for MariaDB and MySQL.
        They travel apart from the statement. For Redis, pass a command's name and its arguments.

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
        ...     results = t.execute_all({"bank_a": (add, [-10]), "bank_b": (add, [10])}, last=True)
        ...     if any(rows.affected != 1 for rows in results.values()):
        ...         raise LookupError("no such account")
        >>> results
        {'bank_a': [('990',)], 'bank_b': [('1010',)]}
        """
        with self._exclusive():
            return run_now(self._core.execute(statements, last))

    def lock(self, name: str, *, wait_ms: int | None = None, shared: bool = False) -> None:
        """Hold a named lock until the transaction is finished. Call it before reading anything.

        Raises `Locked` if others still hold it after `wait_ms`, or at the transaction's timeout. After any
        other exception the transaction cannot commit.
        """
        with self._exclusive():
            run_now(self._core.lock(name, shared, wait_ms))

    def require(self, lock: Lock) -> None:
        """Commit only if this lock from `Client.lock()` is still held.

        A transaction that begins inside the lock's block needs no call, except in another thread or task.
        Raises `LockLost` if it is lost now. After any exception the transaction cannot commit.
        """
        with self._exclusive():
            run_now(self._core.require(lock))

    def commit(self) -> None:
        """Commit before the end of the block. Raises `RolledBack`, `InDoubt`, `Heuristic` or `Hazard`.

        If the rest of the block then fails, its end raises `CommittedWithError`.
        """
        with self._exclusive():
            run_now(self._core.end_early(commit=True))

    def rollback(self) -> None:
        """Roll back before the end of the block. Raises `Heuristic` or `Hazard`."""
        with self._exclusive():
            run_now(self._core.end_early(commit=False))

    # For the frameworks

    def _enlist_managed(self, resource: str, connection: object, is_begun: bool = False) -> None:
        with self._exclusive():
            run_now(self._core.enlist(resource, connection, is_managed=True, is_begun=is_begun))

    def _end(self, commit: bool) -> None:
        with self._exclusive():
            run_now(self._core.end(commit))


class Client(BaseClient):
    """A session with the coordinators. Make one for the whole program; threads and forked workers can use it.

    The options and their defaults are on the manual's page Configuration. So without arguments, it reads
    ASSENT_COORDINATORS, ASSENT_IDENTITY and ASSENT_KEYS from the environment.

    It connects at its first use, or at the start of its own `with` block.

    >>> with assent.Client(application_name="shop", commit_timeout_ms=60_000) as client:
    ...     with client.transaction() as t:
    ...         t.execute("bank_a", "SELECT 1")
    [('1',)]
    """

    def __enter__(self) -> Self:
        run_now(self._backend.connect(find_runtime()))
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Refuse new transactions, and end the session as soon as the open ones are over."""
        run_now(self._backend.close(find_runtime()))

    def transaction(self, name: str | None = None, *, wait: bool = True) -> Transaction:
        """Return a transaction for a `with` block.

        `name` labels it for people, such as "checkout 4711". txadmin and the logs show its first 63 bytes.

        With `wait=False` the commit returns as soon as the outcome is certain, and agents commit the branches.
        So the changes may become visible a moment later.

        Inside the block of `join()`, its end only prepares the work, and the service's caller decides.
        """
        runtime = find_runtime()
        return Transaction(self._make_core(runtime, name, wait), runtime.make_mutex())

    def join(self, context: str, *, callers: Iterable[str] | None = None,
             name: str | None = None) -> Transaction:
        """Return a service's share of its caller's transaction, for a `with` block. See `Transaction.call()`.

        The end of the block prepares the work, and an exception refuses. Either way, send `t.vote` to the
        caller, who decides. If the block cannot begin, send the `vote` of the `Error`.

        `callers` names the keys that may call. MariaDB's connections are closed after they have prepared.
        """
        runtime = find_runtime()
        return Transaction(self._make_joined_core(runtime, context, callers, name), runtime.make_mutex())

    @contextlib.contextmanager
    def snapshot(self, connections: Mapping[str, object]) -> Iterator[None]:
        """Let idle connections, by resource name, read their databases as of one moment in a `with` block.

        Commits pause while it opens, so the coordinators' setting snapshot_clients must name the client's key.
        The end of the block raises `StatementError` if a table that it has read was rewritten meanwhile.

        >>> with client.snapshot({"bank_a": conn_a, "bank_b": conn_b}):
        ...     sum(c.execute("SELECT sum(balance) FROM accounts").fetchone()[0] for c in (conn_a, conn_b))
        Decimal('200000')
        """
        is_read = False
        snapshot = self._backend.make_snapshot(find_runtime())
        try:
            with sending_own_sql():
                run_now(snapshot.open(connections))
            yield
            is_read = True
        finally:
            with sending_own_sql():
                run_now(snapshot.close(is_read))

    @contextlib.contextmanager
    def lock(self, name: str, *, wait_ms: int | None, shared: bool = False) -> Iterator[Lock]:
        """Hold a named lock for a `with` block, which may span many transactions.

        Raises `Locked` if others still hold it after `wait_ms`. None has no limit, and Ctrl-C has to wait too.
        The transactions that this thread begins in the block commit only if the lock is still held.
        Inside a transaction, the lock also lasts until that ends, and its timeout limits the wait.

        >>> with client.lock("interest", wait_ms=5000), client.transaction() as t:
        ...     t.execute("bank_a", "UPDATE accounts SET balance = balance * 1.01").affected
        100
        """
        arguments = lock_arguments(name, shared, wait_ms)
        holder = make_holder(self._backend, runtime := find_runtime())
        try:
            run_now(holder.acquire(*arguments))
            with holder.enclosing(self._backend, runtime.current()):
                yield Lock(holder)
        finally:
            run_now(holder.release(runtime))

    def outcome(self, transaction_id: str) -> Outcome:
        """Look up a transaction, typically after `InDoubt`. Another process may have begun it.

        >>> with client.transaction() as t:
        ...     client.outcome(t.id)
        <Outcome.PENDING: 2>
        """
        return run_now(self._backend.outcome(find_runtime(), encode("the transaction's id", transaction_id)))
