"""Lets a test act at an exact step of a commit.

The server's state cannot show such a step: a branch is prepared there before the client has read its vote.
"""

import contextlib
import re

from assent._native.libtx import TX_QUERY, TX_SCRIPT, TX_WAIT, libtx
from banks import stopped

VOTE = rb"PREPARE TRANSACTION|XA PREPARE"
PHASE_TWO = rb"COMMIT PREPARED|^XA COMMIT"


class Meddler:
    """Sees the steps of the transactions that begin after it is made. Each action runs once."""

    def __init__(self, monkeypatch):
        self._due = []
        self._asked = []  # the SQL since the last action was planned
        self._step = libtx().txn_step
        monkeypatch.setattr(libtx(), "txn_step", self._watch)
        monkeypatch.setattr(libtx(), "txn_drive", self._watch)  # It would hide the steps.

    def _watch(self, pointer, request):
        kind = self._step(pointer, request)
        if kind in (TX_QUERY, TX_SCRIPT):
            self._asked.append(request.sql)
        for plan in [plan for plan in self._due if plan[0](kind)]:
            self._due.remove(plan)
            plan[1]()
        return kind

    def _plan(self, condition, action):
        self._asked.clear()
        self._due.append((condition, action))

    def _count(self, pattern):
        return sum(bool(re.search(pattern, sql)) for sql in self._asked)

    def before_the_votes(self, action):
        """The client has nothing more to ask the coordinator, except for the decision."""
        self._plan(lambda _: self._count(VOTE), action)

    def while_two_vote(self, action):
        """The client has sent both requests. A driver that does not block has not read the second vote."""
        self._plan(lambda kind: kind == TX_WAIT and self._count(VOTE) == 2, action)

    def after_postgresqls_vote(self, action):
        """The client has sent that request, and waits for a reply."""
        self._plan(lambda kind: kind == TX_WAIT and self._count(rb"PREPARE TRANSACTION"), action)

    def before_phase_two(self, action):
        """The client has read all votes and the decision, and has committed no branch yet."""
        self._plan(lambda _: self._count(PHASE_TWO), action)

    @contextlib.contextmanager
    def withholding_the_decision(self):
        """Stop the coordinator from the votes to the end of the block."""
        with contextlib.ExitStack() as outage:
            self.before_the_votes(lambda: outage.enter_context(stopped("COORDINATOR")))
            yield

    def is_done(self) -> bool:
        return not self._due

    def cancel(self) -> None:
        """Drop the actions that have not run."""
        self._due.clear()

    def check(self):
        assert self.is_done(), "the commit never reached the step"
