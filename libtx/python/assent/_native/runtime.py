"""How the package waits: it blocks a thread, or switches to another greenlet or task.

The logic exists once, as coroutines that suspend only in a `Runtime` or an asynchronous driver. The synchronous
API runs them with `run_now()`, because for it they never suspend.
"""

import abc
import contextlib
import contextvars
import functools
import itertools
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypeAlias, TypeVar, cast

from ..errors import LibraryError
from .libtx import libtx
from .system import POLLIN, close_socket, find_unpatched, open_socket_pair, poll, shut_down_socket

if TYPE_CHECKING:  # Do not import asyncio at run time: it imports ssl, which gevent must patch first.
    import asyncio

T = TypeVar("T")
# A descriptor with its events for poll(), or the future of an asynchronous driver.
Awaited: TypeAlias = "tuple[int, int] | asyncio.Future[Any]"

INTERRUPT_EVERY_MS = 50
IDLE_WAIT_MS = 60_000
# The longest wait for a link before its next receive(). Some versions of libpq leave a part of a large TLS
# record unread, and the empty socket does not announce it.
REREAD_MS = 100


def run_now(work: Coroutine[Any, Any, T]) -> T:
    try:
        work.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    raise AssertionError("a synchronous call was suspended")


def start_thread(function: Callable[..., None], *arguments: object) -> None:
    """Start a real thread, even if gevent has patched the process."""
    find_unpatched("_thread", "start_new_thread")(function, arguments)


class Runtime(abc.ABC):
    is_async = False

    @abc.abstractmethod
    async def wait(self, awaited: Sequence[Awaited], timeout_ms: int) -> None:
        """Return when one of these is ready or the time is over. It may return earlier."""

    @abc.abstractmethod
    async def call(self, function: Callable[[], T], interrupt: Callable[[int], None] | None = None,
                   caller: object = None) -> T:
        """Call a function that blocks. Even if the caller is cancelled, this waits for the function's end.

        `interrupt` makes that end come sooner. It gets the caller's `owner()`, and is called repeatedly.
        `caller` is the greenlet or task that owns the function's locks, if not the running one.
        """

    async def call_detached(self, function: Callable[[], T]) -> T:
        """Like `call()`, but a cancelled caller need not wait. So the function must clean up after itself."""
        return await self.call(function)

    def call_later(self, wait_ms: int, action: Callable[[], None]) -> Callable[[], object] | None:
        """Set a timer in the event loop, and return a function that cancels it. None: there is no loop."""
        return None

    @abc.abstractmethod
    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Run it in a new thread, greenlet or task, with a copy of the caller's context variables."""

    @abc.abstractmethod
    def current(self) -> object:
        """Return the running thread, greenlet or task."""

    @abc.abstractmethod
    def owner(self) -> int:
        """Return the caller's number for tx_set_owner(). 0: it has a thread to itself, so it may block."""


class BlockingRuntime(Runtime):
    @abc.abstractmethod
    def make_mutex(self) -> contextlib.AbstractContextManager[Any]:
        """Return a re-entrant lock."""


class Threads(BlockingRuntime):
    async def wait(self, awaited: Sequence[Awaited], timeout_ms: int) -> None:
        poll(cast("Sequence[tuple[int, int]]", awaited), timeout_ms)

    async def call(self, function: Callable[[], T], interrupt: Callable[[int], None] | None = None,
                   caller: object = None) -> T:
        return function()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        try:  # Let the exit wait for the thread, because it may have to close the client.
            threading.Thread(target=contextvars.copy_context().run, args=(run_now, work), daemon=False).start()
        except RuntimeError:  # The system has refused another thread, or the interpreter is ending.
            run_now(work)

    def current(self) -> object:
        return threading.current_thread()

    def owner(self) -> int:
        return 0

    def make_mutex(self) -> contextlib.AbstractContextManager[Any]:
        return threading.RLock()


