"""Decides which released tests need not run, because an equal test does. README.md has the rules."""

import re
from itertools import groupby

from lists import Entry, matches
from sources import Definition

# The same source tests something else in each release if it reads that release's pages, examples or data.
READS_ITS_RELEASE = re.compile(r"\.(md|tsv|h)\b|\b(docs|examples)[/\"']|\bexample\.[A-Z]")
RUNS_ITS_MANUAL = re.compile("manual|example")


def is_about(entry: Entry, test: Definition) -> bool:
    """Return whether the entry names the test, with any of its parameters."""
    if test.file.suffix.endswith("js"):
        return entry.matches(test.name) or matches(re.sub(r"\$\{.*?\}", "*", test.name), entry.pattern)
    return all(map(matches, entry.pattern.partition("[")[0].split(), test.name.split()))


def find_copies(tests: list[Definition], listed: list[Entry], seen: set[str]) -> list[Definition]:
    """Return the tests whose source is in `seen`, and add the other sources to it.

    A listed test fails or does not run, so it neither is a copy nor stands for one.
    """
    unlisted = [test for test in tests if not any(is_about(entry, test) for entry in listed)]
    copies = []
    for file, group in groupby(unlisted, lambda test: test.file):
        if not RUNS_ITS_MANUAL.search(f"{file.parent.name}/{file.name}"):
            own = list(group)
            equal = [test for test in own if test.source in seen and not READS_ITS_RELEASE.search(test.source)]
            copies += equal[1:] if equal == own else equal
    seen.update(test.source for test in unlisted)
    return copies
