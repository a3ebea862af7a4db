"""What libtx needs from a driver. See "Rules for bindings" in libtx_step.h."""

import abc
import ctypes
import enum
import functools
import gc
import types
import weakref
from contextlib import AbstractContextManager, nullcontext
from typing import Any, ClassVar, NoReturn

from .._native.libtx import TX_REPLY_ERROR, TX_REPLY_LOST, TX_REPLY_OK, TxReply, call, libtx
from .._native.runtime import Awaited, Runtime
from ..errors import UsageError

# The bounds of the wait for a cancel request or its statement. The lower one holds even after the transaction's
# timeout, because PgBouncer drops a cancel whose connection has closed.
LEAST_PATIENCE_MS = 5000
PATIENCE_MS = 30_000


class Purpose(enum.Enum):
    OWN = enum.auto()  # a branch on the program's own connection, whose commit() and rollback() must raise
    MANAGED = enum.auto()  # a branch on a framework's connection, which the framework's hooks may have used
    SNAPSHOT = enum.auto()  # libtx must get the connection idle, and begins its transaction


def limit_wait(wait_ms: float) -> int:
    return int(min(max(wait_ms, LEAST_PATIENCE_MS), PATIENCE_MS))


def _encode(text: str | bytes | None) -> bytes | None:
    if isinstance(text, str):
        return text.encode(errors="replace")
    # Refuse it, because ctypes would take a number for an address.
    if text is not None and not isinstance(text, bytes):
        raise TypeError(f"the driver has returned {type(text).__name__} in place of text")
    return text


def succeeded(value: str | bytes | None, warned: bool = False) -> TxReply:
    return TxReply(TX_REPLY_OK, warned, _encode(value))


def failed(text: str | bytes | None, sqlstate: str | bytes | None = None, number: int = 0) -> TxReply:
    """The server has answered with an error."""
    return TxReply(TX_REPLY_ERROR, False, _encode(text), _encode(sqlstate), number)


def lost(text: str | bytes | None) -> TxReply:
    """Return the reply for a request without an answer. The server may or may not have executed the SQL."""
    return TxReply(TX_REPLY_LOST, False, _encode(text))


class TxConn:
    """libtx's memory of one database session."""

    def __init__(self, kind: int, abilities: int, backend: int) -> None:
        self._arguments = kind, abilities, backend
        self.backend: int | None = backend  # None: the session is closed
        self.resource: str | None = None  # None unless the connection is lent
        self.is_watched: bool | None = None  # by tx_conn_watch_libpq(); None: not tried

    @functools.cached_property
    def address(self) -> int:
        """Made at the first use, because `assent.testing` uses links without libtx."""
        pointer = ctypes.c_void_p()
        call(libtx().tx_conn_new, pointer, *self._arguments, None)
        weakref.finalize(self, libtx().tx_conn_free, pointer).atexit = False
        return pointer.value or 0

    def take_events(self) -> int:
        return int(libtx().tx_conn_take_events(self.address)) if self.is_watched else 0


class Link(abc.ABC):
    """A connection from `enlist()` or `snapshot()` to the end of the block.

    The constructor refuses an unfit connection, changes nothing, and calls `find_tx_conn()`. `begin()` follows,
    then requests. At the end of the block come `seize()`, more requests, and `give_back()`.
    """

    kind: int  # A link may change `kind` and `abilities` before it calls find_tx_conn().
    abilities: int
    is_async: ClassVar[bool] = False
    _tx_conns: ClassVar["weakref.WeakKeyDictionary[Any, TxConn]"] = weakref.WeakKeyDictionary()

    driver_error: type[Exception]
    tx_conn: TxConn
    flags = 0  # for txn_enlist(); begin() sets them
    awaited: Awaited  # set when send() or receive() returns None
    driving: AbstractContextManager[Any] = nullcontext()  # held while libtx itself may use the connection
    is_reopened = False  # The vote has begun an empty transaction, for leave_early().
    has_strays = False  # give_back() has found that a statement ran after the branch's end

    def __init__(self, resource: str, connection: Any, purpose: Purpose, runtime: Runtime) -> None:
        self.resource = resource
        self.connection = connection
        self.purpose = purpose
        self.runtime = runtime

    def watch(self) -> None:
        """Let libtx see the connection's results, if the driver allows that. It precedes `begin()`."""

    def can_be_driven(self) -> bool:
        """True if libtx may now execute its requests on the watched connection itself."""
        return False

    @abc.abstractmethod
    async def begin(self) -> None:
        """Let the connection's own isolation level apply, and make its commit() and rollback() raise."""

    @abc.abstractmethod
    def send(self, sql: bytes, is_script: bool, wait_ms: int) -> TxReply | None:
        """Start a request. A driver that blocks returns the reply; after `wait_ms` that is of no more use."""

    def receive(self) -> TxReply | None:
        """Return the reply, or None if it is not there yet. Never blocks."""
        raise NotImplementedError

    def leave_early(self) -> None:
        """Clear `is_reopened`, and do a part of `give_back()` while libtx waits for others."""
        raise NotImplementedError

    def lose_begin(self, why: str) -> Exception:
        """With TXN_OPTIONAL: leave the connection as if the driver had lost its BEGIN, and return its error."""
        raise NotImplementedError

    @abc.abstractmethod
    async def seize(self, wait_ms: int) -> bool:
        """Make others wait until `give_back()`, if the driver can. False: it had to cancel a statement.

        A cancel gets `limit_wait(wait_ms)`.
        """

    @abc.abstractmethod
    async def give_back(self, is_clean: bool) -> None:
        """Undo `begin()` and `seize()`, however far they got, and even if the connection is closed.

        `is_clean`: libtx has undone no write. If this raises, the caller closes the link and calls it again.
        """

    @abc.abstractmethod
    def disconnect(self) -> None:
        """Close the connection without waiting, even in the middle of a request, or for the second time."""

    def cut(self) -> None:
        """Make the server roll back.

        A timer calls it between statements, from another thread if the driver blocks.
        """
        self.close()

    def find_blind_spot(self) -> str | None:
        """Name what may have ended the branch unseen, if the connection is lost and libtx cannot ask."""
        return None

    def has_reconnected(self) -> bool:
        """Return True if the session is a new one. libtx notices that in a branch, but not in a snapshot."""
        return False

    def close(self) -> None:
        self.tx_conn.backend = None
        try:
            self.disconnect()
        except self.driver_error:
            pass

    def find_tx_conn(self, session: object, backend: int) -> None:
        """Set `tx_conn` for `session`, which must live as long as the connection and must not be a proxy."""
        known = self._tx_conns.get(session)
        if known is not None and known.resource is not None:
            self.refuse(f"the connection is enlisted already, for {known.resource}")
        if known is None or known.backend != backend:
            known = self._tx_conns[session] = TxConn(self.kind, self.abilities, backend)
        self.tx_conn = known

    def refuse(self, why: str) -> NoReturn:
        raise UsageError(f"{self.resource}: {why}")


def unwrap(connection: Any, method: str) -> Any:
    """Return the connection behind a transparent proxy. `method` is one that a proxy has no reason to wrap."""
    return getattr(getattr(connection, method), "__self__", connection)


def find_bound(function: object) -> "weakref.WeakSet[object]":
    """Return the objects whose method the program has saved, so that it bypasses a wrapper. Scans the heap."""
    referrers = gc.get_referrers(function)
    return weakref.WeakSet(each.__self__ for each in referrers if isinstance(each, types.MethodType))
