"""The runner must notice every result that its list does not predict."""

import pytest
from lists import Entry
from results import READERS, Result
from run import find_problems, select_part, select_suites

LOGS = {
    "python": ".\nresult: PASS unit good\nF\nthe cause\nresult: FAIL unit bad\n",
    "node": "file: unit\n# Subtest: good\nok 1 - good\n# Subtest: bad\nnot ok 2 - bad\n  ---\n  the cause\n",
    "go": "=== RUN   unit/good\n=== RUN   unit/bad\n    the cause\n"
          "--- FAIL: unit (0s)\n    --- PASS: unit/good (0s)\n    --- FAIL: unit/bad (0s)\n",
    "java": "PASS Unit.good (1 ms)\nFAIL Unit.bad\nthe cause\n",
}


@pytest.mark.parametrize("language", READERS)
def test_a_failure_is_read_with_its_cause(language: str) -> None:
    good, bad = READERS[language](LOGS[language])
    unit = "Unit" if language == "java" else "unit"
    assert (good[:2], bad[:2]) == ((f"{unit} good", True), (f"{unit} bad", False))
    assert "the cause" in bad.output


@pytest.mark.parametrize("listed, problems", [
    (["unit t[bad]"], []),
    ([], ["unit t[bad]"]),
    (["unit t[*"], ["unit t[good]"]),
    (["unit t[bad]", "unit renamed"], ["unit renamed"]),
])
def test_the_list_must_be_exact(listed: list[str], problems: list[str]) -> None:
    results = [Result("unit t[good]", True, ""), Result("unit t[bad]", False, "")]
    assert list(find_problems(["unit"], results, [Entry("", "", test) for test in listed])) == problems


def test_a_unit_must_run_a_test() -> None:
    assert find_problems(["unit"], [], []) == {"unit": "ran no test"}


@pytest.mark.parametrize("language, log", [
    ("node", "file: unit\n# Subtest: t\nok 1 - t # SKIP\n"),
    ("go", "--- SKIP: unit (0s)\n"),
    ("java", "SKIP Unit.t: no tool\n"),
    ("java", "WARNING in native method: JNI call made without checking exceptions\n"),
])
def test_a_skip_or_a_warning_fails(language: str, log: str) -> None:
    assert [result.has_passed for result in READERS[language](log)] == [False]


def test_the_parts_cover_each_unit_once() -> None:
    units = list("abcdefg")
    assert sorted(unit for part in ("1/3", "2/3", "3/3") for unit in select_part(units, part)) == units


@pytest.mark.parametrize("part", ["0/3", "4/3", "2"])
def test_a_wrong_part_is_refused(part: str) -> None:
    with pytest.raises(SystemExit, match="names no part"):
        select_part(["unit"], part)


def test_a_language_selects_all_its_releases() -> None:
    names = ["0.4.0/go", "0.4.0/java", "0.3.0/go"]
    assert select_suites(names, []) == names
    assert select_suites(names, ["go"]) == ["0.4.0/go", "0.3.0/go"]
    assert select_suites(names, ["0.3.0/go", "TestA"]) == ["0.3.0/go"]
    with pytest.raises(SystemExit, match="a language alone"):
        select_suites(names, ["go", "TestA"])


def test_a_plus_includes_later_releases() -> None:
    suites = ["0.4.0/go", "0.5.0/go", "0.10.0/go", "0.5.0/java"]
    assert list(filter(Entry("", "0.5.0+/go", "").applies_to, suites)) == ["0.5.0/go", "0.10.0/go"]
