"""Warns of the background tasks of Starlette and FastAPI in a joined transaction.

A task that only writes to the request's databases takes part, and is correct. Nothing shows its other effects.
"""

import functools
import logging
import sys
from collections.abc import Awaitable, Callable

from .._core.ambient import find_joined
from .._drivers.patches import find_library

_log = logging.getLogger("assent")


@functools.lru_cache(maxsize=1024)
def _warn_once(name: str) -> None:
    _log.warning("the background task %s runs before the caller's commit, and a rollback undoes only its "
                 "writes in the transaction. For any other work, such as mail, queue a Redis job", name)


def _watch(run: Callable[[object], Awaitable[None]]) -> Callable[[object], Awaitable[None]]:
    async def warn_and_run(task: object) -> None:
        if find_joined():
            function = getattr(task, "func", task)
            function = function.func if isinstance(function, functools.partial) else function
            _warn_once(getattr(function, "__qualname__", type(function).__qualname__))
        await run(task)

    return warn_and_run


@functools.cache
def _install(task_class: type) -> None:
    find_library("starlette").wrap(task_class, "__call__", _watch)


def watch_background_tasks() -> None:
    if task_class := getattr(sys.modules.get("starlette.background"), "BackgroundTask", None):
        _install(task_class)
