"""Finds what PostgreSQL's PREPARE TRANSACTION would refuse, on a server that need not allow that statement.

No query shows a pending NOTIFY. But with `trace_notify`, which any user may set, each one sends a notice.
"""

import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from .._drivers.sentry import finish
from .._rules.causes import read_codes
from .._rules.savepoints import Savepoints
from ._branches import Failed

FEATURE_NOT_SUPPORTED = "0A000"
TRACE = "SET LOCAL trace_notify = on; SET LOCAL client_min_messages = debug1"
STOP_TRACING = "SET LOCAL trace_notify = off; SET LOCAL client_min_messages = notice"
# libtx prepares a branch that has an xid, as after FOR UPDATE, or a lock that keeps others waiting.
FIND_HOLD = """SELECT 'holds' WHERE pg_catalog.txid_current_if_assigned() IS NOT NULL OR EXISTS (
    SELECT FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND locktype <> 'virtualxid'
        AND mode NOT IN ('AccessShareLock', 'SIReadLock', 'RowShareLock', 'RowExclusiveLock'))"""
FIND_OBSTACLE = """SELECT CASE
    WHEN EXISTS (SELECT FROM pg_catalog.pg_locks l, pg_catalog.pg_my_temp_schema() AS own
                 WHERE l.pid = pg_catalog.pg_backend_pid() AND own <> 0
                   AND (l.classid = 'pg_catalog.pg_namespace'::pg_catalog.regclass AND l.objid = own
                        OR l.relation IN (SELECT oid FROM pg_catalog.pg_class WHERE relnamespace = own)))
        THEN 'operated on temporary objects'
    WHEN EXISTS (SELECT FROM pg_catalog.pg_cursors WHERE is_holdable AND creation_time >= pg_catalog.now())
        THEN 'created a cursor WITH HOLD' END"""


class _Notices(list[str]):
    """Stands in for psycopg2's list. The program does not get the notices that it has not asked for."""

    def __init__(self, kept: Any, note: Callable[[str], None]) -> None:
        super().__init__(kept)
        self.kept, self._note = kept, note

    def append(self, notice: str) -> None:
        self._note(notice.partition(":")[2].lstrip())
        if not notice.startswith("DEBUG:"):
            super().append(notice)
            self.kept.append(notice)


class Obstacles:
    """Watches one connection from `start()` to `close()`."""

    def __init__(self, resource: str, connection: Any, savepoints: Savepoints,
                 run: Callable[[str], Awaitable[Any]] | None) -> None:
        """A link that holds the connection's lock must pass its own `run`."""
        self.resource = resource
        self._connection = connection
        self._savepoints = savepoints
        self._run = run or self._execute
        self._notifications: list[Callable[[], bool]] = []  # False: a return to a savepoint has dropped it
        self._hooks = contextlib.ExitStack()
        self._is_own_transaction = False  # Otherwise a test's earlier statements may hold the locks.

    def _note(self, message: str | None) -> None:
        if (message or "").startswith(("Async_Notify(", "Async_Listen(")):
            self._notifications.append(self._savepoints.watch_connections())

    def _listen(self) -> None:
        def note(*arguments: Any) -> None:
            self._note(getattr(arguments[-1], "message_primary", None) or getattr(arguments[-1], "message", ""))

        conn = self._connection
        if hasattr(conn, "add_notice_handler"):
            conn.add_notice_handler(note)
            self._hooks.callback(conn.remove_notice_handler, note)
        elif hasattr(conn, "add_log_listener"):
            conn.add_log_listener(note)
            self._hooks.callback(conn.remove_log_listener, note)
        else:
            self._hooks.callback(setattr, conn, "notices", conn.notices)
            conn.notices = _Notices(conn.notices, self._note)

    async def _execute(self, sql: str) -> Any:
        conn = self._connection
        try:
            if hasattr(conn, "fetchval"):
                return await (conn.fetchval(sql) if sql.startswith("SELECT") else conn.execute(sql))
            cursor = conn.cursor()
            await finish(cursor.execute(sql))
            row = await finish(cursor.fetchone()) if cursor.description else None
            await finish(cursor.close())
            return row and next(iter(row.values() if isinstance(row, dict) else row))
        except Exception as cause:
            raise Failed(self.resource, str(cause), *read_codes(cause), not any(read_codes(cause))) from cause

    async def start(self, is_own_transaction: bool) -> None:
        self._is_own_transaction = is_own_transaction
        self._listen()
        with contextlib.suppress(Failed):  # The program's next statement reports a lost connection.
            await self._run(TRACE)

    async def holds_anything(self) -> bool:
        return self._is_own_transaction and await self._run(FIND_HOLD) is not None

    async def vote(self, must_prepare: bool) -> None:
        if must_prepare and self._is_own_transaction:
            await self._run("SET CONSTRAINTS ALL IMMEDIATE")  # Deferred triggers may notify.
        obstacle = must_prepare and self._is_own_transaction and await self._run(FIND_OBSTACLE)
        if must_prepare and any(has_survived() for has_survived in self._notifications):
            obstacle = "executed LISTEN, UNLISTEN, or NOTIFY"
        if obstacle:
            obstacle = obstacle.decode() if isinstance(obstacle, bytes) else obstacle
            raise Failed(self.resource, f"cannot PREPARE a transaction that has {obstacle}. That works only in "
                         "a commit of one phase", FEATURE_NOT_SUPPORTED)
        await self._run(STOP_TRACING)

    def close(self) -> None:
        with contextlib.suppress(Exception):  # A pool's proxy may be released.
            self._hooks.close()
