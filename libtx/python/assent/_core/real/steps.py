"""The loop of libtx_step(3): it runs libtx's SQL on the program's connections."""

import contextlib
import ctypes
import logging
import threading
from collections.abc import Callable
from typing import Any

from ..._drivers import make_link
from ..._drivers.link import Link, Purpose, lost
from ..._native.libtx import TX_CLOSE, TX_DONE, TX_SCRIPT, TX_WAIT, TxReply, TxRequest, libtx
from ..._native.runtime import REREAD_MS, THREADS, Awaited, Runtime
from ..._native.system import POLLIN, read_clock_ms
from ...errors import UsageError

MAX_MISHAPS = 100  # exceptions in one operation; more mean that waiting itself is broken
REPLIES_FIRST_MS = 20  # how long a task waits for the databases alone, before it also listens to libtx

_log = logging.getLogger("assent")


class Steps:
    """Runs the operations of a `txn` or `tx_snapshot`, and borrows their connections."""

    def __init__(self, runtime: Runtime, prefix: str) -> None:
        library = libtx()
        self.pointer = ctypes.c_void_p()  # the owner has libtx fill it
        self._step, self._reply, self._fd = (
            (library.txn_step, library.txn_reply, library.txn_fd) if prefix == "txn" else
            (library.tx_snapshot_step, library.tx_snapshot_reply, library.tx_snapshot_fd))
        self._drive = library.txn_drive if prefix == "txn" and runtime is THREADS else None
        self._next = self._step  # stays the same for a whole operation
        self._driving = threading.RLock() if self._drive else Link.driving
        self._runtime = runtime
        self._links: dict[int, Link] = {}  # by the address of their tx_conn
        # The loop keeps its place in these fields, because an exception can arrive between any two lines.
        self._request = TxRequest()  # its action is 0 once it has been handled
        self._unanswered: dict[Link, int] = {}  # with the request's id
        self._at_work: tuple[Link, int] | None = None  # the link whose code is running
        self.result = self._request.result

    @property
    def is_done(self) -> bool:
        """True if `result` belongs to the last `run()`, even if that has raised."""
        return bool(self._request.action == TX_DONE)

    def forget_result(self) -> None:
        """Clear the last result, so that it cannot pass for that of a `run()` that fails to start."""
        self.result.code, self._request.action = UsageError.code, TX_DONE

    async def run(self, start: Callable[..., int], *arguments: object,
                  interrupt: Callable[[Any], None] | None = None, step: Any = None) -> None:
        """Start an operation with a function of libtx, and run it to its end.

        An exception, such as a cancellation or Ctrl-C, calls `interrupt` and is raised after that end.
        `step` replaces txn_step() and txn_drive() for this operation.
        """
        try:
            self._request.action = 0
            self._next = step or (self._drive if self._drive and self._can_drive() else self._step)
            if start(*arguments, self.result):
                self._request.action = TX_DONE
            await self._advance()
        except GeneratorExit:
            raise
        except BaseException as mishap:
            await self._finish_in_spite_of(mishap, interrupt)
            raise

    def _can_drive(self) -> bool:
        for link in self._links.values():
            if link.tx_conn.is_watched and not link.can_be_driven():
                return False
        return True

    async def _finish_in_spite_of(self, mishap: BaseException, interrupt: Callable[[Any], None] | None) -> None:
        failures = 0
        while self.pointer and failures < MAX_MISHAPS:
            try:
                if self._at_work:  # Report the request as lost, because the driver's state is unknown.
                    self._request.action = 0
                    self._answer(*self._at_work, lost(f"interrupted by {mishap!r}"))
                if self._request.action == TX_WAIT:  # Skip the wait, because the replies below may end it.
                    self._request.action = 0
                if interrupt:
                    interrupt(self.pointer)
                self._receive()  # Read the replies here, because anyio cancels every later wait too.
                return await self._advance()
            except GeneratorExit:
                raise
            except BaseException as another:
                failures += isinstance(another, Exception)

    async def _advance(self) -> None:
        request = self._request
        while True:
            with self._driving:
                action = request.action or self._next(self.pointer, request)
            if action == TX_DONE:
                return
            if action == TX_WAIT:
                request.action = 0
                if request.conn:
                    self._links[request.conn].is_reopened = True
                if not self._end_reopened():
                    await self._wait(request.wait_ms)
                continue
            link = self._links[request.conn]
            if action == TX_CLOSE:
                self._unanswered.pop(link, None)
                link.close()
                request.action = 0
            else:
                self._at_work = link, request.id
                request.action = 0
                self._answer(link, request.id, link.send(request.sql, action == TX_SCRIPT, request.wait_ms))

    def _end_reopened(self) -> bool:
        """End one empty transaction that a vote has reopened. Return True if there was one."""
        for link in self._links.values():
            if link.is_reopened:
                link.leave_early()
                return True
        return False

    async def _wait(self, wait_ms: int) -> None:
        # Wait for the replies alone at first, and add txn_fd() later. Each descriptor costs an event loop time,
        # and a reply usually comes first.
        if self._runtime.is_async and self._unanswered and wait_ms > REPLIES_FIRST_MS:
            if await self._wait_for_replies(REPLIES_FIRST_MS):
                return
            wait_ms -= REPLIES_FIRST_MS
        await self._wait_for_replies(wait_ms, (self._fd(self.pointer), POLLIN))

    async def _wait_for_replies(self, wait_ms: int, *others: Awaited) -> bool:
        """Wait for the databases or `others`. Return True if a reply has come."""
        awaited = [link.awaited for link in self._unanswered]
        await self._runtime.wait([*awaited, *others], min(wait_ms, REREAD_MS) if awaited else wait_ms)
        self._receive()
        return len(self._unanswered) < len(awaited)

    def _receive(self) -> None:
        for self._at_work in list(self._unanswered.items()):
            self._answer(*self._at_work, self._at_work[0].receive())

    def _answer(self, link: Link, request_id: int, reply: TxReply | None) -> None:
        if reply is None:
            self._unanswered[link] = request_id
        else:
            self._unanswered.pop(link, None)
            self._reply(self.pointer, request_id, reply, None)
        self._at_work = None

    # The connections

    async def borrow(self, resource: str, connection: object, purpose: Purpose) -> Link:
        """Get a connection ready for libtx. If that fails, it is as it was, or closed."""
        link = make_link(resource, connection, purpose, self._runtime)
        try:
            self._links[link.tx_conn.address] = link
            link.tx_conn.resource = resource
            link.driving = self._driving
            link.watch()
            await link.begin()
        except BaseException as failure:
            if not isinstance(failure, (UsageError, link.driver_error)):
                link.close()
            await self.give_back(link, is_clean=True)
            raise
        return link

    @property
    def links(self) -> list[Link]:
        return list(self._links.values())

    def hand_over(self, links: list[Link]) -> "Steps":
        """Return the steps that own the `txn` and these links from now on."""
        heir = Steps(self._runtime, "txn")
        heir.pointer.value, self.pointer.value = self.pointer.value, None
        for link in links:
            heir._links[link.tx_conn.address] = self._links.pop(link.tx_conn.address)
        return heir

    async def seize_all(self, wait_ms: int) -> list[str]:
        """Keep others from using the connections. Return the resources whose statements had to be cancelled."""
        until_ms = read_clock_ms() + wait_ms
        return [link.resource for link in self._links.values()
                if not await link.seize(until_ms - read_clock_ms())]

    def find_reconnected(self) -> list[str]:
        return [link.resource for link in self._links.values() if link.has_reconnected()]

    def close_all(self) -> None:
        for link in self._links.values():
            link.close()

    async def give_back(self, link: Link, is_clean: bool) -> None:
        """Return the connection to the program, or close it. Raise no error, which would hide the outcome."""
        try:
            del self._links[link.tx_conn.address]
            link.tx_conn.resource = None
            await link.give_back(is_clean)
        except BaseException as cause:
            self._links.pop(link.tx_conn.address, None)
            link.close()
            with contextlib.suppress(Exception):
                await link.give_back(is_clean)  # Release its lock and remove its guards.
            if not isinstance(cause, Exception):
                raise
            # Do not log a lost connection, because the outcome reports it if it matters.
            if not isinstance(cause, link.driver_error):
                _log.warning("%s: closed the connection, because its clean-up failed: %r", link.resource, cause)

    async def give_back_all(self, is_clean: bool) -> None:
        """Give back every connection, even if Ctrl-C interrupts one of them."""
        if self._links:
            try:
                await self.give_back(next(iter(self._links.values())), is_clean)
            finally:
                await self.give_back_all(is_clean)