class Operation(Generic[T]):
    """Runs a call in a thread of its own.

    In a pool, waits for a lock could starve the call that releases it.
    """

    is_done = False
    _failure: BaseException | None = None
    _value: T

    def __init__(self, function: Callable[[], T], owner: int) -> None:
        # Give the thread its own end of a socket pair, so that either side may close first.
        with contextlib.ExitStack() as undo:
            ours, theirs = open_socket_pair()
            undo.callback(close_socket, ours)
            undo.callback(close_socket, theirs)
            start_thread(self._work, function, owner, theirs)
            undo.pop_all()
        self.awaited = ours, POLLIN

    def _work(self, function: Callable[[], T], owner: int, end: int) -> None:
        try:
            with contextlib.suppress(LibraryError):  # assent.testing works without libtx
                libtx().tx_set_owner(owner)
            self._value = function()
        except BaseException as failure:
            self._failure = failure
        self.is_done = True
        shut_down_socket(end)  # Wake the waiter. Closing alone does not if a forked child has a copy.
        close_socket(end)

    def result(self) -> T:
        if self._failure:
            raise self._failure
        return self._value

    def close(self) -> None:
        close_socket(self.awaited[0])


class Cooperative(Runtime):
    """Runs blocking calls in other threads, because greenlets or tasks share this one."""

    _owners: "weakref.WeakKeyDictionary[Any, int]" = weakref.WeakKeyDictionary()
    _numbers = itertools.count(1)

    def owner(self) -> int:
        return self._find_number(self.current())

    def _find_number(self, caller: object) -> int:
        return self._owners.setdefault(caller, next(self._numbers))

    async def call(self, function: Callable[[], T], interrupt: Callable[[int], None] | None = None,
                   caller: object = None) -> T:
        cancel: BaseException | None = None
        owner = self.owner() if caller is None else self._find_number(caller)
        with contextlib.closing(Operation(function, owner)) as operation:
            while not operation.is_done:
                if cancel and interrupt:
                    interrupt(owner)
                try:
                    await self.wait([operation.awaited], INTERRUPT_EVERY_MS if cancel else IDLE_WAIT_MS)
                except GeneratorExit:
                    raise
                except BaseException as exception:
                    cancel = cancel or exception
        if cancel:
            raise cancel
        return operation.result()

    async def call_detached(self, function: Callable[[], T]) -> T:
        with contextlib.closing(Operation(function, self.owner())) as operation:
            while not operation.is_done:
                await self.wait([operation.awaited], IDLE_WAIT_MS)
        return operation.result()


class Greenlets(Cooperative, BlockingRuntime):
    def __init__(self) -> None:
        import gevent.lock
        import gevent.select
        self._gevent = gevent

    async def wait(self, awaited: Sequence[Awaited], timeout_ms: int) -> None:
        poller = self._gevent.select.poll()
        for each in awaited:
            assert isinstance(each, tuple)
            poller.register(*each)
        poller.poll(timeout_ms)

    def call_later(self, wait_ms: int, action: Callable[[], None]) -> Callable[[], object]:
        timer = self._gevent.get_hub().loop.timer(wait_ms / 1000, ref=False)
        timer.start(self._gevent.spawn, action)
        return lambda: timer.close()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self._gevent.spawn(contextvars.copy_context().run, run_now, work)

    def current(self) -> object:
        return self._gevent.getcurrent()

    def make_mutex(self) -> contextlib.AbstractContextManager[Any]:
        mutex: contextlib.AbstractContextManager[Any] = self._gevent.lock.RLock()
        return mutex


THREADS = Threads()
_greenlets = functools.cache(Greenlets)


def find_runtime() -> BlockingRuntime:
    """Return a synchronous caller's runtime. Check each time, because a server may apply gevent late."""
    if gevent := sys.modules.get("gevent"):
        monkey = sys.modules.get("gevent.monkey")
        if (monkey and monkey.is_module_patched("socket")) or isinstance(gevent.getcurrent(), gevent.Greenlet):
            return _greenlets()
    return THREADS
