"""A transaction in libtx."""

import ctypes
import logging
from collections.abc import Callable, Mapping
from typing import Any

from ..._drivers.link import Link, Purpose
from ..._native.handle import Handle
from ..._native.libtx import (TXN_BEGUN, TXN_COMPLETED, TXN_CONTEXT_SIZE, TXN_DECISION_LOGGED, TXN_IDLE,
                              TXN_OPTIONAL, TX_EIO, TX_RESULT_COMMITTED, TxCause, TxError, TxnStatement, encode,
                              encode_foreign, libtx)
from ..._native.rows import Rows, read_rows
from ..._native.runtime import Runtime
from ..._rules.causes import Cause, read_cause
from ..._rules.savepoints import Wrote
from ...errors import Error, InDoubt, RolledBack, UsageError, from_code
from ..calls import Call
from ..holder import Holder
from ..transaction import Core
from .keeper import LibtxKeeper
from .lock import LibtxHolder
from .steps import Steps

TX_ENOMEM = -2

_log = logging.getLogger("assent")


def _read_cause(function: Any, pointer: ctypes.c_void_p) -> Cause:
    cause = TxCause()
    function(pointer, cause, ctypes.sizeof(cause))
    return Cause(cause.resource.decode(errors="replace") or None,
                 cause.sqlstate.decode(errors="replace") or None, cause.number or None,
                 bool(cause.is_temporary))


class LibtxCall(Call):
    def __init__(self, core: Core, transaction: ctypes.c_void_p, service: bytes | None) -> None:
        super().__init__(core, (service or b"").decode(errors="replace"))
        self._caller, self._transaction = core, transaction
        self._pointer, error = ctypes.c_void_p(), TxError()
        if libtx().txn_call(transaction, service, self._pointer, error):
            raise error.to_exception()
        self.context = str(libtx().tx_call_context(self._pointer), "ascii")

    def _take_vote(self, vote: bytes) -> None:
        error = TxError()
        if libtx().txn_accept(self._pointer, vote, error):
            raise _read_cause(libtx().tx_call_cause, self._pointer).mark(error.to_exception(self._caller._id))

    def _record_loss(self, why: bytes) -> None:
        libtx().tx_call_note_lost(self._pointer, why)

    def _record_failure(self, why: bytes, was_sent: bool) -> bool:
        was_forbidden = libtx().txn_is_retry_forbidden(self._transaction)
        libtx().tx_call_fail(self._pointer, why, was_sent)
        return not was_forbidden and bool(libtx().txn_is_retry_forbidden(self._transaction))


