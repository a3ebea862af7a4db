"""The session with the coordinators."""

import contextlib
import ctypes
import enum
import os
import re
import sys
import weakref
from collections.abc import Iterator, Mapping
from typing import Self

from ._handle import Handle
from ._libtx import TxClientOptions, call, encode, libtx
from ._lock import Lock, hold_lock
from ._snapshot import open_snapshot
from ._stats import Stats, read_stats
from ._transaction import Transaction
from .errors import UsageError

MAX_NAME_BYTES = 63
MAX_TIMEOUT_MS = 2**32 - 1


class Outcome(enum.Enum):
    """What the coordinators know of a transaction. FORGOTTEN does not mean ABORTED: check the data."""

    COMMITTED = 0
    ABORTED = 1
    PENDING = 2
    FORGOTTEN = 3


def _script_name() -> str | None:
    """libtx's default would call every program "python3"."""
    name = os.path.basename(sys.argv[0]) if sys.argv else ""
    return re.sub(r"[^A-Za-z0-9_.-]", "_", name)[:MAX_NAME_BYTES] if name[:1].isalnum() else None


def _text_option(name: str, value: str | os.PathLike[str] | None) -> bytes | None:
    if isinstance(value, os.PathLike):
        value = os.fspath(value)
    return None if value is None else encode(name, value)


def _timeout_option(name: str, value: int | None) -> int:
    if value is not None and not (isinstance(value, int) and 1 <= value <= MAX_TIMEOUT_MS):
        raise UsageError(f"{name} is {value!r}; pass whole milliseconds from 1 to {MAX_TIMEOUT_MS}")
    return value or 0


def _switch_option(name: str, value: bool | None, off: int) -> int:
    if value not in (None, True, False):  # "false" from a settings file must not switch encryption off
        raise UsageError(f"{name} is {value!r}; pass True or False")
    return 0 if value is None else 1 if value else off


class Client:
    """A session with the coordinators. Open one for each process, and share it among threads.

    The options and their defaults are those of `tx_client_options` in libtx(3). So without arguments, it reads
    ASSENT_COORDINATORS, ASSENT_IDENTITY and ASSENT_KEYS from the environment.

    >>> with assent.Client(application_name="shop", commit_timeout_ms=60_000) as client:
    ...     with client.transaction() as t:
    ...         t.execute("bank_a", "SELECT 1")
    [('1',)]
    """

    def __init__(
        self, coordinators: str | None = None, *, application_name: str | None = None,
        identity: str | os.PathLike[str] | None = None, keys: str | os.PathLike[str] | None = None,
        connect_timeout_ms: int | None = None, session_timeout_ms: int | None = None,
        transaction_timeout_ms: int | None = None, commit_timeout_ms: int | None = None,
        insecure: bool = False, parallel_commit: bool | None = None,
    ) -> None:
        self._handle = Handle(libtx().tx_client_close, "the client is closed")
        self._close = weakref.finalize(self, self._handle.close)
        call(libtx().tx_client_open_2, self._handle.pointer, TxClientOptions(
            _text_option("coordinators", coordinators),
            _text_option("application_name", application_name or _script_name()),
            _timeout_option("connect_timeout_ms", connect_timeout_ms),
            _timeout_option("session_timeout_ms", session_timeout_ms),
            _timeout_option("transaction_timeout_ms", transaction_timeout_ms),
            _timeout_option("commit_timeout_ms", commit_timeout_ms),
            _text_option("identity", identity),
            _text_option("keys", keys),
            _switch_option("insecure", insecure, off=0),
            _switch_option("parallel_commit", parallel_commit, off=-1)))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Refuse new transactions, and end the session as soon as the open ones are over."""
        self._close()

    def transaction(self, name: str | None = None, *, wait: bool = True) -> Transaction:
        """Return a transaction for a `with` block.

        `name` labels it for people, such as "checkout 4711". txadmin and the logs show its first 63 bytes.

        With `wait=False` the commit returns as soon as the outcome is certain, and agents commit the branches.
        So the changes may become visible a moment later.
        """
        return Transaction(self._handle, self, name, wait)

    @contextlib.contextmanager
    def snapshot(self, connections: Mapping[str, object]) -> Iterator[None]:
        """Let idle connections, by resource name, read their databases as of one moment in a `with` block.

        Commits pause while it opens, so the coordinators' setting snapshot_clients must name the client's key.
        The end of the block raises `StatementError` if a table that it has read was rewritten meanwhile.

        >>> with client.snapshot({"bank_a": conn_a, "bank_b": conn_b}):
        ...     sum(c.execute("SELECT sum(balance) FROM accounts").fetchone()[0] for c in (conn_a, conn_b))
        Decimal('200000')
        """
        with open_snapshot(self._handle, connections):
            yield

    @contextlib.contextmanager
    def lock(self, name: str, *, wait_ms: int | None, shared: bool = False) -> Iterator[Lock]:
        """Hold a named lock for a `with` block, which may span many transactions.

        Raises `Locked` if others still hold it after `wait_ms`. None has no limit, and Ctrl-C has to wait too.

        >>> with client.lock("interest", wait_ms=5000) as lock, client.transaction() as t:
        ...     t.require(lock)
        ...     t.execute("bank_a", "UPDATE accounts SET balance = balance * 1.01").affected
        100
        """
        with hold_lock(self._handle, name, shared, wait_ms) as lock:
            yield lock

    def outcome(self, transaction_id: str) -> Outcome:
        """Look up a transaction, typically after `InDoubt`. Another process may have begun it.

        >>> with client.transaction() as t:
        ...     client.outcome(t.id)
        <Outcome.PENDING: 2>
        """
        outcome = ctypes.c_int()
        with self._handle as pointer:
            call(libtx().tx_client_outcome, pointer, encode("the transaction's id", transaction_id), outcome)
        return Outcome(outcome.value)

    def stats(self) -> Stats:
        """Return the client's counters, for your own metrics. Sends no message.

        >>> with assent.Client() as client:
        ...     with client.transaction() as t:
        ...         t.enlist("bank_a", conn_a)
        ...     stats = client.stats()
        >>> stats.committed, stats.aborted, stats.latency[float("inf")]
        (1, 0, 1)
        """
        with self._handle as pointer:
            return read_stats(pointer)
