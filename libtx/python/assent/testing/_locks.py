"""Named locks within the process. All testing clients share the names, as the clients of one group do."""

import itertools
import math
import re
import threading
import time

from .._core.holder import RELEASED, Holder
from .._native.runtime import Runtime
from .._rules.facts import MAX_LOCK_NAME_BYTES
from ..errors import Deadlock, Locked, UsageError

POLL_MS = 5

_mutex = threading.RLock()  # never held during a wait
_tokens = itertools.count(1)
_holders: dict[bytes, dict["Owner", bool]] = {}  # True: shared
_waiters: dict[object, tuple["Owner", bytes, bool]] = {}  # by thread, greenlet or task


def check_label(what: str, label: bytes, max_bytes: int) -> None:
    if not 1 <= len(label) <= max_bytes or re.search("[\0-\x1f\x7f-\x9f\udc80-\udcff]",
                                                     label.decode(errors="surrogateescape")):
        raise UsageError(f"{what}: write 1 to {max_bytes} bytes of UTF-8 without control characters")


class Owner:
    """A transaction, or the block of `Client.lock()`."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._caller: object = None
        self._names: set[bytes] = set()
        self._users = 1

    def _find_rivals(self, name: bytes, is_shared: bool) -> list["Owner"]:
        return [owner for owner, shares in _holders.get(name, {}).items()
                if owner is not self and not (shares and is_shared)]

    def _waits_for_itself(self) -> bool:
        seen: set[object] = set()
        callers = [self._caller]
        while callers:
            if (caller := callers.pop()) in _waiters and caller not in seen:
                seen.add(caller)
                owner, name, is_shared = _waiters[caller]
                callers += [rival._caller for rival in owner._find_rivals(name, is_shared)]
                if self._caller in callers:
                    return True
        return False

    async def take(self, name: bytes, is_shared: bool, wait_ms: float, caller: object = None) -> int:
        """Return the token. A negative `wait_ms` has no limit."""
        check_label("the lock's name", name, MAX_LOCK_NAME_BYTES)
        deadline = math.inf if wait_ms < 0 else time.monotonic() + wait_ms / 1000
        self._caller = caller = self._runtime.current() if caller is None else caller
        try:
            while True:
                with _mutex:
                    _waiters.pop(caller, None)
                    if not self._find_rivals(name, is_shared):
                        holders = _holders.setdefault(name, {})
                        holders[self] = is_shared and holders.get(self, True)
                        self._names.add(name)
                        return next(_tokens)
                    if time.monotonic() >= deadline:
                        raise Locked(f'lock "{name.decode()}": somebody else holds it')
                    _waiters[caller] = self, name, is_shared
                    if self._waits_for_itself():
                        del _waiters[caller]  # at once, so that there is only one victim
                        raise Deadlock(f'lock "{name.decode()}": the wait could never end')
                await self._runtime.wait([], POLL_MS)
        finally:
            with _mutex:
                _waiters.pop(caller, None)

    def keep(self) -> None:
        """Keep the locks until one more `release()`."""
        with _mutex:
            self._users += 1

    def release(self) -> None:
        with _mutex:
            self._users -= 1
            while self._names and not self._users:
                del _holders[name := self._names.pop()][self]
                if not _holders[name]:
                    del _holders[name]


class StandInHolder(Holder):
    def __init__(self, client: object, runtime: Runtime) -> None:
        self.client = client
        self.owner = Owner(runtime)
        self._is_released = False

    def check_held(self) -> None:
        if self._is_released:
            raise UsageError(RELEASED)

    async def acquire(self, name: bytes, shared: int, wait_ms: int, caller: object = None) -> None:
        self.token = await self.owner.take(name, bool(shared), wait_ms, caller)

    async def watch_briefly(self, runtime: Runtime, wait_ms: int) -> None:
        self.check_held()
        await runtime.wait([], wait_ms)

    async def release(self, runtime: Runtime) -> None:
        self._is_released = True
        self.owner.release()
