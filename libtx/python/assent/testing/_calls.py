"""Calls between the testing clients of one process."""

import uuid
from typing import Any, Protocol

from .._core.calls import OPEN_CALLS, Call, Caller
from .._native.libtx import TX_EPROTO
from .._rules.causes import Cause
from ..errors import Error, Refused, RolledBack, from_code


def find_call(context: bytes) -> "StandInCall":
    if not isinstance(call := OPEN_CALLS.get(context.decode(errors="replace")), StandInCall):
        raise from_code(TX_EPROTO, "the text is not the context of a call that is open in this process. Pass "
                        "the `context` of a testing client's t.call()")
    return call


class StandInCaller(Caller, Protocol):
    def fail(self, error: Error) -> Error: ...

    def find_root(self) -> Any:
        """Return the transaction that decides."""


class StandInCall(Call):
    def __init__(self, caller: StandInCaller, service: str, voters: set[str]) -> None:
        """`voters` are the services whose last answer to this client had a vote."""
        super().__init__(caller, service)
        self._voters = voters
        self.caller = caller
        self.service = service
        self.context = f"testing-context-{uuid.uuid4().hex}"
        self.is_accepted = False
        self.has_work = False  # The service, or one below it, has written and voted yes.
        self.forbids_retry = False
        self._is_joined = False
        self._votes: dict[bytes, tuple[type[Error], str, Cause] | None] = {}  # None is a yes
        self._loss: str | None = None
        self._has_failed = False
        self._has_reached_stranger = False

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
            self._voters.discard(self.service)
            raise self.caller.fail(from_code(TX_EPROTO, f"{self.service}: the vote is missing, damaged, or "
                                             "answers another call. The service must join, and return t.vote"))
        self._voters.add(self.service)
        self.caller.has_loose_work |= self.forbids_retry
        if refusal := self._votes[vote]:
            kind, why, cause = refusal
            raise self.caller.fail(cause.mark(kind(f"{self.service} has refused: {why}")))
        self.is_accepted = True

    def _record_loss(self, why: bytes) -> None:
        self._loss = why.decode(errors="replace")

    def _record_failure(self, why: bytes, was_sent: bool) -> bool:
        if not self._has_failed:
            self._has_failed, self.is_accepted = True, False
            self._has_reached_stranger = was_sent and self.service not in self._voters
            self._record_loss(why)
        return self.may_have_committed_alone

    @property
    def may_have_committed_alone(self) -> bool:
        return self._has_reached_stranger and not self._is_joined

    def explain_missing_vote(self, transaction_id: str) -> Error:
        error = RolledBack(f"rolled back: the call to {self.service} has no accepted vote"
                           + (f": {self._loss}" if self._loss else ""), transaction_id)
        error.retryable = self._loss is not None
        return error
