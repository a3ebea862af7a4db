"""Gives a blocking driver's request a time limit, by shutting its socket down."""

import ctypes
import os
import time

from .._runtime import start_thread

TICK_MS = 200
SHUT_RDWR = 2

_libc = ctypes.CDLL(None)  # gevent patches Python's own functions
# By pid, because a forked child shares its parent's sockets.
_deadlines: dict[int, dict["Watch", float]] = {}
_threads: dict[int, object] = {}


class Watch:
    """Whoever removes it from `_deadlines` closes its copy of the descriptor, so nothing needs a lock."""

    def __init__(self, fd: int, wait_ms: int) -> None:
        pid = os.getpid()
        self.fd = os.dup(fd)  # The driver closes its own if the connection breaks, and the number gets reused.
        self._deadlines = _deadlines.setdefault(pid, {})
        self._deadlines[self] = time.monotonic() + wait_ms / 1000
        try:
            if _threads.setdefault(pid, self) is self:
                start_thread(_patrol, pid, self)
        except BaseException as failure:
            if _threads.get(pid) is self:
                _threads.pop(pid, None)  # so that the next request tries again
            if not isinstance(failure, RuntimeError):  # The interpreter is exiting, or threads have run out.
                raise

    def end(self) -> bool:
        """Return False if the time was over."""
        if self._deadlines.pop(self, None) is None:
            return False
        os.close(self.fd)
        return True


def _patrol(pid: int, token: object) -> None:
    """Runs for as long as there is something to watch."""
    deadlines = _deadlines[pid]
    while True:
        _libc.poll(None, 0, TICK_MS)
        for watch, deadline in deadlines.copy().items():
            if deadline < time.monotonic() and deadlines.pop(watch, None) is not None:
                _libc.shutdown(watch.fd, SHUT_RDWR)
                _libc.close(watch.fd)
        _threads.pop(pid, None)
        if not deadlines or _threads.setdefault(pid, token) is not token:
            return
