"""The `Transaction` of a block. It begins at its first use, so a block without work needs no coordinator."""

import contextlib
from typing import Any

from ..._core.client import Client, Transaction
from ..._native.runtime import run_now

NO_END = ("the transaction cannot be ended inside atomic(). Leave the block to commit. To roll back, raise an "
          "exception or call Django's set_rollback(True)")


class LazyTransaction(Transaction):
    def __init__(self, client: Client, name: str | None) -> None:
        self._client, self._name = client, name
        self._is_waiting = True
        self._renew()

    def _renew(self) -> None:
        plain = self._client.transaction(self._name)
        super().__init__(plain._core, plain._mutex)
        self._core.refusal = NO_END
        self._core.announce()

    def _exclusive(self) -> contextlib.AbstractContextManager[Any]:
        with super()._exclusive():
            if self._is_waiting:
                try:
                    run_now(self._core.enter())
                except BaseException:
                    mutex, failed = self._mutex, self._core
                    self._renew()  # for the next use
                    self._mutex, self._core.gate, self._core.outbox = mutex, failed.gate, failed.outbox
                    raise
                self._is_waiting = False
        return self._mutex

    def _end(self, commit: bool) -> None:
        if self._is_waiting:
            self._is_waiting = False
            run_now(self._core.end_unbegun(commit))
        else:
            super()._end(commit)
