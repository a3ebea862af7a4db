"""The lifetime of a `tx_client`."""

import ctypes
import os
import threading

from ._libtx import TX_INTERFACE, TxClientOptions, call, libtx
from .errors import UsageError


class ClientHandle:
    """Counts the users of a `tx_client`, so that close() in one thread cannot free it under another."""

    def __init__(self, options: TxClientOptions) -> None:
        self._pointer = ctypes.c_void_p()
        self._pid = os.getpid()
        self._lock = threading.RLock()  # a signal handler or the garbage collector may call close()
        self._users = 1
        self._is_closed = False
        call(libtx().tx_client_open_for, TX_INTERFACE, self._pointer, options)

    def is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def check_process(self) -> None:
        """Call this before taking a lock: after fork(), its owner may be a thread that no longer exists."""
        if self.is_inherited():
            raise UsageError("the client was opened before fork() and belongs to the parent process; open a "
                             "new Client and new connections in this process")

    def acquire(self) -> ctypes.c_void_p:
        self.check_process()
        with self._lock:
            if self._is_closed:
                raise UsageError("the client is closed")
            self._users += 1
        return self._pointer

    def release(self, *exception: object) -> None:
        if self.is_inherited():
            return
        with self._lock:
            self._users -= 1
            is_last = self._users == 0
        if is_last:
            libtx().tx_client_close(self._pointer)

    __enter__ = acquire
    __exit__ = release

    def close(self) -> None:
        """Give up the owner's share. Call it only once."""
        self._is_closed = True
        self.release()
