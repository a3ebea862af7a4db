"""Reports a transaction's requests for pooled connections. No event precedes such a wait."""

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Any

from sqlalchemy.engine import Engine
from sqlalchemy.pool import QueuePool

from ..._core.transaction import Core
from ..._drivers.patches import find_library
from ..._rules.pools import Pool, borrowing, watch_holders
from .engines import find_resource
from .lease import pause


def read_pool_size(pool: Any) -> int | None:
    """Return the most connections that it opens, 0 if it has no limit, or None if that is unknown."""
    overflow = find_library("sqlalchemy").read_optional(pool, "_max_overflow")
    if not isinstance(pool, QueuePool) or overflow is None:
        return None
    return int(pool.size() + overflow) if overflow >= 0 else 0


def _describe(resource: str, pool: Any) -> Pool:
    return Pool(pool, resource, read_pool_size(pool) or None)


class Borrower:
    """A transaction, which keeps its branches' connections until its end."""

    def __init__(self, core: Core, engines: Mapping[str, Engine]) -> None:
        self._core, self._engines = core, engines
        self._held: list[Pool] = []

    def note_branch(self, resource: str, engine: Engine) -> None:
        self._held.append(_describe(resource, engine.pool))

    def is_calling(self) -> bool:
        """False in another task, which inherits `BORROWER` too, but whose wait does not hold the block up."""
        return self._core.is_calling()

    def borrow(self, engine: Engine, connect: Callable[[], Any]) -> Any:
        if (resource := find_resource(self._engines, engine)) is None:
            return connect()
        wanted = _describe(resource, pool := engine.pool)
        if self._held:
            with borrowing(self._core.gate, wanted, self._held):
                return connect()
        connection = connect()
        is_holder_waiting = watch_holders(wanted)
        if not (is_holder_waiting() and wanted.limit and pool.checkedout() >= wanted.limit):
            return connection
        connection.close()
        while is_holder_waiting():
            pause(self._core.runtime)
        return connect()


BORROWER: ContextVar[Borrower | None] = ContextVar("assent.borrower", default=None)  # of the innermost atomic()
