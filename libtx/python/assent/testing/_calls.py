"""Calls between the testing clients of one process."""

import uuid
import weakref
from typing import Any, Protocol

from .._core.calls import Call, Caller
from .._native.libtx import TX_EPROTO
from .._rules.causes import Cause
from ..errors import Error, Refused, RolledBack, from_code

_calls: "weakref.WeakValueDictionary[str, StandInCall]" = weakref.WeakValueDictionary()  # by context


def find_call(context: bytes) -> "StandInCall":
    if (call := _calls.get(context.decode(errors="replace"))) is None:
        raise from_code(TX_EPROTO, "the text is not the context of a call that is open in this process. Pass "
                        "the `context` of a testing client's t.call()")
    return call


class StandInCaller(Caller, Protocol):
    def fail(self, error: Error) -> Error: ...

    def find_root(self) -> Any:
        """Return the transaction that decides."""


class StandInCall(Call):
    def __init__(self, caller: StandInCaller, service: str) -> None:
        super().__init__(caller)
        self.caller = caller
        self.service = service
        self.context = f"testing-context-{uuid.uuid4().hex}"
        self.is_accepted = False
        self.forbids_retry = False
        self._is_joined = False
        self._votes: dict[bytes, tuple[type[Error], str, Cause] | None] = {}  # None is a yes
        self._loss: str | None = None
        _calls[self.context] = self

    def admit(self) -> None:
        with self.caller.calls_mutex:
            if not self.caller.is_open:
                raise Refused("the caller's transaction is over")
            if self._is_joined:
                raise Refused("the request is a duplicate: its context has been used already")
            self._is_joined = True

    def make_vote(self, refusal: tuple[type[Error], str, Cause] | None) -> str:
        vote = f"testing-vote-{uuid.uuid4().hex}"
        self._votes[vote.encode()] = refusal
        return vote

    def _take_vote(self, vote: bytes) -> None:
        if vote not in self._votes:
            raise self.caller.fail(from_code(TX_EPROTO, f"{self.service}: the vote is missing, damaged, or "
                                             "answers another call. The service must join, and return t.vote"))
        self.caller.has_loose_work |= self.forbids_retry
        if refusal := self._votes[vote]:
            kind, why, cause = refusal
            raise self.caller.fail(cause.mark(kind(f"{self.service} has refused: {why}")))
        self.is_accepted = True

    def _record_loss(self, why: bytes) -> None:
        self._loss = why.decode(errors="replace")

    def explain_missing_vote(self, transaction_id: str) -> Error:
        error = RolledBack(f"rolled back: the call to {self.service} has no accepted vote"
                           + (f": {self._loss}" if self._loss else ""), transaction_id)
        error.retryable = self._loss is not None
        return error
