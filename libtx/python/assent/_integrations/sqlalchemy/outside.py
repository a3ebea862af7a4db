"""Reports SQLAlchemy's statements on psycopg2 to `retry()`. Events of engines would slow all others down."""

import functools
from collections.abc import Callable
from typing import Any

from sqlalchemy import event
from sqlalchemy.dialects.postgresql.psycopg2 import PGDialect_psycopg2

from ..._drivers.patches import find_library
from ..._drivers.psycopg2_sentry import Psycopg2Sentry
from ..._rules.runs import list_watching, note_end


def _report(cursor: Any, statement: str, *_: object) -> None:
    if list_watching():
        Psycopg2Sentry.report_outside(cursor.connection, statement)


def _watch_rollbacks(do_rollback: Callable[[Any, Any], None]) -> Callable[[Any, Any], None]:
    def run(dialect: Any, pooled: Any) -> None:
        if list_watching() and (connection := getattr(pooled, "dbapi_connection", pooled)) is not None:
            note_end(connection, is_committed=False)
        do_rollback(dialect, pooled)

    return run


@functools.cache
def watch_sqlalchemy() -> None:
    find_library("sqlalchemy").wrap(PGDialect_psycopg2, "do_rollback", _watch_rollbacks)
    for name in "do_execute", "do_executemany", "do_execute_no_params":
        event.listen(PGDialect_psycopg2, name, _report)
