"""Finds the transactions whose blocks surround the calling thread or task.

A process may have several copies of this package, each with its own state. They do not see each other's
transactions, so each copy refuses work that would have to take part in another copy's transaction.
"""

import contextlib
import sys
from collections.abc import Callable, Iterator

from .._rules.runs import RUNS, leaving_blocks
from ..errors import UsageError
from .holder import ENCLOSING
from .scope import hiding_scopes, list_surrounding
from .transaction import Core

# For each copy, a function that says which of "transaction", "joined" and "run" surround the caller. Later
# versions must keep this name and these words.
_COPIES: list[Callable[[], set[str]]] = vars(sys).setdefault("assent_copies_v1", [])


@contextlib.contextmanager
def outside() -> Iterator[None]:
    """Leave the open transactions on purpose. The block's work commits by itself, even if they roll back.

    That includes new transactions, jobs and requests to services. An enlisted connection or pipeline stays in
    its transaction, so use another one. A new transaction does not require the locks around this block.

    >>> with client.transaction() as t:
    ...     with assent.outside(), client.transaction() as audit:
    ...         _ = audit.execute("bank_b", "UPDATE accounts SET balance = 0 WHERE id = 1")
    ...     t.rollback()
    >>> audit.is_committed
    True
    """
    with leaving_blocks(), hiding_scopes():
        locks = ENCLOSING.set(())
        try:
            yield
        finally:
            ENCLOSING.reset(locks)


def find_joined() -> Core | None:
    """Return the transaction that the current request has joined, even if it is over."""
    joined: list[Core] = [scope.joined for scope in list_surrounding() if scope.joined]
    return joined[0] if joined else None


def list_cores() -> list[Core]:
    """Return this process's transactions, innermost first, even those that are over."""
    owners = (scope.find_owner() for scope in list_surrounding())
    return [owner._core for owner in owners if owner and not owner._core.is_inherited()]


def _describe_surroundings() -> set[str]:
    kinds = {"transaction": any(core.is_open for core in list_cores()), "joined": find_joined(),
             "run": RUNS.get()}
    return {kind for kind, is_present in kinds.items() if is_present}


_COPIES.append(_describe_surroundings)


def is_in_other_copy(*kinds: str) -> bool:
    return len(_COPIES) > 1 and any(describe().intersection(kinds) for describe in _COPIES
                                    if describe is not _describe_surroundings)


def refuse_other_copy(what: str, *kinds: str) -> None:
    if is_in_other_copy(*kinds):
        raise UsageError(f"{what} is inside a block of another copy of the package assent, and cannot take "
                         "part in it. Load the package only once in this process")
