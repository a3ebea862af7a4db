"""Named locks."""

import contextlib
import ctypes
import math
import time
from collections.abc import Iterator

from ._handle import Handle
from ._libtx import call, encode, libtx
from .errors import UsageError

TX_WAIT_FOREVER = -1
MAX_WAIT_MS = 2**31 - 1
WATCH_SLICE_MS = 500  # so that signals and the end of the lock's block get their turn


def lock_arguments(name: str, shared: bool, wait_ms: int | None) -> tuple[bytes, int, int]:
    if wait_ms is not None and not (isinstance(wait_ms, int) and 0 <= wait_ms <= MAX_WAIT_MS):
        raise UsageError(f"wait_ms is {wait_ms!r}; pass whole milliseconds from 0 to {MAX_WAIT_MS}, or None")
    return encode("the lock's name", name), bool(shared), TX_WAIT_FOREVER if wait_ms is None else wait_ms


class Lock:
    """A lock from `Client.lock()`. Its fencing `token` is greater than that of every earlier owner."""

    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self.token: int = libtx().tx_lock_token(handle.pointer)

    def watch(self, wait_ms: int | None = 0) -> None:
        """Raise `LockLost` if the lock is lost now or within `wait_ms`; None has no limit.

        After any other exception the lock is unconfirmed or released, so stop the work then too.
        """
        deadline = math.inf if wait_ms is None else time.monotonic() + wait_ms / 1000
        while True:
            left_ms = max(deadline - time.monotonic(), 0) * 1000
            with self._handle as pointer:
                call(libtx().tx_lock_watch, pointer, math.ceil(min(left_ms, WATCH_SLICE_MS)))
            if left_ms <= WATCH_SLICE_MS:
                return


@contextlib.contextmanager
def hold_lock(client: Handle, name: str, shared: bool, wait_ms: int | None) -> Iterator[Lock]:
    def release(pointer: ctypes.c_void_p) -> None:
        try:
            libtx().tx_lock_release(pointer, None)  # after an error, libtx keeps trying
        finally:
            client.release()

    client.acquire()
    with contextlib.closing(Handle(release, "the lock is released, because its block has ended")) as handle:
        call(libtx().tx_lock_acquire, client.pointer, *lock_arguments(name, shared, wait_ms), handle.pointer)
        yield Lock(handle)
