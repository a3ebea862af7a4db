"""Runs a fixed list of the gates in .ci/gates.toml, in its order. Their output is in build/ci.

Without an argument it runs `make test`, `make test-long`, the memory checkers, the linters, the manual's
checks and each binding's main tests. A list passes only if all of it has passed. A gate keeps its
pass while its inputs are unchanged, so the same command goes on after a stop or a failure.
"""

import argparse
import contextlib
import itertools
import multiprocessing
import os
import signal
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass

import records
import table
from execute import Result, find_obstacle, run_gate
from records import Record
from table import Gate

# Remove these from the environment unless gates are named, because they select only some of the tests.
SELECTORS = ("ASSENT_TEST", "ASSENT_LEAVE_OUT", "PARTS", "PART", "ARGS", "PYTEST_ARGS", "STEPS", "LANGUAGES",
             "TARGET", "MINUTES", "MAKEFLAGS")


@dataclass
class Plan:
    gates: list[Gate]
    since: str | None = None  # the C linter may leave out files that have not changed since this commit
    is_fresh: bool = False  # every gate runs, even if it has a pass

    def make_environment(self, gate: Gate) -> dict[str, str]:
        return {
            "CFLAGS": "-g1",  # reports need only line numbers, which compile faster
            **os.environ,
            "WERROR": "-Werror",
            # Give the other gates no commit, so that their passes hold in every list.
            "SINCE": self.since if self.since and "$SINCE" in gate.command else "",
        }


def choose_plan(arguments: argparse.Namespace) -> Plan:
    """Raises LookupError for an unknown gate or commit."""
    if arguments.names:
        return Plan(table.select_gates(arguments.names), is_fresh=True)
    if arguments.weekly:  # it tests software from outside the repository, which is no input
        return Plan(table.read_list("weekly"), is_fresh=True)
    if arguments.release:
        return Plan(table.read_list("release"), table.find_last_release())
    if arguments.changed is None:
        return Plan(table.read_list("push"), table.find_last_release(), is_fresh=bool(os.environ.get("CI")))
    since = table.find_commit(arguments.changed or "HEAD^")
    if since is None and arguments.changed:
        raise LookupError(f'"{arguments.changed}" is not a commit')
    return Plan(table.read_list("commit"), since)


def print_times(plan: Plan) -> None:
    times = []
    for gate in plan.gates:
        if record := records.load(gate):
            holds = record.holds_for(records.read_inputs(gate, plan.make_environment(gate)))
            state = "its pass holds" if holds else "failed" if record.result.failure else "must run again"
            print(f"{gate.name:26} {record.result.seconds:5.0f} s  {record.ended}  {state}")
            times.append(record.result.seconds)
        else:
            print(f"{gate.name:26} has not run")
    print(f"{sum(times) / 60:.1f} minutes for {len(times)} of {len(plan.gates)} gates")


def make_plan() -> Plan:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("names", nargs="*", default=[], metavar="GATE", help="run these afresh; * is a wildcard")
    mode.add_argument("--changed", nargs="?", const="", metavar="COMMIT",
                      help="before a commit: run `make test` and the linters. The C linter reads what has "
                           "changed since this commit, or else in HEAD and in uncommitted work")
    mode.add_argument("--release", action="store_true",
                      help="before a release: run the crash tests, sanitizers, model and installation")
    mode.add_argument("--weekly", action="store_true",
                      help="run the other gates afresh: platforms, toolchains, libraries and rehearsals")
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--fresh", action="store_true",
                        help="discard the list's passes first. The list for a push always does so if CI is set")
    action.add_argument("--list", action="store_true", help="print the gates' names in order, and run nothing")
    action.add_argument("--times", action="store_true",
                        help="print each gate's last time and the total, and run nothing")
    arguments = parser.parse_args()

    try:
        plan = choose_plan(arguments)
    except LookupError as error:
        parser.error(str(error))
    plan.is_fresh |= arguments.fresh
    if not arguments.names:
        for name in SELECTORS:
            os.environ.pop(name, None)
    if arguments.list or arguments.times:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly in front of `head`
        if arguments.times:
            print_times(plan)
        else:
            print(*(g.name for g in plan.gates), sep="\n")
        parser.exit()
    return plan


def describe(name: str, result: Result, kept_from: str | None) -> str:
    verdict = f"FAILED: {result.failure}" if result.failure else "passed"
    return (f"{name:26} {result.passed + result.failed:5} tests {result.seconds:5.0f} s, "
            f"CPU {result.cpu_seconds:4.0f} s  {verdict}{f', kept from {kept_from}' if kept_from else ''}")


