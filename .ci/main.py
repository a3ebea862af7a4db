"""Runs the gates of .ci/gates.toml, one after the other. Their output is in build/ci.

Without an argument it runs `make test`, the linters and the manual's checks. Then it runs the
other gates, those whose paths changed last first, as far as their limits fit into 50 minutes.
"""

import argparse
import dataclasses
import fnmatch
import json
import math
import os
import signal
import sys
import time
from dataclasses import dataclass, field

import table
from execute import LOGS, Result, find_obstacle, log_of, run_gate
from table import Gate, When

DEADLINE_MINUTES = 48  # the rest of the 50 is for installing Python and for ending a gate
CHANGED_MINUTES = 7  # --changed starts no gate after this, and a gate takes about five
RECENT_HOURS = 3
SHOWN_LINES = 200  # of a failed gate's output
PROGRESS = LOGS / "all.json"


@dataclass
class Plan:
    required: list[Gate]
    optional: list[Gate] = field(default_factory=list)  # run if there is time, and if the machine can
    since: str | None = None  # the linters may leave out files that have not changed since this commit
    deadline_minutes: float = math.inf
    last_start_minutes: float = math.inf
    second_tries: int = 0  # for each run of test programs
    is_resumable: bool = False


def plan_default(gates: list[Gate]) -> Plan:
    release = table.find_last_release()
    required = [g for g in gates if g.when is When.ALWAYS
                or (g.when is When.UNRELEASED and table.has_changed(g.pathspecs, release))]
    others = [g for g in gates if g not in required and g.when is not When.CHANGED]
    return Plan(required, table.latest_first(others), release, DEADLINE_MINUTES, second_tries=2)


def plan_changed(gates: list[Gate], since: str | None) -> Plan:
    changed = [g for g in gates if table.has_changed(g.pathspecs, since)]
    return Plan([], table.latest_first(changed), since, last_start_minutes=CHANGED_MINUTES)


def plan_all(gates: list[Gate]) -> Plan:
    return Plan([g for g in gates if g.when is not When.CHANGED], is_resumable=True)


def make_plan() -> Plan:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("names", nargs="*", default=[], metavar="GATE", help="run only these; * is a wildcard")
    mode.add_argument("--changed", nargs="?", const="", metavar="COMMIT",
                      help="for about ten minutes, run the gates whose paths have changed since this commit, "
                           f"or else in uncommitted work and in the last {RECENT_HOURS} hours of commits")
    mode.add_argument("--all", action="store_true",
                      help="run everything. After a stop or a failure, it goes on with the gates that have not "
                           f"passed or whose files have changed. Remove {PROGRESS} to start anew")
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
        print(*(g.name for g in plan.required + plan.optional), sep="\n")
        parser.exit()
    return plan


class Progress:
    """The gates that an unfinished run of --all has passed, by their fingerprints."""

    def __init__(self) -> None:
        self.results = json.loads(PROGRESS.read_text(encoding="utf-8")) if PROGRESS.exists() else {}

    def find(self, fingerprint: str) -> Result | None:
        return Result(**self.results[fingerprint]) if fingerprint in self.results else None

    def add(self, fingerprint: str, result: Result) -> None:
        self.results[fingerprint] = dataclasses.asdict(result)
        written = PROGRESS.with_suffix(".new")
        written.write_text(json.dumps(self.results), encoding="utf-8")
        written.replace(PROGRESS)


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
        return (self.minutes < self.plan.last_start_minutes
                and self.minutes + gate.limit_minutes <= self.plan.deadline_minutes)

    def execute(self, gate: Gate) -> Result:
        limit_minutes = min(gate.limit_minutes, self.plan.deadline_minutes - self.minutes)
        if limit_minutes <= 0:
            return Result("the gates before it have left no time", failed=1)
        print(f"{gate.name:26} {gate.command}")
        result = run_gate(gate, limit_minutes * 60, {
            "SINCE": self.plan.since or "",
            "ASSENT_AGAIN": str(self.plan.second_tries),
            "CFLAGS": os.environ.get("CFLAGS", "-g1"),  # reports need only line numbers, which compile faster
        })
        if result.failure:
            lines = log_of(gate).read_text(encoding="utf-8", errors="replace").splitlines()
            print(*lines[-SHOWN_LINES:], f"The whole output is in {log_of(gate)}.", sep="\n")
        return result

    def execute_or_recall(self, gate: Gate) -> Result:
        if self.progress is None:
            return self.execute(gate)
        fingerprint = table.fingerprint(gate)
        if earlier := self.progress.find(fingerprint):
            print(f"{gate.name:26} has passed earlier in this run, with the same files")
            return earlier
        result = self.execute(gate)
        if not result.failure:
            self.progress.add(fingerprint, result)
        return result

    def record(self, gate: Gate, result: Result) -> None:
        self.results[gate.name] = result
        del self.not_run[gate.name]
        print(describe(gate.name, result))

    def run_gates(self) -> None:
        for gate in self.plan.required:
            obstacle = find_obstacle(gate)
            self.record(gate, Result(obstacle, failed=1) if obstacle else self.execute_or_recall(gate))
        for gate in self.plan.optional:
            if reason := find_obstacle(gate) if self.has_time_for(gate) else "no time was left":
                self.not_run[gate.name] = reason
            else:
                self.record(gate, self.execute(gate))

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
    LOGS.mkdir(parents=True, exist_ok=True)
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    try:
        run.run_gates()
    except KeyboardInterrupt:
        run.summarize()
        return 130
    if run.summarize() != 0:
        return 1
    if run.plan.is_resumable:
        PROGRESS.unlink(missing_ok=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
