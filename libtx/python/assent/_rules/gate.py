"""Hears what happens in a transaction, and decides whether its statements and its commit may go on."""

import contextvars
from collections.abc import Container, Iterable
from typing import Any, NoReturn

from ..errors import RolledBack, UsageError
from .causes import Cause
from .locks import KeptLocks
from .order import CommitOrder
from .savepoints import Savepoints, Wrote
from .sql import (Effect, Hidden, ends_transaction, find_effect, find_hidden, is_clean_up, is_ordinary,
                  is_undone_by_rollback, may_clean_up, only_begins)

ER_SP_DOES_NOT_EXIST = 1305  # also for a savepoint
ER_XAER_RMFAIL = 1399

REMEDY = "Leave the block to commit, or raise an exception to roll back"
POOL_REMEDY = "If a pool has made this call, return the connection to it only after the block"
_HIDDEN_END = "a procedure, a compound statement or a prepared statement"
_UNDONE_IN_PART = ("rolled back, because a savepoint around t.execute(), t.export(), t.enlist() or a call to "
                   "a service was rolled back, and their branches have no savepoints. Move that call after the "
                   "nested block")
_LEFT_BEHIND = ("rolled back, because a connection has returned to a savepoint from before t.execute(), "
                "t.export(), a call to a service or a Redis command, which it cannot undo. Move that call "
                "after the savepoint's end")
_DROPPED = ("rolled back, because a statement has missed a savepoint. One that a procedure or a compound "
            "statement has set may not last beyond it. Set the savepoint with a statement of its own")

# Set in the thread or task that ends the gate's transaction, whose SQL passes unchecked.
ENDING: contextvars.ContextVar["Gate | None"] = contextvars.ContextVar("assent.ending", default=None)


