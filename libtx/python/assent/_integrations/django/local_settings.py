"""Ends PostgreSQL's SET LOCAL with the program's outermost block, which in a joined request is a savepoint."""

from collections.abc import Callable
from typing import Any

from ..._drivers.sentry import read_sql
from ..._rules.settings import list_local_settings, make_change, make_query
from ..._rules.sql import find_savepoint_commands


class LocalSettingsWatch:
    """One of Django's execute wrappers."""

    def __init__(self, wrapper: Any, is_in_block: Callable[[], bool]) -> None:
        self._wrapper, self._is_in_block = wrapper, is_in_block
        self._usual: dict[str, str] = {}  # from before the block

    def __call__(self, execute: Callable[..., object], sql: object, values: object, *rest: object) -> object:
        text = read_sql(sql, self._wrapper.connection)
        if not self._is_in_block():
            self._restore(text)
            return execute(sql, values, *rest)
        names = [name for name in list_local_settings(text, values) if name not in self._usual]
        usual = dict(zip(names, self._query(make_query(names)))) if names else {}
        result = execute(sql, values, *rest)
        self._usual |= usual
        return result

    def _restore(self, sql: str) -> None:
        """Restore the settings at the first statement after the block, unless a rollback does that."""
        usual, self._usual = self._usual, {}
        if usual and all(verb != "ROLLBACK" for verb, _ in find_savepoint_commands(sql, is_postgresql=True)):
            self._query(make_change(usual))

    def _query(self, sql: str) -> Any:
        with self._wrapper.wrap_database_errors, self._wrapper.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchone()
