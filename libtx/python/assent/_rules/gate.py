"""Decides whether a block's statements may still reach a database."""

import contextvars

from ..errors import RolledBack
from .savepoints import Savepoints
from .sql import ends_transaction, is_ordinary, only_begins

REMEDY = "Leave the block to commit, or raise an exception to roll back"
POOL_REMEDY = "If a pool has made this call, return the connection to it only after the block"

# Set in the thread or task that ends the gate's transaction, whose SQL passes unchecked.
ENDING: contextvars.ContextVar["Gate | None"] = contextvars.ContextVar("assent.ending", default=None)


class Gate:
    """Once it is shut, it refuses every statement, and the transaction can only roll back."""

    is_ending = False  # the commit or rollback has begun
    _reason: tuple[str, str | None] | None = None

    def __init__(self) -> None:
        self.savepoints = Savepoints()

    def shut(self, why: str, resource: str | None = None) -> None:
        """The first reason stays."""
        self._reason = self._reason or (why, resource)

    def make_error(self) -> RolledBack | None:
        """Return None while it is open."""
        if self._reason is None:
            return None
        error = RolledBack(self._reason[0])
        error.resource = self._reason[1]
        return error

    def check_open(self) -> None:
        if error := self.make_error():
            raise error

    def check(self, resource: str, sql: str, is_postgresql: bool, has_escapes: bool | None = None) -> None:
        """Raise `RolledBack` if the statement must not be sent. The sentry refuses MariaDB's BEGIN."""
        if self._reason is None and is_ordinary(sql):
            return
        if ends_transaction(sql, is_postgresql, has_escapes) and (is_postgresql or not only_begins(sql)):
            self.note_own_end(resource, "SQL such as COMMIT or ROLLBACK")
        self.check_open()
        self.savepoints.note_local(resource, sql, is_postgresql, has_escapes)

    def note_own_end(self, resource: str | None, means: str) -> None:
        prefix = f"{resource}: " if resource else ""
        self.shut(f"{prefix}rolled back, because the program tried to end the transaction with {means}. "
                  f"{REMEDY}. To undo only a part, use a savepoint", resource)

    def note_ending_method(self, resource: str | None) -> None:
        prefix = f"{resource}: " if resource else ""
        self.shut(f"{prefix}rolled back, because a method of the connection tried to end the transaction. "
                  f"{REMEDY}. To undo only a part, use a savepoint. {POOL_REMEDY}", resource)
