"""Finds the transaction that takes the tasks of a Celery application, or RQ's jobs for a Redis server."""

from typing import NamedTuple

from ..._core.scope import list_scopes
from ..._core.transaction import Core
from ...errors import UsageError


class Enlistment(NamedTuple):
    core: Core
    resource: str

    def check_open(self, what: str) -> None:
        if self.core.is_prepared:
            raise UsageError(f"{self.resource}: the {what} is not sent, because the service's caller has not "
                             "committed yet. Send it inside the block, or from the caller")
        if not self.core.is_open:
            raise UsageError(f"{self.resource}: the {what} is not sent, because the transaction has ended "
                             "without a commit. Send it after the block, from code that did not start inside "
                             "the block")


def add_enlistment(core: Core, resource: str, key: object) -> None:
    core.scope.enlistments[key] = Enlistment(core, resource)
    # Enlist it in the parent too, so that a task after the block cannot overtake the caller's commit.
    if core.parent:
        core.parent.scope.enlistments.setdefault(key, Enlistment(core, resource))
    core.scope.open(is_guest=True)


def find_enlistment(key: object) -> Enlistment | None:
    """Return the innermost one that has not committed. The caller must check that it is open."""
    for scope in list_scopes():
        found: Enlistment | None = scope.enlistments.get(key)
        if found and not (found.core.is_committed or found.core.is_inherited()):
            return found
    return None
