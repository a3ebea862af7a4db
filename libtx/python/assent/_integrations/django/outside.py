"""Reports each statement's alias to `retry()`, and the statement too if psycopg2's plain cursor hides it.

Django's execute wrappers would cover only one thread.
"""

import functools
import sys
from collections.abc import Callable
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.utils import CursorWrapper

from ..._drivers.patches import find_library
from ..._drivers.psycopg2_sentry import Psycopg2Sentry
from ..._rules.runs import find_source, list_watching, note_end
from .settings import VENDORS


def _is_psycopg2(connection: object) -> bool:
    return isinstance(connection, getattr(sys.modules.get("psycopg2.extensions"), "connection", ()))


def _watch_statements(execute: Callable[..., object]) -> Callable[..., object]:
    def run(cursor: Any, sql: object, *arguments: object, **options: object) -> object:
        # Skip SQLite, whose connections allow no weak reference.
        if list_watching() and cursor.db.vendor in VENDORS and (connection := cursor.db.connection) is not None:
            find_source(connection).origin = alias = find_source(cursor.db.alias)
            alias.is_given |= "ASSENT_RESOURCE" in cursor.db.settings_dict
            if _is_psycopg2(connection):
                Psycopg2Sentry.report_outside(connection, sql)  # A procedure's name counts as a write.
        return execute(cursor, sql, *arguments, **options)

    return run


def _watch_rollbacks(rollback: Callable[[Any], None]) -> Callable[[Any], None]:
    def run(wrapper: Any) -> None:
        if list_watching() and not wrapper.in_atomic_block and _is_psycopg2(wrapper.connection):
            note_end(wrapper.connection, is_committed=False)
        rollback(wrapper)

    return run


@functools.cache
def watch_django() -> None:
    for name in "execute", "executemany", "callproc":
        find_library("django").wrap(CursorWrapper, name, _watch_statements)
    find_library("django").wrap(BaseDatabaseWrapper, "rollback", _watch_rollbacks)
