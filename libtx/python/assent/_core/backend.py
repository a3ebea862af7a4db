"""What stands behind a client: libtx, or the stand-in of `assent.testing`."""

import abc
import enum
from collections.abc import Mapping

from .._native.runtime import Runtime
from .._native.stats import Stats
from .holder import Holder
from .transaction import Core


class Outcome(enum.Enum):
    """What the coordinators know of a transaction. FORGOTTEN does not mean ABORTED: check the data."""

    COMMITTED = 0
    ABORTED = 1
    PENDING = 2
    FORGOTTEN = 3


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

    is_closed = False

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
