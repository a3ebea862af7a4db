"""Shows the program's statements on an enlisted connection to its transaction's gate.

No driver has a hook that can refuse a statement, and cursors may be older than the block. So the first use of a
driver wraps the public methods of its classes, as tracing libraries do. Other connections pass unchecked.
"""

import contextlib
import functools
import inspect
import re
import sys
import time
import weakref
from typing import Any, ClassVar

from .._native.libtx import libtx
from .._native.runtime import Runtime, find_runtime, run_now
from .._rules.causes import read_codes
from .._rules.gate import ENDING, Gate
from .._rules.runs import RUNS, find_open_blocks
from .._rules.sql import only_begins
from ..errors import UsageError
from .asyncpg_session import COPYING_METHODS, FETCHING_METHODS, find_settings
from .link import Link, find_bound, unwrap
from .suspects import Suspects

PQTRANS_IDLE, PQTRANS_ACTIVE = 0, 1
SERVER_STATUS_NO_BACKSLASH_ESCAPES = 512
ER_XAER_RMFAIL = 1399
POLL_MS = 5
SETTLE_SECONDS = 2
SQL_ARGUMENTS = "query", "sql", "statement", "command"
INDIRECT = re.compile(r"\b(CALL|EXECUTE)\b", re.I)
PLAIN_READ = re.compile(r"\s*SELECT\b(?!.*(;\s*\S|set_config|pg_notify))", re.I | re.S)
WRITING_SQL = re.compile(r"\s*(INSERT|UPDATE|DELETE|REPLACE)\b", re.I)
LONE_SAVEPOINT = re.compile(r"SAVEPOINT [\w`]{1,80}")
HEAD_LENGTH = 1000  # of a statement, with room for a leading comment
UNKNOWN_ROWS = 2**64 - 1
WRITING_TAG = re.compile(r"(INSERT 0|UPDATE|DELETE|MERGE) [1-9]")

_sentries: dict[int, "Sentry"] = {}  # by the id() of the connection
_wrapped: set[object] = set()  # classes


def _wrap(kind: type["Sentry"], owner: Any, name: str, takes_sql: bool) -> None:
    def inherited(self: Any, /, *arguments: Any, **options: Any) -> Any:
        return getattr(super(owner, self), name)(*arguments, **options)

    def find_sql(arguments: tuple[Any, ...], options: dict[str, Any]) -> Any:
        if not takes_sql:
            return ""
        return arguments[0] if arguments else next((options[k] for k in SQL_ARGUMENTS if k in options), "")

    def call(self: Any, /, *arguments: Any, **options: Any) -> Any:
        if (sentry := kind.find(self)) is None:
            kind.note_unwatched(self, find_sql(arguments, options))
            return method(self, *arguments, **options)
        ticket = object()
        try:
            sentry.running.add(ticket)  # first, because the block's end sets its flag before it reads this
            sql = find_sql(arguments, options) if takes_sql else kind.find_own_sql(self)
            if name not in kind.reading_methods:
                sentry.admit(sql)
                while preface := sentry.announce(sql):
                    self.query(preface)
                    if hasattr(self, "store_result"):  # mysqlclient
                        self.store_result()
            return sentry.note_result(self, name, sql, method(self, *arguments, **options))
        except Exception as error:
            sentry.note_error(name, find_sql(arguments, options), error)
            raise
        finally:
            sentry.running.discard(ticket)

    async def call_async(self: Any, /, *arguments: Any, **options: Any) -> Any:
        if (sentry := kind.find(self)) is None:
            kind.note_unwatched(self, find_sql(arguments, options))
            return await method(self, *arguments, **options)
        sentry.running.add(ticket := object())
        try:
            sql = find_sql(arguments, options) if takes_sql else kind.find_own_sql(self)
            if name not in kind.reading_methods:
                sentry.admit(sql)
                while preface := sentry.announce(sql):
                    await method(self, preface)
            return sentry.note_result(self, name, sql, await method(self, *arguments, **options))
        except Exception as error:
            sentry.note_error(name, find_sql(arguments, options), error)
            raise
        finally:
            sentry.running.discard(ticket)

    original = getattr(owner, name)
    method = original if name in vars(owner) else inherited
    is_async = any(map(inspect.iscoroutinefunction, [original, inspect.unwrap(original)]))
    setattr(owner, name, functools.update_wrapper(call_async if is_async else call, original))


def _wrap_class(kind: type["Sentry"], owner: Any) -> None:
    if owner in _wrapped:
        return
    for name in *kind.sql_methods, *kind.other_methods, *kind.reading_methods:
        if hasattr(owner, name):
            with contextlib.suppress(TypeError):  # a class in C
                _wrap(kind, owner, name, name in kind.sql_methods)
    _wrapped.add(owner)  # last, because a second wrapper is harmless and a missing one is not


