"""integrations.py NAME KIND COMMAND… [-- NAME …] gives each integration the same four checks. See README.md."""

import fnmatch
import os
import sys

from adapter import Adapter, Broken, read_entries
from banks import Banks, wait_for

SELECTED = os.environ.get("ASSENT_TEST") or "*"
FAIL, MEET = ["fail"], ["meet"]


class Subject:
    """An integration's adapter."""

    def __init__(self, command, banks):
        self.banks = banks
        self.adapter = Adapter(command, banks, False, set())
        self.has_queue = self.adapter.start().get("jobs", False)

    def work(self, mark):
        """Return the steps that leave this mark in both databases, and in the queue."""
        jobs = [["job", mark]] if self.has_queue else []
        return [["save", "a", mark], *jobs, ["sql", "b", f"@write {mark}"], ["save", "b", f"{mark}+"]]

    def expect(self, program, marks, error=None):
        """Run the program. Raise unless exactly the work with these marks is left. Return what it has read."""
        outcome = self.adapter.run(program)
        seen = self.adapter.seen
        rows = sorted(row for mark in marks for row in (f"a:{mark}", f"b:{mark}", f"b:{mark}+"))
        assert outcome.message.partition(":")[0] == str(error), f"it has ended with {outcome.message}"
        assert outcome.rows == rows, f"it has the rows {outcome.rows}"
        if self.has_queue:
            self.adapter.run([["jobs"]])
            assert sorted(self.adapter.seen) == marks, f"it has the jobs {self.adapter.seen}"
        return seen


def rollback_leaves_nothing(subject):
    subject.expect([["transaction", [*subject.work("1"), FAIL]]], [], "program")


def commit_keeps_everything(subject):
    subject.expect([["transaction", [*subject.work("1"), *subject.work("2")]]], ["1", "2"])


def transactions_stay_apart(subject):
    def interleave(mark):
        return [each for step in subject.work(mark) for each in (step, MEET)]

    subject.expect([["apart", [[["try", [["transaction", [*interleave("1"), FAIL]]]]],
                               [["transaction", interleave("2")]],
                               [["try", [["transaction", [*interleave("3"), FAIL]]]]]]]], ["2"])


def connection_returns_clean(subject):
    describe = [["read", at, "@session"] for at in "ab"]
    before = subject.expect(describe, [])
    for end, marks in ([], ["1"]), ([FAIL], []), ([["sql", "a", "@duplicate"]], []):
        subject.expect([["try", [["transaction", subject.work("1") + end]]]], marks)
        assert subject.expect(describe, []) == before, "a session's state has changed"
        assert not (complaint := subject.adapter.check_pools()), complaint
    assert wait_for(lambda: not subject.banks.has_open_work()), "a transaction stays open or prepared"
    assert not (complaint := subject.adapter.finish()), complaint


CHECKS = rollback_leaves_nothing, commit_keeps_everything, transactions_stay_apart, connection_returns_clean


def check_integration(name, command, banks):
    """Return whether each selected check has passed."""
    checks = [check for check in CHECKS if fnmatch.fnmatch(f"{name}.{check.__name__}", SELECTED)]
    subject, results = checks and Subject(command, banks), []
    for check in checks:
        try:
            check(subject)
            results.append(True)
        except (AssertionError, Broken) as error:
            print(f"FAIL {name}.{check.__name__}: {error}", flush=True)
            results.append(False)
    print(f"{name}: {sum(results)} of {len(results)} checks passed", flush=True)
    return results


def check_kind(kind, entries):
    banks = Banks(kind, "ab")
    return [result for name, _, *command in entries for result in check_integration(name, command, banks)]


def main(*words):
    # Check one kind after the other, because their queues share one Redis server.
    results = [result for kind, entries in read_entries(words).items() for result in check_kind(kind, entries)]
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
