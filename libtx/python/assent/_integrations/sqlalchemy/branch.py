"""The connection that a joined request shares, and the savepoints that stand for its users' transactions."""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator
from typing import Any

from sqlalchemy.engine import Engine

from ..._rules.settings import LocalSettings, Tenants, make_change, make_query
from ..._rules.sharing import Sharing
from ..._rules.sql import find_savepoint_commands, is_ordinary, is_undone_by_rollback
from ...errors import RolledBack, UsageError
from ..request import Request
from .connections import (HARMLESS, explaining_early_listeners, find_driver_connection, is_autocommit, is_lost,
                          settle)

# The execution options that are modes of the connection, and the dialect's methods that set them.
SETTERS = {"isolation_level": "set_isolation_level", "postgresql_readonly": "set_readonly",
           "postgresql_deferrable": "set_deferrable"}

_TANGLED = ("a session or connection has rolled back its writes, but another one has written meanwhile. In a "
            "joined request they share one connection, so end the first one's transaction before the second "
            "writes")
_SWITCHED = ("a session or connection has chosen its %s, but another one has changed that. In a joined request "
             "they share one connection, so close the first one before the second chooses, or use PostgreSQL's "
             "SET LOCAL")
_UNFINISHED = ("a session or connection has written, and has neither committed nor rolled back. End its "
               "transaction inside the request")


