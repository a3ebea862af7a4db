"""The session with the coordinators. Each process has its own."""

import ctypes
import functools
import os
import weakref
from typing import Any

from ._backend import Backend, Holder, Outcome, Snapshot
from ._core import Core
from ._handle import Handle
from ._libtx import TxClientOptions, call, libtx
from ._lock import LibtxHolder
from ._runtime import THREADS, Runtime, run_now
from ._snapshot import LibtxSnapshot
from ._stats import Stats, read_stats
from ._txn import LibtxCore
from .errors import UsageError

_CLOSED = "the client is closed"


def _close_own(handles: dict[int, Handle]) -> None:
    if handle := handles.get(os.getpid()):
        run_now(handle.close(THREADS))


class Session(Backend):
    def __init__(self, options: TxClientOptions) -> None:
        self._options = options
        self._is_closed = False
        self._is_used = False
        self._handles = {os.getpid(): self._open(libtx().tx_client_new)}  # A child finds its ancestors' too.
        weakref.finalize(self, _close_own, self._handles)

    def _open(self, function: Any) -> Handle:
        handle = Handle(libtx().tx_client_close, _CLOSED)
        call(function, handle.pointer, self._options)
        return handle

    def _acquire(self) -> Handle:
        """Return this process's client, which the caller must release."""
        if self._is_closed:
            raise UsageError(_CLOSED)
        self._is_used = True
        pid = os.getpid()
        if (handle := self._handles.get(pid)) is None:
            new = self._open(libtx().tx_client_new)
            if (handle := self._handles.setdefault(pid, new)) is not new:  # Another thread was faster.
                run_now(new.close(THREADS))
        handle.acquire()
        return handle

    async def connect(self, runtime: Runtime) -> None:
        """libtx opens a session either with its client or for a transaction. So this replaces the client."""
        def replace() -> None:
            spare = self._open(libtx().tx_client_open_2)
            if not self._is_used and not self._is_closed and os.getpid() in self._handles:
                spare, self._handles[os.getpid()] = self._handles[os.getpid()], spare
            run_now(spare.close(THREADS))

        if not self._is_used and not self._is_closed:
            await runtime.call(replace)

    async def close(self, runtime: Runtime) -> None:
        self._is_closed = True
        if handle := self._handles.get(os.getpid()):
            await handle.close(runtime)

    def make_transaction(self, runtime: Runtime, name: str | None, wait: bool) -> Core:
        return LibtxCore(self._acquire, runtime, name, wait)

    def make_holder(self, runtime: Runtime) -> Holder:
        return LibtxHolder(self._acquire, runtime)

    def make_snapshot(self, runtime: Runtime) -> Snapshot:
        return LibtxSnapshot(self._acquire, runtime)

    async def outcome(self, runtime: Runtime, transaction_id: bytes) -> Outcome:
        outcome = ctypes.c_int()
        handle = self._acquire()
        try:
            await runtime.call(
                functools.partial(call, libtx().tx_client_outcome, handle.pointer, transaction_id, outcome))
        finally:
            await handle.release(runtime)
        return Outcome(outcome.value)

    def stats(self) -> Stats:
        handle = self._acquire()
        try:
            return read_stats(handle.pointer)
        finally:
            run_now(handle.release(THREADS))
