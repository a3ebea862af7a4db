"""The base for drivers that are built on libpq. libtx borrows their copy of it."""

import abc
import contextlib
import ctypes
import logging
import os
import sys
import weakref
from collections.abc import Callable

from .._native.libtx import TX_POSTGRESQL, call, libtx
from .._native.runtime import THREADS, Operation
from .._native.system import read_clock_ms
from ..errors import Error
from .link import Link, limit_wait
from .watchdog import shut_down

_log = logging.getLogger("assent")


class LibpqLink(Link):
    kind = TX_POSTGRESQL

    @abc.abstractmethod
    def find_libpq(self) -> tuple[int, str, int]:
        """Return the PGconn's address, the file that leads to its libpq, and that library's version."""

    async def cancel(self, wait_ms: int) -> None:
        """Cancel the statement. Cut the connection if the request is late, because it could hit a later one."""
        deadline_ms, is_done = read_clock_ms() + limit_wait(wait_ms), False
        send = self._prepare_cancel()
        try:
            request = Operation(send, 0)
        except (OSError, RuntimeError):  # Descriptors or threads have run out.
            if self.runtime is THREADS:
                with contextlib.suppress(self.driver_error):
                    send()
                    is_done = True
        else:
            with contextlib.suppress(OSError, RuntimeError), contextlib.closing(request):
                while not (is_done := request.is_done) and (left_ms := deadline_ms - read_clock_ms()) > 0:
                    await self.runtime.wait([request.awaited], left_ms)
        finally:
            if not is_done:
                self.shut_down()

    def _prepare_cancel(self) -> Callable[[], object]:
        """Prefer libpq's own function, because the drivers' cancel() holds the GIL until the server answers."""
        def send() -> None:
            why = ctypes.create_string_buffer(256)
            libpq.PQcancel(request, why, len(why))

        fallback: Callable[[], object] = self.connection.cancel
        if sys.platform != "linux":
            return fallback
        with contextlib.suppress(OSError, AttributeError, KeyError):
            _, module, version = self.find_libpq()
            libpq, get_cancel = ctypes.CDLL(module), ctypes.PyDLL(module).PQgetCancel
            get_cancel.restype = ctypes.c_void_p
            if libpq.PQlibVersion() == version:
                # Read the address last, and keep the GIL, because another thread may close the connection.
                request = ctypes.c_void_p(get_cancel(ctypes.c_void_p(self.find_libpq()[0])))
                # Free it even if send() never runs, but not at the exit, when a thread may still use it.
                weakref.finalize(send, libpq.PQfreeCancel, request).atexit = False
                return send
        return fallback

    def shut_down(self) -> None:
        """Cut the connection, which wakes a thread or task that waits for it."""
        with contextlib.suppress(self.driver_error, OSError):  # It is closed already.
            shut_down(self.connection.fileno)

    def watch(self) -> None:
        if self.tx_conn.is_watched is None:
            try:
                pgconn, module, version = self.find_libpq()
                call(libtx().tx_conn_watch_libpq, self.tx_conn.address, pgconn, os.fsencode(module), version)
                self.tx_conn.is_watched = True
            except (Error, AttributeError, KeyError) as cause:
                self.tx_conn.is_watched = False
                _log.info("%s: cannot use the driver's libpq: %s", self.resource, cause)
