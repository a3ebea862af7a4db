"""The runner must notice every result that its list does not predict."""

import pytest
from lists import Entry
from results import READERS, Result
from run import find_problems

LOGS = {
    "python": ".\nresult: PASS unit good\nF\nthe cause\nresult: FAIL unit bad\n",
    "node": "file: unit\n# Subtest: good\nok 1 - good\n# Subtest: bad\nnot ok 2 - bad\n  ---\n  the cause\n",
    "go": "=== RUN   unit/good\n=== RUN   unit/bad\n    the cause\n"
          "--- FAIL: unit (0s)\n    --- PASS: unit/good (0s)\n    --- FAIL: unit/bad (0s)\n",
}


@pytest.mark.parametrize("language", READERS)
def test_a_failure_is_read_with_its_cause(language: str) -> None:
    good, bad = READERS[language](LOGS[language])
    assert (good[:2], bad[:2]) == (("unit good", True), ("unit bad", False))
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
