"""play.py RECORDS NAME KIND COMMAND… [-- NAME …] runs scenarios, generated programs and sweeps."""

import collections
import concurrent.futures
import fnmatch
import itertools
import json
import os
import re
import sys
import tomllib
from pathlib import Path

from adapter import Adapter, Broken, read_entries
from banks import Banks
from generator import generate, generate_straight, remove_faults, shrink
from plain import Oracle
from steps import REMOTE, SERVICE, DoesNotApply
from sweeps import FAULTS, SINGLE_FAULTS, Sweeper

SUITE = tomllib.loads((Path(__file__).parent / "scenarios.toml").read_text())
SELECTED = os.environ.get("ASSENT_TEST") or "*"
SWEEPS = os.environ.get("SWEEPS")
MAX_SHRUNK = int(os.environ.get("SHRINK") or 3)  # failures of one adapter
COMMON_REFUSALS = 5


def read_seeds(variable: str, default: str) -> range:
    first, last = map(int, (os.environ.get(variable) or default).split("-"))
    return range(first, last + 1)


def is_selected(test: str) -> bool:
    if SWEEPS == ("no" if ".sweep_" in test else "only"):
        return False
    is_left_out = any(re.match(entry["tests"], test) for entry in SUITE["left-out"])
    return fnmatch.fnmatch(test, SELECTED) and not is_left_out


def find_exceptions(name, traits):
    """Return those named exceptions that apply to this adapter in a program with these traits."""
    return {each for each, entry in SUITE["exceptions"].items()
            if each in traits and any(fnmatch.fnmatch(name, pattern) for pattern in entry["adapters"])}


def check_scenario(name, adapter, scenario):
    """Return a complaint or None."""
    outcome = adapter.run(scenario["steps"])
    is_refused = outcome.has_failed and not outcome.rows
    expected = (adapter.drop_ignored(sorted(scenario["rows"])), scenario.get("runs", 0),
                scenario.get("probes", []), scenario.get("fails", False))
    if find_exceptions(name, [scenario.get("exception")]):
        is_right = is_refused
    else:
        is_right = ((outcome.rows, outcome.runs, outcome.probes, outcome.has_failed) == expected
                    and re.search(scenario.get("message", ""), outcome.message)
                    or is_refused and scenario.get("may_refuse"))
    if not is_right:
        return f"it has {outcome.describe()}"
    return "the session has kept its lock" if outcome.is_dirty else adapter.check_pools()


class Judge:
    """Compares generated programs with the oracle."""

    def __init__(self, banks):
        self._oracle, self._known = Oracle(banks), {}

    def ask_oracle(self, program):
        if (key := json.dumps(program)) not in self._known:
            self._known[key] = self._oracle.run(program)
        return self._known[key]

    def judge(self, adapter, program):
        """Return "same", "repeated", "refused" or "wrong"; the outcome; and the complaint if it is wrong."""
        plain = self.ask_oracle(program)
        outcome = adapter.run(program, may_be_dirty=plain.is_dirty)
        if complaint := "the session has kept its lock" if outcome.is_dirty else adapter.check_pools():
            return "wrong", outcome, complaint
        verdict = self._compare(adapter, outcome, plain)
        # Assent may refuse a run in which the program has caught a temporary error, and then repeat it.
        if outcome.runs == 2 and plain.runs == 1 and program[0][0] == "retry":
            second = self._compare(adapter, outcome, self.ask_oracle(remove_faults(program)), is_second=True)
            verdict = "repeated" if second == "same" else second
        return verdict, outcome, f"it has {outcome.describe()}; the plain driver has {plain.describe()}"

    def _compare(self, adapter, outcome, plain, is_second=False):
        if outcome.runs > plain.runs + is_second:
            return "wrong"
        if outcome.rows == adapter.drop_ignored(plain.rows) and outcome.has_failed == plain.has_failed:
            if outcome.has_failed or is_second or (outcome.probes, outcome.runs) == (plain.probes, plain.runs):
                return "same"
        stops = [adapter.drop_ignored(rows) for rows in plain.stops]
        return "refused" if outcome.has_failed and outcome.rows in stops else "wrong"


