"""A released test may be left out only if an equal one runs."""

from pathlib import Path

import pytest
from copies import find_copies
from lists import Entry
from sources import Definition, read_file, switch_off

# Each file has three tests. Only the last one depends on TABLE, through a helper, and on OPTION and BODY.
FILES = {
    "python": ("test_a.py", """\
rows = TABLE
def helper():
    return rows
def test_a(): pass
def test_b(): pass
@parametrize("x",
             OPTION)
def test_c(x):
    helper()

    BODY
"""),
    "node": ("a.test.mjs", """\
const rows = TABLE;
const helper = () => rows;
test('a', () => {});
test("b", () => {});
for (const x of OPTION) {
  test(`${x}: c`, () => {
    helper(BODY);
  });
}
"""),
    "go": ("a_test.go", """\
var rows = TABLE
func helper() int { return rows }
func Testa(t *testing.T) {}
func Testb(t *testing.T) {}
func Testc(t *testing.T) {
\thelper(OPTION, BODY)
}
"""),
    "java": ("ATest.java", """\
class ATest {
    static final int rows = TABLE;
    int helper() { return rows; }
    @Test
    void a() {}
    @Test
    void b() {}
    @Nested
    class Inner {
        @ParameterizedTest
        @ValueSource(OPTION)
        void c(int x) {
            helper(BODY);
        }
    }
}
"""),
}


def read(folder: Path, language: str, old: str = "", new: str = "") -> list[Definition]:
    name, text = FILES[language]
    (folder / name).write_text(text.replace(old, new))
    return list(read_file(folder / name, language))


def letters(tests: list[Definition]) -> str:
    return "".join(test.name[-1] for test in tests)


@pytest.mark.parametrize("language", FILES)
@pytest.mark.parametrize("changed, copies", [("TABLE", "ab"), ("OPTION", "ab"), ("BODY", "ab"), ("NONE", "bc")])
def test_the_changed_or_first_test_runs(tmp_path: Path, language: str, changed: str, copies: str) -> None:
    seen: set[str] = set()
    assert find_copies(read(tmp_path, language), [], seen) == []
    assert letters(find_copies(read(tmp_path, language, changed, "other"), [], seen)) == copies


@pytest.mark.parametrize("language, pattern", [
    ("python", "test_a.py test_c[1-*"), ("node", "a.test.mjs pg: c"), ("go", "Testc *"),
    ("java", "* Inner.c [2]*"),
])
def test_a_listed_test_runs_and_stands_for_no_other(tmp_path: Path, language: str, pattern: str) -> None:
    tests, listed = read(tmp_path, language), [Entry("", "", pattern)]
    seen: set[str] = set()
    assert [letters(find_copies(tests, each, seen)) for each in (listed, [], listed)] == ["", "ab", "b"]


def test_a_reader_of_its_release_runs(tmp_path: Path) -> None:
    tests = read(tmp_path, "python", "TABLE", "read('codes.tsv')")
    assert letters(find_copies(tests, [], {test.source for test in tests})) == "ab"


@pytest.mark.parametrize("language", ["node", "java"])
def test_only_the_given_tests_are_switched_off(tmp_path: Path, language: str) -> None:
    a, b, c = read(tmp_path, language)
    switch_off(a)
    switch_off(c)
    assert letters(list(read_file(b.file, language))) == "b"
