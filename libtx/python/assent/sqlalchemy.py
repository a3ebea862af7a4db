"""Commits a SQLAlchemy session over several PostgreSQL engines atomically."""

import contextlib
import enum
from collections.abc import Callable, Iterator, Mapping

from sqlalchemy import event
from sqlalchemy.engine import Connection, Engine
from sqlalchemy.orm import Session

from . import Client, RolledBack, Transaction, UsageError

__all__ = ["atomic"]

_NO_END = ("the transaction cannot be ended inside atomic(). Leave the block to commit, or raise an exception "
           "to roll back; session.flush() sends pending changes")
_Stage = enum.Enum("_Stage", "WORKING COMMITTING COMMITTED ROLLED_BACK")


class _Bridge(contextlib.ExitStack):
    """Ends the transaction just before SQLAlchemy ends its first connection.

    By then the session has run its hooks and its last flush, and no connection is back in its pool yet.
    SQLAlchemy's own commits and rollbacks then find idle connections.
    """

    def __init__(self, transaction: Transaction, engines: Mapping[str, Engine]) -> None:
        super().__init__()
        self.transaction = transaction
        transaction._refusal = _NO_END  # It would miss the changes that the session has not flushed yet.
        # By pool, because execution_options() makes copies of an engine.
        self.resources = {engine.pool: resource for resource, engine in engines.items()}
        self.connections: list[Connection] = []
        self.stage = _Stage.WORKING

    def listen(self, target: object, name: str, listener: Callable[..., None]) -> None:
        event.listen(target, name, listener)
        self.callback(event.remove, target, name, listener)

    def on_begin(self, session: Session, _: object, connection: Connection) -> None:
        if connection in self.connections:  # a savepoint
            return
        self.connections.append(connection)
        self.listen(connection, "commit", self.on_commit)
        self.listen(connection, "rollback", self.on_rollback)
        try:
            self.transaction.enlist(self.find_resource(connection), connection.connection.dbapi_connection)
        except BaseException:
            self.on_rollback()  # The session keeps the connection, and would commit it on its own.
            raise

    def find_resource(self, connection: Connection) -> str:
        if connection.engine.pool not in self.resources:
            raise UsageError("the session uses an engine without a resource name, for the database "
                             f"{connection.engine.url.database!r}. Add it to the engines of atomic()")
        return self.resources[connection.engine.pool]

    def before_commit(self, session: Session) -> None:
        if self.stage is not _Stage.COMMITTING and not session.in_nested_transaction():
            raise UsageError(_NO_END)

    def on_commit(self, connection: Connection) -> None:
        if self.stage not in (_Stage.COMMITTING, _Stage.COMMITTED):
            self.on_rollback()
            raise UsageError(_NO_END)
        if self.stage is _Stage.COMMITTING:
            self.transaction._end(commit=True)
            self.stage = _Stage.COMMITTED

    def on_rollback(self, *_: object) -> None:
        if self.transaction.is_open:
            self.stage = _Stage.ROLLED_BACK
            self.transaction._end(commit=False)

    def allow_commit(self, is_session_active: bool) -> None:
        if not is_session_active:
            self.on_rollback()
        if self.stage is _Stage.ROLLED_BACK:
            raise RolledBack("the session was rolled back or closed inside atomic(). To go on after an error, "
                             "use session.begin_nested()", self.transaction.id)
        self.stage = _Stage.COMMITTING


def _check_session(session: Session) -> None:
    if not isinstance(session, Session):
        raise TypeError(f"expected a Session, not {type(session).__name__}. Call a sessionmaker or "
                        "scoped_session to get one")
    if session.twophase:
        raise UsageError("the session has twophase=True. Remove that, because Assent prepares the branches")
    if session.in_transaction():
        raise UsageError("the session is in a transaction already; call its commit() or rollback() first")


@contextlib.contextmanager
def atomic(client: Client, session: Session, engines: Mapping[str, Engine]) -> Iterator[Transaction]:
    """Like `session.begin()`, but commits in all databases or in none.

    `engines` maps resource names to the session's engines. Each is enlisted when the session first uses it.

    >>> with Session(binds={AccountA: engine_a, AccountB: engine_b}) as session:
    ...     with atomic(client, session, {"bank_a": engine_a, "bank_b": engine_b}):
    ...         session.get(AccountA, 1, with_for_update=True).balance -= 10
    ...         session.get(AccountB, 1, with_for_update=True).balance += 10
    ...     session.get(AccountB, 1).balance
    1010
    """
    _check_session(session)
    with client.transaction() as transaction, _Bridge(transaction, engines) as bridge:
        bridge.listen(session, "after_begin", bridge.on_begin)
        bridge.listen(session, "before_commit", bridge.before_commit)
        with session.begin() as outermost:
            yield transaction
            bridge.allow_commit(outermost.is_active)
