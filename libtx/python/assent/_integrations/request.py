"""A request that has joined its caller's transaction. Every kind of middleware serves it in this way."""

import contextlib
import contextvars
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, Protocol

from .._core.ambient import find_joined
from .._core.async_client import _tasks
from .._rules.causes import describe, read_cause
from ..errors import Error, RolledBack, UsageError

STREAMED = ("the response is streamed, but the vote must precede it. Return the whole body at once, or call "
            "this endpoint outside of a transaction")
REQUEST: contextvars.ContextVar["Request | None"] = contextvars.ContextVar("assent.request", default=None)


def find_request() -> "Request | None":
    """Return the request in which the calling code began, even if that is over."""
    request = REQUEST.get()
    return request if request and find_joined() is request.core else None


def refuse_hook(hook: str,
                remedy: str = "Queue a Redis job in the transaction, or do this work in the caller") -> None:
    """Raise, and forbid the vote, if the calling code has joined a transaction."""
    if (core := find_joined()) is None:
        return
    why = f"{hook} cannot run in a joined transaction, because the caller commits later. {remedy}"
    (find_request() or core).refuse(why)
    raise UsageError(why)


class Connections(Protocol):
    """A request's connections of SQLAlchemy."""

    def stop(self) -> None: ...

    def release(self) -> None: ...

    async def run_async(self, work: Callable[[], None]) -> None: ...


class Request:
    """Use `joined()` or `joined_async()` once. They raise what the handler raises, and a failed join's `Error`.

    Afterwards `vote` is for the response. If `error` is set, the response must not report success.
    """

    share: Connections | None = None
    covers_django = False
    failure: BaseException | None = None  # an exception that the handler may have turned into its response
    error: Error | None = None
    has_joined = False
    is_stopped = False  # the handler has returned

    def __init__(self, transaction: Any) -> None:
        self.transaction = transaction
        self.core = transaction._core
        self._refusal: str | None = None
        self._is_vote_void = False

    @property
    def vote(self) -> str:
        return "" if self._is_vote_void else str(self.transaction.vote)

    def note_failure(self, exception: BaseException) -> None:
        """A temporary one stays, because the later ones may only be its effects."""
        if self.failure is None or not read_cause(self.failure).retryable:
            self.failure = exception

    def refuse(self, why: str) -> None:
        self._refusal = self._refusal or why
        after = "" if self.failure is None else f", after {describe(self.failure)}"
        self.core.refuse(why + after, self.failure)

    def check_open(self, what: str) -> None:
        if self.is_stopped:
            raise UsageError(f"{what}: the statement is not sent, because its request has voted and it would "
                             "commit alone. Wait for other tasks and threads inside the handler")

    # The start and the end

    def _enter(self) -> None:
        self.transaction.__enter__()

    def _exit(self, exception: BaseException | None) -> None:
        self.transaction.__exit__(type(exception), exception, None)

    @contextlib.contextmanager
    def _serving(self) -> Iterator[None]:
        self.has_joined = True
        token = REQUEST.set(self)
        try:
            yield
        finally:
            REQUEST.reset(token)

    @contextlib.contextmanager
    def _ending(self, exception: BaseException | None) -> Iterator[None]:
        self.is_stopped = True
        if exception is not None:
            self.core.refuse_for(exception)
        try:
            yield
        except BaseException as mishap:
            self._is_vote_void = self.core.is_prepared  # The caller must not commit what counts as failed here.
            if exception is not None or not isinstance(mishap, Error):
                raise
            self.error = mishap
        if not self.core.is_prepared and self.error is None:
            self.error = RolledBack(self._refusal or "the handler has rolled back, or one of its blocks has")

    def _end(self, exception: BaseException | None) -> None:
        with self._ending(exception), contextlib.ExitStack() as steps:
            if self.share:
                steps.callback(self.share.release)
            steps.callback(self._exit, exception)
            if self.share:
                self.share.stop()

    async def _end_async(self, exception: BaseException | None) -> None:
        with self._ending(exception):
            async with contextlib.AsyncExitStack() as steps:
                if self.share:
                    steps.push_async_callback(self.share.run_async, self.share.release)
                steps.push_async_callback(self.transaction.__aexit__, type(exception), exception, None)
                if self.share:
                    await self.share.run_async(self.share.stop)

    @contextlib.contextmanager
    def joined(self) -> Iterator[None]:
        self._enter()
        try:
            with self._serving():
                yield
        except BaseException as exception:
            self._end(exception)
            raise
        self._end(None)

    @contextlib.asynccontextmanager
    async def joined_async(self) -> AsyncIterator[None]:
        """It takes either kind of client, and never blocks the loop."""
        is_async, context = self.core.runtime.is_async, contextvars.copy_context()

        def end_if_begun(exception: BaseException | None) -> None:
            if self.has_joined or self.core.is_open:
                self._end(exception)

        async def end(exception: BaseException | None) -> None:
            if not is_async:
                await self._call_blocking(lambda: context.run(end_if_begun, exception))
            elif self.has_joined:
                await _tasks().protect(self._end_async(exception))

        try:
            if is_async:
                await self.transaction.__aenter__()
            else:
                await self._call_blocking(lambda: context.run(self._enter))
            with contextlib.nullcontext() if is_async else _borrowing(context), self._serving():
                yield
        except BaseException as exception:
            await end(exception)
            raise
        await end(None)

    async def _call_blocking(self, function: Callable[[], None]) -> None:
        """Even after a cancellation, the function must end before the next one begins."""
        await _tasks().protect(_call_in_thread(function))


@contextlib.contextmanager
def _borrowing(context: contextvars.Context) -> Iterator[None]:
    """Give the task the variables that the join has set in its thread."""
    with contextlib.ExitStack() as undo:
        for variable, value in context.items():
            undo.callback(variable.reset, variable.set(value))
        yield


async def _call_in_thread(function: Callable[[], None]) -> None:
    """In a pool, handlers that wait for a row or a connection could starve the vote that frees it."""
    import asyncio
    from concurrent.futures import Future

    def work() -> None:
        try:
            function()
        except BaseException as failure:
            done.set_exception(failure)
        else:
            done.set_result(None)

    done: Future[None] = Future()
    done.set_running_or_notify_cancel()
    threading.Thread(target=work, name="assent").start()
    await asyncio.wrap_future(done)
