"""Runs a fixed list of the gates in .ci/gates.toml, one after the other. Their output is in build/ci.

Without an argument it runs `make test`, `make test-long`, the memory checkers, the linters, the manual's
checks and each binding's main tests. A list passes only if all of it has run.
"""

import argparse
import contextlib
import json
import os
import signal
import sys
import time
from dataclasses import dataclass

import table
from execute import LOGS, Result, find_obstacle, run_gate
from table import Gate

PROGRESS = LOGS / "all.json"
# Remove these from the environment unless gates are named, because they select only some of the tests.
SELECTORS = ("ASSENT_TEST", "ASSENT_LEAVE_OUT", "PARTS", "PART", "ARGS", "PYTEST_ARGS", "STEPS", "LANGUAGES",
             "TARGET")


@dataclass
class Plan:
    gates: list[Gate]
    since: str | None = None  # the linters may leave out files that have not changed since this commit
    is_resumable: bool = False


def plan_list(name: str, since: str | None) -> Plan:
    return Plan([g for g in table.read_list(name) if not g.lints or table.has_changed(g.lints, since)], since)


def choose_plan(arguments: argparse.Namespace) -> Plan:
    """Raises LookupError for an unknown gate or commit."""
    if arguments.all:
        return Plan(table.read_gates(), is_resumable=True)
    if arguments.names:
        return Plan(table.select_gates(arguments.names))
    if arguments.changed is None:
        return plan_list("push", table.find_last_release())
    since = table.find_commit(arguments.changed or "HEAD^")
    if since is None and arguments.changed:
        raise LookupError(f'"{arguments.changed}" is not a commit')
    return plan_list("commit", since)


def make_plan() -> Plan:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("names", nargs="*", default=[], metavar="GATE", help="run only these; * is a wildcard")
    mode.add_argument("--changed", nargs="?", const="", metavar="COMMIT",
                      help="before a commit: run `make test`, and lint what has changed since this commit, "
                           "or else in HEAD and in uncommitted work")
    mode.add_argument("--all", action="store_true",
                      help="before a release: run everything. After a stop or a failure it keeps the passed "
                           "gates, unless a file has changed")
    parser.add_argument("--list", action="store_true", help="print the gates' names in order, and run nothing")
    arguments = parser.parse_args()

    try:
        plan = choose_plan(arguments)
    except LookupError as error:
        parser.error(str(error))
    if arguments.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly in front of `head`
        print(*(g.name for g in plan.gates), sep="\n")
        parser.exit()
    if not arguments.names:
        for name in SELECTORS:
            os.environ.pop(name, None)
    return plan


class Progress:
    """The results of --all until every gate has passed. They hold only for the same files."""

    def __init__(self) -> None:
        self.files = table.identify_files()
        self.results: dict[str, Result] = {}
        self.failures: dict[str, int] = {}  # how often a gate had failed before its latest run
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            saved = json.loads(PROGRESS.read_text(encoding="utf-8"))
            if saved["files"] == self.files:
                self.failures = dict(saved["failures"])
                self.results = {name: Result(**result) for name, result in saved["results"].items()}
                print(f"Keeping the passes of the last run. To start anew, remove {PROGRESS}.")
            else:
                print("Starting anew, because files have changed since the last run.")

    def has_passed(self, name: str) -> bool:
        return name in self.results and not self.results[name].failure

    def add(self, name: str, result: Result) -> None:
        if table.identify_files() != self.files:
            return
        if name in self.results:
            self.failures[name] = self.failures.get(name, 0) + 1
        self.results[name] = result
        PROGRESS.parent.mkdir(parents=True, exist_ok=True)
        PROGRESS.write_text(json.dumps(vars(self), default=vars), encoding="utf-8")


def describe(name: str, result: Result) -> str:
    verdict = f"FAILED: {result.failure}" if result.failure else "passed"
    return (f"{name:26} {result.passed + result.failed:5} tests {result.seconds:5.0f} s, "
            f"CPU {result.cpu_seconds:4.0f} s  {verdict}")


class Run:
    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.began = time.monotonic()
        self.progress = Progress() if plan.is_resumable else None
        self.results: dict[str, Result] = {}
        self.kept: list[str] = []

    def execute(self, gate: Gate) -> Result:
        if obstacle := find_obstacle(gate):
            return Result(obstacle, failed=1)
        print(f"{gate.name:26} {gate.command}")
        return run_gate(gate, gate.limit_minutes * 60, {
            "CFLAGS": "-g1",  # reports need only line numbers, which compile faster
            **os.environ,
            "WERROR": "-Werror",
            "SINCE": self.plan.since or "",
        })

    def execute_or_recall(self, gate: Gate) -> Result:
        if self.progress is None:
            return self.execute(gate)
        if self.progress.has_passed(gate.name):
            self.kept.append(gate.name)
            return self.progress.results[gate.name]
        self.progress.add(gate.name, result := self.execute(gate))
        return result

    def run_gates(self) -> None:
        for gate in self.plan.gates:
            self.results[gate.name] = self.execute_or_recall(gate)
            print(describe(gate.name, self.results[gate.name]))
        if self.progress is not None and not any(result.failure for result in self.results.values()):
            PROGRESS.unlink(missing_ok=True)

    def summarize(self) -> int:
        """Prints the summary, and returns the number of failed tests."""
        print(f"\nSummary after {(time.monotonic() - self.began) / 60:.1f} minutes")
        for name, result in self.results.items():
            print(describe(name, result))
        for name, result in self.results.items():
            if result.failed_tests:  # a CI service may keep only the end of the output
                print(f"failed in {name}:", result.failed_tests, sep="\n")
        if self.kept:
            print("kept from an earlier run:", *self.kept)
        for name, count in self.progress.failures.items() if self.progress else ():
            print(f"run again: {name}, after {count} failure{'s' * (count > 1)}")
        if not_run := [gate.name for gate in self.plan.gates if gate.name not in self.results]:
            print("not run (the run was stopped):", *not_run)
        failed = sum(result.failed for result in self.results.values())
        print(f"{sum(result.passed for result in self.results.values())} passed, {failed} failed")
        return failed


def main() -> int:
    run = Run(make_plan())
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    try:
        run.run_gates()
    except KeyboardInterrupt:
        run.summarize()
        print("The run was stopped.")
        return 130
    return int(run.summarize() != 0)


if __name__ == "__main__":
    sys.exit(main())
