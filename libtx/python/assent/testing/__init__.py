"""Clients for your own tests. They need no daemon, key or network, and their commits are not atomic.

>>> import assent.testing
>>> client = assent.testing.Client()
>>> client.fail_next_commit(assent.RolledBack)
>>> with client.transaction() as t:  # doctest: +ELLIPSIS
...     t.enlist("bank_a", conn_a)
...     _ = conn_a.execute("UPDATE accounts SET balance = 0")
Traceback (most recent call last):
assent.errors.RolledBack: ...
"""

import sys
import traceback
from typing import Any

from .._core import async_client as _async_client, client as _client
from .._core.backend import Backend
from .._core.base import BaseClient
from .._native.libtx import TxClientOptions
from ..errors import Deadlock, Error, InDoubt, RolledBack, UsageError
from ._backend import StandIn
from ._core import Failure

__all__ = ["AsyncClient", "Client"]

_RUNNERS = {"_pytest.config", "_pytest.main", "_pytest.runner", "unittest.main", "unittest.loader",
            "unittest.suite", "unittest.case", "django.test.runner", "django.core.management.commands.test"}


def _is_test_run() -> bool:
    """True if a test runner is on some thread's stack.

    An import is not enough: production code has those too.
    """
    callers = {frame.f_globals.get("__name__")
               for top in sys._current_frames().values() for frame, _ in traceback.walk_stack(top)}
    # Recognize `manage.py test` by its command, because it reads the settings before it loads the runner.
    return bool(callers & _RUNNERS) or ("django.core.management" in callers and sys.argv[1:2] == ["test"])


class _TestingClient(BaseClient):
    def __init__(self, coordinators: str | None = None, *, join: bool = False,
                 unsafe_outside_tests: bool = False, **options: Any) -> None:
        """Takes the real client's options too.

        With `join=True`, a transaction is a savepoint in the one that the test has begun on each connection.
        So nothing is committed, and the test's rollback undoes everything.
        """
        if unsafe_outside_tests is not True and not _is_test_run():
            raise UsageError("assent.testing does not commit atomically, and neither pytest nor unittest runs "
                             "in this process. Use assent.Client. If this process does belong to a test, pass "
                             "unsafe_outside_tests=True")
        if join not in (True, False):
            raise UsageError(f"join is {join!r}; pass True or False")
        self._join = join
        super().__init__(coordinators, **options)

    def _make_backend(self, options: TxClientOptions) -> Backend:
        self._stand_in = StandIn(options, self._join)
        return self._stand_in

    @property
    def redis_commands(self) -> list[tuple[str, str, list[bytes]]]:
        """The resource, name and arguments of each committed Redis command. A test may clear the list."""
        return self._stand_in.ledger.redis_commands

    def fail_next_commit(self, error: type[Error], *, times: int = 1, retryable: bool = False,
                         committed: bool = False) -> None:
        """Make the next commits raise `RolledBack`, `Deadlock` or `InDoubt`. Further calls queue up.

        `retryable` is for `RolledBack`. `committed` is for `InDoubt`: it chooses what happens to the data,
        and what `outcome()` answers.
        """
        if error not in (RolledBack, Deadlock, InDoubt):
            raise UsageError(f"error is {error!r}; pass the class assent.RolledBack, Deadlock or InDoubt")
        if not isinstance(times, int) or times < 1:
            raise UsageError(f"times is {times!r}; pass a whole number from 1 up")
        if retryable and error is InDoubt:
            raise UsageError("InDoubt is never retryable; leave out `retryable`")
        if committed and error is not InDoubt:
            raise UsageError(f"{error.__name__} is never committed; leave out `committed`")
        self._stand_in.ledger.plan(Failure(error, bool(retryable) or error is Deadlock, bool(committed)), times)

    def clear_failures(self) -> None:
        """Forget the failures that no commit has used. Call it between tests that share the client."""
        self._stand_in.ledger.clear_failures()


class Client(_TestingClient, _client.Client):
    """An `assent.Client` that commits one connection after the other, and also takes those of sqlite3."""


class AsyncClient(_TestingClient, _async_client.AsyncClient):
    """An `assent.AsyncClient` that commits one connection after the other."""