def note_refusal(connection: object, method: str) -> None:
    """The program may ignore the refusal. After commit() that is harmless: it wants to keep the work."""
    if method.endswith("rollback") and (sentry := _sentries.get(id(connection))):
        sentry.gate.note_ending_method(sentry.resource)


class Sentry:
    """Watches one connection from `post()` to `withdraw()`."""

    is_postgresql: ClassVar[bool] = True
    plain_method: ClassVar[str] = "fileno"  # for unwrap()
    sql_methods: ClassVar[tuple[str, ...]]  # their first argument is SQL
    other_methods: ClassVar[tuple[str, ...]] = ()
    reading_methods: ClassVar[tuple[str, ...]] = ()  # They send nothing, so they always pass.
    link: Link | None = None  # None unless libtx has the branch
    suspects: Suspects  # set with `link`

    def __init__(self, gate: Gate, resource: str, connection: object, connection_class: type) -> None:
        self.gate = gate
        self.resource = resource
        self.connection = unwrap(connection, self.plain_method)
        self.running: set[object] = set()  # the calls under way
        self.has_written = False  # The driver has reported changed rows.
        self.wrap_driver(connection_class)

    @classmethod
    def wrap_driver(cls, connection_class: type) -> None:
        _wrap_class(cls, connection_class)

    @classmethod
    def find(cls, target: Any) -> "Sentry | None":
        """Return the sentry that must admit a call of one of the target's methods."""
        sentry = _sentries.get(id(target))
        return None if sentry is None or ENDING.get() is sentry.gate else sentry

    @classmethod
    def note_unwatched(cls, target: Any, sql: Any) -> None:
        """Note the start of a call that needs no admission by a sentry."""

    @classmethod
    def find_own_sql(cls, target: Any) -> Any:
        """Return what a method without an argument for SQL executes, or an empty string."""
        return ""

    def post(self) -> None:
        _sentries[id(self.connection)] = self

    def withdraw(self) -> None:
        if _sentries.get(id(self.connection)) is self:
            del _sentries[id(self.connection)]

    async def settle(self, runtime: Runtime) -> None:
        """Wait until the link can see each statement that was admitted."""

    def admit(self, sql: Any) -> None:
        if self.gate.is_ending:
            raise UsageError(f"{self.resource}: the connection's transaction is ending, so the statement would "
                             "commit alone. Wait for other threads and tasks inside the block")
        text = self._read(sql)
        self.gate.check(self.resource, text, self.is_postgresql, self._has_escapes() if "\\" in text else None)

    def announce(self, sql: Any) -> bytes | None:
        """The statement is about to be sent. Return one for query() that must precede it, then ask again."""
        return None

    def note_result(self, target: Any, method: str, sql: Any, result: Any) -> Any:
        """Return the result."""
        if self.link and not self.has_written and method[:7] == "execute":
            tag = result if isinstance(result, str) else getattr(target, "statusmessage", None)
            self.has_written = bool(WRITING_TAG.match(tag or ""))
        return result

    def note_error(self, method: str, sql: Any, error: Exception) -> None:
        """The call has failed."""
        if self.link:
            self.suspects.note_codes(self.link, *read_codes(error))

    def _read(self, sql: Any) -> str:
        if isinstance(sql, str):
            return sql
        if isinstance(sql, (bytes, bytearray)):
            return sql.decode("latin-1")
        if hasattr(sql, "as_string"):
            return str(sql.as_string(self.connection))
        return " ? ".join(getattr(sql, "strings", ()))  # a template string; the driver rejects anything else

    def _has_escapes(self) -> bool:
        return bool(self.connection.info.parameter_status("standard_conforming_strings") == "off")


