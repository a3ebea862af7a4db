"""The lifetime of a `tx_client` or `tx_lock`."""

import _thread
import ctypes
import os
from collections.abc import Callable
from typing import Any

from ..errors import UsageError
from .runtime import Runtime


class Handle:
    """Counts the users of a C object, so that close() in one thread cannot free it under another."""

    def __init__(self, free: Callable[[ctypes.c_void_p], None], closed_text: str) -> None:
        self.pointer = ctypes.c_void_p()  # the owner has libtx fill it
        self._free = free
        self._closed_text = closed_text
        self._pid = os.getpid()
        # Re-entrant, because a signal handler or the garbage collector may call close(). Real threads take it
        # even under gevent, which replaces the one in `threading`.
        self._lock: Any = getattr(_thread, "RLock")()
        self._users = 1
        self._is_closed = False

    def is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def acquire(self) -> ctypes.c_void_p:
        # Check before locking, because the owner may be a thread that no longer exists.
        if self.is_inherited():
            raise UsageError("the lock was taken before fork() and belongs to the parent process")
        with self._lock:
            if self._is_closed:
                raise UsageError(self._closed_text)
            self._users += 1
        return self.pointer

    async def release(self, runtime: Runtime) -> None:
        if self.is_inherited():
            return
        with self._lock:
            self._users -= 1
            is_last = self._users == 0
        if is_last:
            await runtime.call(lambda: self._free(self.pointer))

    async def close(self, runtime: Runtime) -> None:
        """Give up the owner's share. A second call does nothing."""
        if self.is_inherited():
            return
        with self._lock:
            was_closed, self._is_closed = self._is_closed, True
        if not was_closed:
            await self.release(runtime)
