"""What stands behind a client: libtx, or the stand-in of `assent.testing`."""

import abc
import enum
import time
from collections.abc import Mapping

from .._native.runtime import Runtime
from .._native.stats import Stats
from .transaction import Core

WATCH_SLICE_MS = 500  # so that signals, a cancellation and the end of the lock's block are noticed


class Outcome(enum.Enum):
    """What the coordinators know of a transaction. FORGOTTEN does not mean ABORTED: check the data."""

    COMMITTED = 0
    ABORTED = 1
    PENDING = 2
    FORGOTTEN = 3


class Holder(abc.ABC):
    """The owner of a named lock that outlives transactions. `release()` follows even a failed `acquire()`."""

    token: int

    @abc.abstractmethod
    async def acquire(self, name: bytes, shared: int, wait_ms: int) -> None:
        """The arguments are those of tx_lock_acquire()."""

    @abc.abstractmethod
    async def watch_briefly(self, runtime: Runtime, wait_ms: int) -> None:
        """Raise `LockLost` as soon as the lock is lost, or return after `wait_ms`."""

    @abc.abstractmethod
    async def release(self) -> None:
        pass

    async def watch(self, runtime: Runtime, wait_ms: int | None) -> None:
        deadline = float("inf") if wait_ms is None else time.monotonic() + wait_ms / 1000
        while True:
            left_ms = max(deadline - time.monotonic(), 0) * 1000
            await self.watch_briefly(runtime, round(min(left_ms, WATCH_SLICE_MS)))
            if left_ms <= WATCH_SLICE_MS:
                return


class Snapshot(abc.ABC):
    """Reads of several databases as of one moment. `close()` follows even a failed `open()`."""

    @abc.abstractmethod
    async def open(self, connections: Mapping[str, object]) -> None:
        pass

    @abc.abstractmethod
    async def close(self, is_read: bool) -> None:
        """If `is_read`, raise when a table that was read has been changed under the snapshot."""


class Backend(abc.ABC):
    """The methods are those of `Client`."""

    @abc.abstractmethod
    async def connect(self, runtime: Runtime) -> None:
        """Raise unless the coordinators accept this client."""

    @abc.abstractmethod
    async def close(self, runtime: Runtime) -> None:
        pass

    @abc.abstractmethod
    def make_transaction(self, runtime: Runtime, name: str | None, wait: bool) -> Core:
        pass

    @abc.abstractmethod
    def make_holder(self, runtime: Runtime) -> Holder:
        pass

    @abc.abstractmethod
    def make_snapshot(self, runtime: Runtime) -> Snapshot:
        pass

    @abc.abstractmethod
    async def outcome(self, runtime: Runtime, transaction_id: bytes) -> Outcome:
        pass

    @abc.abstractmethod
    def stats(self) -> Stats:
        pass
