"""Commit one transaction across several databases: all of them or none.

`conn_a` and `conn_b` are your own connections, from psycopg 3 or psycopg2:

>>> with assent.Client() as client:
...     with client.transaction() as t:
...         t.enlist("bank_a", conn_a)
...         t.enlist("bank_b", conn_b)
...         _ = conn_a.execute("UPDATE accounts SET balance = balance - 10 WHERE id = 1")
...         _ = conn_b.execute("UPDATE accounts SET balance = balance + 10 WHERE id = 1")
>>> conn_b.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
(1010,)

For SQLAlchemy, see `assent.sqlalchemy`.
"""

from ._client import Client, Outcome
from ._lock import Lock
from ._rows import Parameter, Rows
from ._stats import Stats
from ._transaction import Transaction
from .errors import (Busy, CommittedWithError, Deadlock, Denied, Error, Hazard, Heuristic, InDoubt,
                     LibraryError, Locked, LockLost, NotFound, Refused, RolledBack, StatementError, Timeout,
                     TooBig, Unreachable, UsageError)

__version__ = "0.3.0"
__all__ = [
    "Client", "Lock", "Outcome", "Parameter", "Rows", "Stats", "Transaction",
    "Busy", "CommittedWithError", "Deadlock", "Denied", "Error", "Hazard", "Heuristic", "InDoubt",
    "LibraryError", "Locked", "LockLost", "NotFound", "Refused", "RolledBack", "StatementError", "Timeout",
    "TooBig", "Unreachable", "UsageError",
]
