"""Finds the transaction in which the calling thread or task has a Celery application enlisted."""

import contextvars
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .._core import Core


class Enlistment(NamedTuple):
    core: "Core"
    resource: str


class Scope:
    """The block of a transaction, which can last longer than the transaction.

    It covers the code that has opened it, and the tasks that this code starts. They copy its context, so they
    still find the scope after its end. A guest is any other thread or task that enlists an application.
    """

    def __init__(self) -> None:
        self.enlistments: dict[object, Enlistment] = {}  # by application
        self.is_closed = False

    def open(self, is_guest: bool = False) -> None:
        if not any(scope is self for scope, _ in _SCOPES.get()):
            _SCOPES.set((*_list_open(), (self, is_guest)))

    def close(self) -> None:
        """Call this also in the context that has opened it."""
        self.is_closed = True
        _SCOPES.set(tuple(each for each in _SCOPES.get() if each[0] is not self))


_SCOPES: contextvars.ContextVar[tuple[tuple[Scope, bool], ...]] = contextvars.ContextVar("assent.scopes",
                                                                                         default=())


def _list_open() -> list[tuple[Scope, bool]]:
    return [(scope, is_guest) for scope, is_guest in _SCOPES.get() if not scope.is_closed]


def find_enlistment(app: object) -> Enlistment | None:
    """Return the innermost one that has not committed. If it is over, the caller must refuse the task."""
    for scope, is_guest in reversed(_SCOPES.get()):
        found = scope.enlistments.get(app)
        if found and not (is_guest and scope.is_closed or found.core.is_committed or found.core.is_inherited()):
            return found
    return None
