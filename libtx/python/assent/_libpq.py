"""Checks that a driver and libtx use the same libpq.

A `PGconn` is private to the libpq that made it: another build has another layout and another OpenSSL.
"""

import ctypes
import functools
import os
import sys

from ._libtx import libtx
from .errors import LibraryError


class _DlInfo(ctypes.Structure):
    _fields_ = [("file", ctypes.c_char_p), ("rest", ctypes.c_void_p * 3)]


def _find_libpq(library: ctypes.CDLL) -> str | None:
    """Return the file of the libpq among a library and its dependencies."""
    info = _DlInfo()
    if hasattr(library, "PQstatus") and ctypes.CDLL(None).dladdr(library.PQstatus, ctypes.byref(info)):
        return os.fsdecode(info.file)
    return None


def _open_driver(driver: str) -> ctypes.CDLL:
    if driver == "psycopg2":
        return ctypes.CDLL(sys.modules["psycopg2._psycopg"].__file__)
    implementation = sys.modules["psycopg.pq"].__impl__
    if implementation != "python":
        return ctypes.CDLL(sys.modules[f"psycopg_{implementation}.pq"].__file__)
    library: ctypes.CDLL = sys.modules["psycopg.pq._pq_ctypes"].pq
    return library


@functools.cache
def check_same_libpq(driver: str) -> None:
    """Raise `LibraryError` unless libtx can use the connections of "psycopg" or "psycopg2"."""
    theirs = _find_libpq(_open_driver(driver))
    # A libpq in the global scope, such as a preloaded one, can override the one that libtx depends on.
    for ours in _find_libpq(libtx()), _find_libpq(ctypes.CDLL(None)):
        if ours is not None and ours != theirs:
            raise LibraryError(
                f"{driver} uses {theirs or 'a built-in libpq'}, but libtx uses {ours}, and two copies of libpq "
                f"cannot share a connection. Uninstall {driver}-binary, and install {driver} from pip or "
                f"python3-{driver} from Debian")
