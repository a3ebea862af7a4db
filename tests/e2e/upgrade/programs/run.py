"""run.py [LANGUAGE | RELEASE/LANGUAGE [UNIT…]] runs the releases' own tests. See README.md."""

import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from copies import find_copies
from lists import Entry, read_list
from results import READERS, Result
from sources import find_tests, switch_off

HERE = Path(__file__).parent
BUILD = Path("build/test").absolute()
LOGS = BUILD / "log-upgrade"
JOBS = int(os.environ.get("ASSENT_TEST_JOBS", 3))
SECONDS = os.environ.get("ASSENT_TEST_SECONDS", "1800")  # only ends a run that hangs
PART = os.environ.get("PART") or "1/1"
WHOLE_RUN = "the run"


def find_suites() -> dict[str, str]:
    """Return each suite's commit, the newest release first."""
    suites = {}
    for release, commit in map(str.split, reversed((HERE.parent / "releases").read_text().splitlines())):
        folders = subprocess.check_output(["git", "ls-tree", "--name-only", f"{commit}:libtx"], text=True)
        suites |= {f"{release}/{language}": commit for language in READERS if language in folders.split()}
    return suites


def select_suites(names: list[str], arguments: list[str]) -> list[str]:
    selected = [name for name in names if arguments[:1] in ([], [name]) or arguments == name.split("/")[1:]]
    if not selected:
        raise SystemExit(f"There is no suite {arguments[0]}. Name a language alone, "
                         f"or one of {', '.join(names)}.")
    return selected


def unit_of(test: str) -> str:
    return test.split()[0]


def select_part(units: list[str], part: str) -> list[str]:
    """Return the second of every three units for the part 2/3."""
    match = re.fullmatch(r"(\d+)/(\d+)", part)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise SystemExit(f"PART={part} names no part. Write PART=2/3 for the second of three.")
    return units[int(match[1]) - 1::int(match[2])]


def find_problems(units: list[str], results: list[Result], differences: list[Entry]) -> dict[str, str]:
    """Return a message for each test, entry or unit that is not as the list says."""
    problems = {unit: "ran no test" for unit in set(units) - {unit_of(result.test) for result in results}}
    for test, has_passed, output in results:
        entry = next((entry for entry in differences if entry.matches(test)), None)
        if entry and has_passed:
            problems[test] = f"no longer differs. Remove it from {entry.place}."
        elif not entry and not has_passed:
            problems[test] = f"fails with today's package\n{output}"
    for entry in differences:
        if unit_of(entry.pattern) in units and not any(entry.matches(result.test) for result in results):
            problems[entry.pattern] = f"matches no test that ran. Correct {entry.place}."
    return problems


class Suite:
    def __init__(self, name: str, commit: str) -> None:
        self.name, self.language, self.commit = name, name.split("/")[1], commit
        self.differences = [entry for entry in read_list("differences") if entry.applies_to(name)]
        self.left_out = [entry for entry in read_list("left-out") if entry.applies_to(name)]

    def is_left_out(self, test: str) -> bool:
        return any(entry.matches(test) for entry in self.left_out)

    def unpack(self, seen: set[str]) -> set[str]:
        """Unpack the tests, switch off the copies of the sources in `seen`, and return the copies' names."""
        subprocess.check_call([HERE / "suite", self.name, "unpack", self.commit])
        tests = find_tests(BUILD / "released-programs" / self.name, self.language)
        copies = find_copies(tests, self.differences + self.left_out, seen)
        for test in tests:
            if test in copies or self.language == "java" and self.is_left_out(test.name):
                switch_off(test)
        if copies:
            print(f"{self.name:18}{len(copies):5} of {len(tests)} tests equal a newer one", flush=True)
        return {test.name for test in copies}

    def prepare(self, selected: list[str], seen: set[str]) -> dict[str, list[str]]:
        """Return the units of each worker."""
        copies = self.unpack(seen)
        unwanted = [unit_of(entry.pattern) for entry in self.left_out if entry.pattern.split()[1:] == ["*"]]
        listed = subprocess.check_output([HERE / "suite", self.name, "prepare", *unwanted], text=True)
        units = [unit for unit in listed.split() if unit not in unwanted and unit not in copies]
        for entry in self.differences:
            if unit_of(entry.pattern) not in units:
                raise SystemExit(f"{entry.place}: {self.name} does not run {unit_of(entry.pattern)}.")
        units = select_part(selected or units, PART)
        prefix = f"{self.name}-{PART.split('/')[0]}"
        return {f"{prefix}.{i + 1}": units[i::JOBS] for i in range(min(JOBS, len(units)))}

    def run(self, units: list[str], log: Path) -> tuple[list[Result], dict[str, str]]:
        """Run units beside new servers, and print and return their problems."""
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("w") as file:
            status = subprocess.call([BUILD / "tests/e2e/stage/stage", "test", "timeout", "-k", "10", SECONDS,
                                      HERE / "suite", self.name, "run", *units],
                                     stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        output = log.read_text(errors="replace")
        results = [each for each in READERS[self.language](output) if not self.is_left_out(each.test)]
        problems = find_problems(units, results, self.differences)
        if status != 0:
            problems[WHOLE_RUN] = f"broke off\n{output}"
        for test, problem in problems.items():
            print(f"{self.name} {test}: {problem}", flush=True)
        return results, problems

    def check(self, worker: str, units: list[str]) -> tuple[int, int]:
        """Return the numbers of passed tests and of problems. An expected difference counts as neither."""
        start = time.monotonic()
        results, problems = self.run(units, LOGS / f"{worker}.log")
        expected = [result.has_passed for result in results if result.test not in problems]
        print(f"{worker:18}{sum(expected):5} passed, {expected.count(False)} differ as listed, "
              f"{len(problems)} failed, {time.monotonic() - start:.0f} s", flush=True)
        return sum(expected), len(problems)


def main(arguments: list[str]) -> int:
    commits = find_suites()
    for entry in read_list("differences") + read_list("left-out"):
        if entry.suite.replace("+/", "/") not in commits:
            raise SystemExit(f"{entry.place}: there is no suite {entry.suite}.")
    suites = [Suite(name, commits[name]) for name in select_suites(list(commits), arguments)]
    seen: set[str] = set()
    if not arguments or arguments[0] in READERS:
        seen = {test.source for language in arguments or READERS for test in find_tests(Path(), language)}
    os.environ["STAGE_AS_UPGRADED"] = "1"
    # The first data directories of all database servers are made once (tests/lib/world/world_template.c).
    with TemporaryDirectory() as templates, ThreadPoolExecutor(JOBS) as pool:
        os.chmod(templates, 0o711)
        os.environ["ASSENT_TEMPLATES"] = templates
        checks = [pool.submit(suite.check, worker, units)
                  for suite in suites for worker, units in suite.prepare(arguments[1:], seen).items()]
    passed, failed = (sum(check.result()[i] for check in checks) for i in (0, 1))
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
