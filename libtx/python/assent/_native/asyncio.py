"""Waiting in asyncio."""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, TypeVar

from ..errors import RolledBack
from .runtime import Awaited, Cooperative
from .system import POLLOUT, close_socket, copy_socket, poll

T = TypeVar("T")

POLL_EVERY_MS = 5

_log = logging.getLogger("assent")
_spawned: "set[asyncio.Task[None]]" = set()  # Keeps the tasks alive; the loop's references are weak.


class Tasks(Cooperative):
    is_async = True
    Cancelled = asyncio.CancelledError

    def current(self) -> object:
        return asyncio.current_task()

    def is_running(self) -> bool:
        """False while the garbage collector closes a coroutine whose loop has stopped."""
        try:
            return asyncio.current_task() is not None
        except RuntimeError:
            return False

    def call_later(self, wait_ms: int, action: Callable[[], None]) -> Callable[[], object]:
        return asyncio.get_running_loop().call_later(wait_ms / 1000, action).cancel

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        _spawned.add(task := asyncio.get_running_loop().create_task(work))
        task.add_done_callback(_spawned.discard)

    def make_mutex(self) -> asyncio.Lock:
        return asyncio.Lock()

    async def wait(self, awaited: Sequence[Awaited], timeout_ms: int) -> None:
        """Yield once and poll before registering the sockets.

        In a busy loop a reply usually arrives within one round, and polling is cheaper.
        """
        if awaited and isinstance(awaited[0], tuple):
            await asyncio.sleep(0)
            if poll([each for each in awaited if isinstance(each, tuple)], 0):
                return
        await self._sleep(awaited, timeout_ms)

    async def _sleep(self, awaited: Sequence[Awaited], timeout_ms: int | None) -> None:
        def wake(*_: object) -> None:
            if not woken.done():
                woken.set_result(None)

        loop = asyncio.get_running_loop()
        woken: asyncio.Future[None] = loop.create_future()
        copies: list[tuple[int, int]] = []
        timer = None
        try:
            for each in awaited:
                if not isinstance(each, tuple):
                    each.add_done_callback(wake)
                    continue
                # Give the loop a copy of the descriptor. If another task closed the original, the loop would
                # mistake the next socket with that number for ours, and never wake its reader.
                try:
                    copies.append((copy := copy_socket(each[0]), each[1]))
                except OSError:  # It is closed already, or descriptors have run out.
                    timeout_ms = POLL_EVERY_MS if timeout_ms is None else min(timeout_ms, POLL_EVERY_MS)
                    continue
                loop.add_reader(copy, wake)
                if each[1] & POLLOUT:
                    loop.add_writer(copy, wake)
            if timeout_ms is not None:
                timer = loop.call_later(timeout_ms / 1000, wake)
            await woken
        finally:
            if timer:
                timer.cancel()
            for each in awaited:
                if not isinstance(each, tuple):
                    each.remove_done_callback(wake)
            for copy, events in copies:
                loop.remove_reader(copy)
                if events & POLLOUT:
                    loop.remove_writer(copy)
                close_socket(copy)

    async def protect(self, work: Coroutine[Any, Any, T]) -> T:
        """Let the work finish before the caller's cancellation takes effect.

        shield() would let the caller go on at once, and return a connection to its pool in mid-commit.
        The end of asyncio.run() cancels the work's own task too, so start another if it has not begun.
        """
        has_begun, cancel = False, None

        async def begin() -> T:
            nonlocal has_begun
            has_begun = True
            return await work

        while not has_begun:
            task = asyncio.create_task(begin())
            while not task.done():
                try:
                    await self._sleep([task], None)
                except asyncio.CancelledError as exception:
                    cancel = cancel or exception
        if cancel is None:
            return task.result()
        failure = None if task.cancelled() else task.exception()
        if failure is not None and not isinstance(failure, RolledBack):
            _log.error("a cancelled task does not see this %s: %s", type(failure).__name__, failure)
        raise cancel from failure


TASKS = Tasks()
