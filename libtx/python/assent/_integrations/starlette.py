"""Watches what Starlette and FastAPI hide from a middleware: handled exceptions, and background tasks."""

import functools
import inspect
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from .._core.ambient import find_joined
from .._drivers.patches import find_library
from .request import REQUEST_KEY, refuse_hook


def _note_raised(scope: Any, exception: Exception) -> None:
    if request := scope.get(REQUEST_KEY):
        is_answer = isinstance(exception, sys.modules["starlette.exceptions"].HTTPException)
        request.note_raised(exception, getattr(exception, "status_code") if is_answer else None)


class _WatchedHandler:
    """Stands in for an exception handler. Like Starlette, it runs a synchronous one in a thread."""

    def __init__(self, handler: Any) -> None:
        self._handler = handler

    async def __call__(self, connection: Any, exception: Exception) -> object:
        _note_raised(connection.scope, exception)
        if inspect.iscoroutinefunction(self._handler):
            return await self._handler(connection, exception)
        run_in_thread = sys.modules["starlette.concurrency"].run_in_threadpool
        result = await run_in_thread(self._handler, connection, exception)
        return await result if inspect.isawaitable(result) else result


def _watch_exceptions(call: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
    async def watch(middleware: Any, scope: Any, receive: object, send: object) -> None:
        for name in ("_status_handlers", "_exception_handlers") if REQUEST_KEY in scope else ():
            handlers = find_library("starlette").read(middleware, name)
            handlers |= {key: _WatchedHandler(handler) for key, handler in handlers.items()
                         if not isinstance(handler, _WatchedHandler)}
        try:
            await call(middleware, scope, receive, send)
        except Exception as exception:  # One of the application's middlewares may still answer it.
            _note_raised(scope, exception)
            raise

    return watch


def _watch_task(run: Callable[[object], Awaitable[None]]) -> Callable[[object], Awaitable[None]]:
    async def check_and_run(task: object) -> None:
        if find_joined():
            function = getattr(task, "func", task)
            function = function.func if isinstance(function, functools.partial) else function
            refuse_hook(f"the background task {getattr(function, '__qualname__', type(function).__qualname__)}",
                        "Call the function in the handler, or queue a Redis job in the transaction")
        await run(task)

    return check_and_run


@functools.cache
def _install(owner: type, make_wrapper: Callable[[Any], Any]) -> None:
    find_library("starlette").wrap(owner, "__call__", make_wrapper)


def watch_starlette() -> None:
    if owner := getattr(sys.modules.get("starlette.background"), "BackgroundTask", None):
        _install(owner, _watch_task)
    if owner := getattr(sys.modules.get("starlette.middleware.exceptions"), "ExceptionMiddleware", None):
        _install(owner, _watch_exceptions)
