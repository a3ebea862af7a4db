"""Reads the output of each language's test runner. A test's name begins with its unit and a blank."""

import re
from collections.abc import Iterator
from typing import NamedTuple


class Result(NamedTuple):
    test: str
    has_passed: bool
    output: str


def read_python(log: str) -> Iterator[Result]:
    parts = re.split(r"(?m)^result: (PASS|FAIL) (.*)", log)
    for output, verdict, test in zip(parts[::3], parts[1::3], parts[2::3]):
        yield Result(test, verdict == "PASS", output)


def read_node(log: str) -> Iterator[Result]:
    path: list[str] = []
    for match in re.finditer(r"(?m)^( *)(file:|# Subtest:|ok|not ok) (.*)((?:\n\1  ---(?:\n\1  .*)*)?)", log):
        indent, word, text, output = match.groups()
        depth = len(indent) // 4 + 1
        if word == "file:":
            path = [text]
        elif word == "# Subtest:":
            path[depth:] = [text]
        elif "failureType: 'subtestsFailed'" not in output:
            # Node 18 reports the file itself as the outermost test.
            names = [name for name in path[1:depth + 1] if not name.endswith(path[0])]
            yield Result(" ".join([path[0], *names]), word == "ok" and "# SKIP" not in text, output)


def read_go(log: str) -> Iterator[Result]:
    verdicts = re.findall(r"(?m)^ *--- (PASS|FAIL|SKIP): (\S+)", log)
    failed = [test for verdict, test in verdicts if verdict != "PASS"]
    for verdict, test in verdicts:
        if not any(other.startswith(f"{test}/") for other in failed):
            output = "".join(re.findall(rf"(?m)^=== \w+ +{re.escape(test)}\n((?:(?!===|---).*\n)*)", log))
            output += "".join(re.findall(rf"--- FAIL: {re.escape(test)} .*\n(panic: .*)", log))
            yield Result(test.replace("/", " ", 1), verdict == "PASS", output)


def read_java(log: str) -> Iterator[Result]:
    parts = re.split(r"(?m)^(PASS|FAIL|SKIP) (.*?)(?: \(\d+ ms\))?$", log)
    for verdict, test, output in zip(parts[1::3], parts[2::3], parts[3::3]):
        yield Result(re.sub(r"^([a-z\d.]*[A-Z]\w*)\.", r"\1 ", test), verdict == "PASS", output)
    if warnings := re.findall(r"(?m)^WARNING(?: in native|: JNI).*", log):
        yield Result("the use of JNI", False, "\n".join(warnings))


READERS = {"python": read_python, "node": read_node, "go": read_go, "java": read_java}
