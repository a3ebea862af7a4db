"""Follows savepoints, to find the work elsewhere that a return to one has left behind."""

import collections
import enum
import functools
from collections.abc import Callable, Iterator
from typing import NamedTuple, Protocol

from .causes import Cause
from .journal import Journal
from .sql import Hidden, find_hidden, find_savepoint_commands, is_one_statement, only_reads

# A savepoint of our own that detects a hidden return to an older one: that drops it, so its release fails.
SET_PROBE, RELEASE_PROBE = b"SAVEPOINT assent_probe", b"RELEASE SAVEPOINT assent_probe"


class Wrote(enum.IntEnum):
    """An agent's answer, with the values of `enum txn_wrote`."""

    UNKNOWN = 0
    NOTHING = 1
    SOMETHING = 2


class Framework(Protocol):
    """Its nested blocks are savepoints too, even before it has sent them to any database."""

    def has_savepoint(self) -> bool: ...

    def find_obstacle(self) -> tuple[str, Cause] | None:
        """Return why the current block can only roll back."""

    def watch_savepoints(self) -> Callable[[], bool]:
        """Return a check, for the commit, of whether the work done at this moment has survived."""


class Probe(NamedTuple):
    """The positions between which a hidden return would strand work."""

    start: int
    end: int
    is_for_end: bool  # The server would not refuse the text's whole ROLLBACK.


def always() -> bool:
    return True


class _Stack:
    """One branch's savepoints, with their positions in a journal."""

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.open: list[tuple[str, int]] = []
        self._indexes: dict[str, list[int]] = {}  # in `open`, by name
        self._released = "", 0  # the last one, which still exists if its RELEASE has failed

    def _truncate(self, length: int) -> None:
        while len(self.open) > length:
            name, _ = self.open.pop()
            if indexes := self._indexes.get(name):
                indexes.pop()

    def apply(self, verb: str, name: str) -> bool:
        """Return False if it names an unknown savepoint."""
        if verb == "SAVEPOINT":
            self._indexes.setdefault(name, []).append(len(self.open))
            self.open.append((name, self.journal.position))
        elif not (indexes := self._indexes.get(name)):
            return False
        elif verb == "RELEASE":
            self._released = self.open[indexes[-1]]
            self._truncate(indexes[-1])
        else:
            self._truncate(indexes[-1] + 1)
            self.journal.undo(self.open[-1][1])
        return True

    def return_to_unknown(self, name: str) -> None:
        """Undo all work, because an unknown savepoint may precede it. Only the last released one is known."""
        self.journal.undo(self._released[1] if self._released[0] == name else 0)

    def forget(self, name: str) -> None:
        self._indexes.pop(name, None)
        self._released = "", 0


class _Connection(_Stack):
    first_hidden: int | None = None  # the position of the first text that may have set a savepoint unseen
    wanted_probe: Probe | None = None  # for the text that is about to be sent
    probe: Probe | None = None  # It is set, and not released yet.
    has_dropped_hidden = False  # A probe's release has also released what its text had set.
    error: tuple[str, Cause] | None = None  # MariaDB's first one that no return to a savepoint has undone
    n_before_error = 0  # the open savepoints that are older than the error

    def apply(self, verb: str, name: str) -> bool:
        is_known = super().apply(verb, name)
        if is_known and verb == "ROLLBACK" and len(self.open) <= self.n_before_error:
            self.error = None
        self.n_before_error = min(self.n_before_error, len(self.open))
        return is_known

    def find_oldest(self) -> int | None:
        positions = [position for _, position in self.open[:1]]
        return min(positions if self.first_hidden is None else [*positions, self.first_hidden], default=None)


