"""Keeps aliases with psycopg's pool from waiting for each other.

Django's own blocks connect in a fixed order, but ours connect at the first use. So each pool keeps its last
connection for a thread that has those of the earlier aliases, and can therefore finish.
"""

import contextlib
import weakref
from collections.abc import Iterator
from typing import Any

from django.db import connections

from ..._core.transaction import Core
from ..._rules.pools import Pool, borrowing
from .settings import find_resource

# By alias: the wrappers that have connected ahead of an earlier alias, and whether they still wait for that.
_ahead: dict[str, dict["weakref.ref[Any]", bool]] = {}


def _find_pool(wrapper: Any) -> Pool | None:
    if wrapper.vendor != "postgresql" or not wrapper.settings_dict["OPTIONS"].get("pool"):
        return None
    pool = getattr(wrapper, "pool", None)
    return None if pool is None else Pool(pool, find_resource(wrapper.alias), pool.max_size)


def _is_connected(wrapper: Any) -> bool:
    """Look without reading the attribute `connection`, which would count as a first use."""
    database = getattr(wrapper, "assent_database", None)
    return (database.found_connection if database else vars(wrapper).get("connection")) is not None


def _count_ahead(ahead: dict["weakref.ref[Any]", bool]) -> int:
    count = 0
    for reference, is_waiting in ahead.copy().items():
        if (wrapper := reference()) is None:
            ahead.pop(reference, None)
        else:
            count += is_waiting or _is_connected(wrapper)
    return count


def _list_skipped(core: Core, resource: str) -> list[Any]:
    """Return the block's earlier databases that have a pool, and no connection yet."""
    unused = {wrapper.assent_database.resource: wrapper.assent_database
              for wrapper in connections.all(initialized_only=True)
              if hasattr(wrapper, "assent_database") and _find_pool(wrapper) and not _is_connected(wrapper)}
    order = core.gate.order.resources
    return [unused[each] for each in order[:order.index(resource)] if each in unused]


@contextlib.contextmanager
def connecting(core: Core, wrapper: Any) -> Iterator[None]:
    """Surround an alias's first use."""
    if _is_connected(wrapper) or (pool := _find_pool(wrapper)) is None:
        yield
        return
    ahead, key = _ahead.setdefault(wrapper.alias, {}), weakref.ref(wrapper)
    skipped = _list_skipped(core, pool.resource)
    try:
        ahead[key] = True
        if not skipped or _count_ahead(ahead) >= (pool.limit or 0):
            del ahead[key]
            for database in skipped:
                database.activate()
        held = [_find_pool(each) for each in connections.all(initialized_only=True) if _is_connected(each)]
        with borrowing(core.gate, pool, list(filter(None, held))):
            yield
    finally:
        if key in ahead:
            ahead[key] = False
