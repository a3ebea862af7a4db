"""Runs the gates of .ci/gates.toml, one after the other. Their output is in build/ci.

Without an argument it runs `make test`, `make test-long`, the linters and the manual's checks.
Other gates follow while their limits fit into 50 minutes. Those with the most recent changes
come first.
"""

import argparse
import contextlib
import fnmatch
import json
import math
import os
import signal
import sys
import time
from dataclasses import dataclass, field

import table
from execute import LOGS, Result, find_obstacle, run_gate
from table import Gate, When

DEADLINE_MINUTES = 48  # the rest of the 50 is for installing Python and for ending a gate
CHANGED_MINUTES = 12  # --changed starts a gate if its usual time, half of its limit, ends by then
RECENT_HOURS = 3
PROGRESS = LOGS / "all.json"
# Remove these from the environment unless gates are named, because they select only some of the tests.
SELECTORS = "ASSENT_TEST", "PARTS", "PART", "ARGS", "PYTEST_ARGS", "STEPS", "LANGUAGES", "TARGET"


@dataclass
class Plan:
    required: list[Gate]
    optional: list[Gate] = field(default_factory=list)  # run if there is time, and if the machine can
    since: str | None = None  # the linters may leave out files that have not changed since this commit
    deadline_minutes: float = math.inf  # ends any gate
    aim_minutes: float = math.inf  # only keeps a gate from starting
    second_tries: int = 0  # for each run of test programs
    is_resumable: bool = False


def plan_default(gates: list[Gate]) -> Plan:
    release = table.find_last_release()
    if release is None:
        print("The history lacks the last release, so every file counts as changed.", file=sys.stderr)
    required = [g for g in gates if g.when is When.ALWAYS
                or (g.when is When.UNRELEASED and table.has_changed(g.pathspecs, release))]
    others = [g for g in gates if g not in required and g.when is not When.CHANGED]
    optional = table.latest_first(others, interleave=True)
    return Plan(required, optional, release, DEADLINE_MINUTES, second_tries=2)


def plan_changed(gates: list[Gate], since: str | None) -> Plan:
    if since is None:
        print("The history lacks an earlier commit, so every file counts as changed.", file=sys.stderr)
    changed = table.latest_first((g for g in gates if table.has_changed(g.pathspecs, since)), interleave=False)
    if not changed:
        print("No file that a gate checks has changed.", file=sys.stderr)
    linters_first = sorted(changed, key=lambda g: not g.name.startswith("lint"))
    return Plan([], linters_first, since, aim_minutes=CHANGED_MINUTES)


def plan_all(gates: list[Gate]) -> Plan:
    return Plan([g for g in gates if g.when is not When.CHANGED], is_resumable=True)


def make_plan() -> Plan:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("names", nargs="*", default=[], metavar="GATE", help="run only these; * is a wildcard")
    mode.add_argument("--changed", nargs="?", const="", metavar="COMMIT",
                      help="for about ten minutes, run the gates whose paths have changed since this commit, "
                           f"or else in uncommitted work, in HEAD and in the {RECENT_HOURS} hours before it")
    mode.add_argument("--all", action="store_true",
                      help="run everything. After a stop it goes on with the remaining gates, unless a file "
                           "has changed")
    parser.add_argument("--list", action="store_true", help="print the gates' names in order, and run nothing")
    arguments = parser.parse_args()

    gates = table.read_gates()
    if arguments.all:
        plan = plan_all(gates)
    elif arguments.changed:
        commit = table.find_commit(arguments.changed)
        plan = plan_changed(gates, commit or parser.error(f'"{arguments.changed}" is not a commit'))
    elif arguments.changed is not None:
        plan = plan_changed(gates, table.find_commit_before(RECENT_HOURS))
    elif arguments.names:
        named = []
        for pattern in arguments.names:
            matches = [g for g in gates if fnmatch.fnmatchcase(g.name, pattern)]
            named += matches or parser.error(
                f'no gate has the name "{pattern}". The gates are: {" ".join(g.name for g in gates)}')
        plan = Plan(list(dict.fromkeys(named)))
    else:
        plan = plan_default(gates)
    if arguments.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly in front of `head`
        print(*(g.name for g in plan.required + plan.optional), sep="\n")
        parser.exit()
    if not arguments.names:
        for name in SELECTORS:
            os.environ.pop(name, None)
    return plan


class Progress:
    """The results of an unfinished run of --all. They hold only for the same files."""

    def __init__(self) -> None:
        self.files = table.identify_files()
        self.results: dict[str, Result] = {}
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            saved = json.loads(PROGRESS.read_text(encoding="utf-8"))
            if saved["files"] == self.files:
                self.results = {name: Result(**result) for name, result in saved["results"].items()}
                print(f"Going on with the stopped run. To start anew, remove {PROGRESS}.")
            else:
                print("Starting anew, because files have changed since the stopped run.")

    def add(self, name: str, result: Result) -> None:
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
        self.not_run = {gate.name: "the run was stopped" for gate in plan.required + plan.optional}

    @property
    def minutes(self) -> float:
        return (time.monotonic() - self.began) / 60

    def has_time_for(self, gate: Gate) -> bool:
        return (self.minutes + gate.limit_minutes <= self.plan.deadline_minutes
                and self.minutes + gate.limit_minutes / 2 <= self.plan.aim_minutes)

    def execute(self, gate: Gate) -> Result:
        limit_minutes = min(gate.limit_minutes, self.plan.deadline_minutes - self.minutes)
        if limit_minutes <= 0:
            return Result("the gates before it have left no time", failed=1)
        print(f"{gate.name:26} {gate.command}")
        return run_gate(gate, limit_minutes * 60, {
            "CFLAGS": "-g1",  # reports need only line numbers, which compile faster
            **os.environ,
            "WERROR": "-Werror",
            "SINCE": self.plan.since or "",
            "ASSENT_AGAIN": str(self.plan.second_tries),
        })

    def execute_or_recall(self, gate: Gate) -> Result:
        if self.progress is None:
            return self.execute(gate)
        if gate.name not in self.progress.results:
            self.progress.add(gate.name, self.execute(gate))
        return self.progress.results[gate.name]

    def record(self, gate: Gate, result: Result) -> None:
        self.results[gate.name] = result
        del self.not_run[gate.name]
        print(describe(gate.name, result))

    def run_gates(self) -> None:
        for gate in self.plan.required:
            obstacle = find_obstacle(gate)
            self.record(gate, Result(obstacle, failed=1) if obstacle else self.execute_or_recall(gate))
        for gate in self.plan.optional:
            if not self.has_time_for(gate):
                self.not_run[gate.name] = "no time was left"
            elif obstacle := find_obstacle(gate):
                self.not_run[gate.name] = obstacle
            else:
                self.record(gate, self.execute(gate))
        if self.progress is not None:
            PROGRESS.unlink(missing_ok=True)

    def summarize(self) -> int:
        """Prints the summary, and returns the number of failed tests."""
        print(f"\nSummary after {self.minutes:.1f} minutes")
        for name, result in self.results.items():
            print(describe(name, result))
        for reason in dict.fromkeys(self.not_run.values()):
            print(f"not run ({reason}):", *(name for name, why in self.not_run.items() if why == reason))
        for name, result in self.results.items():
            for line in result.second_tries:
                print(f"second try in {name}: {line}")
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
