"""A `tx_lock`."""

import ctypes
import functools
from collections.abc import Callable

from ..._native.handle import Handle
from ..._native.libtx import call, libtx
from ..._native.runtime import THREADS, Runtime, run_now
from ..holder import RELEASED, Holder


class LibtxHolder(Holder):
    def __init__(self, acquire_client: Callable[[], Handle], runtime: Runtime) -> None:
        self._runtime = runtime
        self._client = acquire_client()
        self.handle = Handle(self._free, RELEASED)

    def _free(self, pointer: ctypes.c_void_p) -> None:
        try:
            libtx().tx_lock_release(pointer, None)  # Ignore errors, because libtx keeps trying.
        finally:
            run_now(self._client.release(THREADS))

    async def acquire(self, name: bytes, shared: int, wait_ms: int, caller: object = None) -> None:
        client = self._client.pointer
        await self._runtime.call(
            lambda: call(libtx().tx_lock_acquire, client, name, shared, wait_ms, self.handle.pointer),
            functools.partial(libtx().tx_lock_interrupt, client), caller)
        self.token = libtx().tx_lock_token(self.handle.pointer)

    async def watch_briefly(self, runtime: Runtime, wait_ms: int) -> None:
        pointer = self.handle.acquire()
        try:
            await runtime.call(functools.partial(call, libtx().tx_lock_watch, pointer, wait_ms))
        finally:
            await self.handle.release(runtime)

    async def release(self, runtime: Runtime) -> None:
        await self.handle.close(runtime)
