"""Reads of several databases as of one moment."""

import contextlib
import ctypes
import functools
from collections.abc import Iterator, Mapping

from ._drivers import Loan, give_back_all, lend
from ._handle import Handle
from ._libtx import call, encode, libtx
from .errors import UsageError


@contextlib.contextmanager
def open_snapshot(client: Handle, connections: Mapping[str, object]) -> Iterator[None]:
    snapshot = ctypes.c_void_p()
    loans: list[Loan] = []
    is_read = False
    with client as pointer:
        try:
            call(libtx().tx_snapshot_new, pointer, snapshot)
            for resource, connection in connections.items():
                name = encode("the resource", resource)
                add = functools.partial(call, libtx().tx_snapshot_add_pg, snapshot, name)
                lend(loans, resource, connection, add, is_snapshot=True)
            call(libtx().tx_snapshot_open, snapshot)
            yield
            is_read = True
        finally:
            if not client.is_inherited():
                _end_snapshot(snapshot, loans, is_read)


def _end_snapshot(snapshot: ctypes.c_void_p, loans: list[Loan], is_read: bool) -> None:
    """If the block has ended normally, raise when a table that it has read was changed under the snapshot."""
    is_clean = False
    try:
        for loan in loans:
            loan.seize()
        try:
            if is_read:
                with contextlib.suppress(UsageError):  # The program has closed a connection.
                    call(libtx().tx_snapshot_close, snapshot)
        finally:
            libtx().tx_snapshot_free(snapshot)
            is_clean = True
    finally:
        give_back_all(loans, is_clean)
