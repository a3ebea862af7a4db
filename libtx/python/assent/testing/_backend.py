"""The stand-in for the session with the coordinators."""

import sys
from collections.abc import Mapping

from .._core.backend import Backend, Outcome, Snapshot
from .._core.expiry import DEFAULT_TIMEOUT_MS
from .._core.holder import Holder
from .._core.transaction import Core
from .._drivers.link import Purpose
from .._native.libtx import TxClientOptions, encode
from .._native.runtime import Runtime
from .._native.stats import Stats
from .._rules.facts import MAX_NAME_BYTES
from ..errors import UsageError
from ._branches import Branch, Failed, give_back_all, open_branch
from ._core import Ledger, StandInCore, check_resource
from ._locks import StandInHolder, check_label


class StandInSnapshot(Snapshot):
    def __init__(self, runtime: Runtime, join: bool) -> None:
        self._runtime = runtime
        self._join = join
        self._branches: list[Branch] = []

    async def open(self, connections: Mapping[str, object]) -> None:
        if not connections:
            raise UsageError("the snapshot has no connections; pass at least one")
        for resource, connection in connections.items():
            check_resource(encode("the resource", resource))
            self._branches.append(
                await open_branch(resource, connection, Purpose.SNAPSHOT, self._runtime, self._join))

    async def close(self, is_read: bool) -> None:
        try:
            for branch in self._branches:
                try:
                    await branch.seize(sys.maxsize)
                    await branch.roll_back()
                except Failed:  # Ignore a lost connection, because the earlier reads are still valid.
                    pass
        finally:
            await give_back_all(self._branches, is_clean=True)


class StandIn(Backend):
    def __init__(self, options: TxClientOptions, join: bool) -> None:
        if options.application_name is not None:
            check_label("application_name", options.application_name, MAX_NAME_BYTES)
        self.ledger = Ledger()
        self._join = join
        self._timeout_ms = options.transaction_timeout_ms or DEFAULT_TIMEOUT_MS

    async def connect(self, runtime: Runtime) -> None:
        pass

    async def close(self, runtime: Runtime) -> None:
        self.is_closed = self.ledger.is_closed = True

    def make_transaction(self, runtime: Runtime, name: str | None, wait: bool) -> Core:
        return StandInCore(self.ledger, self._join, self._timeout_ms, runtime, name, wait)

    def make_holder(self, runtime: Runtime) -> Holder:
        self.ledger.check_open()
        return StandInHolder(self.ledger, runtime)

    def make_snapshot(self, runtime: Runtime) -> Snapshot:
        self.ledger.check_open()
        return StandInSnapshot(runtime, self._join)

    async def outcome(self, runtime: Runtime, transaction_id: bytes) -> Outcome:
        return self.ledger.look_up(transaction_id.decode(errors="replace"))

    def stats(self) -> Stats:
        return self.ledger.read_stats()
