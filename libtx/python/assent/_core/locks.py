"""`Client.lock()` inside a transaction, which keeps the lock until its end."""

import math

from .._native.runtime import Runtime
from .._native.system import read_clock_ms
from .._rules.gate import Gate
from .._rules.locks import Kept, User
from ..errors import Locked, UsageError
from .ambient import find_joined, list_cores, refuse_other_copy
from .backend import Backend
from .holder import RELEASED, Holder
from .transaction import Core

POLL_MS = 5


def make_holder(backend: Backend, runtime: Runtime) -> Holder:
    if find_joined():
        raise UsageError("client.lock() cannot be used in a joined transaction, because it would release the "
                         "lock before the caller commits. Lock a row, or take the lock in the caller")
    refuse_other_copy("client.lock()", "transaction", "joined")
    cores = [core for core in list_cores() if not core.gate.locks.is_closed]
    return _Borrower(backend, runtime, cores) if cores else backend.make_holder(runtime)


class _Borrower(Holder):
    """One block's use of a lock that a transaction keeps."""

    _kept: Kept[Holder] | None = None
    _own: Holder | None = None  # Set until the transaction takes the lock over, or if it has ended before that.
    _is_released = False

    def __init__(self, backend: Backend, runtime: Runtime, cores: list[Core]) -> None:
        self._backend, self._runtime, self._cores = backend, runtime, cores

    async def acquire(self, name: bytes, shared: int, wait_ms: int, caller: object = None) -> None:
        key, label = (self._backend, name), name.decode(errors="replace")
        core = next((each for each in self._cores if key in each.gate.locks), self._cores[0])
        self._locks, self._user = core.gate.locks, User(self._runtime.current(), bool(shared))
        awaited = [each for each in self._cores if each.is_open
                   and each.gate.locks.check_own(key, label, self._user, each.find_caller(), wait_ms != 0)]
        # Wait no longer than the transaction's timeout, because deadlock detection cannot see every cycle here.
        deadline_ms = read_clock_ms() + min(math.inf if wait_ms < 0 else wait_ms, core.expiry.read_left_ms())
        while not self._locks.is_closed:
            self._kept = self._locks.enter(key, label, self._user, may_wait=wait_ms != 0)
            if self._kept:
                break
            if read_clock_ms() >= deadline_ms:
                raise Locked(f'lock "{label}": another block of this transaction holds it, or waits for it')
            await self._runtime.wait([], POLL_MS)
        if self._kept and not shared and (weaker := self._locks.give_up_shared(key)):
            await weaker.release(self._runtime)
        if not (self._kept and self._kept.holder):
            # Wait under the transaction's name only if no other request does, because a cancellation ends all
            # waits under that name.
            is_only_request = self._kept and self._locks.count_requests() == 1
            if is_only_request and core.runtime is self._runtime and core not in awaited:
                caller = core.find_caller()
            self._own = self._backend.make_holder(self._runtime)
            await self._own.acquire(name, shared, int(max(deadline_ms - read_clock_ms(), 0)), caller)
            if self._kept:
                self._kept.holder, self._own = self._own, None
        self.token = self._find_base().token

    def _find_base(self) -> Holder:
        if self._is_released or (base := self._kept.holder if self._kept else self._own) is None:
            raise UsageError(RELEASED)
        return base

    def lend_to(self, gate: Gate) -> Holder:
        base = self._find_base()
        if self._kept and gate.locks is not self._locks:
            self._kept.is_required_elsewhere = True
        return base

    async def watch_briefly(self, runtime: Runtime, wait_ms: int) -> None:
        await self._find_base().watch_briefly(runtime, wait_ms)

    async def release(self, runtime: Runtime) -> None:
        self._is_released = True
        due = self._locks.leave(self._kept, self._user) if self._kept else None
        if holder := due or self._own:
            await holder.release(runtime)
