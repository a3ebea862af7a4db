"""Lets a thread find the transaction of the code that has given it its work, as a task does.

Threads do not inherit context variables, and no event reports their start. So the first hook or middleware
wraps `Thread.start()` and `ThreadPoolExecutor.submit()`. Outside of a transaction, the wrappers do nothing.
"""

import contextvars
import functools
import threading
from collections.abc import Callable
from typing import Any

from .._core.ambient import INHERITED, REQUEST, Scope, list_heritage


def _bind(function: Callable[..., Any], scopes: tuple[Scope, ...]) -> Callable[..., Any]:
    def run(*arguments: object, **options: object) -> Any:
        inherited, served = INHERITED.set(scopes), REQUEST.set(request)
        try:
            return function(*arguments, **options)
        finally:  # A pool's thread serves others later.
            INHERITED.reset(inherited)
            REQUEST.reset(served)

    request = REQUEST.get()
    return run


@functools.cache
def follow_threads() -> None:
    from concurrent.futures import ThreadPoolExecutor

    start, submit = threading.Thread.start, ThreadPoolExecutor.submit
    is_submitting = contextvars.ContextVar("assent.is_submitting", default=False)

    @functools.wraps(start)
    def start_inside(thread: threading.Thread) -> None:
        def run_once() -> None:
            vars(thread).pop("run", None)  # It refers to the thread.
            run()

        if not is_submitting.get() and (scopes := list_heritage()):
            run = _bind(thread.run, scopes)
            vars(thread)["run"] = run_once
        start(thread)

    @functools.wraps(submit)
    def submit_inside(pool: Any, function: Any, /, *arguments: object, **options: object) -> Any:
        if not (scopes := list_heritage()):
            return submit(pool, function, *arguments, **options)
        token = is_submitting.set(True)  # Only the function inherits, not a thread that the pool adds for it.
        try:
            return submit(pool, _bind(function, scopes), *arguments, **options)
        finally:
            is_submitting.reset(token)

    setattr(threading.Thread, "start", start_inside)
    setattr(ThreadPoolExecutor, "submit", submit_inside)
