"""A `tx_snapshot`."""

import sys
from collections.abc import Callable, Mapping

from ..._drivers.link import Purpose
from ..._native.handle import Handle
from ..._native.libtx import call, encode, libtx
from ..._native.runtime import Runtime
from ...errors import StatementError
from ..backend import Snapshot
from .steps import Steps


class LibtxSnapshot(Snapshot):
    def __init__(self, acquire_client: Callable[[], Handle], runtime: Runtime) -> None:
        self._runtime = runtime
        self._steps = Steps(runtime, "tx_snapshot")
        self._client = acquire_client()
        self._may_be_open = False

    async def open(self, connections: Mapping[str, object]) -> None:
        steps = self._steps
        call(libtx().tx_snapshot_new, self._client.pointer, steps.pointer)
        for resource, connection in connections.items():
            name = encode("the resource", resource)
            link = await steps.borrow(resource, connection, Purpose.SNAPSHOT)
            call(libtx().tx_snapshot_add, steps.pointer, name, link.tx_conn.address)
        self._may_be_open = True
        await steps.run(libtx().tx_snapshot_start_open, steps.pointer)
        if steps.result.code:
            self._may_be_open = False
            raise steps.result.to_exception()

    async def close(self, is_read: bool) -> None:
        steps = self._steps
        if self._client.is_inherited():
            return
        try:
            reconnected = steps.find_reconnected()
            if self._may_be_open:
                await steps.seize_all(sys.maxsize)
                await steps.run(libtx().tx_snapshot_start_close, steps.pointer)
                self._may_be_open = False
        finally:
            await self._free()
        if is_read and reconnected:
            error = StatementError(f"{reconnected[0]}: the connection has reconnected, which ended its "
                                   "snapshot; discard what was read, and open it again")
            error.resource = reconnected[0]
            raise error
        # Ignore a lost connection, because the earlier reads are still valid.
        if is_read and steps.result.code == StatementError.code:
            raise steps.result.to_exception()

    async def _free(self) -> None:
        try:
            if self._may_be_open:
                self._steps.close_all()
            libtx().tx_snapshot_free(self._steps.pointer)
        finally:
            try:
                await self._steps.give_back_all(is_clean=True)
            finally:
                await self._client.release(self._runtime)
