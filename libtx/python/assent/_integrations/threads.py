"""Lets a thread find the transaction of the code that has given it its work, as a task does.

Threads do not inherit context variables, and no event reports their start. So the first hook or middleware
wraps `Thread.start()` and `ThreadPoolExecutor.submit()`. Outside of a transaction, the wrappers do nothing.
"""

import contextvars
import functools
import threading
from collections.abc import Callable
from typing import Any

from .._core.scope import INHERITED, Scope, list_heritage
from .._drivers.patches import find_library
from .request import REQUEST

_IS_SUBMITTING = contextvars.ContextVar("assent.is_submitting", default=False)


def _bind(function: Callable[..., Any], scopes: tuple[Scope, ...]) -> Callable[..., Any]:
    def run(*arguments: object, **options: object) -> Any:
        inherited, served = INHERITED.set(scopes), REQUEST.set(request)
        try:
            return function(*arguments, **options)
        finally:  # Reset them, because a pool's thread serves others later.
            INHERITED.reset(inherited)
            REQUEST.reset(served)

    request = REQUEST.get()
    return run


def _wrap_start(start: Callable[[threading.Thread], None]) -> Callable[[threading.Thread], None]:
    def start_inside(thread: threading.Thread) -> None:
        def run_once() -> None:
            vars(thread).pop("run", None)  # Remove it, because it forms a cycle with the thread.
            run()

        if not _IS_SUBMITTING.get() and (scopes := list_heritage()):
            run = _bind(thread.run, scopes)
            vars(thread)["run"] = run_once
        start(thread)

    return start_inside


def _wrap_submit(submit: Callable[..., Any]) -> Callable[..., Any]:
    def submit_inside(pool: Any, function: Any, /, *arguments: object, **options: object) -> Any:
        if not (scopes := list_heritage()):
            return submit(pool, function, *arguments, **options)
        token = _IS_SUBMITTING.set(True)  # Only the function inherits, not a thread that the pool adds for it.
        try:
            return submit(pool, _bind(function, scopes), *arguments, **options)
        finally:
            _IS_SUBMITTING.reset(token)

    return submit_inside


def _try_inheriting() -> bool:
    from concurrent.futures import ThreadPoolExecutor

    (scope := Scope()).open()
    found: list[tuple[Scope, ...]] = []
    (thread := threading.Thread(target=lambda: found.append(INHERITED.get()))).start()
    thread.join()
    with ThreadPoolExecutor(1) as pool:
        found += [pool.submit(INHERITED.get).result(), *pool.map(INHERITED.get, [()])]
    return found == [(scope,)] * 3


@functools.cache
def _install() -> None:
    from concurrent.futures import ThreadPoolExecutor

    find_library("python").wrap(threading.Thread, "start", _wrap_start)
    find_library("python").wrap(ThreadPoolExecutor, "submit", _wrap_submit)


def follow_threads() -> None:
    _install()
    find_library("python").probe("follow a transaction into a thread",
                                 lambda: contextvars.Context().run(_try_inheriting))
