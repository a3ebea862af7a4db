"""Reads the files `differences` and `left-out`. README.md describes them."""

import re
from dataclasses import dataclass
from pathlib import Path

KINDS = {
    "differences": ("corrected", "lifted", "forbidden", "changed-in-0.3.0"),
    "left-out": ("private", "packaging", "scenarios", "libraries", "hangs", "races", "order"),
}


def matches(pattern: str, text: str) -> bool:
    return bool(re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text))


def version_of(suite: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", suite)]


@dataclass(frozen=True)
class Entry:
    place: str
    suite: str
    pattern: str

    def matches(self, test: str) -> bool:
        return matches(self.pattern, test)

    def applies_to(self, suite: str) -> bool:
        if self.suite.endswith(f"+/{suite.split('/')[1]}"):
            return version_of(suite) >= version_of(self.suite)
        return suite == self.suite


def read_list(name: str) -> list[Entry]:
    entries, kind = [], None
    for number, line in enumerate(Path(__file__).with_name(name).read_text().splitlines(), 1):
        place = f"{name}:{number}"
        if not line or line.startswith("#"):
            kind = None
        elif not line.startswith(" "):
            kind, _, reason = line.partition(": ")
            if kind not in KINDS[name] or not reason:
                raise SystemExit(f'{place}: expected "KIND: REASON". The kinds are {", ".join(KINDS[name])}.')
        elif not kind or len(line.split()) < 2:
            raise SystemExit(f'{place}: expected "SUITE TEST" directly below a reason.')
        else:
            entries.append(Entry(place, *line.split(maxsplit=1)))
            if kind == "changed-in-0.3.0" and not entries[-1].suite.startswith("0.2.0/"):
                raise SystemExit(f"{place}: only a test of 0.2.0 can have this reason.")
    return entries
