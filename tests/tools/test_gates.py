"""Tests .ci/run in small repositories with tables of their own, and checks the real table for holes."""

import re
import runpy
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
sys.path.insert(0, str(ROOT / ".ci"))
import table  # noqa: E402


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

    def set_gates(self, commit=("*",), push=("*",), **gates):
        """Unless its row says otherwise, a gate passes."""
        text = f"[lists]\ncommit = {list(commit)}\npush = {list(push)}\n"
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
        return (self.path / "build/ran").read_text().split()


@pytest.fixture
def repo(tmp_path):
    return Repository(tmp_path)


def test_each_list_runs_whole_and_in_its_order(repo):
    repo.set_gates(commit=["b"], push=["c", "x*", "a"], a={"limit": 99}, b={}, c={}, x={"each": ["1", "2"]})
    assert repo.run("--list") == ["c", "x1", "x2", "a"]
    assert repo.run()[-1] == "4 passed, 0 failed"
    assert repo.ran == ["c", "x", "x", "a"]
    repo.run("--changed")
    assert repo.ran == ["b"]
    repo.run("--all")
    assert repo.ran == ["a", "b", "c", "x", "x"]


def test_a_linter_runs_if_its_files_have_changed(repo):
    repo.set_gates(a={"lints": ["a"]}, b={"lints": ["b"], "limit": 99}, new={"lints": ["new"]}, whole={})
    assert repo.run("--list") == ["whole"] and len(repo.run("--list", "--all")) == 4
    repo.commit("a")
    repo.commit("b")
    repo.write("new", "not added yet")
    assert repo.run("--list", "--changed") == ["b", "new", "whole"]
    assert repo.run("--list", "--changed", "HEAD") == ["new", "whole"]
    assert repo.run("--list") == ["a", "b", "new", "whole"]
    assert repo.run("--changed", "nothing", status=2)[-1].endswith('"nothing" is not a commit')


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
    assert repo.run("--all", status=1)[-1] == "1 passed, 1 failed"
    assert repo.run("a", status=1)[-2].endswith("FAILED: the tool is missing")


def test_warnings_are_errors(repo):
    repo.set_gates(a={"run": "echo $WERROR >build/ran"})
    repo.run()
    assert repo.ran == ["-Werror"]


def test_linters_start_from_the_release_except_in_a_whole_run(repo):
    repo.set_gates(a={"run": "echo since=$SINCE >build/ran"})
    release = repo.git("rev-parse", "HEAD").strip()
    repo.commit("a")
    repo.run()
    assert repo.ran == [f"since={release}"]
    repo.run("--all")
    assert repo.ran == ["since="]


def stop_a_whole_run(repo, **gates):
    repo.set_gates(**gates, c={"run": "[ -e build/began ] || { touch build/began; sleep 999; }"}, d={})
    process = repo.start("--all")
    while not (repo.path / "build/began").exists():
        assert process.poll() is None
        time.sleep(0.01)
    process.send_signal(signal.SIGTERM)
    assert "not run (the run was stopped): c d" in process.communicate()[0] and process.returncode != 0


def test_a_whole_run_keeps_its_passes_and_names_what_it_ran_again(repo):
    stop_a_whole_run(repo, a={}, b={"run": "echo b >>build/ran; [ -e build/mended ]"})
    assert repo.run("--all", status=1)[-1] == "3 passed, 1 failed"
    assert repo.ran == ["b", "d"]
    repo.write("build/mended", "")
    assert repo.run("--all")[-3:] == [
        "kept from an earlier run: a c d", "run again: b, after 2 failures", "4 passed, 0 failed"]
    assert repo.ran == ["b"]
    assert not any("again" in line for line in repo.run("--all"))
    assert repo.ran == ["a", "b", "d"]


def test_a_pass_on_other_files_is_not_kept(repo):
    repo.set_gates(a={}, b={"run": "echo b >>build/ran; touch edit"}, c={"run": "rm edit; false"})
    repo.run("--all", status=1)
    repo.run("--all", status=1)
    assert repo.ran == ["b"]


@pytest.mark.parametrize("file", ["core", "build/ci/all.json"])
def test_a_whole_run_starts_anew_after_a_change_or_damage(repo, file):
    stop_a_whole_run(repo, a={})
    repo.write(file, "")
    repo.run("--all")
    assert repo.ran == ["a", "d"]


def test_only_named_gates_run_a_selection_of_their_tests(repo, monkeypatch):
    monkeypatch.setenv("ASSENT_TEST", "one")
    repo.set_gates(a={"run": "echo ${ASSENT_TEST:-all} >build/ran"})
    repo.run("--all")
    assert repo.ran == ["all"]
    repo.run("a")
    assert repo.ran == ["one"]


def test_an_unknown_name_is_refused_with_the_known_ones(repo):
    repo.set_gates(a={}, b={})
    assert repo.run("z", status=2)[-1].endswith('no gate has the name "z". The gates are: a b')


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


def list_files(pathspecs):
    return set(table.git("ls-files", "-co", "--exclude-standard", "--", *pathspecs).splitlines())


def test_every_path_names_a_file(gates):
    pathspecs = {spec for gate in gates for spec in gate.lints}
    assert [spec for spec in pathspecs if not list_files([spec])] == []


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
    others = [gate.command.removeprefix("make asan") for gate in gates if gate.command.startswith("make asan ")]
    assert list_programs("SUITE=unit").union(*map(list_programs, others)) == list_programs("SUITE=all")
    assert {"make asan-unit", "make memcheck"} <= {gate.command for gate in table.read_list("push")}


def test_each_binding_is_linted_before_a_commit_and_tested_at_each_push(gates):
    commit, push = ({gate.name for gate in table.read_list(name)} for name in ("commit", "push"))
    assert {"lint", "lint-manual", "test"} <= commit <= push
    for language in "python", "node", "go", "java":
        assert f"lint-{language}" in commit and language in push
        assert f"make test-released-programs ARGS={language}" in {gate.command for gate in gates}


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
