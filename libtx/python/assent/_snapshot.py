"""Reads of several databases as of one moment."""

import contextlib
import ctypes
import functools
from collections.abc import Iterator, Mapping

from ._drivers import Loan, give_back_all, lend
from ._handle import Handle
from ._libtx import call, encode, libtx


@contextlib.contextmanager
def open_snapshot(client: Handle, connections: Mapping[str, object]) -> Iterator[None]:
    snapshot = ctypes.c_void_p()
    loans: list[Loan] = []
    with client as pointer:
        try:
            call(libtx().tx_snapshot_new, pointer, snapshot)
            for resource, connection in connections.items():
                name = encode("the resource", resource)
                add = functools.partial(call, libtx().tx_snapshot_add_pg, snapshot, name)
                lend(loans, resource, connection, add, is_snapshot=True)
            call(libtx().tx_snapshot_open, snapshot)
            yield
        finally:
            if not client.is_inherited():
                _end_snapshot(snapshot, loans)


def _end_snapshot(snapshot: ctypes.c_void_p, loans: list[Loan]) -> None:
    is_clean = False
    try:
        for loan in loans:
            loan.seize()
        libtx().tx_snapshot_free(snapshot)
        is_clean = True
    finally:
        give_back_all(loans, is_clean)
