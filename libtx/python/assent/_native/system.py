"""The calls that differ between systems. libtx needs Linux, but `assent.testing` runs on macOS and Windows too.

On Windows a socket's number is no file descriptor, so the functions of `os` must not get it.
"""

import contextlib
import ctypes
import functools
import os
import select
import socket
import sys
import time
from collections.abc import Sequence
from typing import Any

POLLIN, POLLOUT = 1, 4  # gevent has these values on Windows too
F_DUPFD_CLOEXEC = 1030
STANDARD_FDS = 3


def find_unpatched(module: str, name: str) -> Any:
    """Return the standard library's own function or class, even if gevent has replaced it."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module, name) if monkey else getattr(sys.modules[module], name)


def sleep(wait_ms: int) -> None:
    """Block the thread without time.sleep(), which a program's tests often replace."""
    with (lock := find_unpatched("_thread", "allocate_lock")()):
        lock.acquire(timeout=wait_ms / 1000)


def shut_down_socket(fd: int) -> None:
    """Wake everybody who waits for the socket or its peer. The number stays open."""
    with contextlib.suppress(OSError):  # It is not connected any more.
        borrowed = find_unpatched("socket", "SocketType")(fileno=fd)
        try:
            borrowed.shutdown(socket.SHUT_RDWR)
        finally:
            borrowed.detach()


# Read the clock in a way that libraries which freeze time for a program's tests do not replace.
if sys.platform == "win32":
    read_clock_ns = functools.partial(time.monotonic_ns)  # freezegun would find a plain reference
else:
    read_clock_ns = functools.partial(time.clock_gettime_ns, time.CLOCK_MONOTONIC)


def read_clock_ms() -> int:
    return read_clock_ns() // 1_000_000


def open_socket_pair() -> list[int]:
    """Avoid the numbers of closed standard descriptors, or the program's output would go into the pair."""
    first, second = socket.socketpair()
    if min(first.fileno(), second.fileno()) >= STANDARD_FDS:
        return [first.detach(), second.detach()]
    with first, second:  # Keep these numbers taken meanwhile.
        return open_socket_pair()


if sys.platform == "linux":
    _libc = ctypes.PyDLL(None, use_errno=True)  # keeps the interpreter's lock, unlike `os` and `select`

    class _PollFd(ctypes.Structure):
        _fields_ = [("fd", ctypes.c_int), ("events", ctypes.c_short), ("revents", ctypes.c_short)]

    def is_quiet(fd: int) -> bool:
        """Return True if the socket is certainly open and has nothing to read."""
        return not _libc.poll(ctypes.byref(_PollFd(fd, POLLIN)), 1, 0)

    def copy_socket(fd: int) -> int:
        copy: int = _libc.fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS)
        if copy < 0:
            raise OSError(number := ctypes.get_errno(), os.strerror(number))
        return copy

    def close_socket(fd: int) -> None:
        _libc.close(fd)

    def poll(sockets: Sequence[tuple[int, int]], timeout_ms: int) -> bool:
        """Return True as soon as a socket has one of its events, or is closed."""
        poller = select.poll()
        for each in sockets:
            poller.register(*each)
        return bool(poller.poll(timeout_ms))
else:
    import selectors

    def is_quiet(fd: int) -> bool:
        return not poll([(fd, POLLIN)], 0)

    def copy_socket(fd: int) -> int:
        return socket.dup(fd)

    def close_socket(fd: int) -> None:
        socket.close(fd)

    def poll(sockets: Sequence[tuple[int, int]], timeout_ms: int) -> bool:
        if not sockets:  # Only sleep, because Windows refuses to wait on an empty set.
            sleep(timeout_ms)
            return False
        with selectors.DefaultSelector() as selector:
            try:
                for fd, events in sockets:
                    selector.register(fd, selectors.EVENT_READ | selectors.EVENT_WRITE * bool(events & POLLOUT))
                return bool(selector.select(timeout_ms / 1000))
            except OSError as error:
                if error.errno is None:  # a TimeoutError from a signal's handler
                    raise
                return True  # The driver reports the closed socket.
