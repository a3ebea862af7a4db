"""The session with the coordinators. Each process has its own."""

import ctypes
import os
import weakref

from ..._native.handle import Handle
from ..._native.libtx import TX_INTERFACE, TxClientOptions, call, libtx
from ..._native.runtime import THREADS, Runtime, run_now
from ..._native.stats import Stats, read_stats
from ...errors import UsageError
from ..backend import Backend, Outcome, Snapshot
from ..holder import Holder
from ..outbox import Server
from ..transaction import Core
from .lock import LibtxHolder
from .snapshot import LibtxSnapshot
from .transaction import LibtxCore

_CLOSED = "the client is closed"
_SPARE = 0  # in place of a pid: the client that has checked the options and read the keys


def _close_all(handles: dict[int, Handle]) -> None:
    for handle in list(handles.values()):
        run_now(handle.close(THREADS))


def _pin_key_paths(options: TxClientOptions) -> None:
    """Make the keys' paths absolute, because a forked child may read them again in another directory."""
    def pin(path: bytes | None) -> bytes | None:
        return os.path.join(os.getcwdb(), path) if path and not os.path.isabs(path) else path

    for name in "keys", "tls_ca", "tls_cert", "tls_key":
        path = getattr(options, name)
        if path is None:
            path = os.fsencode(os.getenv(f"ASSENT_{name.upper()}", "")) or None
        setattr(options, name, pin(path))
    # Leave `identity` unset under ASSENT_INSECURE, because the option would override that variable.
    if options.identity is None and os.getenv("ASSENT_INSECURE", "") in ("", "0", "false", "no", "off"):
        options.identity = os.fsencode(os.getenv("ASSENT_IDENTITY", "")) or None
    options.identity = pin(options.identity)


class Session(Backend):
    """Uses no lock, because a forked child could inherit one that is held by a thread it does not have."""

    def __init__(self, options: TxClientOptions) -> None:
        _pin_key_paths(options)
        self._options = options
        self.settled_servers: set[Server] = set()  # An agent has accepted them, or they do not show their ids.
        # By process. An entry never changes, so threads agree on the first one.
        self._handles = {_SPARE: self._open(connects=False)}
        weakref.finalize(self, _close_all, self._handles)

    def _open(self, connects: bool) -> Handle:
        handle = Handle(libtx().tx_client_close, _CLOSED)
        size = ctypes.sizeof(self._options)
        call(libtx().tx_client_create, handle.pointer, self._options, size, TX_INTERFACE, connects)
        return handle

    def _adopt(self, new: Handle) -> Handle:
        """Make it this process's client, unless another thread has been faster."""
        handle = self._handles.setdefault(os.getpid(), new)
        if handle is not new or self.is_closed:
            run_now(new.close(THREADS))
        return handle

    def _acquire(self) -> Handle:
        """Return this process's client, which the caller must release."""
        if self.is_closed:
            raise UsageError(_CLOSED)
        if (handle := self._handles.get(os.getpid())) is None:
            spare = self._handles[_SPARE]
            handle = self._adopt(self._open(connects=False) if spare.is_inherited() else spare)
        handle.acquire()
        return handle

    async def connect(self, runtime: Runtime) -> None:
        """Open a new, connected client, because the spare one connects only when a transaction begins."""
        if os.getpid() not in self._handles and not self.is_closed:
            await runtime.call_detached(lambda: self._adopt(self._open(connects=True)))

    async def close(self, runtime: Runtime) -> None:
        self.is_closed = True
        try:
            await self._handles[_SPARE].close(runtime)
        finally:
            if handle := self._handles.get(os.getpid()):
                await handle.close(runtime)

    def make_transaction(self, runtime: Runtime, name: str | None, wait: bool) -> Core:
        return LibtxCore(self._acquire, runtime, name, wait, self._options.transaction_timeout_ms)

    def make_holder(self, runtime: Runtime) -> Holder:
        return LibtxHolder(self._acquire, runtime)

    def make_snapshot(self, runtime: Runtime) -> Snapshot:
        return LibtxSnapshot(self._acquire, runtime)

    async def outcome(self, runtime: Runtime, transaction_id: bytes) -> Outcome:
        def ask() -> None:
            handle = self._acquire()
            try:
                call(libtx().tx_client_outcome, handle.pointer, transaction_id, outcome)
            finally:
                run_now(handle.release(THREADS))

        outcome = ctypes.c_int()
        await runtime.call_detached(ask)
        return Outcome(outcome.value)

    def stats(self) -> Stats:
        handle = self._acquire()
        try:
            return read_stats(handle.pointer)
        finally:
            run_now(handle.release(THREADS))
