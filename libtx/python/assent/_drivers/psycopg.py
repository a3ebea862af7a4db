"""psycopg 3. Requests go through its public `pgconn`, which does not block, so branches work in parallel."""

import contextlib
import functools
import sys
import time
from collections.abc import Container
from typing import Any, NoReturn

from .._native.libtx import (TXN_ADOPT, TXN_BEGUN, TXN_IDLE, TXN_OPTIONAL, TXN_READ_ONLY, TX_SAW_STRAY,
                             TX_SCRIPT_VALUE, TX_WARNINGS, TxReply, libtx)
from .._native.runtime import REREAD_MS, Runtime
from .._native.system import POLLIN, POLLOUT, is_quiet
from .._rules.gate import POOL_REMEDY, REMEDY
from .._rules.runs import is_older_than_run, note_adoption
from .libpq import LibpqLink
from .link import Purpose, failed, find_bound, limit_wait, lost, succeeded, unwrap
from .patches import find_library
from .psycopg_sentry import PsycopgSentry, is_in_own_block
from .sentry import PQTRANS_ACTIVE, PQTRANS_IDLE, PQTRANS_INTRANS, note_refusal

# From libpq-fe.h
PGRES_COMMAND_OK, PGRES_TUPLES_OK, PGRES_FATAL_ERROR, PGRES_SINGLE_TUPLE, PGRES_TUPLES_CHUNK = 1, 2, 7, 9, 12
PG_DIAG_SQLSTATE, PG_DIAG_MESSAGE_PRIMARY = b"CM"

RESET_SECONDS = 30
CLEAN_UP_SECONDS = 2  # for a cancelled statement to release the lock, and for its remaining rows
LOCK_POLL_MS = 5
ENDING_METHODS = "commit", "rollback", "tpc_prepare", "tpc_commit", "tpc_rollback"
TPC_NAME = "assent"  # It never reaches the server.
STOP_COMMIT = "make commit() raise without tpc_begin()"
# Returns a row if the transaction has only read: it holds no stronger lock than a SELECT's. It must also be
# READ COMMITTED, because at a higher level the conflict may be about the values that were read.
NOTHING_TO_LOSE = ("SELECT 1 WHERE pg_catalog.current_setting('transaction_isolation') = 'read committed' AND "
                   "NOT EXISTS (SELECT FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND "
                   "locktype <> 'virtualxid' AND mode <> 'AccessShareLock')")

_lent: dict[int, "PsycopgLink"] = {}  # by the id() of the connection


@functools.cache
def _guard_close() -> Container[object]:
    """Make psycopg's close() wait for libtx, so that another thread cannot free the PGconn under it.

    Return the connections for which the guard comes too late.
    """
    def close(self: object) -> None:
        with link.driving if (link := _lent.get(id(self))) else contextlib.nullcontext():
            original(self)

    original = (owner := sys.modules["psycopg"].Connection).close
    find_library("psycopg").wrap(owner, "close", lambda _: close)
    return find_bound(original)


@functools.cache
def _list_ending_methods(connection_class: type) -> list[str]:
    library = find_library("psycopg")
    return [name for name in ENDING_METHODS if library.read_method(connection_class, name)]


@functools.cache
def _make_tpc_state() -> object:
    """Return what tpc_begin() stores: the transaction's name, and that it is not prepared."""
    return sys.modules["psycopg"].Xid.from_string(TPC_NAME), False


class _Passage:
    """Stands in for the connection's lock while the link holds that. Only the holder passes without it.

    psycopg's methods take the lock, which is not re-entrant. If the link released it first, its rollback could
    undo the work of a thread that has been waiting.
    """

    def __init__(self, lock: Any, runtime: Runtime) -> None:
        self._lock = lock
        self._runtime = runtime
        self._holder = runtime.current()

    def _is_other(self) -> bool:
        return self._runtime.current() is not self._holder

    def __enter__(self) -> None:
        if self._is_other():
            self._lock.acquire()

    def __exit__(self, *exception: object) -> None:
        if self._is_other():
            self._lock.release()

    async def __aenter__(self) -> None:
        if self._is_other():
            await self._lock.acquire()

    async def __aexit__(self, *exception: object) -> None:
        self.__exit__()