class Savepoints:
    def __init__(self) -> None:
        self.framework: Framework | None = None
        # One check for each piece of work that a framework's nested block cannot undo. False means that such a
        # block has rolled back and stranded the work.
        self.bypasses: list[Callable[[], bool]] = []
        self._journal = journal = Journal()
        self._local: dict[str, _Connection] = collections.defaultdict(lambda: _Connection(journal))
        self._remote: dict[str, _Stack] = {}
        self._work: list[tuple[Callable[[], bool], Callable[[], bool]]] = []

    def is_any_open(self) -> bool:
        return (any(each.find_oldest() is not None for each in self._local.values())
                or (self.framework is not None and self.framework.has_savepoint()))

    def watch_framework(self) -> Callable[[], bool]:
        return self.framework.watch_savepoints() if self.framework else always

    def watch_connections(self) -> Callable[[], bool]:
        return self._journal.watch()

    # A connection's statements

    def note_local(self, resource: str, sql: str, is_postgresql: bool, has_escapes: bool | None = None,
                   is_branch: bool = True) -> None:
        """Follow a connection's savepoints. `is_branch`: the server refuses a whole COMMIT or ROLLBACK."""
        if not is_postgresql and (hidden := find_hidden(sql, has_escapes)):
            self._note_hidden(self._local[resource], hidden, is_branch)
        for verb, name in find_savepoint_commands(sql, is_postgresql, has_escapes):
            if not self._local[resource].apply(verb, name) and verb == "ROLLBACK":
                self._local[resource].return_to_unknown(name)

    def _note_hidden(self, connection: _Connection, hidden: Hidden, is_branch: bool) -> None:
        position, oldest = self._journal.position, connection.find_oldest()
        start, is_for_end = position if oldest is None else oldest, hidden is Hidden.END and not is_branch
        if is_for_end or (hidden >= Hidden.RETURN and self._journal.has_work_since(start)):
            connection.wanted_probe = connection.wanted_probe or Probe(start, position, is_for_end)
        if connection.first_hidden is None:
            connection.first_hidden = position

    def note_failure(self, resource: str, sql: str, is_postgresql: bool) -> None:
        """Forget the savepoints that a failed text names, because each name may still mean an older one."""
        for verb, name in find_savepoint_commands(sql, is_postgresql):
            if verb == "SAVEPOINT":
                self._local[resource].forget(name)

    def note_error(self, resource: str, why: str, cause: Cause) -> None:
        """Note an error after which the server would commit the other statements."""
        if (connection := self._local[resource]).error is None:
            connection.error, connection.n_before_error = (why, cause), len(connection.open)

    def find_error(self) -> tuple[str, Cause] | None:
        """Return an error that no return to a savepoint has undone."""
        return next((each.error for each in list(self._local.values()) if each.error), None)

    def list_probes(self, resource: str, sql: str | None) -> Iterator[bytes]:
        """Yield what must precede a text that `note_local()` has seen. None stands for the commit."""
        if (connection := self._local.get(resource)) is None:
            return
        wanted, connection.wanted_probe = connection.wanted_probe, None
        if connection.probe and (sql is None or find_hidden(sql) or any(find_savepoint_commands(sql, False))):
            yield RELEASE_PROBE
        if wanted and sql is not None:
            yield SET_PROBE
            connection.probe = wanted

    def note_release(self, resource: str, is_gone: bool) -> bool:
        """Take the answer to RELEASE_PROBE. Return True if the text has ended the whole transaction."""
        connection = self._local[resource]
        probe, connection.probe = connection.probe, None
        connection.has_dropped_hidden = True
        if probe and is_gone:
            self._journal.undo(probe.start, probe.end)
        return probe is not None and is_gone and probe.is_for_end

    def has_dropped_hidden(self, resource: str) -> bool:
        return self._local[resource].has_dropped_hidden

    # Work outside of the connections

    def note_remote(self, resource: str, sql: str, wrote: Wrote) -> None:
        if (stack := self._remote.get(resource)) is None:
            stack = self._remote[resource] = _Stack(Journal())
        is_postgresql = "`" not in sql
        commands = list(find_savepoint_commands(sql, is_postgresql))
        if commands and is_one_statement(sql, is_postgresql):
            stack.apply(*commands[0])
            return
        if commands or find_hidden(sql):  # Forget all savepoints, because the text may have moved any of them.
            stack = self._remote[resource] = _Stack(stack.journal)
        if wrote is not Wrote.NOTHING:
            self.note_branch_work(functools.partial(_has_left_write, stack.journal.watch(), sql, wrote))

    def note_branch_work(self, would_commit: Callable[[], bool] = always) -> None:
        """Note work that takes effect in another branch at once, where none of our savepoints can undo it."""
        self.note_bypass(would_commit)
        self.note_work(would_commit)

    def note_bypass(self, would_commit: Callable[[], bool] = always) -> None:
        """Note work that a framework's nested block cannot undo."""
        if self.framework:
            has_survived = self.framework.watch_savepoints()
            self.bypasses.append(lambda: has_survived() or not would_commit())

    def note_work(self, would_commit: Callable[[], bool]) -> None:
        """Note work that a connection's savepoint cannot undo."""
        self._work.append((would_commit, self._journal.watch()))

    def has_bypassed(self) -> bool:
        return bool(self.bypasses) and not all(is_fine() for is_fine in list(self.bypasses))

    def has_leftovers(self) -> bool:
        """True if a return to a savepoint has stranded work. A probe without an answer counts as a return."""
        for resource, connection in list(self._local.items()):
            if connection.probe:
                self.note_release(resource, is_gone=True)
        for would_commit, has_survived in self._work:
            if not has_survived() and would_commit():
                return True
        return False


def _has_left_write(has_survived: Callable[[], bool], sql: str, wrote: Wrote) -> bool:
    """True if a remote statement has written, and its branch's own savepoints have not undone that."""
    return has_survived() and (wrote is Wrote.SOMETHING or not only_reads(sql))
