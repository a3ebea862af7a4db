"""psycopg2. It blocks, so its branches run serially unless libtx can drive them."""

import contextlib
import gc
import sys
import threading
import weakref
from typing import Any

from .._native.libtx import (TXN_ADOPT, TXN_BEGUN, TXN_IDLE, TXN_READ_ONLY, TX_REOPENS, TX_SAW_STRAY,
                             TX_WARNINGS, TxReply)
from .._native.runtime import Runtime
from .._native.system import read_clock_ms
from .._rules.sql import ends_transaction
from .libpq import LibpqLink
from .link import Purpose, failed, limit_wait, lost, succeeded, unwrap
from .watchdog import Watch

LEAVE_MS = 2000  # the longest that a silent server's clean-up delays the other branches
# The setting behind each of the connection's modes.
DEFAULTS = {"isolation_level": "default_transaction_isolation", "readonly": "default_transaction_read_only",
            "deferrable": "default_transaction_deferrable"}

_own_cursors: weakref.WeakSet[object] = weakref.WeakSet()


class Psycopg2Link(LibpqLink):
    """Calls tpc_begin(), so that psycopg2 refuses commit() and rollback(). Its methods cannot be replaced.

    psycopg2 tracks the transaction itself, so it adds no BEGIN to COMMIT PREPARED. It leaves that transaction
    only by sending ROLLBACK, and without BEGIN the server logs a warning. So the link appends a BEGIN to the
    vote or COMMIT.
    """

    abilities = TX_WARNINGS

    _has_tpc = False
    _is_seized = False
    _has_left_early = False
    _restoration: tuple[str, ...] = ()  # statements that give the session its own DEFAULTS back

    def __init__(self, resource: str, connection: Any, purpose: Purpose, runtime: Runtime) -> None:
        super().__init__(resource, conn := unwrap(connection, "fileno"), purpose, runtime)
        self.driver_error = sys.modules["psycopg2"].Error
        self._names = names = sys.modules["psycopg2.extensions"]
        if conn.async_:
            raise TypeError(f"{resource}: expected a synchronous connection, but this one has async_=True")
        if conn.closed:
            self.refuse("the connection is closed")
        if type(conn) is names.connection:  # A subclass's own methods must not run during the commit.
            self.abilities |= TX_REOPENS
        self.find_tx_conn(conn, conn.get_backend_pid())
        status = conn.get_transaction_status()
        if status == names.TRANSACTION_STATUS_INTRANS and purpose is Purpose.MANAGED:
            self.flags = TXN_ADOPT
        elif status != names.TRANSACTION_STATUS_IDLE or conn.status != names.STATUS_READY:
            self.refuse("the psycopg2 connection is in a transaction already; even a SELECT begins one. "
                        "Enlist it before its first statement, or call its commit() or rollback() first")
        self._had_autocommit = conn.autocommit
        self._cursor = conn.cursor(cursor_factory=names.cursor)
        _own_cursors.add(self._cursor)
        names.register_type(names.BYTES, self._cursor)  # in place of the program's own typecaster for text

    def find_libpq(self) -> tuple[int, str, int]:
        version = self._names.libpq_version
        return self.connection.pgconn_ptr, str(sys.modules[version.__module__].__file__), version()

    def can_be_driven(self) -> bool:
        """Return True only in a program with one thread and no wait callback.

        The connection's lock is private, so libtx could not keep out another thread's older cursor or close().
        """
        return self._names.get_wait_callback() is None and [threading.current_thread()] == threading.enumerate()

    async def begin(self) -> None:
        conn = self.connection
        if self.flags == TXN_ADOPT:
            return
        if self._had_autocommit:
            if self._has_modes():
                self._save_defaults()
            conn.autocommit = False
        conn.tpc_begin("assent")  # Sends only BEGIN. The name never reaches the server.
        self._has_tpc = True
        self.flags = TXN_BEGUN | TXN_IDLE | (TXN_READ_ONLY if conn.readonly else 0)
        if self.purpose is Purpose.SNAPSHOT:
            self._cursor.execute("ROLLBACK")  # psycopg2 does not notice this

    def _has_modes(self) -> bool:
        return any(getattr(self.connection, mode) is not None for mode in DEFAULTS)

    def _save_defaults(self) -> None:
        """Save the DEFAULTS of the modes, because psycopg2 resets them for good when autocommit goes off.

        Skip inherited values, because after a SET the session would ignore a change of the server's setting.
        """
        names = [f"'{name}'" for mode, name in DEFAULTS.items() if getattr(self.connection, mode) is not None]
        self._run_alone("SELECT name, setting FROM pg_catalog.pg_settings "
                        f"WHERE source = 'session' AND name IN ({', '.join(names)})")
        self._restoration = tuple(f"SET {name.decode()} = '{value.decode()}'" for name, value in self._cursor)

    def _run_alone(self, sql: str) -> None:
        self._cursor.execute(sql)
        if self.connection.status != self._names.STATUS_READY:  # `with conn:` overrides autocommit.
            self.connection.commit()

    def _can_use_autocommit(self) -> bool:
        """Return True if switching `autocommit` on sends no SQL and keeps psycopg2 from sending BEGIN.

        It sends SQL if the connection has modes, and does not prevent BEGIN inside `with conn:`.
        """
        conn, is_outside = self.connection, False
        if self._has_tpc and not self._has_modes():
            # Test for an outer `with conn:`. psycopg2 refuses to nest them, and also refuses this block's
            # commit.
            with contextlib.suppress(self.driver_error), conn:
                is_outside = True
        return is_outside

    def _reopens(self, sql: bytes) -> bool:
        """Return True if a BEGIN should be appended to this request.

        A vote gets one only if autocommit can keep psycopg2 from adding a BEGIN to the requests that follow.
        """
        if not (self.abilities & TX_REOPENS and self.tx_conn.is_watched) or self.purpose is Purpose.SNAPSHOT:
            return False
        if sql.endswith(b"START TRANSACTION"):  # Behind Pgpool-II, libtx ends that one itself.
            return False
        return sql.endswith(b"COMMIT") or (b"PREPARE TRANSACTION" in sql and self._can_use_autocommit())

    def leave_early(self) -> None:
        conn, self.is_reopened = self.connection, False
        try:
            can_use_autocommit = self._can_use_autocommit()
            with (running := threading.Lock()):
                watch = Watch(conn.fileno(), LEAVE_MS, running)
                try:
                    self._roll_back()
                finally:
                    watch.end()
            self._has_left_early = True
            if can_use_autocommit:
                conn.autocommit = True
        except self.driver_error:  # Only close the connection, because the vote stays valid.
            self.close()

    def _roll_back(self) -> None:
        """Leave psycopg2's transaction, and the server's."""
        conn = self.connection
        is_idle = conn.get_transaction_status() == self._names.TRANSACTION_STATUS_IDLE
        if conn.status != self._names.STATUS_READY:
            if is_idle:
                self._cursor.execute("BEGIN")
            (conn.tpc_rollback if self._has_tpc else conn.rollback)()
            with contextlib.suppress(self.driver_error):
                conn.poll()  # Collect notifications, which the server has held back until that rollback.
        elif not is_idle and conn.autocommit:  # It has adopted a BEGIN that was sent as SQL.
            self._cursor.execute("ROLLBACK")
        self._has_tpc = False

    def _make_way(self, sql: bytes) -> None:
        """Leave any transaction before COMMIT PREPARED or ROLLBACK PREPARED, which cannot run inside one."""
        conn = self.connection
        if (sql.startswith((b"COMMIT PREPARED", b"ROLLBACK PREPARED"))
                and conn.get_transaction_status() == self._names.TRANSACTION_STATUS_INTRANS):
            self.leave_early()
        if self._has_left_early and not conn.autocommit and conn.status == self._names.STATUS_READY:
            self._has_left_early = False
            self._cursor.execute("ROLLBACK")  # psycopg2 begins first, and does not notice this

    def send(self, sql: bytes, is_script: bool, wait_ms: int) -> TxReply:
        """Execute the request.

        Count every notice as a warning, because its text is in the server's language.
        """
        conn, cursor = self.connection, self._cursor
        if conn.closed or conn.fileno() < 0:  # If another thread has lost the socket, `closed` follows later.
            return lost("the connection is closed")
        notices: list[str] = []
        kept = conn.notices
        with (running := threading.Lock()):
            watch = Watch(conn.fileno(), wait_ms, running)
            try:
                conn.notices = notices
                self._make_way(sql)
                reopens = self._reopens(sql)
                cursor.execute(sql + b"; BEGIN" if reopens else sql)
                self.is_reopened |= reopens
                row = cursor.fetchone() if not is_script and cursor.description else None
                reply = succeeded(row[0] if row else None, bool(notices))
            except self.driver_error as error:
                sqlstate, diagnosis = getattr(error, "pgcode"), getattr(error, "diag")
                reply = failed(diagnosis.message_primary, sqlstate) if sqlstate else lost(str(error))
            finally:
                conn.notices = kept
                is_in_time = watch.end()
        # Pass the notices on, except those of a plain ROLLBACK: after a failed PREPARE it warns needlessly.
        if not sql.startswith(b"ROLLBACK") or b"PREPARE" in sql:
            for notice in notices:
                kept.append(notice)
        return reply if is_in_time else lost(f"no answer within {wait_ms} ms")

    async def seize(self, wait_ms: int) -> bool:
        conn = self.connection
        self._is_seized = True
        if conn.closed or conn.get_transaction_status() != self._names.TRANSACTION_STATUS_ACTIVE:
            return True
        deadline_ms = read_clock_ms() + wait_ms
        await self.cancel(wait_ms)
        with contextlib.suppress(self.driver_error, OSError), (running := threading.Lock()):
            watch = Watch(conn.fileno(), limit_wait(deadline_ms - read_clock_ms()), running)
            try:
                self._cursor.execute("SELECT")  # waits for the other thread, on psycopg2's own lock
            finally:
                watch.end()
        return False

    async def give_back(self, is_clean: bool) -> None:
        conn = self.connection
        if (self._has_tpc or self._is_seized) and not (self._has_left_early or conn.closed):
            self._roll_back()
        self.has_strays |= bool(self.tx_conn.take_events() & TX_SAW_STRAY)
        if conn.autocommit != self._had_autocommit and not conn.closed:
            conn.autocommit = self._had_autocommit
            for statement in self._restoration:
                self._run_alone(statement)

    def find_blind_spot(self) -> str | None:
        """After a loss, search the heap for an older cursor, because a connection does not list them."""
        if self.connection.closed and self.purpose is Purpose.OWN:
            for each in gc.get_referrers(self.connection):
                if type(each) is self._names.cursor and each not in _own_cursors and self._is_suspect(each):
                    return "a cursor from before enlist()"
        return None

    def _is_suspect(self, cursor: Any) -> bool:
        """Return True if the cursor may have ended the branch unseen.

        On a watched connection, check only its last statement: libtx misses only one whose answer is lost.
        """
        if not (cursor.query and self.tx_conn.is_watched):
            return bool(cursor.query)
        return ends_transaction(cursor.query.decode("latin-1"), is_postgresql=True)

    def cut(self) -> None:
        """Shut the socket down. Keep an idle connection, because libtx must ask how its branch ended."""
        if self.connection.get_transaction_status() != self._names.TRANSACTION_STATUS_IDLE:
            self.shut_down()

    def disconnect(self) -> None:
        self.connection.close()