class LibtxCore(Core):
    def __init__(self, acquire_client: Callable[[], Handle], runtime: Runtime, name: str | None,
                 wait: bool, timeout_ms: int) -> None:
        super().__init__(runtime, name, wait, timeout_ms)
        self._acquire_client = acquire_client
        self._client: Handle | None = None
        self._libtx = libtx()
        self._steps = Steps(runtime, "txn")
        self._pointer = self._steps.pointer
        self._is_over = False  # libtx has ended every branch
        self._latest_error: tuple[str, Cause] | None = None
        # Keeps the arguments alive, because an operation runs until txn_free() even if its coroutine is closed.
        self._lent: object = None
        self._closing: object = None  # what txn_exec_at_commit() has borrowed

    async def _begin(self) -> None:
        self._client = self._acquire_client()
        if self.is_joined:
            await self._steps.run(self._libtx.txn_start_join, self._client.pointer, self.context, self.callers,
                                  self._pointer, interrupt=self._libtx.txn_interrupt)
        else:
            await self._steps.run(self._libtx.txn_start, self._client.pointer, self._pointer,
                                  interrupt=self._libtx.txn_interrupt, step=self._libtx.txn_step_after_start)
        if self._steps.result.code:
            self._read_vote()
            raise self._steps.result.to_exception()
        if warning := self._steps.result.msg:
            _log.warning("%s", warning.decode(errors="replace"))

    def _read_id(self) -> str:
        return str(self._libtx.txn_id(self._pointer), "ascii")

    def _read_vote(self) -> None:
        if self.is_joined and self._pointer:
            self._vote = str(self._libtx.txn_vote_text(self._pointer) or b"", "ascii")

    def _set_name(self, name: bytes) -> None:
        self._libtx.txn_set_name(self._pointer, name)  # libtx truncates a long name.

    def _explain_outage(self) -> str | None:
        text = self._client and self._libtx.tx_explain_timeout(self._client.pointer, self.expiry.timeout_ms)
        return str(text, "ascii") if text else None

    def interrupt(self) -> None:
        if self.is_open:
            self._libtx.txn_interrupt(self._pointer)

    # Work

    async def _enlist(self, resource: str, connection: object, is_managed: bool, is_begun: bool) -> None:
        def start(error: TxError) -> int:
            code: int = self._libtx.txn_enlist(self._pointer, encode("the resource", resource),
                                               link.tx_conn.address, link.flags, error)
            refusals.append(code)
            return code

        refusals: list[int] = []
        link = await self._steps.borrow(resource, connection, Purpose.MANAGED if is_managed else Purpose.OWN)
        if is_begun:
            link.flags = TXN_BEGUN | TXN_IDLE
        try:
            await self._run(start, accepted=TX_EIO if link.flags & TXN_OPTIONAL else 0)
            if self._steps.result.code:
                refusals.append(TX_EIO)
                raise link.lose_begin(self._steps.result.to_exception().text)
        finally:
            if any(refusals):
                await self._steps.give_back(link, is_clean=True)

    async def _execute(self, statements: Mapping[str, TxnStatement], last: bool,
                       must_ask: bool = False) -> dict[str, tuple[Rows, Wrote]]:
        try:
            self._libtx.txn_watch_writes(self._pointer, must_ask)
            array = (TxnStatement * len(statements))(*statements.values())
            await self._work(self._libtx.txn_exec_all_typed, self._libtx.txn_start_exec,
                             array, len(array), last)
            return {name: (read_rows(each.rows[0]), Wrote(self._libtx.txn_rows_wrote(each.rows[0])))
                    for name, each in statements.items()}
        finally:
            # Free the rows only after the end, because libtx may write them until then.
            if self._steps.is_done:
                for statement in statements.values():
                    self._libtx.txn_rows_free(statement.rows[0])

    def _leave_to_commit(self, statements: Mapping[str, TxnStatement]) -> bool:
        if self.is_joined or not self._steps.links:
            return False
        array = (TxnStatement * len(statements))(*statements.values())
        for statement in array:
            statement.rows = None
        self._closing = array, statements
        self._call(self._libtx.txn_exec_at_commit, array, len(array))
        return True

    def _export(self, resource: bytes) -> str:
        context = ctypes.create_string_buffer(TXN_CONTEXT_SIZE)
        self._call(self._libtx.txn_export, resource, context)
        return context.value.decode()

    def _open_call(self, service: bytes | None) -> Call:
        try:
            return LibtxCall(self, self._pointer, service)
        except RolledBack:
            # Reuse the failed operation's cause, because only its own thread may ask libtx for it.
            if self._latest_error:
                self.gate.note_failure(*self._latest_error)
                self._check_call()
            raise

    def _commit_last(self, resource: bytes) -> None:
        self._call(self._libtx.txn_commit_last, resource)

    async def _lock(self, name: bytes, shared: int, wait_ms: int) -> None:
        await self._work(self._libtx.txn_lock, self._libtx.txn_start_lock, name, shared, wait_ms)

    async def _require(self, holder: Holder) -> None:
        if not isinstance(holder, LibtxHolder):
            raise UsageError("the lock belongs to another client")
        pointer = holder.handle.acquire()
        try:
            await self._work(self._libtx.txn_require_lock, self._libtx.txn_start_require_lock, pointer)
        finally:
            await holder.handle.release(self.runtime)

    async def _work(self, blocking: Any, starting: Any, *arguments: object) -> None:
        """Call `blocking` in a plain thread, which saves the steps. In a task or greenlet, run `starting`."""
        def start(error: TxError) -> int:
            try:
                self._libtx.tx_set_owner(owner)
                code: int = starting(self._pointer, *arguments, error)
                return code
            finally:
                self._libtx.tx_set_owner(0)

        if owner := self.runtime.owner():
            self._lent = arguments
            await self._run(start)
        else:
            self._call(blocking, *arguments)

    def _call(self, function: Any, *arguments: object) -> None:
        error = TxError()
        if function(self._pointer, *arguments, error):
            raise self._explain(error)

    async def _run(self, start: Callable[[TxError], int], accepted: int = 0) -> None:
        """Raise the operation's error, unless its code is `accepted`."""
        try:
            await self._steps.run(start, interrupt=self._libtx.txn_interrupt)
        except BaseException as mishap:  # Forbid the commit, because the call may or may not have taken effect.
            self.gate.forbid_commit(f"rolled back, because a call was interrupted by {mishap!r}")
            raise
        if self._steps.result.code not in (0, accepted):
            raise self._explain(self._steps.result)

    def _explain(self, error: TxError) -> Error:
        # Give a UsageError no id: the transaction may go on, and reading its id changes how it commits.
        if error.code == UsageError.code:
            return error.to_exception()
        text = self._libtx.txn_message(self._pointer, error).decode(errors="replace")
        exception = _read_cause(self._libtx.txn_cause, self._pointer).mark(
            from_code(error.code, text, self._read_id()))
        self._latest_error = exception.text, read_cause(exception)
        for link in self._steps.links:
            if link.resource == exception.resource:
                self.suspects.note_error(link, exception)
        if isinstance(exception, InDoubt) and exception.transaction_id:
            exception.add_note("Do not run it again before client.outcome(error.transaction_id) has answered")
        return exception

    # The end

    def _list_links(self) -> list[Link]:
        return self._steps.links

    async def _conclude(self, commit: bool) -> None:
        if busy := await self._steps.seize_all(self.expiry.read_left_ms()):
            self.gate.forbid_commit(
                f"{busy[0]}: rolled back, because the connection was busy at the commit. Wait for other "
                "threads and tasks, and read or close every stream, inside the block")
        if self.has_loose_work:
            self._libtx.txn_forbid_retry(self._pointer)
        if commit and not self.gate.objection:
            for link in self._steps.links:
                if not link.tx_conn.is_watched and link.resource in self._list_written():
                    self._libtx.tx_conn_note_write(link.tx_conn.address)
                if link.resource in self.pool_sizes:
                    self._libtx.tx_conn_keep(link.tx_conn.address, self.pool_sizes[link.resource])
            if self.is_joined:
                return await self._run_end(True, self._libtx.txn_start_vote)
            return await self._run_end(True, self._libtx.txn_start_commit,
                                       TXN_COMPLETED if self.wait else TXN_DECISION_LOGGED)
        error = TxError()
        if self._libtx.txn_check(self._pointer, error):
            self._deadlock = self._explain(error)
        if self._abstains:
            self._hear_refusing_parts()
            self._libtx.txn_abstain(self._pointer)
        elif self.is_joined:
            self._refuse()
        await self._run_end(False, self._libtx.txn_start_rollback)

    def _refuse(self) -> None:
        why, (resource, sqlstate, number, retryable) = self._choose_grounds()
        cause = TxCause((resource or "").encode()[:TxCause.resource.size - 1],
                        (sqlstate or "").encode()[:TxCause.sqlstate.size - 1], number or 0, retryable)
        self._libtx.txn_refuse(self._pointer, encode_foreign("the reason", why), cause, ctypes.sizeof(cause))
        self._hear_refusing_parts()

    async def _run_end(self, commit: bool, start: Any, *arguments: object) -> None:
        self._steps.forget_result()
        try:
            await self._steps.run(start, self._pointer, *arguments, interrupt=self._libtx.txn_interrupt)
        finally:
            try:
                self._record_outcome(commit)
            except BaseException:  # Record it again, because a signal's handler has interrupted the first try.
                self._record_outcome(commit)
                raise

    def _record_outcome(self, commit: bool) -> None:
        result = self._steps.result
        self.has_loose_work |= bool(self._libtx.txn_is_retry_forbidden(self._pointer))
        if not self._steps.is_done:
            if commit and not self.is_joined:
                self.verdict = InDoubt("the commit was given up before its end", self._read_id())
            return
        if self._span:
            self._span.read_trace(self._pointer)
        code = result.code
        self._is_over = code not in (UsageError.code, TX_ENOMEM)
        if self.is_joined:
            self.is_prepared = commit and code == 0
            self._read_vote()
        else:
            self.is_committed = commit and self._libtx.tx_result_of(code) == TX_RESULT_COMMITTED
            self.is_completed = commit and code == 0 and self.wait
        if self.is_kept:
            self.backend.settled_servers.update(self.outbox.sent_servers)
        if code and self.is_committed:  # Only log it, because an exception would invite a second run.
            _log.warning("%s", result.to_exception(self._read_id()))
        elif code and code != UsageError.code:
            # UsageError means that an exception kept the operation from starting.
            self.verdict = self._explain(result)

    def _hand_over_kept(self) -> None:
        kept = [link for link in self._steps.links if self._libtx.tx_conn_is_kept(link.tx_conn.address)]
        if kept and self._client:
            client, self._client = self._client, None
            self.keeper = LibtxKeeper(self._steps.hand_over(kept), client, self.runtime)

    async def _free(self) -> None:
        try:
            if not self._is_over:
                self._steps.close_all()
            elif self.pool_sizes:
                self._hand_over_kept()
            free = self._libtx.txn_free_after_end if self._is_over else self._libtx.txn_free
            pointer, self._pointer.value = self._pointer.value, None
            free(pointer)
        finally:
            try:
                await self._steps.give_back_all(self.is_kept)
            finally:
                client, self._client = self._client, None
                if client:
                    await client.release(self.runtime)