class Gate:
    """`forbid_commit()` lets the statements go on. `shut()` also refuses them, except for a clean-up."""

    is_ending = False  # the commit or rollback has begun
    is_unwritten = False  # Set it at the start. The gate clears it at the first statement that may write.
    set_up: str | None = None  # the resource whose pool's listener is sending; that leaves `is_unwritten` set
    left_out: Container[str] = ()  # Django's aliases that may write beside the transaction
    objection: str | None = None  # why the commit must roll back, although the backend may know no reason
    cause: Cause | None = None  # of the objection
    _reason: tuple[str, str | None] | None = None  # why it is shut
    failure: tuple[str, Cause] | None = None  # the first one for which the backend will refuse the commit

    def __init__(self) -> None:
        self.savepoints = Savepoints()
        self.order = CommitOrder()
        self.locks: KeptLocks[Any] = KeptLocks()
        self.unbranched: set[str] = set()  # resources whose server would execute a whole COMMIT or ROLLBACK
        self.dirty: set[str] = set()  # resources whose sessions the program could not clean up
        self.unenlisted: dict[str, tuple[str, Cause]] = {}  # by resource, why its latest enlist() has failed

    # Verdicts

    def forbid_commit(self, reason: str, cause: Cause | None = None) -> None:
        """Turn the commit into a rollback, which raises `RolledBack`. The first reason stays."""
        if self.objection is None:
            self.objection, self.cause = reason, cause

    def shut(self, why: str, resource: str | None = None) -> None:
        """Forbid the commit, and refuse all further statements but a clean-up. The first reason stays."""
        self._reason = self._reason or (why, resource)

    def refuse_beside(self, what: str, remedy: str) -> NoReturn:
        """Refuse work that would commit alone, and forbid the commit, because that work is then missing."""
        why = (f"{what} would commit without the open transaction. {remedy}. If it must commit alone, put it "
               "into `with assent.outside():`")
        self.forbid_commit(f"rolled back: {why}")
        raise UsageError(why)

    def note_failure(self, why: str, cause: Cause) -> None:
        self.failure = self.failure or (why, cause)

    def make_error(self) -> RolledBack | None:
        """Return the error for a shut gate, or None if it is open."""
        if self._reason is None:
            return None
        error = RolledBack(self._reason[0])
        error.resource = self._reason[1]
        return error

    def check_open(self) -> None:
        if error := self.make_error():
            raise error

    def check_commit(self) -> bool:
        """Return True if nothing forbids the commit."""
        if self._reason is None and (error := self.savepoints.find_error()):
            self.forbid_commit(f"rolled back: {error[0]}", error[1])
        for objection in list(self.unenlisted.values()):
            self.forbid_commit(*objection)
        if self.savepoints.has_bypassed():
            self.forbid_commit(_UNDONE_IN_PART)
        if self.savepoints.has_leftovers():
            self.forbid_commit(_LEFT_BEHIND)
        return self.objection is None and self._reason is None

    def check_call(self, obstacles: Iterable[tuple[str, Cause] | None]) -> None:
        """Raise `RolledBack` if it cannot commit, because a service that does not join would commit alone.

        `obstacles` forbid the commit for now, but a return to a savepoint may remove them.
        """
        self.check_open()
        objection = (self.objection, self.cause or Cause()) if self.objection else None
        for why, cause in filter(None, (self.failure, objection, *obstacles, self.savepoints.find_error())):
            raise cause.mark(RolledBack(f"the transaction can only roll back, and opens no call: {why}"))

    # A connection's statements

    def check_statement(self, resource: str, sql: str, is_postgresql: bool,
                        has_escapes: bool | None = None) -> None:
        """Raise `RolledBack` if it must not be sent. The sentry refuses MariaDB's BEGIN."""
        self.order.note_statement(resource, sql, is_postgresql, has_escapes)
        if (self.is_unwritten and resource != self.set_up
                and Effect.WRITES in find_effect(sql or None, is_postgresql)):
            self.is_unwritten = False
        was_shut = self._reason is not None
        if not was_shut and is_ordinary(sql):
            return
        if ends_transaction(sql, is_postgresql, has_escapes) and (is_postgresql or not only_begins(sql)):
            self.note_own_end(resource, "SQL such as COMMIT or ROLLBACK")
        elif resource in self.unbranched and not is_postgresql and find_hidden(sql) is Hidden.COMMIT:
            self.note_own_end(resource, _HIDDEN_END)  # Refuse it now, because nothing could undo it afterwards.
        elif self._reason is None:
            self.savepoints.note_local(resource, sql, is_postgresql, has_escapes,
                                       is_branch=resource not in self.unbranched)
        elif is_clean_up(sql, is_postgresql, has_escapes):
            if is_undone_by_rollback(sql, is_postgresql):
                self.dirty.add(resource)
            return
        # Mark the session as dirty if a refused statement may have been its clean-up, such as asyncpg's
        # reset().
        if was_shut and may_clean_up(sql, is_postgresql):
            self.dirty.add(resource)
        self.check_open()

    def note_result(self, resource: str, sql: str | None, is_postgresql: bool, number: int | None,
                    message: str) -> None:
        """Note a statement's failure. `sql` is None for a later result of an earlier text."""
        # Shut the gate if the server has refused a hidden ROLLBACK, because it keeps the work. After a
        # deadlock, the message names another state than ACTIVE.
        if number == ER_XAER_RMFAIL and "ACTIVE" in message and (sql is None or find_hidden(sql)):
            self.note_own_end(resource, _HIDDEN_END)
        if number == ER_SP_DOES_NOT_EXIST and self.savepoints.has_dropped_hidden(resource):
            self.forbid_commit(f"{resource}: {_DROPPED}")
        if sql is None:
            return
        self.savepoints.note_failure(resource, sql, is_postgresql)
        if self._reason and is_clean_up(sql, is_postgresql) and may_clean_up(sql, is_postgresql):
            self.dirty.add(resource)

    def note_release(self, resource: str, number: int | None) -> bool:
        """Take the result of a probe's release. Return False for an error that is the program's business."""
        if number not in (None, ER_SP_DOES_NOT_EXIST):
            return False
        if self.savepoints.note_release(resource, is_gone=number is not None):
            self.note_own_end(resource, _HIDDEN_END)
        return True

    def note_own_end(self, resource: str | None, means: str) -> None:
        prefix = f"{resource}: " if resource else ""
        self.shut(f"{prefix}rolled back, because the program tried to end the transaction with {means}. "
                  f"{REMEDY}. To undo only a part, use a savepoint", resource)

    def note_ending_method(self, resource: str | None) -> None:
        prefix = f"{resource}: " if resource else ""
        self.shut(f"{prefix}rolled back, because a method of the connection tried to end the transaction. "
                  f"{REMEDY}. To undo only a part, use a savepoint. {POOL_REMEDY}", resource)

    # Work outside of the connections

    def note_remote(self, resource: str, sql: str, wrote: Wrote) -> None:
        self.is_unwritten = False
        self.order.note_remote(resource, sql)
        self.savepoints.note_remote(resource, sql, wrote)

    def note_call(self) -> None:
        """Note that a service has got a context, from a call or an export."""
        self.order.has_unseen_writer = True
        self.savepoints.note_branch_work()
