"""Closes a framework's connection that would fail every later transaction too, as after a switchover."""

import contextlib
from typing import Any

from ..errors import Error, RolledBack
from .link import Link

READ_ONLY_SQL_TRANSACTION = "25006"
# ER_OPTION_PREVENTS_STATEMENT and ER_READ_ONLY_MODE. A READ ONLY transaction has another number.
READ_ONLY_SERVER = 1290, 1836
# PostgreSQL has one code for both cases. A new connection must not lift the program's own setting.
IS_SERVER_READ_ONLY = (
    "SELECT 1 FROM pg_catalog.pg_settings WHERE name = 'default_transaction_read_only' AND "
    "(pg_catalog.pg_is_in_recovery() OR setting = 'on' AND source NOT IN ('session', 'client'))")


def _is_server_read_only(connection: Any) -> bool:
    with contextlib.suppress(Exception):  # A connection that cannot answer is of no use either.
        with contextlib.closing(connection.cursor()) as cursor:
            cursor.execute(IS_SERVER_READ_ONLY)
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
        if number in READ_ONLY_SERVER:
            self._unfit[link.resource] = link
        elif sqlstate == READ_ONLY_SQL_TRANSACTION and not number:
            self._doubtful[link.resource] = link

    def note_error(self, link: Link, error: Error) -> None:
        """libtx blames the link. Without a database's code, the fault may be the server's identity."""
        self.note_codes(link, error.sqlstate, error.number)
        if isinstance(error, RolledBack) and not (error.sqlstate or error.number or error.retryable):
            self._unfit[link.resource] = link

    def __contains__(self, resource: str) -> bool:
        return resource in self._unfit or resource in self._doubtful

    def close_if_unfit(self, resource: str, dbapi_connection: object) -> bool:
        """Call it for a suspect, after the transaction. Return True if it has closed the connection."""
        link, doubtful = self._unfit.pop(resource, None), self._doubtful.pop(resource, None)
        if dbapi_connection is None:  # It is back in its pool, and may have another user.
            return False
        if link is None and _is_server_read_only(dbapi_connection):
            link = doubtful
        if link:
            link.close()
        return link is not None
