"""Runs a program again and again, and cancels or cuts each of its requests in turn. See README.md."""

import itertools
from typing import Any

from adapter import Adapter
from banks import Banks
from plain import Outcome
from relay import Fault, Relay
from steps import REMOTE
from wire import MariaDB, PostgreSQL

FAULTS = {
    "lost_request": Fault(drops_request=True),
    "lost_answer": Fault(drops_answer=True),
    "cancel": Fault(cancels=True),
    "cancel_and_lost_answer": Fault(cancels=True, drops_answer=True),
}
SINGLE_FAULTS = "lost_request", "lost_answer", "cancel"
ATTEMPTS = 6


def make_program(steps: list[Any]) -> list[Any]:
    return [["retry", ATTEMPTS, [["transaction", steps]]]]


def judge(outcome: Outcome, calm: Outcome, fault: Fault, may_have_committed: bool) -> str | None:
    """Return a complaint or None. `calm` is the outcome without the fault."""
    if outcome.rows not in ([], calm.rows):
        return "it has committed a part, or too much"
    if outcome.is_unknown:
        return None if may_have_committed else "it reports an unknown outcome, although nothing could commit"
    if outcome.rows != ([] if outcome.has_failed else calm.rows) or calm.has_failed > outcome.has_failed:
        return "it reports the wrong outcome"
    if outcome.has_failed > calm.has_failed and (fault.drops_request or fault.drops_answer):
        return "it has not got past a lost connection"
    return None


class Sweeper:
    """An adapter with a real client, whose connections lead through relays."""

    def __init__(self, command: list[str], banks: Banks) -> None:
        wire = PostgreSQL() if banks.is_postgresql else MariaDB()
        self._relays = {at: Relay(port, wire) for at, port in banks.ports.items() if at != REMOTE}
        self.adapter = Adapter(command, banks, False, set())
        self.adapter.ports = {at: relay.port for at, relay in self._relays.items()}
        self.fault_count = 0

    def sweep(self, steps: list[Any], at: str, fault: Fault, is_cold: bool = False) -> str | None:
        """Return the complaints. `is_cold`: the pool's connections are dead, so that the retry opens one."""
        program, relay, complaints = make_program(steps), self._relays[at], []
        calm = self.adapter.run(program)
        for skipped in itertools.count():
            if is_cold:
                relay.cut_all()
            relay.arm(fault, skipped)
            outcome = self.adapter.run(program, awaits_agents=True)
            hit, passed = relay.hit, relay.passed
            relay.arm(None)
            has_written = any("marks" in text or "put(" in text for text in passed)
            complaint = judge(outcome, calm, fault, has_written)
            if not complaint and hit is not None:
                complaint = self._check_next_users(program, calm)
            if complaint:
                complaints.append(f"\n    at {skipped + 1}, {hit!r}: {complaint}: {outcome.describe()}")
            if hit is None:
                break
            self.fault_count += 1
        return "".join(complaints) if skipped else "the relay has seen no request"

    def _check_next_users(self, program: list[Any], calm: Outcome) -> str | None:
        """Also gives the next fault a connection that libtx knows."""
        if complaint := self.adapter.check_pools():
            return complaint
        again = self.adapter.run(program)
        if (again.rows, again.has_failed) != (calm.rows, calm.has_failed):
            return f"the next transaction has {again.describe()}"
        return None

    def check_dead_connection(self, first_step: list[Any]) -> str | None:
        program = make_program([first_step, ["sql", "a", "@write last"]])
        calm = self.adapter.run(program)
        self._relays["a"].cut_all()
        outcome = self.adapter.run(program)
        self.fault_count += 1
        return f"it has {outcome.describe()}" if outcome.has_failed or outcome.rows != calm.rows else None

    def finish(self) -> str | None:
        complaint = self.adapter.finish()
        for relay in self._relays.values():
            relay.close()
        return complaint
