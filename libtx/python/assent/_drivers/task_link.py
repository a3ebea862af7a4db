"""The base for drivers that offer only coroutines."""

import abc
from typing import TYPE_CHECKING

from .._libtx import TxReply
from .link import Link, lost

if TYPE_CHECKING:
    import asyncio


class TaskLink(Link):
    """Runs each request in its own task, so branches work in parallel."""

    is_async = True
    _task: "asyncio.Task[TxReply] | None" = None

    @abc.abstractmethod
    async def run(self, sql: str, is_script: bool) -> TxReply:
        """Execute a request. An exception counts as a lost connection."""

    @abc.abstractmethod
    def abort(self) -> None:
        """See `disconnect()`."""

    def send(self, sql: bytes, is_script: bool, wait_ms: int) -> None:
        import asyncio  # It imports ssl, which gevent must patch first.
        self.awaited = self._task = asyncio.create_task(self._run_safely(sql.decode(), is_script))

    async def _run_safely(self, sql: str, is_script: bool) -> TxReply:
        try:
            return await self.run(sql, is_script)
        except Exception as error:
            return lost(str(error) or repr(error))

    def receive(self) -> TxReply | None:
        if self._task is None or not self._task.done():
            return None
        return lost("the request's task was cancelled") if self._task.cancelled() else self._task.result()

    def disconnect(self) -> None:
        try:
            self.abort()
        finally:
            if self._task is not None:
                self._task.cancel()
