"""The base for drivers that are built on libpq. libtx borrows their copy of it."""

import abc
import logging
import os

from .._native.libtx import TX_POSTGRESQL, call, libtx
from ..errors import Error
from .link import Link

_log = logging.getLogger("assent")


class LibpqLink(Link):
    kind = TX_POSTGRESQL

    @abc.abstractmethod
    def find_libpq(self) -> tuple[int, str, int]:
        """Return the PGconn's address, the file that leads to its libpq, and that library's version."""

    def watch(self) -> None:
        if self.tx_conn.is_watched is None:
            try:
                pgconn, module, version = self.find_libpq()
                call(libtx().tx_conn_watch_libpq, self.tx_conn.address, pgconn, os.fsencode(module), version)
                self.tx_conn.is_watched = True
            except (Error, AttributeError, KeyError) as cause:
                self.tx_conn.is_watched = False
                _log.info("%s: cannot use the driver's libpq: %s", self.resource, cause)
