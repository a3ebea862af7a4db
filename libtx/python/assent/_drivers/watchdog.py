"""A thread for time limits. It ends a blocking driver's request by shutting its socket down."""

import logging
import os
import threading
import time
from collections.abc import Callable

from .._native.runtime import start_thread
from .._native.system import close_socket, copy_socket, shut_down_socket, sleep

TICK_MS = 200

_log = logging.getLogger("assent")
# By pid, because a forked child shares its parent's sockets.
_deadlines: dict[int, dict[Callable[[], None], float]] = {}
_threads: dict[int, object] = {}


def call_later(wait_ms: int, action: Callable[[], None]) -> Callable[[], bool]:
    """Return a function that cancels the call. That returns False if it comes too late."""
    pid, token = os.getpid(), object()
    deadlines = _deadlines.setdefault(pid, {})
    try:
        deadlines[action] = time.monotonic() + wait_ms / 1000
        if _threads.setdefault(pid, token) is token:
            start_thread(_patrol, pid, token)
    except BaseException as failure:
        if _threads.get(pid) is token:
            _threads.pop(pid, None)  # so that the next call tries again
        if not isinstance(failure, RuntimeError):  # The interpreter is exiting, or threads have run out.
            raise
    return lambda: deadlines.pop(action, None) is not None


def shut_down(fileno: Callable[[], int]) -> None:
    """Cut a connection that another thread owns. `fileno` must raise once that has closed it."""
    copy = copy_socket(fd := fileno())
    try:
        if fileno() == fd:  # Otherwise the number may be another socket's.
            shut_down_socket(copy)
    finally:
        close_socket(copy)


class Watch:
    """Shuts a socket down after `wait_ms`, unless `end()` comes first.

    Whoever removes it from `_deadlines` closes its copy of the descriptor.
    The caller holds `running` in a `with` block, because a signal's exception can skip `end()`, but not the
    release of a lock.
    """

    def __init__(self, fd: int, wait_ms: int, running: threading.Lock) -> None:
        def cut() -> None:
            if running.locked():
                shut_down_socket(copy)
            close_socket(copy)

        # Use a copy, because the driver closes its descriptor if the connection breaks, and the number is
        # reused.
        self.fd = copy = copy_socket(fd)
        self._cancel = call_later(wait_ms, cut)

    def end(self) -> bool:
        """Stop watching. Return False if the time was over."""
        if not self._cancel():
            return False
        close_socket(self.fd)
        return True


def _patrol(pid: int, token: object) -> None:
    """Runs for as long as there is something to watch."""
    deadlines = _deadlines[pid]
    while True:
        sleep(TICK_MS)
        _call_due(deadlines)
        _threads.pop(pid, None)
        if not deadlines or _threads.setdefault(pid, token) is not token:
            return


def _call_due(deadlines: dict[Callable[[], None], float]) -> None:
    for action, deadline in deadlines.copy().items():
        if deadline < time.monotonic() and deadlines.pop(action, None) is not None:
            try:
                action()
            except Exception:
                _log.exception("could not enforce a time limit")
