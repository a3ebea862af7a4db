"""Finds out which work outside of a database belongs to a savepoint that was rolled back."""

from collections.abc import Callable


class Journal:
    """A savepoint keeps the `position` at its start, and passes it to `undo()` if it rolls back."""

    def __init__(self) -> None:
        self._survivals: list[bool] = []

    @property
    def position(self) -> int:
        return len(self._survivals)

    def watch(self) -> Callable[[], bool]:
        """The result says whether work from this moment has survived."""
        position = self.position
        self._survivals.append(True)
        return lambda: self._survivals[position]

    def undo(self, position: int) -> None:
        for each in range(position, self.position):
            self._survivals[each] = False
