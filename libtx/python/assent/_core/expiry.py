"""Frees the rows of a transaction that has outlived its timeout while its block waits for something else."""

import os
from collections.abc import Callable

from .._drivers.watchdog import call_later
from .._native.runtime import Runtime
from .._native.system import read_clock_ms

# make generate: python_timeout, from libtx/client/options.toml
DEFAULT_TIMEOUT_MS = 60000
# end
GRACE_MS = 1000  # Expire this much later, so that a lock wait that ends at the timeout keeps its connections.
POLL_MS = 5


class Expiry:
    """Calls `expire` after the timeout, maybe in another thread, and again until that returns True."""

    _is_at_work = False
    _start_ms = 0

    def __init__(self, runtime: Runtime, timeout_ms: int) -> None:
        self._runtime = runtime
        self.timeout_ms = timeout_ms or DEFAULT_TIMEOUT_MS
        self._expire: Callable[[], bool] | None = None
        self._cancel: Callable[[], object] | None = None

    def start(self, expire: Callable[[], bool]) -> None:
        self._pid, self._start_ms, self._expire = os.getpid(), read_clock_ms(), expire
        self._set_timer(self.timeout_ms + GRACE_MS)

    def read_left_ms(self) -> int:
        """Return the time left, which is the whole timeout before `start()`."""
        return self.timeout_ms - (read_clock_ms() - self._start_ms if self._start_ms else 0)

    def is_over(self) -> bool:
        return read_clock_ms() - self._start_ms > self.timeout_ms

    def explain(self, outage: str | None = None) -> str:
        """Return the message for an expired transaction. `outage` replaces the advice to shorten it."""
        age_ms = read_clock_ms() - self._start_ms
        return (f"rolled back: the transaction is {age_ms} ms old, and its timeout is {self.timeout_ms} ms; "
                f"{outage or 'shorten it, or raise transaction_timeout_ms'}")

    async def stop(self) -> None:
        self._expire = None
        while self._is_at_work:
            await self._runtime.wait([], POLL_MS)
        cancel, self._cancel = self._cancel, None
        if cancel:
            cancel()

    def _set_timer(self, wait_ms: int) -> None:
        self._cancel = self._runtime.call_later(wait_ms, self._ring) or call_later(wait_ms, self._ring)

    def _ring(self) -> None:
        try:
            self._is_at_work = True  # Set it first, because stop() clears `_expire` before it reads this.
            if (expire := self._expire) and self._pid == os.getpid():
                if not (self.is_over() and expire()):
                    self._set_timer(GRACE_MS)
        finally:
            self._is_at_work = False
