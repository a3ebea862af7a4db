"""Closes a framework's connection that would fail every later transaction too, as after a switchover."""

import contextlib
from typing import Any

from .._native.libtx import TX_POSTGRESQL
from .._rules.facts import READ_ONLY_NUMBERS, READ_ONLY_SQLSTATES
from .._rules.runs import sending_own_sql
from ..errors import Error, RolledBack
from .link import Link

# Ask the server after this error, and after PostgreSQL's read-only code. The program's own READ ONLY causes
# them too, and a new connection must not lift that.
ER_READ_ONLY_TRANSACTION = 1792
IS_POSTGRESQL_READ_ONLY = (
    "SELECT 1 FROM pg_catalog.pg_settings WHERE name = 'default_transaction_read_only' AND "
    "(pg_catalog.pg_is_in_recovery() OR setting = 'on' AND source NOT IN ('session', 'client'))")
IS_MARIADB_READ_ONLY = ("SHOW GLOBAL VARIABLES "
                        "WHERE Variable_name IN ('tx_read_only', 'transaction_read_only') AND Value = 'ON'")


def _is_server_read_only(connection: Any, kind: int) -> bool:
    # Count a failure as read-only, because that connection is of no use either.
    with contextlib.suppress(Exception), sending_own_sql():
        with contextlib.closing(connection.cursor()) as cursor:
            cursor.execute(IS_POSTGRESQL_READ_ONLY if kind == TX_POSTGRESQL else IS_MARIADB_READ_ONLY)
            rows = cursor.fetchall()
        connection.rollback()
        return bool(rows)
    return True


class Suspects:
    """Collects the evidence during a transaction."""

    def __init__(self) -> None:
        self._unfit: dict[str, Link] = {}  # by resource
        self._doubtful: dict[str, Link] = {}

    def note_codes(self, link: Link, sqlstate: str | None, number: int | None) -> None:
        if number == ER_READ_ONLY_TRANSACTION or (not number and sqlstate in READ_ONLY_SQLSTATES):
            self._doubtful[link.resource] = link
        elif number in READ_ONLY_NUMBERS:
            self._unfit[link.resource] = link

    def note_error(self, link: Link, error: Error) -> None:
        """Note an error for which libtx blames the link.

        A lasting one without a database's code marks the link as unfit, because it may lead to the wrong
        server.
        """
        self.note_codes(link, error.sqlstate, error.number)
        if isinstance(error, RolledBack) and not (error.sqlstate or error.number or error.retryable):
            self._unfit[link.resource] = link

    def __contains__(self, resource: str) -> bool:
        return resource in self._unfit or resource in self._doubtful

    def close_if_unfit(self, resource: str, dbapi_connection: object) -> bool:
        """Call it for a suspect, after the transaction. Return True if it has closed the connection."""
        link, doubtful = self._unfit.pop(resource, None), self._doubtful.pop(resource, None)
        if dbapi_connection is None:  # Leave it alone: it is back in its pool, and may have another user.
            return False
        if link is None and doubtful and _is_server_read_only(dbapi_connection, doubtful.kind):
            link = doubtful
        if link:
            link.close()
        return link is not None
