"""The sentry of psycopg 3."""

import functools
import re
import sys
import weakref
from collections.abc import Callable
from typing import Any, ClassVar

from .._rules.runs import RUNS, find_source, list_watching, note_end, note_savepoint, notice_commits
from .patches import find_library
from .sentry import PQTRANS_IDLE, SENTRIES, Sentry, watch_end, wrap_class

PLAIN_READ = re.compile(r"\s*SELECT\b(?!.*(;\s*\S|set_config|pg_notify))", re.I | re.S)

_returns: weakref.WeakKeyDictionary[Any, Callable[[], None]] = weakref.WeakKeyDictionary()  # by transaction()


async def is_in_own_block(connection: Any) -> bool:
    """Return True inside transaction(). psycopg shows that only in its reason for refusing a change."""
    try:
        if isinstance(connection, sys.modules["psycopg"].AsyncConnection):
            await connection.set_autocommit(connection.autocommit)
        else:
            connection.autocommit = connection.autocommit
    except sys.modules["psycopg"].Error as refusal:
        return "transaction()" in str(refusal)
    return False


def _note_block(block: Any, verb: str) -> None:
    if (sentry := SENTRIES.get(id(block.connection))) and block.savepoint_name:
        name = block.savepoint_name.replace('"', '""')
        sentry.gate.savepoints.note_local(sentry.resource, f'{verb} "{name}"', is_postgresql=True)


def _note_entry(block: Any) -> None:
    _note_block(block, "SAVEPOINT")
    if list_watching() and block.savepoint_name:
        _returns[block] = note_savepoint(block.connection)


def _note_pool(connection: Any) -> None:
    """Note the connection's pool. psycopg_pool sets `_pool` while the program has the connection."""
    if (pool := find_library("psycopg").read_optional(connection, "_pool")) is not None:
        find_source(connection).pool = find_source(pool)


def _watch_entry(original: Any) -> Any:
    def enter(block: Any) -> Any:
        notice_commits()
        result = original(block)
        _note_entry(block)
        return result

    return enter


def _watch_async_entry(original: Any) -> Any:
    async def enter(block: Any) -> Any:
        notice_commits()
        result = await original(block)
        _note_entry(block)
        return result

    return enter


def _watch_exit(original: Any) -> Any:
    def leave(block: Any, kind: object, *details: object) -> Any:
        note_return = _returns.pop(block, None)
        if kind or block.force_rollback:
            _note_block(block, "ROLLBACK TO")
            if note_return:
                note_return()
            if list_watching() and not block.savepoint_name:
                note_end(block.connection, is_committed=False)
        _note_block(block, "RELEASE")
        return original(block, kind, *details)

    return leave


@functools.cache
def _wrap_driver() -> None:
    library, psycopg = find_library("psycopg"), sys.modules["psycopg"]
    for name in "Cursor", "AsyncCursor", "ServerCursor", "AsyncServerCursor":
        wrap_class(PsycopgSentry, library, library.read(psycopg, name))
    for name in "Connection", "AsyncConnection":
        watch_end(library, library.read(psycopg, name), "rollback", is_committed=False)
    # Wrap transaction() too, because it sends its SQL without a cursor.
    plain, asynchronous = library.read(psycopg, "Transaction"), library.read(psycopg, "AsyncTransaction")
    library.wrap(plain, "__enter__", _watch_entry)
    library.wrap(plain, "__exit__", _watch_exit)
    library.wrap(asynchronous, "__aenter__", _watch_async_entry)
    library.wrap(asynchronous, "__aexit__", _watch_exit)


class PsycopgSentry(Sentry):
    library_name = "psycopg"
    sql_methods = "execute", "executemany", "stream", "copy"
    readers: ClassVar[weakref.WeakSet[object]] = weakref.WeakSet()  # Their transactions have only had SELECTs.

    @classmethod
    def wrap_driver(cls, connection_class: type) -> None:
        _wrap_driver()

    @classmethod
    def will_commit(cls, connection: Any) -> bool:
        """Read psycopg's own count of blocks, because one may have begun before our wrappers were installed."""
        return bool(find_library("psycopg").read(connection, "_num_transactions"))

    @classmethod
    def find(cls, target: Any) -> Sentry | None:
        conn = target.connection
        for run in RUNS.get():
            if conn.pgconn.transaction_status == PQTRANS_IDLE:
                run.begun.add(conn)
        return super().find(conn)

    @classmethod
    def note_unwatched(cls, target: Any, method: str, sql: Any) -> None:
        super().note_unwatched(target, method, sql)
        if not (isinstance(sql, str) and PLAIN_READ.match(sql)):
            cls.readers.discard(target.connection)
        elif target.connection.pgconn.transaction_status == PQTRANS_IDLE:
            cls.readers.add(target.connection)

    @classmethod
    def report_outside(cls, connection: object, sql: Any) -> None:
        _note_pool(connection)
        super().report_outside(connection, sql)

    def report_enlisted(self) -> None:
        _note_pool(self.connection)
        super().report_enlisted()

    async def sees_calls(self) -> bool:
        connection = self.connection
        if not (await super().sees_calls() and await self.sees(lambda: connection.execute("SELECT 1"))):
            return False
        if not self.is_in_transaction(connection):  # Skip the trial, because transaction() would commit.
            return True
        if isinstance(connection, sys.modules["psycopg"].AsyncConnection):
            async with connection.transaction():
                return await self._sees_block()
        with connection.transaction():
            return await self._sees_block()

    async def _sees_block(self) -> bool:
        return self.gate.savepoints.is_any_open() and await is_in_own_block(self.connection)

    def admit(self, sql: Any) -> None:
        if not self.gate.is_ending:  # During the end, let it pass: it waits for the lock that the link holds.
            super().admit(sql)
