"""The end of a joined transaction that keeps connections after its vote."""

from ..._native.handle import Handle
from ..._native.libtx import libtx
from ..._native.runtime import Runtime
from ..._rules.runs import sending_own_sql
from .steps import Steps


class LibtxKeeper:
    """Owns the `txn` and its links, and one use of the client."""

    def __init__(self, steps: Steps, client: Handle, runtime: Runtime) -> None:
        self.resources = {link.resource for link in steps.links}
        self._steps, self._client, self._runtime = steps, client, runtime

    async def finish(self) -> None:
        steps = self._steps
        with sending_own_sql():
            try:
                await steps.run(lambda _: 0)  # Start nothing, because the vote has started the operation.
            finally:
                if not steps.is_done:
                    steps.close_all()
                libtx().txn_free(steps.pointer)
                await steps.give_back_all(is_clean=True)
                await self._client.release(self._runtime)
