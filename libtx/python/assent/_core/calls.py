"""A request to a service that joins the transaction."""

import abc
import weakref
from typing import Any, Protocol, Self

from .._native.libtx import TX_EPROTO, encode_foreign
from .._rules.causes import Cause, describe, is_transport_error, read_cause
from .._rules.gate import Gate
from ..errors import Error, Hazard, Heuristic

CONTEXT_HEADER = "Assent-Context"
VOTE_HEADER = "Assent-Vote"
GATEWAY_STATUSES = 502, 503, 504

OPEN_CALLS: "weakref.WeakValueDictionary[str, Call]" = weakref.WeakValueDictionary()  # by context


class Caller(Protocol):
    """The transaction that makes a call."""

    calls_mutex: Any
    gate: Gate
    has_loose_work: bool
    is_open: bool
    losses: list[object]
    silent_service: str | None

    def check_open(self) -> None: ...

    def check_process(self) -> None: ...

    def is_inherited(self) -> bool: ...


class Call(abc.ABC):
    """One request to a service, from `Transaction.call()`. Send `context` along with the request."""

    context: str

    def __init__(self, core: Caller, service: str) -> None:
        self._core, self._service = core, service
        self._is_answered = False

    @abc.abstractmethod
    def _take_vote(self, vote: bytes) -> None:
        """See txn_accept()."""

    @abc.abstractmethod
    def _record_loss(self, why: bytes) -> None:
        """See tx_call_note_lost()."""

    @abc.abstractmethod
    def _record_failure(self, why: bytes, was_sent: bool) -> bool:
        """See tx_call_fail().

        Return True if the failure forbids a retry. The rollback lifts that if it finds that the service joined.
        """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        if exception is None or self._core.is_inherited():
            return
        with self._core.calls_mutex:
            if self._is_awaiting_vote():
                self._record_loss(encode_foreign("the reason", describe(exception)))
                if is_transport_error(exception):
                    self._core.losses.append(exception)

    def accept(self, vote: str | None) -> None:
        """Take the vote from the service's response, or None if it has none.

        A refusal raises `RolledBack` or `Deadlock`, with the service's cause and `retryable`. After any
        exception the transaction cannot commit.
        """
        text = b"" if vote is None else encode_foreign("the vote", vote)
        self._core.check_process()
        with self._core.calls_mutex:
            self._core.check_open()
            self._is_answered = True
            try:
                self._take_vote(text)
            except Error as error:
                self._core.has_loose_work |= error.code in (TX_EPROTO, Heuristic.code, Hazard.code)
                self._core.gate.note_failure(error.text, read_cause(error))
                raise

    # For the hooks

    def _is_awaiting_vote(self) -> bool:
        return self._core.is_open and not self._is_answered

    def _fail(self, why: str, evidence: object = None, was_sent: bool = True) -> None:
        """Fail a call that got no complete response.

        `evidence` is the exception or response that came instead.
        """
        if (core := self._core).is_inherited():
            return
        with core.calls_mutex:
            if not core.is_open:
                return
            self._is_answered = True
            if self._record_failure(encode_foreign("the reason", why), was_sent):
                core.silent_service = self._service
            core.gate.note_failure(f"service {self._service}: {why}", Cause(retryable=True))
            if evidence is not None:
                core.losses.append(evidence)

    def _fail_for(self, exception: BaseException, was_sent: bool = True) -> None:
        """Fail the call. A cancellation counts as a lost request, because a timeout may have caused it."""
        is_loss = is_transport_error(exception) or not isinstance(exception, Exception)
        self._fail(describe(exception), exception if is_loss else None, was_sent)

    def _take_response(self, response: object, status: int, vote: str | None) -> None:
        if not vote and status in GATEWAY_STATUSES:
            self._fail(f"the response has status {status} and no vote", response)
        else:
            self.accept(vote)
