"""Lets copies of one engine share a connection, because a transaction has only one branch on a resource."""

from collections.abc import Container
from typing import Any

from sqlalchemy.engine import Connection, Engine

from ..._drivers.patches import find_library
from ...errors import UsageError

_MODES = "isolation_level", "postgresql_readonly", "postgresql_deferrable"


class _Borrowed:
    """The owner's pooled connection. Only the owner ends its transaction and returns it."""

    def __init__(self, owner: Connection) -> None:
        self.owner = owner
        self.invalidate = owner.invalidate

    def __getattr__(self, name: str) -> Any:
        return getattr(self.owner.connection, name)

    @property
    def is_valid(self) -> bool:
        return not (self.owner.closed or self.owner.invalidated)

    def commit(self) -> None:
        pass

    rollback = commit


class _OwnersSavepoint:
    """A dummy savepoint for a guest.

    The session ends savepoints in any order, so a connection gets only one.
    """

    is_active = False

    def commit(self) -> None:
        pass

    rollback = close = commit


class Guest:
    """A `Connection` with the options of another copy of the engine, on the owner's database session."""

    def __init__(self, resource: str, owner: Connection, engine: Engine) -> None:
        def set_options(**options: Any) -> Any:
            check_sharing(resource, options, has_listeners=False)
            return type(owner).execution_options(self.connection, **options)

        self.owner = owner
        self.is_joining = False  # the session is adding it to a transaction or savepoint
        self.connection = type(owner)(engine, _Borrowed(owner))
        find_library("sqlalchemy").replace(self.connection, "begin_nested", self._begin_nested)
        find_library("sqlalchemy").replace(self.connection, "execution_options", set_options)

    def _begin_nested(self) -> Any:
        return _OwnersSavepoint() if self.is_joining else self.owner.begin_nested()


def check_sharing(resource: str, options: Container[str], has_listeners: bool) -> None:
    """Refuse copies whose options set a mode, or that have listeners, which could turn an option into state."""
    modes = [mode for mode in _MODES if mode in options]
    if modes or has_listeners:
        why = f"one of them sets {modes[0]}" if modes else "listeners set up the connection for each of them"
        raise UsageError(f"{resource}: the session uses two copies of this engine with different options. They "
                         f"must share one connection, but {why}. Use one copy, and pass other options with "
                         "each statement")