class MariadbSentry(Sentry):
    is_postgresql = False
    plain_method = "thread_id"
    sql_methods = "query", "send_query"
    reading_methods = ("next_result",)
    _head = ""  # of the latest statement
    bypassing: ClassVar[weakref.WeakSet[object]] = weakref.WeakSet()  # The program has their unwrapped query().

    @classmethod
    def wrap_driver(cls, connection_class: Any) -> None:
        if connection_class not in _wrapped:
            cls.bypassing.update(find_bound(connection_class.query))
            super().wrap_driver(connection_class)

    def announce(self, sql: Any) -> bytes | None:
        """BEGIN gets the error that it would get in a branch. Under `assent.testing`, it could commit."""
        if only_begins(text := self._read(sql)):
            raise self.connection.OperationalError(
                ER_XAER_RMFAIL, f"XAER_RMFAIL: {self.resource} is in a transaction already. Use a savepoint")
        self._head = text[:HEAD_LENGTH]
        if self.link is None or LONE_SAVEPOINT.fullmatch(self._head):
            return None
        whole = text.encode(errors="replace").replace(b"\0", b" ")
        preface: bytes | None = libtx().tx_conn_announce(self.link.tx_conn.address, whole)
        return preface

    def note_result(self, target: Any, method: str, sql: Any, result: Any) -> Any:
        if method == "query" and not self.has_written and WRITING_SQL.match(self._head):
            self.has_written = 0 < target.affected_rows() < UNKNOWN_ROWS
        return result

    def note_error(self, method: str, sql: Any, error: Exception) -> None:
        """The server refuses a procedure's ROLLBACK, but keeps the work. A deadlock leaves another state."""
        super().note_error(method, sql, error)
        if (error.args[:1] == (ER_XAER_RMFAIL,) and "ACTIVE" in str(error)
                and (method in self.reading_methods or INDIRECT.search(self._read(sql)))):
            self.gate.note_own_end(self.resource, "a procedure or a prepared statement")

    def _has_escapes(self) -> bool:
        if hasattr(self.connection, "server_status"):
            return not self.connection.server_status & SERVER_STATUS_NO_BACKSLASH_ESCAPES
        return len(self.connection.escape_string("\\")) > 1  # mysqlclient hides the status


class _PreparedSentry(Sentry):
    """Passes the calls of asyncpg's prepared statements to their connection's sentry."""

    sql_methods = ()
    other_methods = *FETCHING_METHODS, "cursor"

    @classmethod
    def find(cls, target: Any) -> Sentry | None:
        sentry = AsyncpgSentry.posted.get(find_settings(target)) if AsyncpgSentry.posted else None
        return super().find(sentry.connection) if sentry and not sentry.is_released() else None

    @classmethod
    def find_own_sql(cls, target: Any) -> Any:
        return target.get_query()


class AsyncpgSentry(Sentry):
    posted: ClassVar[dict[object, "AsyncpgSentry"]] = {}  # by the settings, which a proxy shares
    _settings: object = None

    plain_method = "get_server_pid"
    sql_methods = "execute", *FETCHING_METHODS, "cursor"
    other_methods = "prepare", *COPYING_METHODS

    @classmethod
    def wrap_driver(cls, connection_class: type) -> None:
        super().wrap_driver(connection_class)
        _PreparedSentry.wrap_driver(sys.modules["asyncpg.prepared_stmt"].PreparedStatement)

    def post(self) -> None:
        super().post()
        if not self.is_released():
            self._settings = self.connection.get_settings()
            self.posted[self._settings] = self

    def withdraw(self) -> None:
        if self.posted.get(self._settings) is self:
            del self.posted[self._settings]
        super().withdraw()

    def note_result(self, target: Any, method: str, sql: Any, result: Any) -> Any:
        """Of the fetches, only a prepared statement's shows its tag. But a write returns only changed rows."""
        if self.has_written or method not in ("fetch", "fetchrow", "fetchval"):
            return super().note_result(target, method, sql, result)
        if tag := hasattr(target, "get_statusmsg") and target.get_statusmsg():
            self.has_written = bool(WRITING_TAG.match(tag))
        elif result if method == "fetch" else result is not None:
            self.has_written = bool(WRITING_SQL.match(sql))
        return result

    def is_released(self) -> bool:
        try:
            return bool(self.connection.is_closed())
        except sys.modules["asyncpg"].InterfaceError:
            return True

    def _has_escapes(self) -> bool:
        return getattr(self.connection.get_settings(), "standard_conforming_strings", None) == "off"


def _note_psycopg_block(block: Any, verb: str) -> None:
    if (sentry := _sentries.get(id(block.connection))) and block.savepoint_name:
        name = block.savepoint_name.replace('"', '""')
        sentry.gate.savepoints.note_local(sentry.resource, f'{verb} "{name}"', is_postgresql=True)


