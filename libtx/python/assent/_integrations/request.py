"""A request that has joined its caller's transaction. Every kind of middleware serves it in this way."""

import contextlib
import contextvars
import math
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, Protocol

from .._core.ambient import find_joined
from .._core.async_client import _tasks
from .._core.calls import CONTEXT_HEADER
from .._rules.causes import describe, read_cause
from ..errors import Denied, Error, RolledBack, UsageError

STREAMED = ("the response is streamed, but the vote must precede it. Return the whole body at once, or call "
            "this endpoint outside of a transaction")
REQUEST_KEY = "assent.request"  # in ASGI's scope, which an application that the handler calls does not share
GONE = "the caller has disconnected"
MAX_BODY_BYTES = 64 << 20  # of a response that arrives in pieces
MAX_PIECES = 4096  # of a response without a length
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


def refuse_task(task: str, remedy: str) -> None:
    """Refuse, in a joined transaction, a task that is sent at once."""
    refuse_hook(task, f"{remedy}, or use assent.outside()")


class Connections(Protocol):
    """A request's connections of SQLAlchemy."""

    def stop(self) -> None: ...

    def release(self) -> None: ...

    async def run_async(self, work: Callable[[], None]) -> None: ...


class Request:
    """Use `joined()` or `joined_async()` once. They raise what the handler raises, and a failed join's `Error`.

    Afterwards `vote` is for the response. If `error` is set, the handler's work is undone.
    """

    share: Connections | None = None
    covers_django = False
    failure: BaseException | None = None  # an exception that the handler may have turned into its response
    _raised_status = 0  # of an exception that has left the handler, whatever an error handler has answered
    error: Error | None = None
    has_joined = False
    is_stopped = False  # the handler has returned

    def __init__(self, transaction: Any, method: str | None) -> None:
        """`method` is HTTP's."""
        self.transaction = transaction
        self.core = transaction._core
        self.core.gate.is_unwritten = self._is_lookup = method in ("GET", "HEAD")
        self._refusal: str | None = None
        self._is_vote_void = False

    @property
    def vote(self) -> str:
        return "" if self._is_vote_void else str(self.transaction.vote)

    def note_failure(self, exception: BaseException) -> None:
        """Note the exception, but keep an earlier temporary one, because later ones may only be its effects."""
        if self.failure is None or not read_cause(self.failure).retryable:
            self.failure = exception

    def note_raised(self, exception: BaseException, status: int | None) -> None:
        """Note an exception that has left the handler.

        Give a status only if it is the framework's way to answer.
        """
        if status is None or status >= 400:
            self.note_failure(exception)
            self._raised_status = status or 500

    def _explain(self, why: str) -> str:
        self._refusal = self._refusal or why
        return why if self.failure is None else f"{why}, after {describe(self.failure)}"

    def refuse(self, why: str) -> None:
        self.core.refuse(self._explain(why), self.failure)

    def judge(self, status: int, who: str) -> None:
        """Take the status of the whole response."""
        if status >= 400:
            why = f"the {who} has answered with status {status}"
        elif self._raised_status:
            why, status = f"an error handler has answered with status {status}", self._raised_status
        else:
            return
        end = self.core.decline if self._is_lookup and status < 500 else self.core.refuse
        end(self._explain(why), self.failure)

    def hides_error(self, status: int) -> bool:
        """True after the end, if the response would report a success that has not happened."""
        return self.error is not None and status < 400 and not self._raised_status

    def choose_status(self, failed_join: Error) -> int:
        return 403 if isinstance(failed_join, Denied) else 503 if self.core.backend.is_closed else 409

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
            # Void a yes vote, because the caller must not commit what has failed here.
            self._is_vote_void = self.core.is_prepared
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
                try:
                    await _tasks().protect(self._end_async(exception))
                finally:  # Leave the scope in this task too, because it may go on, as a test's does.
                    self.core.scope.close()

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
        """Call it in a thread, and wait for its end even after a cancellation, so that no two overlap."""
        await _tasks().protect(_call_in_thread(function))


class BodyLimit:
    """Counts a response's pieces, and treats the response as a stream if it exceeds the limits."""

    def __init__(self, request: Request, content_type: str, has_length: bool) -> None:
        self._request = request
        self._bytes_left = MAX_BODY_BYTES
        is_events = content_type.lower().startswith("text/event-stream")
        self._pieces_left = math.inf if has_length else 0 if is_events else MAX_PIECES

    def admit(self, size_bytes: int) -> bool:
        """Count a piece that is not the last. Refuse the request, and return False, if it is one too many."""
        self._bytes_left -= size_bytes
        self._pieces_left -= 1
        if min(self._bytes_left, self._pieces_left) >= 0 and not self._request.core.expiry.is_over():
            return True
        self._request.refuse(STREAMED)
        return False


def add_to_vary(values: list[str]) -> str:
    """Return a response's Vary, which keeps a cache from answering a call."""
    names = {name.strip().lower() for value in values for name in value.split(",")}
    is_listed = "*" in names or CONTEXT_HEADER.lower() in names
    return ", ".join(filter(None, values if is_listed else [*values, CONTEXT_HEADER]))


@contextlib.contextmanager
def _borrowing(context: contextvars.Context) -> Iterator[None]:
    """Give the task the variables that the join has set in its thread."""
    with contextlib.ExitStack() as undo:
        for variable, value in context.items():
            undo.callback(variable.reset, variable.set(value))
        yield


async def _call_in_thread(function: Callable[[], None]) -> None:
    """Call it in a new thread. In a pool, handlers that wait for a row could starve the vote that frees it."""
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