def execute(gate: Gate, environment: dict[str, str]) -> Result:
    if obstacle := find_obstacle(gate):
        return Result(obstacle, failed=1)
    print(f"{gate.name:26} {gate.command}")
    return run_gate(gate, gate.limit_minutes * 60, environment)


class Run:
    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.began = time.monotonic()
        self.results: dict[str, Result] = {}
        self.kept_from: dict[str, str] = {}
        self.remarks: list[str] = []

    def execute_and_record(self, gate: Gate, inputs: records.Inputs, last: Record | None) -> Record:
        failures = 0
        if last and (changes := last.list_changes(inputs)):
            print(f"{gate.name:26} changed since its last run: {', '.join(changes)}")
        elif last:
            failures = last.earlier_failures + bool(last.result.failure)
        environment = self.plan.make_environment(gate)
        result = execute(gate, environment)
        is_unchanged = records.read_inputs(gate, environment) == inputs
        if not is_unchanged:
            self.remarks.append(f"not kept: {gate.name}, because its inputs changed while it ran")
        record = Record(inputs.digests, result, time.strftime("%F %H:%M UTC", time.gmtime()), failures,
                        is_reusable=is_unchanged and not result.failure)
        records.save(gate, record)
        return record

    def execute_or_recall(self, gate: Gate) -> Result:
        environment = self.plan.make_environment(gate)
        if table.find_commit("HEAD") is None:  # without git, the inputs are unknown
            return execute(gate, environment)
        inputs, record = records.read_inputs(gate, environment), records.load(gate)
        if record and record.holds_for(inputs):
            self.kept_from[gate.name] = record.ended
        else:
            record = self.execute_and_record(gate, inputs, record)
        if count := record.earlier_failures:
            self.remarks.append(f"run again: {gate.name}, after {count} failure{'s' * (count > 1)}")
        return record.result

    def run_in_turn(self, gates: list[Gate]) -> None:
        for gate in gates:
            self.results[gate.name] = self.execute_or_recall(gate)
            print(describe(gate.name, self.results[gate.name], self.kept_from.get(gate.name)))

    def run_side_by_side(self, gates: list[Gate]) -> None:
        """Gives each lane a process, because a gate ends all descendants of the process that runs it."""
        with ProcessPoolExecutor(2, multiprocessing.get_context("fork")) as pool:
            lanes = [pool.submit(run_lane, self.plan, gates, is_background) for is_background in (False, True)]
            try:
                for lane in lanes:
                    lane.result()
            except KeyboardInterrupt:
                for process in multiprocessing.active_children():
                    process.terminate()
                raise
            finally:
                for part in (lane.result() for lane in lanes if not lane.exception()):
                    self.results |= part.results
                    self.kept_from |= part.kept_from
                    self.remarks += part.remarks

    def run_gates(self) -> None:
        # Discard all passes at the start, so that the continuation of a stopped run finds no older one.
        for gate in self.plan.gates if self.plan.is_fresh else ():
            records.discard_pass(gate)
        first = list(itertools.takewhile(lambda gate: not gate.is_background, self.plan.gates))
        self.run_in_turn(first)
        if rest := self.plan.gates[len(first):]:
            self.run_side_by_side(rest)
        if len(self.results) < len(self.plan.gates):  # only a lane has received the signal
            raise KeyboardInterrupt

    def summarize(self) -> int:
        """Prints the summary, and returns the number of failed tests."""
        total_seconds = sum(result.seconds for result in self.results.values())
        print(f"\nSummary after {(time.monotonic() - self.began) / 60:.1f} minutes "
              f"({total_seconds / 60:.1f} with the kept passes)")
        for name, result in self.results.items():
            print(describe(name, result, self.kept_from.get(name)))
        for name, result in self.results.items():
            if result.failed_tests:  # a CI service may keep only the end of the output
                print(f"failed in {name}:", result.failed_tests, sep="\n")
        for remark in self.remarks:
            print(remark)
        if not_run := [gate.name for gate in self.plan.gates if gate.name not in self.results]:
            print("not run (the run was stopped):", *not_run)
        failed = sum(result.failed for result in self.results.values())
        print(f"{sum(result.passed for result in self.results.values())} passed, {failed} failed")
        return failed


def run_lane(plan: Plan, gates: list[Gate], is_background: bool) -> Run:
    """Returns what has ended so far if the run is stopped."""
    run = Run(plan)
    os.nice(19 if is_background else 0)  # the tests in the other lane have timeouts
    with contextlib.suppress(KeyboardInterrupt):
        run.run_in_turn([gate for gate in gates if gate.is_background == is_background])
    return run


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
