"""Tests .ci/run in small repositories with tables of their own, and checks the real table for holes."""

import os
import re
import runpy
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
sys.path.insert(0, str(ROOT / ".ci"))
import table  # noqa: E402
from main import SELECTORS  # noqa: E402

HANG = "if rm build/hang; then while kill -0 $PPID; do sleep 0.1; done; fi"


class Repository:
    def __init__(self, path):
        self.path, self.commits = path, 0
        shutil.copytree(ROOT / ".ci", path / ".ci")
        self.git("init", "-q")
        self.write(".gitignore", "/build/\n")
        self.commit("a", "b", "c", "core")
        self.write(table.RELEASES, f"0.1.0 {self.git('rev-parse', 'HEAD')}")

    def git(self, *arguments):
        return subprocess.check_output(
            ["git", "-c", "user.name=t", "-c", "user.email=t@example.com", *arguments], cwd=self.path,
            text=True)

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)

    def commit(self, *names):
        self.commits += 1
        for name in names:
            self.write(name, str(self.commits))
        self.git("add", "--all")
        self.git("commit", "-qm", "Change")

    def set_gates(self, commit=("*",), push=("*",), release=("*",), weekly=("*",), **gates):
        """Unless its row says otherwise, a gate passes."""
        text = f"[lists]\ncommit = {list(commit)}\npush = {list(push)}\n"
        text += f"release = {list(release)}\nweekly = {list(weekly)}\n"
        text += '[files]\nfirst = ["a", "c"]\nsecond = ["b", "c"]\n'
        text += '[needs]\ntool = "echo the tool is missing; false"\n'
        for name, row in gates.items():
            row = {"run": f"echo {name} >>build/ran", "limit": 5, **row}
            text += f'[gates."{name}{"{}" * ("each" in row)}"]\n'
            text += "".join(f"{key} = {value!r}\n" for key, value in row.items())
        self.write(table.TABLE, text)

    def start(self, *arguments):
        return subprocess.Popen([sys.executable, "-Bu", ".ci/main.py", *arguments], cwd=self.path, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run(self, *arguments, status=0):
        (self.path / "build/ran").unlink(missing_ok=True)
        process = self.start(*arguments)
        output = process.communicate()[0]
        assert process.returncode == status, output
        return output.splitlines()

    @property
    def ran(self):
        path = self.path / "build/ran"
        return path.read_text().split() if path.exists() else []

    def list_executed(self, *arguments: str, status: int = 0) -> list[str]:
        self.run(*arguments, status=status)
        return self.ran

    def stop_at_mark(self, *arguments: str, number: int = signal.SIGTERM) -> str:
        """Stops a run in the gate that has the command HANG."""
        self.write("build/hang", "")
        process = self.start(*arguments)
        while (self.path / "build/hang").exists():
            assert process.poll() is None
            time.sleep(0.01)
        process.send_signal(number)
        output = process.communicate()[0]
        assert process.returncode != 0
        return output


@pytest.fixture
def repo(tmp_path, monkeypatch):
    for name in "CI", *SELECTORS:
        monkeypatch.delenv(name, raising=False)
    return Repository(tmp_path)


def test_each_list_runs_whole_and_in_its_order(repo):
    repo.set_gates(commit=["b"], push=["c", "x*", "a"], release=["e", "d"], weekly=["f"],
                   a={}, b={}, c={}, d={}, e={}, f={}, x={"each": ["1", "2"]})
    assert repo.run("--list") == ["c", "x1", "x2", "a"]
    assert repo.run()[-1] == "4 passed, 0 failed"
    assert repo.ran == ["c", "x", "x", "a"]
    assert repo.list_executed("--changed") == ["b"]
    assert repo.list_executed("--release") == ["e", "d"]
    assert repo.list_executed("--weekly") == ["f"]
    assert repo.run("--changed", "nothing", status=2)[-1].endswith('"nothing" is not a commit')


def test_a_background_gate_runs_beside_those_that_follow(repo):
    wait = "until grep -q c build/ran; do sleep 0.1; done"
    repo.set_gates(push=["a", "slow &", "b", "c"], a={}, b={}, c={},
                   slow={"limit": 1, "run": f"{wait}; echo slow $(nice) >>build/ran; echo 1 passed, 2 failed"})
    assert repo.run(status=1)[-1] == "4 passed, 2 failed"
    assert repo.ran == ["a", "b", "c", "slow", "19"]


def test_a_stop_ends_a_background_gate_too(repo):
    repo.set_gates(push=["slow &", "a", "b"], slow={"run": "echo $$ >build/left; exec sleep 999"},
                   a={"run": "until [ -s build/left ]; do sleep 0.1; done"}, b={"run": HANG})
    assert "not run (the run was stopped): slow b" in repo.stop_at_mark()
    assert not Path("/proc", (repo.path / "build/left").read_text().strip()).exists()


def test_a_gate_that_exceeds_its_limit_fails_and_leaves_nothing(repo):
    leave_orphan = "(setsid sleep 999 & echo $! $TMPDIR >build/left)"
    repo.set_gates(a={"limit": 0.05, "run": f"{leave_orphan}; sleep 999"}, b={})
    output = repo.run(status=1)
    assert output[-1] == "1 passed, 1 failed" and "exceeded its limit" in output[-3]
    pid, folder = (repo.path / "build/left").read_text().split()
    assert not Path("/proc", pid).exists() and not Path(folder).exists()


@pytest.mark.parametrize("command, count", [
    ("echo 3 passed, 2 failed", "3 passed, 2 failed"),
    ("echo 3 passed, 0 failed, 1 skipped", "3 passed, 1 failed"),
    ("echo 3 passed, 0 failed; false", "3 passed, 1 failed"),
    ("echo 0 passed, 0 failed", "0 passed, 1 failed"),
    ("kill -9 $$", "0 passed, 1 failed"),
])
def test_failures_are_counted(repo, command, count):
    repo.set_gates(a={"run": command})
    assert repo.run(status=1)[-1] == count


def test_the_summary_names_the_failed_tests(repo):
    repo.set_gates(a={"run": "echo not ok 2 - test_b; echo '# 1 != 2'; seq 400; echo 1 passed, 1 failed"}, b={})
    assert repo.run(status=1)[-4:] == ["failed in a:", "not ok 2 - test_b", "# 1 != 2", "2 passed, 1 failed"]


def test_a_missing_tool_is_named_and_fails_every_list(repo):
    repo.set_gates(a={"needs": ["tool"]}, b={})
    assert repo.run(status=1)[-3].endswith("FAILED: the tool is missing")
    assert repo.run("--changed", status=1)[-1] == "1 passed, 1 failed"
    assert repo.run("--release", status=1)[-1] == "1 passed, 1 failed"
    assert repo.run("a", status=1)[0].endswith("FAILED: the tool is missing")


def test_warnings_are_errors(repo):
    repo.set_gates(a={"run": "echo $WERROR >build/ran"})
    repo.run()
    assert repo.ran == ["-Werror"]


def test_the_linter_starts_from_the_release_except_in_the_weekly_list(repo):
    repo.set_gates(a={"run": "echo since=$SINCE >build/ran"})
    release = repo.git("rev-parse", "HEAD").strip()
    repo.commit("a")
    assert repo.list_executed() == [f"since={release}"]
    assert repo.list_executed("--weekly") == ["since="]
    assert repo.list_executed("--release") == [f"since={release}"]


def test_only_named_gates_run_a_selection_of_their_tests(repo, monkeypatch):
    monkeypatch.setenv("ASSENT_TEST", "one")
    repo.set_gates(a={"run": "echo ${ASSENT_TEST:-all} >build/ran"})
    assert repo.list_executed("a") == ["one"]
    assert repo.list_executed("--release") == ["all"]


def test_named_gates_run_without_git(repo: Repository) -> None:
    repo.set_gates(a={})
    shutil.rmtree(repo.path / ".git")
    assert repo.list_executed("a") == ["a"]


def test_an_unknown_name_is_refused_with_the_known_ones(repo):
    repo.set_gates(a={}, b={})
    assert repo.run("z", status=2)[-1].endswith('no gate has the name "z". The gates are: a b')


# Kept passes


def test_a_pass_is_kept_with_its_count_and_time(repo: Repository) -> None:
    repo.set_gates(a={"run": "echo a >>build/ran; sleep 6; echo 7 passed, 0 failed"}, b={})
    assert repo.run("--release", "--times")[-1] == "0.0 minutes for 0 of 2 gates"
    repo.run("a")
    times = repo.run("--release", "--times")
    assert times[0].endswith("its pass holds") and re.fullmatch(r"0.[1-9] minutes for 1 of 2 gates", times[-1])
    output = repo.run("--release")
    assert repo.ran == ["b"] and output[-1] == "8 passed, 0 failed"
    assert re.search(r"\(0.[1-9] with the kept passes", output[-4])
    assert re.fullmatch(r"a +7 tests .* passed, kept from \d{4}-\d\d-\d\d \d\d:\d\d UTC", output[-3])
    assert repo.list_executed("--changed", "HEAD") == [] and repo.list_executed() == []


@pytest.mark.parametrize("arguments", [["--release", "--fresh"], ["--weekly"], ["a"]])
def test_some_runs_use_no_pass(repo: Repository, arguments: list[str]) -> None:
    repo.set_gates(a={})
    assert repo.list_executed(*arguments) == repo.list_executed(*arguments) == ["a"]


def test_a_ci_service_runs_the_whole_list_for_a_push(repo: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CI", "true")
    repo.set_gates(a={})
    repo.run()
    assert repo.run()[-1] == "1 passed, 0 failed" and repo.ran == ["a"]


def hide_new_file(repo: Repository) -> None:
    repo.write(".git/info/exclude", "hidden\n")
    repo.write("hidden", "")


def redirect_link(repo: Repository) -> None:
    (repo.path / "link").unlink()
    (repo.path / "link").symlink_to("elsewhere")


CHANGES: dict[str, Callable[[Repository], object]] = {
    "edit": lambda repo: repo.write("core", "edited"),
    "new file": lambda repo: repo.write("new", ""),
    "file that only this user ignores": hide_new_file,
    "deletion": lambda repo: (repo.path / "core").unlink(),
    "rename": lambda repo: repo.git("mv", "core", "core2"),
    "mode": lambda repo: (repo.path / "core").chmod(0o755),
    "link": redirect_link,
    "damaged record": lambda repo: repo.write("build/ci/a.json", "{"),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_ends_a_pass(repo: Repository, change: str) -> None:
    repo.set_gates(a={"reads": []})
    (repo.path / "link").symlink_to("nowhere")
    repo.run()
    CHANGES[change](repo)
    assert repo.list_executed() == ["a"]


def test_a_pass_depends_on_the_groups_that_the_gate_reads(repo: Repository) -> None:
    repo.set_gates(one={"reads": ["first"]}, two={"reads": ["second"]}, none={"reads": []}, whole={})
    repo.run()
    repo.write("a", "edited")
    assert repo.list_executed() == ["one", "whole"]
    repo.write("c", "edited")
    assert repo.list_executed() == ["one", "two", "whole"]
    repo.commit()
    assert repo.list_executed() == ["whole"]


def test_a_pass_depends_on_the_gates_own_row(repo: Repository) -> None:
    repo.write(".gitignore", f"/build/\n{table.TABLE}\n")
    repo.git("rm", "-q", "--cached", str(table.TABLE))
    repo.set_gates(a={}, b={})
    repo.run()
    repo.set_gates(a={}, b={"run": "echo other >>build/ran"})
    assert repo.list_executed() == ["other"]


@pytest.mark.parametrize("name", ["T", "SWEEPS", "ASSENT_TEST", "MAKEFLAGS", "ANY_OTHER"])
def test_a_pass_depends_on_variables(repo: Repository, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    repo.set_gates(a={})
    monkeypatch.setenv(name, "a secret")
    repo.run("a")
    assert "a secret" not in (repo.path / "build/ci/a.json").read_text()
    monkeypatch.delenv(name)
    assert repo.run()[0].endswith(f"changed since its last run: ${name}") and repo.ran == ["a"]
    monkeypatch.setenv("SSH_TTY", f"/dev/pts/{os.getpid()}")
    assert repo.list_executed() == []


@pytest.mark.parametrize("edit", ["echo >>core", "cp -p core build; echo >>core; cp -p build/core ."])
def test_a_pass_is_not_kept_if_its_inputs_changed_while_it_ran(repo: Repository, edit: str) -> None:
    repo.set_gates(a={"run": f"echo a >>build/ran; {edit}"})
    assert "not kept: a, because its inputs changed while it ran" in repo.run()
    repo.git("checkout", "core")
    assert repo.list_executed() == ["a"]


@pytest.mark.parametrize("failure", ["false", "sleep 999", "echo 1 passed, 0 failed, 1 skipped"])
def test_a_failure_ends_a_pass_and_is_named_later(repo: Repository, failure: str) -> None:
    repo.set_gates(a={"run": f"echo a >>build/ran; [ ! -e build/broken ] || {failure}", "limit": 0.05}, b={})
    repo.run()
    repo.write("build/broken", "")
    repo.run("a", status=1)
    assert repo.list_executed(status=1) == ["a"]
    (repo.path / "build/broken").unlink()
    assert repo.run()[-2:] == ["run again: a, after 2 failures", "2 passed, 0 failed"] and repo.ran == ["a"]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_stopped_run_goes_on_where_it_stopped(repo: Repository, number: int) -> None:
    repo.set_gates(a={}, b={"run": f"echo b >>build/ran; {HANG}"}, c={})
    repo.run("--release")
    output = repo.stop_at_mark("--release", "--fresh", number=number)
    assert number == signal.SIGKILL or "not run (the run was stopped): b c" in output
    assert repo.list_executed("--release") == ["b", "c"]


# The linters' choice of files


def test_only_changed_sources_and_readers_of_changed_headers_are_analyzed(repo):
    sources = {"same.c": "", "edited.c": "", "own.c": "", "far.c": '#include "outer.h"\n'}
    for name, text in {**sources, "own.h": "", "inner.h": "", "outer.h": '#include "inner.h"\n'}.items():
        repo.write(name, text)
    repo.commit()
    repo.commit("edited.c", "own.h", "inner.h")
    repo.write("new.c", "")

    def select(since):
        return subprocess.check_output([ROOT / "tests/tools/lint/changed-sources", since, *sources, "new.c"],
                                       cwd=repo.path, text=True).split()

    assert select("HEAD^") == ["edited.c", "far.c", "new.c", "own.c"]
    assert select("") == [*sources, "new.c"]
    repo.write(".clang-tidy", "")
    assert select("HEAD^") == [*sources, "new.c"]


@pytest.mark.parametrize("model, expected", [("#define OLD 1\n/* why */\n#define NEW(x) x\n", ["user.c"]),
                                             ("#define OLD 2\n", ["other.c", "user.c"]),
                                             ("#define OLD 1\nint f(void);\n", ["other.c", "user.c"])])
def test_only_a_new_macro_in_a_simplified_header_spares_other_sources(repo, model, expected):
    header = "tests/tools/lint/model/a.h"
    for name, text in {header: "#define OLD 1\n", "other.c": "", "user.c": "NEW(1)\n"}.items():
        repo.write(name, text)
    repo.commit()
    repo.write(header, model)
    assert subprocess.check_output([ROOT / "tests/tools/lint/changed-sources", "HEAD", "other.c", "user.c"],
                                   cwd=repo.path, text=True).split() == expected


def test_only_changed_files_must_be_formatted(repo):
    def check(since):
        output = subprocess.check_output([ROOT / "tests/tools/lint/check-format", since], cwd=repo.path)
        return sorted(line.partition(":")[0] for line in output.decode().splitlines())

    for name in "same.c", "edited.h", "gone.c":
        repo.write(name, "int  a;\n")
    repo.commit()
    (repo.path / "gone.c").unlink()
    for name, text in {"edited.h": "int  b;\n", "new.c": "int  c;\n", "good.c": "int d;\n"}.items():
        repo.write(name, text)
    assert check("HEAD") == ["edited.h", "new.c"]
    assert check("") == ["edited.h", "new.c", "same.c"]


# The real table


@pytest.fixture
def gates(monkeypatch):
    monkeypatch.chdir(ROOT)
    return table.read_gates()


def test_every_path_names_a_file(gates):
    groups = table.read_table()["files"]
    paths = {spec.removeprefix(":!") for specs in groups.values() for spec in specs}
    assert [path for path in paths if not table.list_files(path)] == []
    assert {name for gate in gates for name in gate.reads or ()} <= set(groups)


def test_every_gate_is_in_a_list(gates: list[table.Gate]) -> None:
    listed = {gate for name in ("commit", "push", "release", "weekly") for gate in table.read_list(name)}
    assert [gate.name for gate in gates if gate not in listed] == []


def list_parts(gates, target):
    commands = [gate.command.replace(f"lint-{target}", f"test-{target} PARTS=lint") for gate in gates]
    return {part for command in commands if re.match(rf"make (\S+ )*test-{target} (\S+ )*PARTS=", command)
            for part in command.partition("=")[2].strip("'").split()}


@pytest.mark.parametrize("target, script", [
    ("node", "node"), ("node-libraries", "node/libraries"), ("go", "go"), ("go-libraries", "go/libraries"),
    ("java", "java"),
])
def test_every_part_of_a_suite_has_a_gate(gates, target, script):
    known = re.search(r"run_parts \S+ '(.*?)'", Path(f"tests/e2e/{script}/run").read_text())[1].split()
    assert set(known) <= list_parts(gates, target)


def test_every_part_of_the_python_suite_has_a_gate(gates):
    known = runpy.run_path("tests/e2e/python/parts.py")["PARTS"]
    assert set(known) <= list_parts(gates, "python")


def list_programs(selection):
    return set(subprocess.check_output(f"make -s list-tests {selection}", shell=True, text=True).split())


def test_every_program_is_in_a_suite_that_always_runs(gates):
    quick, long = list_programs("SUITE=quick"), list_programs("SUITE=long")
    assert quick | long == list_programs("SUITE=all")
    assert quick & long == {"unit/test_journal_core", "unit/test_sim"}
    assert {"make test", "make test-long"} <= {gate.command for gate in table.read_list("push")}


def test_every_program_runs_under_the_sanitizers(gates):
    commands = [gate.command for gate in table.read_list("release")]
    others = [command.removeprefix("make asan") for command in commands if command.startswith("make asan ")]
    assert "make asan-unit" in commands
    assert list_programs("SUITE=unit").union(*map(list_programs, others)) == list_programs("SUITE=all")
    assert {"make asan-unit", "make memcheck"} <= {gate.command for gate in table.read_list("push")}


def test_each_binding_is_linted_before_a_commit_and_tested_at_each_push(gates):
    commit, push = ({gate.name for gate in table.read_list(name)} for name in ("commit", "push"))
    assert {"lint", "lint-manual", "test"} <= commit <= push
    for language in "python", "node", "go", "java":
        assert f"lint-{language}" in commit and language in push
        assert {language, f"{language}-scenarios"} <= {gate.name for gate in table.read_list("release")}


def test_a_warning_of_an_earlier_build_fails_the_checks(tmp_path):
    def make(werror):
        return subprocess.run(["make", "-f", ROOT / "Makefile", f"WERROR={werror}", "V=test", "build/test/a.o"],
                              cwd=tmp_path, capture_output=True, text=True)

    (tmp_path / "a.c").write_text("static int spare;\n")
    assert (first := make("")).returncode == 0 and "spare" in first.stderr
    assert make("-Werror").returncode != 0 and make("-Werror").returncode != 0
    (tmp_path / "a.c").write_text("int used;\n")
    assert "CC" in make("-Werror").stdout
    assert "CC" not in make("-Werror").stdout + make("").stdout
    (tmp_path / "a.c").write_text("broken\n")
    assert make("").returncode != 0
    (tmp_path / "a.c").write_text("int other;\n")
    assert "CC" in make("").stdout
    assert "CC" not in make("-Werror").stdout


def test_the_manual_is_checked_with_the_test_build(gates):
    commands = subprocess.check_output(["make", "-n", "MAKE=true", "check-manual"], text=True)
    assert "V=test all" in commands and "check build/test" in commands
