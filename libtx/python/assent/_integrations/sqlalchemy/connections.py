"""The driver's connection behind one of SQLAlchemy's."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from sqlalchemy.engine import Connection

from ..._drivers.asyncpg_session import find_session, muting
from ...errors import Error, UsageError

ER_XAER_OUTSIDE = 1400
HARMLESS = "SHOW transaction_isolation"  # takes no snapshot, so SET TRANSACTION can follow
_MARIADB_READ_ONLY = ("SHOW VARIABLES WHERE Variable_name IN "
                      "('read_only', 'tx_read_only', 'transaction_read_only')")


def find_driver_connection(connection: Connection) -> Any:
    """Return the driver's connection, or None if it is back in its pool."""
    pooled = connection.connection
    return None if pooled.dbapi_connection is None else pooled.driver_connection


def is_mariadb(connection: Connection) -> bool:
    """True for MariaDB or MySQL, because either dialect can lead to either server."""
    return connection.dialect.name in ("mysql", "mariadb")


def is_autocommit(connection: Connection) -> bool:
    if is_mariadb(connection):
        return bool(find_driver_connection(connection).get_autocommit())
    return getattr(connection.connection.dbapi_connection, "autocommit", False) is True


def is_read_only(connection: Connection) -> bool:
    """True if the server refuses this connection's writes, as a replica does."""
    if not (is_mariadb(connection) or connection.dialect.name == "postgresql"):
        return False
    # Use the driver's cursor, so that listeners do not see it.
    with contextlib.closing(connection.connection.cursor()) as cursor:
        cursor.execute(_MARIADB_READ_ONLY if is_mariadb(connection) else "SHOW transaction_read_only")
        return any(row[-1] in ("on", "ON") for row in cursor.fetchall())


def is_lost(connection: Connection) -> bool:
    """True if the driver's connection is closed, and SQLAlchemy does not know that yet."""
    if connection.closed or connection.invalidated:
        return False
    if (conn := find_driver_connection(connection)) is None:
        return True
    if connection.dialect.driver == "asyncpg":
        return bool(conn.is_closed())
    return bool(getattr(conn, "closed", False) or not getattr(conn, "open", True))


def begin_adapter(connection: Connection) -> bool:
    """Make SQLAlchemy's adapter for asyncpg begin now, because it cannot do that inside a branch.

    Return True if this call has made it begin.
    """
    if (connection.dialect.driver != "asyncpg" or is_autocommit(connection)
            or find_driver_connection(connection).is_in_transaction()):
        return False
    try:  # Hide it from the program's listeners, because their SQL would precede the branch.
        with contextlib.closing(connection.connection.cursor()) as cursor:
            cursor.execute(HARMLESS)
    except Exception:  # Let SQLAlchemy meet the error too. It translates that, and renews a stale pool.
        connection.exec_driver_sql(HARMLESS).close()
    return True


@contextlib.contextmanager
def explaining_early_listeners(resource: str, connection: Connection) -> Iterator[None]:
    try:
        yield
    except Error as error:
        if is_mariadb(connection) and (error.number == ER_XAER_OUTSIDE or "in a transaction" in error.text):
            raise UsageError(f"{resource}: a listener for `checkout` or `connect` has used a table, and "
                             "the server cannot make that transaction a branch. Move the SQL to `begin` or "
                             "`after_begin`, or let the listener commit") from error
        raise


def choose_commit(connection: Connection) -> Callable[[Connection], None] | None:
    """Return a stand-in for the driver's commit() after the outcome, if that call could fail.

    The session must see a commit, to run its hooks and keep its new objects. But SQLAlchemy refuses to commit
    an invalidated connection, and no event can skip the driver's commit() or hide its error.
    """
    if is_mariadb(connection) or is_lost(connection):  # MariaDB's drivers send it even without a transaction.
        return _commit_or_invalidate
    if connection.dialect.driver == "psycopg" and connection.dialect.is_async and not connection.invalidated:
        return _commit_unless_idle
    return None


def _commit_unless_idle(connection: Connection) -> None:
    """Skip an idle connection's commit, in which psycopg may suspend, and a cancellation could arrive."""
    if find_driver_connection(connection).info.transaction_status.name != "IDLE":
        connection.connection.dbapi_connection.commit()


def _commit_or_invalidate(connection: Connection) -> None:
    if not is_lost(connection):
        with contextlib.suppress(connection.dialect.dbapi.Error):
            connection.connection.dbapi_connection.commit()
            return
    connection.invalidate()


def settle(connection: Connection) -> None:
    """After the branch, make asyncpg's adapter leave its transaction, which is empty or gone.

    The session would do that too, but a cancellation or a lost connection could then make its commit fail.
    """
    if connection.dialect.driver != "asyncpg" or connection.closed or connection.invalidated:
        return
    if (conn := find_driver_connection(connection)) is None:
        return
    try:
        with contextlib.nullcontext() if conn.is_in_transaction() else muting(find_session(conn), "ROLLBACK;"):
            connection.connection.dbapi_connection.rollback()
    except Exception:
        conn.terminate()
