"""Reports each statement's engine to `retry()`, and the statement too if psycopg2's plain cursor hides it.

It listens to the dialects, whose events cost less than those of engines.
"""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from sqlalchemy import event
from sqlalchemy.dialects.postgresql.psycopg2 import PGDialect_psycopg2
from sqlalchemy.engine import Dialect

from ..._drivers.patches import find_library
from ..._drivers.psycopg2_sentry import Psycopg2Sentry
from ..._rules.runs import find_source, list_watching, note_end


def _report(cursor: Any, statement: str, *arguments: Any) -> None:
    if not list_watching() or (context := arguments[-1]) is None:
        return
    if context.dialect.name in ("postgresql", "mysql", "mariadb"):
        pooled = context.root_connection.connection
        with contextlib.suppress(TypeError):  # An unknown driver's connection may allow no weak reference.
            find_source(getattr(pooled, "driver_connection", pooled)).origin = find_source(context.dialect)
    if isinstance(context.dialect, PGDialect_psycopg2):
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
        event.listen(Dialect, name, _report)
