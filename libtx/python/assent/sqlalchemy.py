"""Commits a SQLAlchemy session over several PostgreSQL engines atomically."""

import contextlib
import enum
import logging
from collections.abc import Callable, Iterator, Mapping

from sqlalchemy import event
from sqlalchemy.engine import Connection, Engine
from sqlalchemy.orm import Session, SessionTransaction

from . import Client, RolledBack, Transaction, UsageError

__all__ = ["atomic"]

_NO_END = ("the transaction cannot be ended inside atomic(). Leave the block to commit, or raise an exception "
           "to roll back; session.flush() sends pending changes")
_Stage = enum.Enum("_Stage", "WORKING COMMITTING COMMITTED ROLLED_BACK")
_log = logging.getLogger("assent")


def _is_lost(connection: Connection) -> bool:
    """True if the driver's connection is closed, and SQLAlchemy does not know that yet."""
    if connection.closed or connection.invalidated:
        return False
    return bool(getattr(connection.connection.dbapi_connection, "closed", False))


class _Bridge(contextlib.ExitStack):
    """Ends the transaction just before SQLAlchemy ends its first connection.

    By then the session has run its hooks and its last flush, and no connection is back in its pool yet.
    SQLAlchemy's own commits and rollbacks then find idle connections.
    """

    def __init__(self, transaction: Transaction, engines: Mapping[str, Engine]) -> None:
        super().__init__()
        self.transaction = transaction
        transaction._core.refusal = _NO_END  # It would miss the changes that the session has not flushed yet.
        # By pool, because execution_options() makes copies of an engine.
        self.resources = {engine.pool: resource for resource, engine in engines.items()}
        self.connections: list[Connection] = []
        self.stage = _Stage.WORKING
        self.failure: BaseException | None = None  # why the session rolls back

    def listen(self, target: object, name: str, listener: Callable[..., None]) -> None:
        event.listen(target, name, listener)
        self.callback(event.remove, target, name, listener)

    def on_begin(self, session: Session, outermost: SessionTransaction, connection: Connection) -> None:
        if connection in self.connections:  # a savepoint
            return
        self.connections.append(connection)
        self.listen(connection, "commit", self.on_commit)
        self.listen(connection, "rollback", self.on_rollback)
        try:
            _check_ownership(outermost, connection)
            self.transaction._enlist_managed(self.find_resource(connection),
                                             connection.connection.dbapi_connection)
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

    def commit_if_unconnected(self, session: Session) -> None:
        """Without a connection on_commit() never runs, but the after_commit hooks do."""
        if self.stage is _Stage.COMMITTING and not self.connections:
            session.flush()
            if not self.connections:
                self.commit()

    def on_commit(self, connection: Connection) -> None:
        if self.stage not in (_Stage.COMMITTING, _Stage.COMMITTED):
            self.on_rollback()
            raise UsageError(_NO_END)
        if self.stage is _Stage.COMMITTING:
            self.commit()
        if _is_lost(connection):
            # The session must see a commit, to run its hooks and keep its new objects. But SQLAlchemy refuses
            # to commit an invalidated connection. So invalidate it in place of the driver's commit().
            connection.connection.commit = connection.invalidate

    def commit(self) -> None:
        try:
            self.transaction._end(commit=True)
        except BaseException as failure:
            self.failure = failure
            self.invalidate_lost()
            raise
        self.stage = _Stage.COMMITTED

    def on_rollback(self, *_: object) -> None:
        try:
            if self.transaction.is_open:
                self.stage = _Stage.ROLLED_BACK
                self.transaction._end(commit=False)
        finally:
            self.invalidate_lost()

    def invalidate_lost(self) -> None:
        for connection in filter(_is_lost, self.connections):
            connection.invalidate()

    @contextlib.contextmanager
    def begin(self, session: Session) -> Iterator[None]:
        """Like `session.begin()`, but an error during the rollback does not replace the reason for it."""
        try:
            with session.begin() as outermost:
                try:
                    yield
                    self.allow_commit(outermost.is_active)
                    # Added last, because the program's own listeners may still write, or prevent the commit.
                    self.listen(session, "before_commit", self.commit_if_unconnected)
                except BaseException as failure:
                    self.failure = failure
                    raise
        except Exception as mishap:
            if self.stage is _Stage.COMMITTED:
                _close_after_commit(session)
            if self.failure is None or mishap is self.failure or mishap is self.transaction._core.verdict:
                raise
            _log.warning("the session's rollback failed: %r", mishap)
        else:
            return
        raise self.failure

    def allow_commit(self, is_session_active: bool) -> None:
        if not is_session_active:
            self.on_rollback()
        if self.stage is _Stage.ROLLED_BACK:
            raise RolledBack("the session was rolled back or closed inside atomic(). To go on after an error, "
                             "use session.begin_nested()", self.transaction.id)
        self.stage = _Stage.COMMITTING


def _close_after_commit(session: Session) -> None:
    """SQLAlchemy leaves this undone if an after_commit hook fails, and the session would refuse all work."""
    if (unclosed := session.get_transaction()) is not None:
        if session.expire_on_commit:
            session.expire_all()
        unclosed.close()


def _check_ownership(outermost: SessionTransaction, connection: Connection) -> None:
    """Assent ends the connection's whole transaction, so the session must have the right to do that."""
    _, joined, should_commit, _ = outermost._connections[connection]
    if not should_commit or joined is not connection.get_transaction():
        raise UsageError(f"the session's connection to the database {connection.engine.url.database!r} is in "
                         "an outer transaction, which atomic() would commit. End that transaction first, or "
                         "bind the session to the engine")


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
        with bridge.begin(session):
            yield transaction
