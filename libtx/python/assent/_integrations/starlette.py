"""Refuses the background tasks of Starlette and FastAPI in a joined transaction."""

import functools
import sys
from collections.abc import Awaitable, Callable

from .._drivers.patches import find_library
from .request import refuse_hook


def _guard(run: Callable[[object], Awaitable[None]]) -> Callable[[object], Awaitable[None]]:
    async def run_unless_joined(task: object) -> None:
        refuse_hook("a background task")
        await run(task)

    return run_unless_joined


@functools.cache
def _install(task_class: type) -> None:
    find_library("starlette").wrap(task_class, "__call__", _guard)


def guard_background_tasks() -> None:
    if task_class := getattr(sys.modules.get("starlette.background"), "BackgroundTask", None):
        _install(task_class)