class PsycopgLink(LibpqLink):
    """Sends libtx's SQL past psycopg, which stays in step because it asks libpq for the transaction's state."""

    abilities = TX_SCRIPT_VALUE | TX_WARNINGS

    _has_tpc = False
    _has_set_tpc = False  # in place of tpc_begin()
    _is_guarded = False
    _had_autocommit = False
    _reply: TxReply | None = None  # from the results so far
    _is_warned = False
    _is_sent = True
    _is_shared = False  # seize() has not got the lock

    def __init__(self, resource: str, connection: Any, purpose: Purpose, runtime: Runtime) -> None:
        super().__init__(resource, conn := unwrap(connection, "fileno"), purpose, runtime)
        self.driver_error = sys.modules["psycopg"].Error
        self._pgconn = conn.pgconn
        self._library = find_library("psycopg")
        self._lock = self._library.read(conn, "lock")
        self._lock_attempts: list[bool] = []
        if conn.closed:
            self.refuse("the connection is closed")
        self.find_tx_conn(conn, self._pgconn.backend_pid)
        self._status = self._pgconn.transaction_status
        if conn.lock.locked() or self._status == PQTRANS_ACTIVE:
            self.refuse("the connection is busy with another statement, or an unfinished stream() or copy()")
        if self._pgconn.pipeline_status:
            self.refuse("the connection is in pipeline mode. Enlist it first")
        if self._status != PQTRANS_IDLE and purpose is Purpose.SNAPSHOT:
            self.refuse("the connection is in a transaction; end that first")
        if self._status not in (PQTRANS_IDLE, PQTRANS_INTRANS):
            self.refuse("the connection is in a failed transaction; call its rollback() first")

    def find_libpq(self) -> tuple[int, str, int]:
        pq = sys.modules["psycopg.pq"]
        module = sys.modules[type(self._pgconn).__module__]
        file = "libpq.so.5" if pq.__impl__ == "python" else str(module.__file__)
        return self._pgconn.pgconn_ptr, file, pq.version()

    def can_be_driven(self) -> bool:
        return not self._is_shared and self.connection not in _guard_close()

    async def _await(self, result: Any) -> None:
        """Finish a call of one of the connection's methods."""

    async def _set_autocommit(self, value: bool) -> None:
        self.connection.autocommit = value

    async def _try_lock(self) -> None:
        # Lock and record in one C call, so that no signal's handler can run in between.
        self._lock_attempts.extend(map(self._lock.acquire, [False]))

    @property
    def _has_lock(self) -> bool:
        return True in self._lock_attempts

    def _has_modes(self) -> bool:
        conn = self.connection
        return (conn.isolation_level, conn.read_only, conn.deferrable) != (None, None, None)

    async def begin(self) -> None:
        conn = self.connection
        if self._status == PQTRANS_INTRANS:
            if await is_in_own_block(conn):
                self.refuse("the connection is inside its own transaction(), which would commit it alone. "
                            "Enlist it first")
            if self.purpose is Purpose.OWN and is_older_than_run(conn) and not await self._has_only_read():
                note_adoption(self.resource, conn)
            self.flags = TXN_ADOPT
        elif self.purpose is Purpose.OWN or (self.purpose is Purpose.MANAGED and self._has_modes()):
            await self._begin_tpc()
        else:
            self.flags = TXN_IDLE
        conn.add_notice_handler(self._note)
        self._is_guarded = True
        for name in _list_ending_methods(conn.__class__):
            setattr(conn, name, self._forbid_rollback if "rollback" in name else self._forbid_end)
        _lent[id(conn)] = self

    async def _begin_tpc(self) -> None:
        """Enter psycopg's two-phase state, which also stops a commit() that was looked up earlier.

        Set the state directly, because tpc_begin() costs a request. Fall back on tpc_begin() if that fails, for
        modes that libtx cannot set, or to get the driver's exact error if the server may have hung up.
        """
        conn = self.connection
        tpc_begin = self._library.read_method(conn, "tpc_begin")
        self._had_autocommit = conn.autocommit
        if self._had_autocommit:
            await self._set_autocommit(False)
        self._has_tpc = True
        self.flags = TXN_IDLE | (TXN_READ_ONLY if conn.read_only else 0)
        needs_modes = (conn.isolation_level, conn.deferrable) != (None, None) or conn.read_only is False
        if needs_modes or not is_quiet(self._pgconn.socket) or not await self._set_tpc():
            await self._await(tpc_begin(TPC_NAME))
            self.flags |= TXN_BEGUN
        else:
            self.flags |= TXN_OPTIONAL

    def lose_begin(self, why: str) -> Exception:
        self._pgconn.finish()  # Unlike close(), this makes it count as broken.
        error: Exception = sys.modules["psycopg"].OperationalError(why)
        return error

    async def _set_tpc(self) -> bool:
        """Set psycopg's two-phase state directly. Return False if this version keeps it in another way."""
        conn = self.connection
        if vars(conn).get("_tpc", True) is not None:
            return False
        self._has_set_tpc = True
        conn._tpc = _make_tpc_state()
        if self._library.needs_proof(STOP_COMMIT):
            try:
                await self._await(conn.commit())  # The connection is idle, so this sends nothing.
                conn._tpc, self._has_set_tpc = None, False
            except sys.modules["psycopg"].ProgrammingError:
                self._library.confirm(STOP_COMMIT, True)
        return self._has_set_tpc

    async def _has_only_read(self) -> bool:
        """Ask the server whether the transaction has only read, because even a SELECT can write or lock."""
        if self.connection not in PsycopgSentry.readers:
            return False
        try:
            cursor = self.connection.cursor()
            await self._await(cursor.execute(NOTHING_TO_LOSE, prepare=False))
            return bool(cursor.rowcount == 1)
        except self.driver_error:  # libtx reports the state at its next request.
            return False

    def _forbid_rollback(self, xid: object = None) -> NoReturn:
        if self.purpose is not Purpose.SNAPSHOT:
            note_refusal(self.connection, "rollback")
        self._forbid_end()

    def _forbid_end(self, xid: object = None) -> NoReturn:
        if self.purpose is Purpose.SNAPSHOT:
            self.refuse("the connection's commit() and rollback() cannot be used during a snapshot")
        self.refuse("the connection's commit() and rollback() cannot be used during a two-phase transaction. "
                    f"{REMEDY}. {POOL_REMEDY}")

    def _note(self, notice: Any) -> None:
        if notice.severity_nonlocalized == "WARNING":
            self._is_warned = True
            if self.tx_conn.is_watched:
                libtx().tx_conn_note_warning(self.tx_conn.address)

    def send(self, sql: bytes, is_script: bool, wait_ms: int) -> TxReply | None:
        self._reply, self._is_warned = None, False
        try:
            self._pgconn.send_query(sql)
            self._flush()
        except self.driver_error as error:
            return lost(str(error))
        return None

    def _flush(self) -> None:
        self._is_sent = not self._pgconn.flush()
        self.awaited = self._pgconn.socket, POLLIN if self._is_sent else POLLIN | POLLOUT

    def receive(self) -> TxReply | None:
        pgconn = self._pgconn
        try:
            if not self._is_sent:
                self._flush()
            pgconn.consume_input()
            while not pgconn.is_busy():
                if (result := pgconn.get_result()) is None:
                    reply = self._reply or succeeded(None)
                    reply.warned = self._is_warned
                    return reply
                if not self._read(result):
                    return lost("the connection is in a COPY or a pipeline")
        except self.driver_error as error:
            return lost(str(error))
        return None

    def _read(self, result: Any) -> bool:
        status = result.status
        if status == PGRES_FATAL_ERROR:
            sqlstate = result.error_field(PG_DIAG_SQLSTATE)
            text = result.error_field(PG_DIAG_MESSAGE_PRIMARY) or result.error_message
            text = text.decode(self.connection.info.encoding, errors="replace")
            self._reply = failed(text, sqlstate) if sqlstate else lost(text)
        elif status == PGRES_TUPLES_OK and self._reply is None and result.ntuples and result.nfields:
            self._reply = succeeded(result.get_value(0, 0))
        return status in (PGRES_COMMAND_OK, PGRES_TUPLES_OK, PGRES_FATAL_ERROR, PGRES_SINGLE_TUPLE,
                          PGRES_TUPLES_CHUNK)

    async def seize(self, wait_ms: int) -> bool:
        await self._try_lock()
        if self._has_lock and self._pgconn.transaction_status != PQTRANS_ACTIVE:
            return True
        deadline = time.monotonic() + limit_wait(wait_ms) / 1000
        await self.cancel(wait_ms)
        # Wait for the other thread to release the lock. A suspended stream() never does, so discard its rows.
        await self._await_lock()
        while not self._has_lock and time.monotonic() < deadline and self._is_silent():
            await self._await_lock()
        if not self._has_lock and self._is_silent():
            self.shut_down()  # Wake the other thread or task, which would not notice a close.
            await self._await_lock()
        if self._pgconn.transaction_status == PQTRANS_ACTIVE:
            await self._discard_results(CLEAN_UP_SECONDS)
        self._is_shared = not self._has_lock
        return False

    async def _await_lock(self) -> None:
        deadline = time.monotonic() + CLEAN_UP_SECONDS
        while not self._has_lock and time.monotonic() < deadline:
            await self.runtime.wait([], LOCK_POLL_MS)
            await self._try_lock()

    def _is_silent(self) -> bool:
        pgconn = self._pgconn
        return pgconn.transaction_status == PQTRANS_ACTIVE and is_quiet(pgconn.socket) and pgconn.is_busy()

    async def _discard_results(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        self._is_sent = False
        while self.receive() is None and time.monotonic() < deadline:
            await self.runtime.wait([self.awaited], REREAD_MS)
        if self._pgconn.transaction_status == PQTRANS_ACTIVE:
            self.close()

    async def give_back(self, is_clean: bool) -> None:
        conn = self.connection
        try:
            if self._is_guarded:
                attributes = vars(conn)
                for name in ENDING_METHODS:
                    attributes.pop(name, None)
                _lent.pop(id(conn), None)
                self._is_guarded = False
                conn.remove_notice_handler(self._note)
            self.has_strays |= bool(self.tx_conn.take_events() & TX_SAW_STRAY)
            if self._has_set_tpc and is_clean and self._pgconn.transaction_status == PQTRANS_IDLE:
                conn._tpc, self._has_tpc = None, False
            if (self._has_tpc or self._had_autocommit or not is_clean) and not conn.closed:
                conn.lock = _Passage(self._lock, self.runtime)
                await self._end_own_transaction(is_clean)
            # Deliver the notifications, because psycopg looks for them only after a statement of its own.
            while self._has_lock and not conn.closed and (notification := self._pgconn.notifies()):
                self._pgconn.notify_handler(notification)
        finally:
            conn.lock = self._lock
            if self._has_lock:
                self._lock_attempts = []
                self._lock.release()

    async def _end_own_transaction(self, is_clean: bool) -> None:
        conn = self.connection
        # Send BEGIN, so that psycopg really rolls back and drops its prepared statements. They may refer to
        # objects that are gone.
        if not is_clean and self._pgconn.transaction_status == PQTRANS_IDLE:
            self._pgconn.send_query(b"BEGIN")
            await self._discard_results(RESET_SECONDS)
        if self._has_tpc or not is_clean:
            await self._await(conn.tpc_rollback() if self._has_tpc else conn.rollback())
        if self._had_autocommit:
            await self._set_autocommit(True)

    def cut(self) -> None:
        # Keep an idle connection, because libtx must ask how the branch ended.
        if self._pgconn.transaction_status != PQTRANS_IDLE:
            self.shut_down()

    def disconnect(self) -> None:
        self.connection.close()


class AsyncPsycopgLink(PsycopgLink):
    is_async = True

    async def _await(self, result: Any) -> None:
        await result

    async def _set_autocommit(self, value: bool) -> None:
        await self.connection.set_autocommit(value)

    async def _try_lock(self) -> None:
        self._lock_attempts.append(not self._lock.locked() and await self._lock.acquire())

    def disconnect(self) -> None:
        self._pgconn.finish()
