"""Finds out which work outside of a database belongs to a savepoint that was rolled back."""

from collections.abc import Callable


class Journal:
    """A savepoint keeps the `position` at its start, and passes it to `undo()` if it rolls back."""

    def __init__(self) -> None:
        self._survivals: list[bool] = []
        self._alive: list[int] = []  # the positions of the survivors, so that no return visits an entry twice

    @property
    def position(self) -> int:
        return len(self._survivals)

    def watch(self) -> Callable[[], bool]:
        """Return a check of whether the work done at this moment has survived."""
        self._alive.append(position := self.position)
        self._survivals.append(True)
        return lambda: self._survivals[position]

    def has_work_since(self, position: int) -> bool:
        return bool(self._alive) and self._alive[-1] >= position

    def undo(self, position: int, end: int | None = None) -> None:
        """Mark the work from `position` up to `end` as undone."""
        later = []
        while self.has_work_since(position):
            if end is not None and self._alive[-1] >= end:
                later.append(self._alive.pop())
            else:
                self._survivals[self._alive.pop()] = False
        self._alive += reversed(later)
