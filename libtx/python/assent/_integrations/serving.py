"""A request that has joined its caller's transaction. Every kind of middleware serves it in this way."""

import contextlib
import contextvars
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from .._core.ambient import REQUEST, find_joined
from .._core.async_client import AsyncClient, _tasks
from .._core.client import Client
from .._native.arguments import callers_argument
from .._rules.causes import describe, is_temporary_exception
from ..errors import Error, RolledBack, UsageError
from .threads import follow_threads

if TYPE_CHECKING:
    from .sqlalchemy.sharing import Share

STREAMED = ("the response is streamed, but the vote must precede it. Return the whole body at once, or call "
            "this endpoint outside of a transaction")


def find_request() -> "Request | None":
    """Return the request in which the calling code began, even if that is over."""
    request = REQUEST.get()
    return request if request and find_joined() is request.core else None


def refuse_hook(hook: str) -> None:
    """Raise, and forbid the vote, if the calling code has joined a transaction."""
    if (core := find_joined()) is None:
        return
    why = (f"{hook} cannot run in a joined transaction, because the caller commits later. Queue a Redis job in "
           "the transaction, or do this work in the caller")
    (find_request() or core).refuse(why)
    raise UsageError(why)


def _guard_frameworks() -> None:
    """The handler may use an ORM that its middleware knows nothing about."""
    if "django.db" in sys.modules:
        from .. import django  # noqa: F401
    if "sqlalchemy" in sys.modules:
        from .sqlalchemy.sharing import watch_engines
        watch_engines()


class Service:
    """The options of a middleware."""

    def __init__(self, client: Client | AsyncClient, engines: Mapping[Any, Any] | None,
                 callers: Sequence[str] | None) -> None:
        if not isinstance(client, Client | AsyncClient):
            raise TypeError(f"expected assent.Client or assent.AsyncClient, not {type(client).__name__}")
        follow_threads()
        self.client = client
        self.callers = None if (names := callers_argument(callers)) is None else names.decode().split(",")
        self.engines: Mapping[str, Any] = {}
        if engines:
            from .sqlalchemy.sharing import adopt_engines
            self.engines = adopt_engines(engines, isinstance(client, AsyncClient))


class Request:
    """Use `joined()` or `joined_async()` once. They raise what the handler raises, and a failed join's `Error`.

    Afterwards `vote` is for the response. If `error` is set, the response must not report success.
    """

    share: "Share | None" = None  # its connections of SQLAlchemy
    failure: BaseException | None = None  # an exception that the handler may have turned into its response
    error: Error | None = None
    has_joined = False
    is_stopped = False  # the handler has returned

    def __init__(self, service: Service, context: str, name: str) -> None:
        _guard_frameworks()
        self.transaction: Any = service.client.join(context, callers=service.callers, name=name)
        self.core = self.transaction._core
        self._engines = service.engines
        self._refusal: str | None = None
        self._is_vote_void = False

    @property
    def vote(self) -> str:
        return "" if self._is_vote_void else str(self.transaction.vote)

    def note_failure(self, exception: BaseException) -> None:
        """A temporary one stays, because the later ones may only be its effects."""
        if self.failure is None or not is_temporary_exception(self.failure):
            self.failure = exception

    def refuse(self, why: str) -> None:
        self._refusal = self._refusal or why
        after = "" if self.failure is None else f", after {describe(self.failure)}"
        self.core.refuse(why + after, self.failure)

    def check_open(self, what: str) -> None:
        if self.is_stopped:
            raise UsageError(f"{what}: the statement is not sent, because its request has voted and it would "
                             "commit alone. Wait for other tasks and threads inside the handler")

    def open_share(self) -> "Share":
        from .sqlalchemy.sharing import Share
        self.share = self.share or Share(self, self._engines)
        return self.share

    # The start and the end

    def _enter(self) -> None:
        self.transaction.__enter__()

    def _exit(self, exception: BaseException | None) -> None:
        self.transaction.__exit__(type(exception), exception, None)

    @contextlib.contextmanager
    def _serving(self) -> Iterator[None]:
        self.has_joined = True
        if self._engines:
            self.open_share()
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
