"""Follows the savepoints in SQL, to find the work elsewhere that a ROLLBACK TO has left behind."""

import collections
from collections.abc import Callable

from .journal import Journal
from .sql import find_savepoint_commands, only_reads


class _Stack:
    """One branch's savepoints, with their positions in a journal."""

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self._open: list[tuple[str, int]] = []
        self._released = "", 0  # the last one, which still exists if its RELEASE has failed

    def apply(self, verb: str, name: str) -> None:
        if verb == "SAVEPOINT":
            return self._open.append((name, self.journal.position))
        at = next((i for i in reversed(range(len(self._open))) if self._open[i][0] == name), None)
        if at is not None:
            del self._open[at + 1:]
            if verb == "RELEASE":
                self._released = self._open.pop()
            else:
                self.journal.undo(self._open[at][1])
        elif verb == "ROLLBACK":  # An unknown savepoint may precede everything.
            self.journal.undo(self._released[1] if self._released[0] == name else 0)


class Savepoints:
    def __init__(self) -> None:
        self._journal = journal = Journal()
        self._local: dict[str, _Stack] = collections.defaultdict(lambda: _Stack(journal))
        self._remote: dict[str, _Stack] = collections.defaultdict(lambda: _Stack(Journal()))
        self._work: list[tuple[Callable[[], bool], Callable[[], bool]]] = []

    def note_local(self, resource: str, sql: str, is_postgresql: bool, has_escapes: bool | None = None) -> None:
        for command in find_savepoint_commands(sql, is_postgresql, has_escapes):
            self._local[resource].apply(*command)

    def note_remote(self, resource: str, sql: str) -> Callable[[], bool]:
        """The result says whether the statement has left a write. Its branch's own savepoints can undo it."""
        def would_commit() -> bool:
            return not command and has_survived() and not only_reads(sql)

        stack = self._remote[resource]
        if command := next(find_savepoint_commands(sql, is_postgresql="`" not in sql), None):
            stack.apply(*command)
        has_survived = stack.journal.watch()
        self.note_work(would_commit)
        return would_commit

    def note_work(self, would_commit: Callable[[], bool] = lambda: True) -> None:
        self._work.append((would_commit, self._journal.watch()))

    def has_leftovers(self) -> bool:
        return any(not has_survived() and would_commit() for would_commit, has_survived in self._work)
