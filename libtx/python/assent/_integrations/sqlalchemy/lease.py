"""What SQLAlchemy takes for a driver's connection in a joined request."""

import functools
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Self

from ..._rules.sql import find_savepoint_commands, only_reads
from .branch import Branch

if TYPE_CHECKING:
    from .sharing import Share

# Other methods count as writes, unless their SQL shows that they only read.
_PASSIVE = ("_", "fetch", "close", "nextset", "scroll", "set", "mogrify", "character_set_name", "get_",
            "escape", "literal")


class Lease:
    """One user's turn on the branch. Its transactions are savepoints, so its commit only keeps the work.

    It takes no other attributes, because a driver's settings such as `autocommit` would have no effect.
    """

    __slots__ = "modes", "_share", "_branch", "_conn", "_savepoint", "__weakref__"

    def __init__(self, share: "Share", branch: Branch) -> None:
        self.modes: dict[str, Any] = {}  # by execution option
        self._share, self._branch = share, branch
        self._conn = branch.conn
        self._savepoint: str | None = None

    def __getattr__(self, name: str) -> Any:
        if name in ("connection", "dbapi_connection"):  # Version 1.4 asks, to see through the pool's wrapper.
            return self
        return self.forward(self._conn, name)

    def forward(self, target: object, name: str) -> Any:
        value = getattr(target, name)
        if name.startswith(_PASSIVE) or isinstance(value, type) or not callable(value):
            return value
        return functools.partial(self._call, value, name.startswith("execute"))

    def _call(self, method: Callable[..., object], takes_sql: bool, /, *arguments: Any, **options: Any) -> Any:
        branch, request = self._branch, self._share.request
        sql = arguments[0] if takes_sql and arguments and isinstance(arguments[0], str) else ""
        with self._share.using(branch.resource):
            branch.check_usable()
            branch.check_modes(self.modes)
            try:
                if not (sql and only_reads(sql)):
                    self._prepare_write(sql)
                request.core.admit(branch.resource, sql)
                return method(*arguments, **options)
            except Exception as error:
                request.note_failure(error)
                raise

    def _prepare_write(self, sql: str) -> None:
        branch, level = self._branch, self.modes.get("isolation_level")
        if self._savepoint is None and not (level == "AUTOCOMMIT" if level else branch.is_autocommit):
            self._savepoint = branch.begin()
        verbs = {verb for verb, _ in find_savepoint_commands(sql, branch.dialect.name == "postgresql")}
        if "ROLLBACK" in verbs and not branch.check_alone(self._savepoint or ""):
            branch.check_usable()
        branch.note_write(self._savepoint or "")

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        self._share.request.check_open(self._branch.resource)
        self._branch.check_alive()
        return _Cursor(self, self._conn.cursor(*arguments, **options))

    def commit(self) -> None:
        if self._savepoint:
            with self._share.using(self._branch.resource):
                self._branch.check_alive()
                self._branch.commit(self._savepoint)
                self._savepoint = None

    def rollback(self) -> None:
        """After the handler's end, the unfinished transaction has forbidden the vote already."""
        if self._savepoint:
            with self._share.exclusive():
                if not self._share.request.is_stopped:
                    self._branch.roll_back(self._savepoint)
                self._savepoint = None

    def close(self) -> None:
        if self._savepoint:
            self._branch.abandon(self._savepoint)
            self._savepoint = None

    def invalidate(self, conn: object, record: object, exception: BaseException | None) -> None:
        if not (self._share.request.is_stopped or self._branch.invalidated):
            self._branch.connection.invalidate(exception)


class _Cursor:
    def __init__(self, lease: Lease, cursor: Any) -> None:
        vars(self).update(lease=lease, inner=cursor)

    def __getattr__(self, name: str) -> Any:
        return self.lease.forward(self.inner, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.inner, name, value)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.inner)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.inner.close()
