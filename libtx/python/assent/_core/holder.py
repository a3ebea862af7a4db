"""The interface of a backend's named locks."""

import abc
import contextlib
import contextvars
import time
from collections.abc import Iterator

from .._native.runtime import Runtime
from .._rules.gate import Gate

RELEASED = "the lock is released, because its block has ended"
WATCH_SLICE_MS = 500  # Watch in slices, to notice signals, a cancellation and the end of the lock's block.

# The locks whose blocks surround the caller.
ENCLOSING: contextvars.ContextVar[tuple["Holder", ...]] = contextvars.ContextVar("assent.locks", default=())


class Holder(abc.ABC):
    """The owner of a named lock that outlives transactions. `release()` follows even a failed `acquire()`."""

    token: int
    backend: object = None  # the client's, while the program is in the lock's block
    caller: object = None  # the thread or task of that block

    @contextlib.contextmanager
    def enclosing(self, backend: object, caller: object) -> Iterator[None]:
        """Make the caller's transactions require this lock. Another task's would then pass its own t.lock()."""
        self.backend, self.caller = backend, caller
        try:
            ENCLOSING.set((*ENCLOSING.get(), self))
            yield
        finally:  # Use no token, because a framework may leave a block in another context.
            self.backend = self.caller = None
            ENCLOSING.set(tuple(each for each in ENCLOSING.get() if each.backend))

    @abc.abstractmethod
    async def acquire(self, name: bytes, shared: int, wait_ms: int, caller: object = None) -> None:
        """See tx_lock_acquire(). Deadlock detection takes `caller`, if given, for the lock's owner."""

    @abc.abstractmethod
    async def watch_briefly(self, runtime: Runtime, wait_ms: int) -> None:
        """Raise `LockLost` as soon as the lock is lost, or return after `wait_ms`."""

    @abc.abstractmethod
    async def release(self, runtime: Runtime) -> None:
        pass

    def lend_to(self, gate: Gate) -> "Holder":
        """Return the backend's own holder, which the gate's transaction is going to require."""
        return self

    async def watch(self, runtime: Runtime, wait_ms: int | None) -> None:
        deadline = float("inf") if wait_ms is None else time.monotonic() + wait_ms / 1000
        while True:
            left_ms = max(deadline - time.monotonic(), 0) * 1000
            await self.watch_briefly(runtime, round(min(left_ms, WATCH_SLICE_MS)))
            if left_ms <= WATCH_SLICE_MS:
                return