class Branch:
    """`connection`, `dialect`, `closed` and `invalidated` mean what they do in SQLAlchemy's `Connection`.

    The program's transactions are known by their savepoints, which they get at their first write.
    """

    closed = False

    def __init__(self, request: Request, finish: Callable[[Any], None], resource: str, engine: Engine,
                 connection: Any) -> None:
        self.resource, self.dialect, self.connection = resource, engine.dialect, connection
        self.conn, self.info = connection.dbapi_connection, connection.info
        self.is_postgresql = engine.dialect.name == "postgresql"
        self.sharing = Sharing(self.is_postgresql, functools.partial(request.core.find_escapes, resource))
        self._settings = LocalSettings()
        self.tenants = Tenants(self.is_postgresql, self._settings, self._fetch_row, self._execute)
        self._displaced: dict[str, str] = {}  # the values from before `lend_settings()`
        self._has_lasting_settings = False  # the program counts on them, but a rollback would undo them
        self._request = request
        self._modes: dict[str, Any] = {}
        self._numbers = itertools.count(1)
        self._outermost: str | None = None
        self._open: set[str] = set()
        self._abandoned: list[str] = []  # open, but their connections are closed
        self._writers: list[str] = []  # in the order of the writes that remain; "" is one under AUTOCOMMIT
        self._damage: str | None = None
        try:
            self._begin(finish, engine)
        except BaseException as failure:
            connection.invalidate()
            if isinstance(failure, self.dialect.dbapi.Error):
                self._request.note_failure(failure)
            raise

    @property
    def invalidated(self) -> bool:
        return not self.connection.is_valid

    def _begin(self, finish: Callable[[Any], None], engine: Engine) -> None:
        self.is_autocommit = is_autocommit(self)
        for mode, value in engine.get_execution_options().items():
            if mode in SETTERS and hasattr(self.dialect, SETTERS[mode]) and value != "AUTOCOMMIT":
                self._modes[mode] = value
                getattr(self.dialect, SETTERS[mode])(self.conn, value)
        conn = find_driver_connection(self)
        is_begun = self.dialect.driver == "asyncpg" and not (is_autocommit(self) or conn.is_in_transaction())
        if is_begun:  # SQLAlchemy's adapter begins at its first statement, and cannot do that inside a branch.
            self._execute(HARMLESS)
        with explaining_early_listeners(self.resource, self):
            finish(self._request.transaction._enlist_managed(self.resource, conn, is_begun))

    def _execute(self, sql: str) -> None:
        self._request.core.admit(self.resource, sql)
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)

    def _fetch_row(self, sql: str) -> Any:
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return cursor.fetchone()

    def _read_settings(self, names: list[str]) -> dict[str, str]:
        return dict(zip(names, self._fetch_row(make_query(names)))) if names else {}

    def check_alive(self) -> None:
        if self._damage or self.invalidated:
            error = RolledBack(f"{self.resource}: {self._damage or 'the connection is lost'}")
            error.resource, error.retryable = self.resource, self.invalidated
            raise error from self._request.failure

    def check_usable(self) -> None:
        while self._abandoned:
            self.roll_back(self._abandoned.pop())
        self.check_alive()

    def check_modes(self, modes: dict[str, Any]) -> None:
        for mode, value in modes.items():
            usual = self.dialect.default_isolation_level if mode == "isolation_level" else False
            if value not in ("AUTOCOMMIT", self._modes.get(mode, usual)):
                raise UsageError(f"{self.resource}: {mode} cannot change to {value!r}, because a joined "
                                 "request has one transaction on each database. Set it on the engine")

    # The program's transactions

    def begin(self) -> str:
        """Set a new savepoint. Release the last one only now, which saves most requests a round trip."""
        if self._outermost and not self._open:
            self._execute(f"RELEASE SAVEPOINT {self._outermost}")
            self._outermost = None
        savepoint = f"assent_{next(self._numbers)}"
        self._execute(f"SAVEPOINT {savepoint}")
        self._outermost = self._outermost or savepoint
        self._open.add(savepoint)
        return savepoint

    def switch_settings(self, user: object, sql: str) -> None:
        """Apply the user's local settings. Call it before the user's statement, and before its savepoint."""
        if self._displaced and "ROLLBACK" not in dict(find_savepoint_commands(sql, is_postgresql=True)):
            self._execute(make_change(self._displaced))
            self._settings.note_rollback()
        self._displaced = {}
        if values := self._settings.find_change(user):
            self._execute(make_change(values))
            self._settings.note_change(values)

    def check_tenant(self, user: object, sql: str, parameters: object) -> dict[str, str]:
        """Return the argument for `lend_settings()`."""
        for name in (lost := self.tenants.find_lost(user, sql, parameters)):
            if not self.tenants.can_lend(name, sql):
                self.refuse(_SWITCHED % name)
        self.tenants.note_statement(user, sql, parameters)
        return lost

    def lend_settings(self, values: dict[str, str]) -> None:
        """Set the values for one statement. Call it after the savepoint, so that any rollback undoes it."""
        if values:
            self._displaced = self._read_settings(list(values))
            self._execute(make_change(values))

    @contextlib.contextmanager
    def watching_settings(self, user: object, sql: str, names: list[str]) -> Iterator[None]:
        """`names` are the statement's local settings."""
        if not self.is_postgresql or (is_ordinary(sql) and "set_config" not in sql.lower()):
            yield
            return
        settings = self._settings
        self._has_lasting_settings |= not names and is_undone_by_rollback(sql, is_postgresql=True)
        earlier = self._read_settings([name for name in names if name not in settings.usual])
        yield
        settings.usual |= earlier
        if sql and settings.usual:  # Without SQL it may be a COPY, which still occupies the connection.
            settings.note_values(user, values := self._read_settings(list(settings.usual)))
            self.tenants.note_values(user, values)

    def end(self, user: object) -> None:
        self.sharing.end(user)
        self._settings.end(user)
        self.tenants.end(user)

    def note_write(self, savepoint: str) -> None:
        if self._writers[-1:] != [savepoint]:
            self._writers.append(savepoint)

    def refuse(self, why: str) -> None:
        """Raise, and forbid the vote."""
        self._damage = self._damage or why
        self.check_alive()

    def check_alone(self, savepoint: str) -> bool:
        """Return False, and forbid the vote, if a rollback would also undo the writes of somebody else."""
        if savepoint in self._writers and set(self._writers[self._writers.index(savepoint):]) != {savepoint}:
            self._damage = self._damage or _TANGLED
        return self._damage is None

    def commit(self, savepoint: str) -> None:
        self._open.discard(savepoint)

    def abandon(self, savepoint: str) -> None:
        """Leave the rollback to the next use, because the garbage collector may be the caller."""
        self._abandoned.append(savepoint)

    def roll_back(self, savepoint: str) -> None:
        """Roll back to the savepoint.

        A failure only forbids the vote, so that it cannot hide the first error.
        """
        try:
            if not self.invalidated and self.check_alone(savepoint):
                self._execute(f"ROLLBACK TO SAVEPOINT {savepoint}")
                self._settings.note_rollback()
                self._displaced = {}
                if savepoint in self._writers:
                    self._writers.pop()
            self._open.discard(savepoint)
        except Exception as error:
            self._damage = f"a rollback has failed: {error}"

    # The end

    def check_finished(self) -> None:
        with contextlib.suppress(RolledBack):
            self.check_usable()
        if why := self._damage or (_UNFINISHED if self._open and not self.invalidated else None):
            self._request.refuse(f"{self.resource}: {why}")

    def release(self) -> None:
        core = self._request.core
        if self.invalidated:
            return
        try:
            if core.is_real:
                settle(self)
                if self.resource in core.suspects:
                    core.suspects.close_if_unfit(self.resource, self.conn)
            elif core.is_kept:  # The testing client leaves that to the framework.
                self.connection.commit()
            if is_lost(self) or self._is_dirty():  # MariaDB's may be lost after a yes vote.
                self.connection.invalidate()
            elif self._modes:
                self._reset_modes()
        finally:
            if not self.invalidated:
                self.connection.close()

    def _is_dirty(self) -> bool:
        """True if we may have refused or undone the program's clean-up, or its choice of a tenant."""
        core = self._request.core
        return core.is_real and not core.is_kept and (self._has_lasting_settings or self._damage is not None)

    def _reset_modes(self) -> None:
        conn = self.conn
        try:
            conn.rollback()
            for mode in self._modes:
                if mode == "isolation_level":
                    self.dialect.reset_isolation_level(conn)
                else:
                    getattr(self.dialect, SETTERS[mode])(conn, False)
        except Exception:  # Only drop the connection, because the vote stays valid.
            self.connection.invalidate()
