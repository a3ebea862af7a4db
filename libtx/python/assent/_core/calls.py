"""A request to a service that joins the transaction."""

import abc
from typing import Any, Protocol, Self

from .._native.libtx import TX_EPROTO, encode_foreign
from .._rules.causes import describe, is_transport_error
from ..errors import Error, Hazard, Heuristic

CONTEXT_HEADER = "Assent-Context"
VOTE_HEADER = "Assent-Vote"
GATEWAY_STATUSES = 502, 503, 504


class Caller(Protocol):
    """The transaction that makes a call."""

    calls_mutex: Any
    has_loose_work: bool
    is_open: bool
    losses: list[object]

    def check_open(self) -> None: ...

    def check_process(self) -> None: ...

    def is_inherited(self) -> bool: ...


class Call(abc.ABC):
    """One request to a service, from `Transaction.call()`. Send `context` along with the request."""

    context: str

    def __init__(self, core: Caller) -> None:
        self._core = core
        self._is_answered = False

    @abc.abstractmethod
    def _take_vote(self, vote: bytes) -> None:
        """See txn_accept()."""

    @abc.abstractmethod
    def _record_loss(self, why: bytes) -> None:
        """See tx_call_note_lost()."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        if exception is not None:
            self._note_lost(describe(exception), exception if is_transport_error(exception) else None)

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
                raise

    # For the hooks

    def _note_lost(self, why: str, evidence: object = None) -> None:
        """`evidence` is the exception or response that reports the loss to the program."""
        if self._core.is_inherited():
            return
        with self._core.calls_mutex:
            if self._core.is_open and not self._is_answered:
                self._record_loss(encode_foreign("the reason", why))
                if evidence is not None:
                    self._core.losses.append(evidence)

    def _take_response(self, response: object, status: int, vote: str | None) -> None:
        if not vote and status in GATEWAY_STATUSES:
            self._note_lost(f"the response has status {status} and no vote", response)
        else:
            self.accept(vote)
