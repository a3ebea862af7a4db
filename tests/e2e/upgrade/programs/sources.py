"""Finds the tests in a suite's source, and switches single ones off. A test that it misses still runs."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple


class Syntax(NamedTuple):
    files: str
    test: str
    helper: str


SYNTAX = {
    "python": Syntax("tests/e2e/python/test_*.py tests/python/test_*.py",
                     r"(?:async )?def (?P<name>test_\w+)",
                     r"(?:async )?(?:def|class) (\w+)|(\w[\w, ]*)(?::.*?)? \+?= "),
    "node": Syntax("tests/e2e/node/*.test.*js", r" *test\((['\"`])(?P<name>.*?)\1,",
                   r" {0,2}(?:(?:async )?(?:function\*?|class) (\w+)|(?:const|let) ([^=]+))"),
    "go": Syntax("libtx/go/internal/tests/*_test.go", r"func (?P<name>Test\w*)\(\w+ \*testing\.T\)",
                 r"(?:func|type|var|const) (?:\(\w* ?\*?)?(\w+)"),
    "java": Syntax("tests/e2e/java/src/test/java/assent/tests/**/*Test.java",
                   r" +@(?:Parameterized)?Test\b(?s:.*?)^ +void (?P<name>\w+)\(",
                   r" {4}(?:[\w ]*(?:class|record|enum|interface) (\w+)|\w[^=(]* (\w+)(?:\(| =|;))"),
}
GROUP = r" *for \(|(?:\w+ )*class \w+Test\b| *@Nested"


class Statement(NamedTuple):
    lines: range
    text: str
    heads: str  # The first lines of the loops or classes around it.


class Definition(NamedTuple):
    """A test as it is written, with all its parameters."""

    file: Path
    lines: range
    name: str
    source: str  # Includes the helpers and tables of the same file that it uses.


def split_statements(lines: list[str], span: range, heads: str = "") -> Iterator[Statement]:
    """Split by indentation, and descend into loops and test classes. Annotations stay with their target."""
    filled = [i for i in span if not re.match(r"\s*($|#|//|/\*|\*[ /\n])", lines[i])]
    if not filled:
        return
    depth = len(lines[filled[0]]) - len(lines[filled[0]].lstrip())
    outer = [i for i in filled if re.match(rf" {{{depth}}}[\w@]", lines[i])]
    starts = outer[:1] + [i for before, i in zip(outer, outer[1:]) if lines[before][depth] != "@"]
    for start, end in zip(starts, starts[1:] + [span.stop]):
        own = [i for i in filled if start <= i < end]
        text = "".join(lines[i] for i in own)
        level = [i for i in own if lines[i][depth:depth + 1] != " "]
        opening = next((i for i in level if lines[i].endswith(" {\n") and lines[i][depth] != "@"), None)
        if opening is not None and any(re.match(GROUP, lines[i]) for i in level):
            head = "".join(lines[start:opening + 1])
            yield from split_statements(lines, range(opening + 1, own[-1]), heads + head)
        else:
            yield Statement(range(start, end), text, heads)


def words_of(text: str) -> set[str]:
    return set(re.findall(r"\w+", text))


def add_helpers(source: str, helpers: dict[str, set[str]]) -> str:
    """Append the helpers that the source names, and those that they name."""
    words = words_of(source)
    unused = {text: names for text, names in helpers.items() if not names & words}
    used = sorted(helpers.keys() - unused.keys())
    return source + add_helpers("".join(used), unused) if used else source


def read_file(file: Path, language: str) -> Iterator[Definition]:
    lines = file.read_text().splitlines(keepends=True)
    tests, helpers = [], {}
    for statement in split_statements(lines, range(len(lines))):
        test = re.search(rf"(?m)^(?:{SYNTAX[language].test})", statement.text)
        helper = re.search(rf"(?m)^(?:{SYNTAX[language].helper})", statement.text)
        if helper:
            helpers[statement.text] = words_of(" ".join(helper.groups("")))
        # A test inside a helper gets its meaning from the helper's callers.
        if test and not (helper and helper.end() <= test.start("name")):
            tests.append((statement, test["name"]))
    unit = file.name
    if language == "java":
        unit = ".".join(file.with_suffix("").parts).rpartition("assent.tests.")[2]
    for statement, name in tests:
        name = ".".join([*re.findall(r"(?m)^ +class (\w+)", statement.heads), name])
        yield Definition(file, statement.lines, name if language == "go" else f"{unit} {name}",
                         add_helpers(statement.heads + statement.text, helpers))


def find_tests(tree: Path, language: str) -> list[Definition]:
    files = sorted(file for pattern in SYNTAX[language].files.split() for file in tree.glob(pattern))
    return [test for file in files for test in read_file(file, language)]


def switch_off(test: Definition) -> None:
    """Edit the test's file, and keep its line numbers. Go needs no edit, because each test is a unit."""
    lines = test.file.read_text().splitlines(keepends=True)
    text = "".join(lines[test.lines.start:test.lines.stop])
    if test.file.suffix == ".py":
        # Only pytest_results.py obeys this, because some tests run others in a pytest of their own.
        lines.append(f"{test.name.split()[1]}.is_switched_off = True\n")
    elif test.file.suffix == ".java":
        text = re.sub(r"@(Parameterized)?Test\b(\(.*\))?", "", text, count=1)
    elif test.file.suffix != ".go":
        text = text.replace("test(", "(() => {})(", 1)
    lines[test.lines.start:test.lines.stop] = [text]
    test.file.write_text("".join(lines))
