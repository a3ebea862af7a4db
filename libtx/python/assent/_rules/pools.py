"""Finds transactions that hold a connection of one pool, and wait for each other's connections of another.

Only a new wait can close such a circle. No pool of Python lets us end an older wait, so the new one is refused.
"""

import collections
import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ..errors import Deadlock
from .causes import read_cause
from .gate import Gate


class Pool(NamedTuple):
    key: object  # the library's pool
    resource: str
    limit: int | None  # None if it has none, or does not tell it


class _Wait(NamedTuple):
    wanted: Pool
    held: Sequence[Pool]  # one for each connection


_waits: dict[object, _Wait] = {}  # It needs no lock, because each wait enters before it takes its copy.


def _find_stuck() -> list[_Wait]:
    """Return the waits that cannot end, because the waiters hold every connection of the pools they want."""
    stuck = list(_waits.copy().values())
    while True:
        held = collections.Counter(pool.key for wait in stuck for pool in wait.held)
        rest = [wait for wait in stuck if held[wait.wanted.key] >= (wait.wanted.limit or float("inf"))]
        if len(rest) == len(stuck):
            return stuck
        stuck = rest


def watch_holders(pool: Pool) -> Callable[[], bool]:
    """Return a check that holds while any present waiter for this pool, with other connections, still waits.

    A transaction without a connection lets them go first. Otherwise a full queue would use up its retries,
    because each newcomer takes the last victim's connection and becomes the next victim.
    """
    keys = [key for key, wait in _waits.copy().items() if wait.held and wait.wanted.key is pool.key]
    return lambda: any(key in _waits for key in keys)


@contextlib.contextmanager
def borrowing(gate: Gate, wanted: Pool, held: Sequence[Pool]) -> Iterator[None]:
    """Surround a transaction's request for a connection. Raises `Deadlock` if that would wait in vain."""
    _waits[key := object()] = wait = _Wait(wanted, held)
    try:
        if held and any(each is wait for each in _find_stuck()):
            names = " and ".join(sorted({pool.resource for pool in (wanted, *held)}))
            error = Deadlock(f"rolled back, because transactions wait for each other's connections in the "
                             f"pools of {names}. Use the databases in one order, or enlarge the pools")
            error.resource = wanted.resource
            gate.forbid_commit(error.text, read_cause(error))
            raise error
        yield
    finally:
        del _waits[key]
