"""asyncpg: a connection, or a pool's proxy for one."""

import contextlib
import functools
import struct
import sys
import weakref
from collections.abc import AsyncIterator
from typing import Any, ClassVar

from .._libtx import TX_POSTGRESQL, TXN_ADOPT, TXN_BEGUN, TxReply
from .._runtime import Runtime
from .link import Purpose, failed, succeeded, unwrap
from .task_link import TaskLink

PATIENCE_SECONDS = 30  # for a cancelled statement, and for the link's own BEGIN and ROLLBACK

# PostgreSQL's manual, "COPY", "Binary Format": the signature, the flags, and the length of an extension.
COPY_HEADER = struct.Struct("!11sii")
COPY_ROW = struct.Struct("!hi")  # the number of values, and the length of the first one


class _Session:
    """Stands for a database session. The connection keeps it alive, as one of its termination listeners."""

    last_link: "weakref.ref[AsyncpgLink] | None" = None

    def __call__(self, connection: object) -> None:
        pass


@functools.cache
def _checks_timeout_last() -> bool:
    major, minor, *_ = sys.modules["asyncpg"].__version__.split(".")
    return (int(major), int(minor)) < (0, 32)


def _read_first_value(copy: bytes) -> bytes | None:
    row = copy[COPY_HEADER.size + COPY_HEADER.unpack_from(copy)[2]:]
    if len(row) < COPY_ROW.size or (length := COPY_ROW.unpack_from(row)[1]) < 0:
        return None
    return row[COPY_ROW.size:][:length]


class AsyncpgLink(TaskLink):
    """asyncpg allows savepoints and cursors only inside its own `Transaction`, so the link holds one open.

    The link never looks behind a pool's proxy. A proxy that was released refuses every call, which protects the
    connection's next user.
    """

    kind = TX_POSTGRESQL
    abilities = 0  # Scripts return no rows, and asyncpg does not promise to report a warning before the result.

    # By the connection's settings: every proxy returns the same object, but that allows no weak reference.
    _sessions: ClassVar["weakref.WeakValueDictionary[Any, _Session]"] = weakref.WeakValueDictionary()
    _transaction: Any = None
    _has_left = False

    def __init__(self, resource: str, connection: Any, purpose: Purpose, runtime: Runtime) -> None:
        super().__init__(resource, conn := unwrap(connection, "get_server_pid"), purpose, runtime)
        self.driver_error = sys.modules["asyncpg"].InterfaceError
        self._server_error = sys.modules["asyncpg"].PostgresError
        if self.is_gone():
            self.refuse("the connection is closed, or was released to its pool")
        self._find_session()
        if conn.is_in_transaction():
            if purpose is not Purpose.MANAGED:
                self.refuse("the connection is in a transaction; end that first. Inside Assent's block, its "
                            "transaction() makes a savepoint")
            self.flags = TXN_ADOPT

    def _find_session(self) -> None:
        conn = self.connection
        if (session := self._sessions.get(conn.get_settings())) is None:
            session = self._sessions[conn.get_settings()] = _Session()
            conn.add_termination_listener(session)
        last = session.last_link() if session.last_link else None
        if last and last.tx_conn.resource is not None and last.is_gone():
            self._tx_conns.pop(session, None)  # It was released too early, and its block is still open.
        self.find_tx_conn(session, conn.get_server_pid())
        session.last_link = weakref.ref(self)

    def is_gone(self) -> bool:
        try:
            return bool(self.connection.is_closed())
        except self.driver_error:
            return True

    @contextlib.asynccontextmanager
    async def _closing_on_failure(self) -> AsyncIterator[None]:
        """libtx reports the loss at its next request, if it matters."""
        import asyncio
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                yield
        except Exception:
            self.close()

    async def _is_busy(self) -> bool:
        """asyncpg waits for a cancelled statement, and then refuses a new one if another is running."""
        try:
            if _checks_timeout_last():
                await self._fetch("SELECT ''", timeout=0)  # sends nothing
            else:
                await self.connection.execute("SHOW transaction_isolation")  # takes no snapshot
        except self.driver_error:
            return not self.is_gone()
        except (TimeoutError, self._server_error):  # A failed transaction refuses every statement.
            pass
        return False

    async def begin(self) -> None:
        is_busy = False
        async with self._closing_on_failure():
            is_busy = await self._is_busy()  # A start() that fails would spoil the connection.
            if not is_busy and self.flags != TXN_ADOPT:
                self.flags = TXN_BEGUN
                transaction = self.connection.transaction()
                await transaction.start()
                self._transaction = transaction
                if self.purpose is Purpose.SNAPSHOT:
                    await self.connection.execute("ROLLBACK")  # asyncpg's Transaction does not notice this
        if is_busy:
            self.flags = 0
            self.refuse("the connection is busy with another task's statement")

    async def run(self, sql: str, is_script: bool) -> TxReply:
        try:
            if not is_script:
                return succeeded(await self._fetch(sql))
            await self.connection.execute(sql)
            return succeeded(None)
        except self._server_error as error:
            if not error.severity:  # asyncpg has made it up, for a lost connection
                raise
            return failed(error.message, error.sqlstate)

    async def _fetch(self, query: str, timeout: float | None = None) -> bytes | None:
        """Unlike fetchval(), COPY takes one round trip, prepares nothing, and ignores the user's codecs."""
        async def collect(chunk: bytes) -> None:
            chunks.append(bytes(chunk))

        chunks: list[bytes] = []
        await self.connection.copy_from_query(query, output=collect, format="binary", timeout=timeout)
        return _read_first_value(b"".join(chunks))

    async def seize(self) -> bool:
        is_free = True
        # A lost connection keeps its last status, but a terminated one has none.
        with contextlib.suppress(self.driver_error, AttributeError):
            self._has_left = self._transaction is not None and not self.connection.is_in_transaction()
        async with self._closing_on_failure():
            if await self._is_busy():
                is_free = False
                await self.connection.close()  # the only way to cancel another task's statement
        return is_free

    async def give_back(self, is_clean: bool) -> None:
        """A `Transaction` ends only by sending COMMIT or ROLLBACK, and without BEGIN the server logs a warning.

        So a framework gets its connection back in an empty transaction, which it ends itself.
        """
        if self.is_gone() or (self._transaction is None and self.flags != TXN_ADOPT):
            return
        async with self._closing_on_failure():
            if not self.connection.is_in_transaction():
                await self.connection.execute("BEGIN")
            if self._transaction is not None:
                await self._transaction.rollback()

    def find_blind_spot(self) -> str | None:
        return "a method that was saved before enlist()" if self._has_left and self.is_gone() else None

    def cut(self) -> None:
        if self.connection.is_in_transaction():  # Otherwise libtx must ask how the branch ended.
            self.close()

    def abort(self) -> None:
        self.connection.terminate()