@functools.cache
def _watch_psycopg_blocks(plain: Any, asynchronous: Any) -> None:
    """psycopg's transaction() sends its SQL without a cursor."""
    def enter(block: Any, original: Any = plain.__enter__) -> Any:
        result = original(block)
        _note_psycopg_block(block, "SAVEPOINT")
        return result

    async def enter_async(block: Any, original: Any = asynchronous.__aenter__) -> Any:
        result = await original(block)
        _note_psycopg_block(block, "SAVEPOINT")
        return result

    def leave(block: Any, original: Any, kind: object, *details: object) -> Any:
        if kind or block.force_rollback:
            _note_psycopg_block(block, "ROLLBACK TO")
        _note_psycopg_block(block, "RELEASE")
        return original(block, kind, *details)

    plain.__enter__, asynchronous.__aenter__ = enter, enter_async
    plain.__exit__ = functools.partialmethod(leave, plain.__exit__)
    asynchronous.__aexit__ = functools.partialmethod(leave, asynchronous.__aexit__)


class PsycopgSentry(Sentry):
    sql_methods = "execute", "executemany", "stream", "copy"
    readers: ClassVar[weakref.WeakSet[object]] = weakref.WeakSet()  # Their transactions have only had SELECTs.

    @classmethod
    def wrap_driver(cls, connection_class: type | None = None) -> None:
        if connection_class and connection_class in _wrapped:
            return
        for name in "Cursor", "AsyncCursor", "ServerCursor", "AsyncServerCursor":
            _wrap_class(cls, getattr(sys.modules.get("psycopg"), name, None))
        if connection_class:
            _watch_psycopg_blocks(sys.modules["psycopg"].Transaction, sys.modules["psycopg"].AsyncTransaction)
            _wrapped.add(connection_class)

    @classmethod
    def find(cls, target: Any) -> Sentry | None:
        conn = target.connection
        for run in RUNS.get():
            if conn.pgconn.transaction_status == PQTRANS_IDLE:
                run.begun.add(conn)
        return super().find(conn)

    @classmethod
    def note_unwatched(cls, target: Any, sql: Any) -> None:
        if not (isinstance(sql, str) and PLAIN_READ.match(sql)):
            cls.readers.discard(target.connection)
        elif target.connection.pgconn.transaction_status == PQTRANS_IDLE:
            cls.readers.add(target.connection)

    def admit(self, sql: Any) -> None:
        if not self.gate.is_ending:  # Otherwise the statement waits for the lock that the link holds.
            super().admit(sql)


@functools.cache
def _make_psycopg2_cursor() -> type:
    return type("cursor", (sys.modules["psycopg2.extensions"].cursor,), {})


@functools.cache
def _watch_psycopg2_refusals() -> None:
    """psycopg2 refuses rollback() in C. The only trace is an error that names no connection."""
    def note(error: Exception, /, *arguments: object, **options: object) -> None:
        initialize(error, *arguments, **options)
        if arguments[:1] == ("rollback cannot be used during a two-phase transaction",):
            for core in find_open_blocks():
                if names := [each.resource for each in core.sentries if isinstance(each, Psycopg2Sentry)]:
                    core.gate.note_ending_method(names[0] if len(names) == 1 else None)

    error_class = sys.modules["psycopg2"].ProgrammingError
    initialize, error_class.__init__ = error_class.__init__, note


class Psycopg2Sentry(Sentry):
    """The plain cursor is a class in C. The block gets a subclass, but an older plain cursor stays unseen."""

    sql_methods = "execute", "executemany", "copy_expert"
    other_methods = "callproc", "copy_from", "copy_to"
    _factory: object = None

    @classmethod
    def wrap_driver(cls, connection_class: type) -> None:
        _watch_psycopg2_refusals()
        for owner in type.__subclasses__(_make_psycopg2_cursor().__bases__[0]):
            _wrap_class(cls, owner)

    @classmethod
    def find(cls, target: Any) -> Sentry | None:
        """Another thread waits for the end of the commit, as with psycopg 3."""
        while (sentry := super().find(target.connection)) and sentry.gate.is_ending:
            run_now(find_runtime().wait([], POLL_MS))
        return sentry

    def post(self) -> None:
        super().post()
        self._factory = self.connection.cursor_factory
        plain = _make_psycopg2_cursor().__bases__[0]
        # A class such as RealDictConnection chooses its own cursor only while there is no factory.
        if (self._factory in (None, plain) and not self.connection.closed
                and self.connection.cursor().__class__ is plain):
            self.connection.cursor_factory = _make_psycopg2_cursor()

    def withdraw(self) -> None:
        if self.connection.cursor_factory is _make_psycopg2_cursor():
            self.connection.cursor_factory = self._factory
        super().withdraw()

    async def settle(self, runtime: Runtime) -> None:
        deadline = time.monotonic() + SETTLE_SECONDS
        while self.running and self.connection.info.transaction_status != PQTRANS_ACTIVE:
            if time.monotonic() > deadline:  # The statement must not arrive between two requests.
                self.connection.close()
                return
            await runtime.wait([], POLL_MS)
