"""The base for drivers that offer only coroutines."""

import abc
import contextlib
import contextvars
import sys
from typing import TYPE_CHECKING, Any

from .._native.libtx import TxReply
from .link import Link, lost

if TYPE_CHECKING:
    import asyncio


class CoroutineLink(Link):
    """Resumes each request's coroutine as a task would. So branches work in parallel, without a task's cost."""

    is_async = True
    _future: "asyncio.Future[Any] | None" = None  # for which the request waits

    @abc.abstractmethod
    async def run(self, sql: str, is_script: bool) -> TxReply:
        """Execute a request. An exception counts as a lost connection."""

    @abc.abstractmethod
    def abort(self) -> None:
        """See `disconnect()`."""

    def send(self, sql: bytes, is_script: bool, wait_ms: int) -> TxReply | None:
        self._request, self._context = self.run(sql.decode(), is_script), contextvars.copy_context()
        return self._resume()

    def receive(self) -> TxReply | None:
        return self._resume() if self._future is None or self._future.done() else None

    def _resume(self) -> TxReply | None:
        asyncio = sys.modules["asyncio"]
        self._future = None
        try:
            future = self._context.run(self._request.send, None)
        except StopIteration as done:
            reply: TxReply = done.value
            return reply
        except (Exception, asyncio.CancelledError) as error:
            return lost(str(error) or repr(error))
        if future is None:  # from sleep(0)
            (future := asyncio.get_running_loop().create_future()).set_result(None)
        self.awaited = self._future = future
        return None

    def disconnect(self) -> None:
        try:
            self.abort()
        finally:
            if self._future is not None:
                # Raised if the event loop is closed, or if the coroutine ignores close().
                with contextlib.suppress(RuntimeError):
                    self._future.cancel()
                    self._resume()
                    self._context.run(self._request.close)