class Match:
    """One adapter with one of its two clients."""

    def __init__(self, name, adapter, judge):
        self._name, self._adapter, self._judge = name, adapter, judge
        self.passed, self.failures = 0, []
        self.verdicts, self.refusals, self.records = collections.Counter(), collections.Counter(), {}

    def _attempt(self, test, check, *arguments):
        if not is_selected(f"{self._name}.{test}"):
            return
        try:
            complaint = check(*arguments)
        except DoesNotApply:
            return
        except Broken as error:
            complaint = str(error)
        self._count(test, complaint)

    def _count(self, test, complaint):
        if complaint:
            self.failures.append(test)
            print(f"FAIL {self._name}.{test}: {complaint}", flush=True)
        else:
            self.passed += 1

    def _judge_program(self, program):
        for name in find_exceptions(self._name, self._judge.ask_oracle(program).traits):
            if SUITE["exceptions"][name].get("skips"):
                raise DoesNotApply(name)
        return self._judge.judge(self._adapter, program)

    def _goes_wrong(self, program) -> bool:
        try:
            return self._judge_program(program)[0] == "wrong"
        except DoesNotApply:
            return False

    def _check_seed(self, seed):
        program = generate(seed, self._adapter.banks.database)
        verdict, outcome, complaint = self._judge_program(program)
        traits = self._judge.ask_oracle(program).traits
        self.verdicts[verdict] += 1
        if verdict == "refused":
            self.refusals[re.sub(r"\d+|\b(postgresql|mariadb)_[a-z]\b", "_", outcome.message)[:130]] += 1
        if "concurrent" not in traits and not find_exceptions(self._name, traits):
            self.records[seed] = {"result": [outcome.rows, outcome.has_failed], "message": outcome.message}
        if verdict != "wrong":
            return None
        if self.verdicts["wrong"] <= MAX_SHRUNK:
            program = shrink(program, self._goes_wrong)
            complaint = self._judge_program(program)[2]
        return f"{complaint}\n    steps = {json.dumps(program)}"

    def play(self):
        for name, scenario in SUITE["scenarios"].items():
            if self._adapter.banks.kind in scenario.get("only", self._adapter.banks.kind):
                self._attempt(name, check_scenario, self._name, self._adapter, scenario)
        for seed in read_seeds("SEEDS", "1-160"):
            self._attempt(f"seed_{seed}", self._check_seed, seed)
        if not self.passed and not self.failures:
            self._adapter.stop()
            return
        self._count("end", self._adapter.finish())
        lines = [f"{self._name}: {self.passed} tests passed; generated programs: {dict(self.verdicts)}"]
        lines += [f"    refused {n} times: {text}" for text, n in self.refusals.most_common(COMMON_REFUSALS)]
        print("\n".join(lines), flush=True)

    def sweep(self, sweeper: Sweeper) -> None:
        for name, step in SUITE["first-steps"].items():
            self._attempt(f"sweep_dead_before_{name}", sweeper.check_dead_connection, step)
        generated = {f"seed_{seed}": {"steps": generate_straight(seed, self._adapter.banks.database)}
                     for seed in read_seeds("SWEPT_SEEDS", "1-1")}
        for name, entry in (SUITE["sweeps"] | generated).items():
            for fault in FAULTS if entry.get("combined") else SINGLE_FAULTS:
                self._attempt(f"sweep_{name}_{fault}", sweeper.sweep, entry["steps"], entry.get("at", "a"),
                              FAULTS[fault], entry.get("cold", False))
        complaint = sweeper.finish()
        if sweeper.fault_count:
            self._count("sweep_end", complaint)
            print(f"{self._name}: {sweeper.fault_count} requests cancelled or cut", flush=True)


def play_kind(kind, entries, records):
    """Run one adapter after the other, so that whatever stays open in these servers is that one's."""
    banks = Banks(kind)
    judge, matches = Judge(banks), []
    for (name, _, *command), is_testing in itertools.product(entries, [False, True]):
        name += "-testing" * is_testing
        ignored = {REMOTE} if is_testing else set()
        if find_exceptions(name, ["service-commits-at-vote"]):
            ignored.add(SERVICE)
        matches.append(match := Match(name, Adapter(command, banks, is_testing, ignored), judge))
        match.play()
        if not is_testing:
            match.sweep(Sweeper(command, banks))
        group = records / (banks.database + "-testing" * is_testing)
        group.mkdir(parents=True, exist_ok=True)
        (group / f"{name}.json").write_text(json.dumps(match.records))
    return matches


def main(records, *words):
    kinds = read_entries(words)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = pool.map(lambda kind: play_kind(kind, kinds[kind], Path(records)), kinds)
        matches = [match for result in results for match in result]
    failed = sum(len(match.failures) for match in matches)
    print(f"{sum(match.passed for match in matches)} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
