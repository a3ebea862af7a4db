"""Waiting in asyncio."""

import asyncio
import logging
import select
from collections.abc import Coroutine, Sequence
from typing import Any, TypeVar

from ._runtime import Awaited, Cooperative
from .errors import RolledBack

T = TypeVar("T")

_log = logging.getLogger("assent")


class Tasks(Cooperative):
    is_async = True

    def current(self) -> object:
        return asyncio.current_task()

    def is_running(self) -> bool:
        """False while the garbage collector closes a coroutine whose loop has stopped."""
        try:
            return asyncio.current_task() is not None
        except RuntimeError:
            return False

    def make_mutex(self) -> asyncio.Lock:
        return asyncio.Lock()

    async def wait(self, awaited: Sequence[Awaited], timeout_ms: int) -> None:
        def wake(*_: object) -> None:
            if not woken.done():
                woken.set_result(None)

        loop = asyncio.get_running_loop()
        woken: asyncio.Future[None] = loop.create_future()
        timer = loop.call_later(timeout_ms / 1000, wake)
        try:
            for each in awaited:
                if not isinstance(each, tuple):
                    each.add_done_callback(wake)
                    continue
                loop.add_reader(each[0], wake)
                if each[1] & select.POLLOUT:
                    loop.add_writer(each[0], wake)
            await woken
        finally:
            timer.cancel()
            for each in awaited:
                if not isinstance(each, tuple):
                    each.remove_done_callback(wake)
                    continue
                loop.remove_reader(each[0])
                if each[1] & select.POLLOUT:
                    loop.remove_writer(each[0])

    async def protect(self, work: Coroutine[Any, Any, T]) -> T:
        """Let the work finish before the caller's cancellation takes effect.

        shield() would let the caller go on at once, and return a connection to its pool in mid-commit.
        """
        task = asyncio.create_task(work)
        cancel = None
        while not task.done():
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError as exception:
                cancel = exception
        if cancel is None:
            return task.result()
        failure = None if task.cancelled() else task.exception()
        if failure is not None and not isinstance(failure, RolledBack):
            _log.error("a cancelled task does not see this %s: %s", type(failure).__name__, failure)
        raise cancel from failure


TASKS = Tasks()
