"""Follows asyncpg's connections between their transactions, which saves the link its own round trips."""

import contextlib
import contextvars
import functools
import gc
import sys
import weakref
from collections.abc import Iterator
from typing import Any

from .patches import find_library

FETCHING_METHODS = "executemany", "fetch", "fetchrow", "fetchval", "fetchmany"
COPYING_METHODS = "copy_from_query", "copy_from_table", "copy_to_table", "copy_records_to_table"


class Session:
    """Stands for a database session. The connection keeps it alive, as one of its termination listeners."""

    last_link: "weakref.ref[Any] | None" = None
    n_calls = 0  # under way
    is_settled = False  # False: a cancelled or earlier statement, or a cursor's, may still be running
    is_warned = False  # The server has sent a WARNING. See hear_warnings().

    def __call__(self, connection: object) -> None:
        pass


# By the connection's settings: every proxy returns the same object, but that allows no weak reference.
SESSIONS: "weakref.WeakValueDictionary[Any, Session]" = weakref.WeakValueDictionary()
_MUTED: contextvars.ContextVar[tuple[Session, str] | None] = contextvars.ContextVar("muted", default=None)


def find_session(connection: Any) -> Session:
    if (session := SESSIONS.get(settings := connection.get_settings())) is None:
        _count_calls()
        session = SESSIONS[settings] = Session()
        connection.add_termination_listener(session)
    return session


def find_connection(target: Any) -> Any:
    """Return the open connection behind a connection or a prepared statement, or None.

    Ask the garbage collector, because a prepared statement has no public attribute for its connection.
    """
    connection_class = sys.modules["asyncpg"].Connection
    for each in [target] if issubclass(type(target), connection_class) else gc.get_referents(target):
        if issubclass(type(each), connection_class) and not each.is_closed():
            return each
    return None


def find_settings(target: Any) -> object:
    return connection.get_settings() if (connection := find_connection(target)) else None


@contextlib.contextmanager
def muting(session: Session, sql: str) -> Iterator[None]:
    """Drop the statement of asyncpg's `Transaction`, if that reaches execute() as `sql`."""
    token = _MUTED.set((session, sql))
    try:
        yield
    finally:
        _MUTED.reset(token)


def _count(method: Any) -> Any:
    async def call(self: Any, /, *arguments: Any, **options: Any) -> Any:
        if (session := SESSIONS.get(find_settings(self))) is None:
            return await method(self, *arguments, **options)
        if (muted := _MUTED.get()) and muted == (session, *arguments):
            return ""
        session.n_calls += 1
        try:
            return await method(self, *arguments, **options)
        except BaseException:
            session.is_settled = False
            raise
        finally:
            session.n_calls -= 1

    return call


def _unsettle(method: Any) -> Any:
    def call(self: Any, /, *arguments: Any, **options: Any) -> Any:
        if session := SESSIONS.get(find_settings(self)):
            session.is_settled = False
        return method(self, *arguments, **options)

    return call


@functools.cache
def _count_calls() -> None:
    library, connection = find_library("asyncpg"), sys.modules["asyncpg"].Connection
    for owner in connection, sys.modules["asyncpg.prepared_stmt"].PreparedStatement:
        library.wrap(owner, "cursor", _unsettle)
        own_methods = ("execute", "prepare", *COPYING_METHODS) if owner is connection else ()
        for name in *FETCHING_METHODS, *own_methods:
            library.wrap(owner, name, _count)


@functools.cache
def hear_warnings() -> None:
    """Patch asyncpg to note warnings at once. A log listener might run only after the result was read."""
    def process(self: Any, fields: dict[str, str], /, *arguments: Any) -> Any:
        if fields.get("V", "WARNING") == "WARNING" and (session := SESSIONS.get(find_settings(self))):
            session.is_warned = True
        return original(self, fields, *arguments)

    library, owner = find_library("asyncpg"), sys.modules["asyncpg"].Connection
    original = library.read_method(owner, "_process_log_message")
    library.replace(owner, "_process_log_message", process)
