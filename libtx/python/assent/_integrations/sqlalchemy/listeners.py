"""Runs a pool's listeners for each further user of a branch, because they may choose its tenant."""

from collections.abc import Callable
from typing import Any

from ..._drivers.patches import find_library
from .branch import Branch
from .lease import Lease

# These methods would end the branch, or fail inside it.
_SKIPPED = "autocommit", "ping", "set_autocommit", "set_isolation_level", "set_session"


class _Connection:
    """What a listener gets. It keeps assigned attributes to itself, because many switch `autocommit` on."""

    def __init__(self, lease: Lease) -> None:
        self._lease = lease

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._lease, name)
        return (lambda *_, **__: None) if name in _SKIPPED and callable(value) else value


def _call(listener: Callable[..., object], conn: _Connection, branch: Branch,
          arguments: tuple[Any, ...]) -> None:
    try:
        listener(conn, *arguments)
    except TypeError:  # A driver's functions, such as register_type(), accept only its own connection.
        listener(branch.conn, *arguments)


def repeat_checkout(pool: Any, lease_pool: Any, branch: Branch, pooled: Any) -> None:
    """Report a `checkin` first, because listeners that count connections expect the two to alternate."""
    if branch.invalidated or all(each in lease_pool.dispatch.checkout for each in pool.dispatch.checkout):
        return
    record = find_library("sqlalchemy").read(branch.connection, "_connection_record")
    conn = _Connection(lease := pooled.dbapi_connection)
    lease.is_in_listener = True
    try:
        for event, arguments in ("checkin", (record,)), ("checkout", (record, pooled)):
            for listener in getattr(pool.dispatch, event):
                if listener not in getattr(lease_pool.dispatch, event):  # That pool runs those of all pools.
                    _call(listener, conn, branch, arguments)
        if "autocommit" in vars(conn):
            lease.commit()
    except BaseException:
        pooled.close()
        raise
    finally:
        lease.is_in_listener = False
