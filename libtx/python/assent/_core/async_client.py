"""The API for asyncio."""

import contextlib
import functools
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Self, TypeVar, cast

from .._native.arguments import lock_arguments
from .._native.libtx import encode
from .._native.rows import Parameter, Rows
from .._rules.runs import sending_own_sql
from .backend import Outcome
from .base import BaseClient, BaseLock, BaseTransaction
from .locks import make_holder
from .transaction import Core

if TYPE_CHECKING:
    from .._native.asyncio import Tasks

Method = TypeVar("Method", bound=Callable[..., Coroutine[Any, Any, Any]])


@functools.cache
def _tasks() -> "Tasks":
    from .._native.asyncio import TASKS  # Import it late: asyncio imports ssl, which gevent must patch first.
    return TASKS


def _must_be_awaited(method: Method) -> Method:
    """Record each call until it is awaited, so that a forgotten `await` forbids the commit."""
    @functools.wraps(method)
    async def run(self: "AsyncTransaction", *arguments: object, **keywords: object) -> object:
        self._unawaited.remove(method.__name__)
        return await method(self, *arguments, **keywords)

    @functools.wraps(method)
    def call(self: "AsyncTransaction", *arguments: object, **keywords: object) -> object:
        self._unawaited.append(method.__name__)
        return run(self, *arguments, **keywords)

    return cast(Method, call)


class AsyncLock(BaseLock):
    """A lock from `AsyncClient.lock()`. See `Lock`."""

    async def watch(self, wait_ms: int | None = 0) -> None:
        """See `Lock.watch()`."""
        await self._holder.watch(_tasks(), wait_ms)


class AsyncTransaction(BaseTransaction):
    """A `Transaction` for `async with`.

    If the task is cancelled inside the block, the transaction rolls back. A commit or rollback that has begun
    runs to its end before the cancellation goes on; `is_committed` then has the outcome.
    """

    def __init__(self, core: Core) -> None:
        super().__init__(core)
        self._tasks = _tasks()
        self._mutex = self._tasks.make_mutex()
        self._unawaited: list[str] = []

    async def __aenter__(self) -> Self:
        await self._core.enter()
        return self

    async def __aexit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        if exception is not None and self._core.is_inherited():
            return  # a forked child on its way out
        self._core.check_process()
        if exception is not None:
            self._core.interrupt()  # End the call that another task may be running.
        try:
            if not isinstance(exception, GeneratorExit) or self._tasks.is_running():
                await self._finish(self._core.leave, exception)
        finally:
            await self._core.abandon()

    async def _finish(self, function: Callable[[Any], Coroutine[Any, Any, None]], argument: object) -> None:
        async def work() -> None:
            while not await acquire():
                self._core.interrupt()
            try:
                for name in self._unawaited:
                    self._core.gate.forbid_commit("rolled back, because a call never ran. Write "
                                                  f"`await t.{name}(...)`")
                await function(argument)
            finally:
                self._mutex.release()

        async def acquire() -> bool:
            """Return False if the loop's end cancels the wait, because the transaction must still end."""
            try:
                return await self._mutex.acquire()
            except self._tasks.Cancelled:
                return False

        await self._tasks.protect(work())

    @_must_be_awaited
    async def enlist(self, resource: str, connection: object) -> None:
        """Make a connection of asyncpg, or an `AsyncConnection` of psycopg, the branch on `resource`.

        For Redis, see `Transaction.enlist()`. The pipeline may be synchronous, or one of redis.asyncio.
        """
        async with self._mutex:
            await self._core.enlist(resource, connection)

    @_must_be_awaited
    async def execute(self, resource: str, statement: str, parameters: Sequence[Parameter] = ()) -> Rows:
        """See `Transaction.execute()`."""
        return (await self.execute_all({resource: (statement, parameters)}))[resource]

    @_must_be_awaited
    async def execute_all(self, statements: Mapping[str, tuple[str, Sequence[Parameter]]], *,
                          last: bool = False) -> dict[str, Rows]:
        """See `Transaction.execute_all()`."""
        async with self._mutex:
            return await self._core.execute(statements, last)

    @_must_be_awaited
    async def lock(self, name: str, *, wait_ms: int | None = None, shared: bool = False) -> None:
        """See `Transaction.lock()`."""
        async with self._mutex:
            await self._core.lock(name, shared, wait_ms)

    @_must_be_awaited
    async def require(self, lock: AsyncLock) -> None:
        """See `Transaction.require()`."""
        async with self._mutex:
            await self._core.require(lock)

    async def commit(self) -> None:
        """See `Transaction.commit()`."""
        await self._finish(self._core.end_early, True)

    @_must_be_awaited
    async def rollback(self) -> None:
        """See `Transaction.rollback()`."""
        await self._finish(self._core.end_early, False)

    # For the frameworks

    async def _enlist_managed(self, resource: str, connection: object, is_begun: bool = False) -> None:
        async with self._mutex:
            await self._core.enlist(resource, connection, is_managed=True, is_begun=is_begun)

    async def _end(self, commit: bool) -> None:
        await self._finish(self._core.end, commit)


class AsyncClient(BaseClient):
    """A `Client` for asyncio. It takes the same options, never blocks the loop, and belongs to no loop.

    >>> async def read():
    ...     async with assent.AsyncClient() as client, client.transaction() as t:
    ...         return await t.execute("bank_a", "SELECT balance FROM accounts WHERE id = 1")
    >>> import asyncio
    >>> asyncio.run(read())
    [('1000',)]
    """

    async def __aenter__(self) -> Self:
        await self._backend.connect(_tasks())
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        """See `Client.close()`."""
        await self._backend.close(_tasks())

    def transaction(self, name: str | None = None, *, wait: bool = True) -> AsyncTransaction:
        """Return a transaction for an `async with` block. See `Client.transaction()`."""
        return AsyncTransaction(self._make_core(_tasks(), name, wait))

    def join(self, context: str, *, callers: Iterable[str] | None = None,
             name: str | None = None) -> AsyncTransaction:
        """Return a joined transaction for an `async with` block. See `Client.join()`."""
        return AsyncTransaction(self._make_joined_core(_tasks(), context, callers, name))

    @contextlib.asynccontextmanager
    async def snapshot(self, connections: Mapping[str, object]) -> AsyncIterator[None]:
        """See `Client.snapshot()`."""
        is_read = False
        snapshot = self._backend.make_snapshot(_tasks())
        try:
            with sending_own_sql():
                await snapshot.open(connections)
            yield
            is_read = True
        finally:
            with sending_own_sql():
                await _tasks().protect(snapshot.close(is_read))

    @contextlib.asynccontextmanager
    async def lock(self, name: str, *, wait_ms: int | None, shared: bool = False) -> AsyncIterator[AsyncLock]:
        """See `Client.lock()`. The lock belongs to the task, and a cancellation ends the wait for it."""
        arguments = lock_arguments(name, shared, wait_ms)
        holder = make_holder(self._backend, _tasks())
        try:
            await holder.acquire(*arguments)
            with holder.enclosing(self._backend, _tasks().current()):
                yield AsyncLock(holder)
        finally:
            await holder.release(_tasks())

    async def outcome(self, transaction_id: str) -> Outcome:
        """See `Client.outcome()`."""
        return await self._backend.outcome(_tasks(), encode("the transaction's id", transaction_id))
