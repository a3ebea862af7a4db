"""Commit one transaction across several databases: all of them or none.

`conn_a` and `conn_b` are your own connections, from any of the usual drivers:

>>> def add(conn, amount):
...     cursor = conn.execute("UPDATE accounts SET balance = balance + %s WHERE id = 1", [amount])
...     if cursor.rowcount != 1:
...         raise LookupError("no such account")
>>> with assent.Client() as client:
...     with client.transaction() as t:
...         t.enlist("bank_a", conn_a)
...         t.enlist("bank_b", conn_b)
...         add(conn_a, -10)
...         add(conn_b, 10)
>>> conn_b.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
(1010,)

See also `AsyncClient`, `assent.django`, `assent.sqlalchemy`, `assent.httpx`, `assent.requests` and
`assent.testing`.
"""

import sys

from ._core.ambient import outside
from ._core.async_client import AsyncClient, AsyncLock, AsyncTransaction
from ._core.backend import Outcome
from ._core.calls import Call
from ._core.client import Client, Lock, Transaction
from ._core.retry import retry
from ._integrations import libraries as _libraries  # noqa: F401
from ._native.rows import Parameter, Rows
from ._native.stats import Stats
from .errors import (Busy, CommittedWithError, Deadlock, Denied, Error, Hazard, Heuristic, InDoubt,
                     LibraryError, Locked, LockLost, NotFound, Refused, RolledBack, StatementError, Timeout,
                     TooBig, Unreachable, UsageError)

__version__ = "0.13.0"
__all__ = [
    "AsyncClient", "AsyncLock", "AsyncTransaction",
    "Call", "Client", "Lock", "Outcome", "Parameter", "Rows", "Stats", "Transaction", "outside", "retry",
    "Busy", "CommittedWithError", "Deadlock", "Denied", "Error", "Hazard", "Heuristic", "InDoubt",
    "LibraryError", "Locked", "LockLost", "NotFound", "Refused", "RolledBack", "StatementError", "Timeout",
    "TooBig", "Unreachable", "UsageError",
]

# Give these classes fixed module names, because pickles hold them and must load in every release.
Outcome.__module__, Rows.__module__, Stats.__module__ = (
    f"{__name__}._backend", f"{__name__}._rows", f"{__name__}._stats")
for _name in "backend", "client", "rows", "stats":
    sys.modules[f"{__name__}._{_name}"] = sys.modules[__name__]
