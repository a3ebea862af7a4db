"""Tests .ci/run in small repositories with tables of their own, and checks the real table for holes."""

import os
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
        self.path, self.clock = path, 1_700_000_000
        shutil.copytree(ROOT / ".ci", path / ".ci")
        self.git("init", "-q")
        self.write(".gitignore", "/build/\n")
        self.commit("a", "b", "c", "core")
        self.write(table.RELEASES, f"0.1.0 {self.git('rev-parse', 'HEAD')}")

    def git(self, *arguments):
        return subprocess.check_output(
            ["git", "-c", "user.name=t", "-c", "user.email=t@example.com", *arguments], cwd=self.path,
            text=True, env={**os.environ, "GIT_COMMITTER_DATE": f"{self.clock} +0000"})

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)

    def commit(self, *names, hours_later=1):
        self.clock += hours_later * 3600
        for name in names:
            self.write(name, str(self.clock))
        self.git("add", "--all")
        self.git("commit", "-qm", "Change")

    def set_gates(self, **gates):
        """Unless its row says otherwise, a gate passes and checks the file of its own name."""
        text = '[sets]\ncore = ["core"]\n[needs]\ntool = "echo the tool is missing; false"\n'
        for name, row in gates.items():
            row = {"run": f"echo {name} >>build/ran", "limit": 5, "paths": [name], **row}
            text += f'[gates."{name}{"{}" * ("each" in row)}"]\n'
            text += "".join(f"{key} = {value!r}\n" for key, value in row.items())
        self.write(table.TABLE, text)

    def start(self, *arguments, deadline_minutes=48):
        code = f"import main, sys; main.DEADLINE_MINUTES = {deadline_minutes}; sys.exit(main.main())"
        return subprocess.Popen([sys.executable, "-Buc", code, *arguments], cwd=self.path, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, "PYTHONPATH": str(self.path / ".ci")})

    def run(self, *arguments, status=0, **options):
        (self.path / "build/ran").unlink(missing_ok=True)
        process = self.start(*arguments, **options)
        output = process.communicate()[0]
        assert process.returncode == status, output
        return output.splitlines()

    @property
    def ran(self):
        return (self.path / "build/ran").read_text().split()


@pytest.fixture
def repo(tmp_path):
    return Repository(tmp_path)


def test_required_gates_come_first_and_then_the_latest_changes(repo):
    repo.set_gates(a={}, b={}, c={}, first={"when": "always"}, part={"when": "changed", "paths": ["a"]})
    repo.commit("a")
    repo.commit("c")
    repo.write("b", "uncommitted")
    assert repo.run()[-1] == "4 passed, 0 failed"
    assert repo.ran == ["first", "b", "c", "a"]


def test_a_change_of_the_core_reaches_every_row_before_the_second_gate_of_one(repo):
    repo.set_gates(x={"each": ["1", "2"], "paths": ["@core"]}, a={"paths": ["@core", "a"]},
                   b={"paths": ["@core", "b"]}, c={})
    repo.commit("b")
    repo.commit("core")
    assert repo.run("--list") == ["x1", "a", "b", "x2", "c"]
    assert repo.run("--list", "--changed", "HEAD^") == ["x1", "x2", "a", "b"]
    repo.commit("core", "b")
    assert repo.run("--list")[0] == "b"


def test_a_linter_is_required_once_its_files_have_changed_since_the_release(repo):
    repo.set_gates(a={"when": "unreleased", "limit": 99}, b={"when": "unreleased", "limit": 99})
    repo.commit("b")
    assert "not run (no time was left): a" in repo.run()
    assert repo.ran == ["b"]


def test_a_gate_whose_limit_does_not_fit_is_listed_and_not_counted(repo):
    repo.set_gates(a={"limit": 49}, b={"run": "echo 7 passed, 0 failed"})
    assert repo.run()[-2:] == ["not run (no time was left): a", "7 passed, 0 failed"]


def test_a_gate_that_exceeds_its_limit_fails_and_leaves_nothing(repo):
    leave_orphan = "(setsid sleep 999 & echo $! $TMPDIR >build/left)"
    repo.set_gates(a={"limit": 0.05, "run": f"{leave_orphan}; sleep 999"}, b={})
    output = repo.run(status=1)
    assert output[-1] == "1 passed, 1 failed" and "exceeded its limit" in output[-3]
    pid, folder = (repo.path / "build/left").read_text().split()
    assert not Path("/proc", pid).exists() and not Path(folder).exists()


def test_the_deadline_also_ends_required_gates(repo):
    repo.set_gates(a={"when": "always", "run": "sleep 999"}, b={"when": "always"})
    output = repo.run(status=1, deadline_minutes=0.02)
    assert "exceeded its limit" in output[-3] and "left no time" in output[-2]
    assert output[-1] == "0 passed, 2 failed"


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


def test_a_missing_tool_is_listed_and_fails_a_whole_run(repo):
    repo.set_gates(a={"needs": ["tool"]}, b={})
    assert repo.run()[-2:] == ["not run (the tool is missing): a", "1 passed, 0 failed"]
    assert repo.run("--all", status=1)[-1] == "1 passed, 1 failed"
    assert repo.run("a", status=1)[-2].endswith("FAILED: the tool is missing")


def test_second_tries_are_listed_and_a_whole_run_has_none(repo):
    repo.set_gates(a={"run": "[ $ASSENT_AGAIN = 0 ] || echo second try: test_x passed"})
    assert repo.run()[-2] == "second try in a: test_x passed"
    assert not any(line.startswith("second try") for line in repo.run("--all"))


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


def test_changed_runs_the_gates_of_recent_and_uncommitted_work(repo):
    repo.set_gates(a={}, b={"when": "changed"}, c={}, new={}, whole={"when": "always", "paths": []})
    repo.commit("a")
    repo.commit("b", hours_later=9)
    repo.write("new", "not added yet")
    repo.run("--changed")
    assert repo.ran == ["new", "b"]
    repo.run("--changed", "HEAD")
    assert repo.ran == ["new"]


def stop_a_whole_run(repo, **gates):
    repo.set_gates(**gates, c={"run": "[ -e build/began ] || { touch build/began; sleep 999; }"}, d={})
    process = repo.start("--all")
    while not (repo.path / "build/began").exists():
        assert process.poll() is None
        time.sleep(0.01)
    process.send_signal(signal.SIGTERM)
    assert "not run (the run was stopped): c d" in process.communicate()[0] and process.returncode != 0


def test_a_whole_run_goes_on_after_a_stop_and_repeats_no_failure(repo):
    stop_a_whole_run(repo, a={}, b={"run": "echo b >>build/ran; false"})
    assert repo.run("--all", status=1)[-1] == "3 passed, 1 failed"
    assert repo.ran == ["d"]
    repo.run("--all", status=1)
    assert repo.ran == ["a", "b", "d"]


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


@pytest.mark.parametrize("model, expected", [("#define OLD 1\n#define NEW(x) x\n", ["user.c"]),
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


# The real table


@pytest.fixture
def gates(monkeypatch):
    monkeypatch.chdir(ROOT)
    return table.read_gates()


def list_files(pathspecs):
    return set(table.git("ls-files", "-co", "--exclude-standard", "--", *pathspecs).splitlines())


def test_every_path_names_a_file(gates):
    pathspecs = {spec for gate in gates for spec in gate.pathspecs}
    assert [spec for spec in pathspecs if not list_files([spec])] == []


def test_every_file_of_the_product_and_its_suites_has_a_gate_that_runs_it(gates):
    running = {spec for gate in gates if not gate.name.startswith("lint") for spec in gate.pathspecs}
    files = list_files(["coordinator", "participant", "libtx", "sql", "examples", "tests/e2e"])
    assert files - list_files(running) == set()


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


def test_every_program_is_in_a_suite_that_always_runs(gates):
    def list_programs(suite):
        return set(subprocess.check_output(["make", "-s", "list-tests", f"SUITE={suite}"], text=True).split())

    assert list_programs("quick") | list_programs("long") == list_programs("all")
    assert list_programs("quick") & list_programs("long") == {"unit/test_journal_core", "unit/test_sim"}
    assert {"make test", "make test-long"} <= {gate.command for gate in gates if gate.when is table.When.ALWAYS}


def test_every_release_has_its_gates(gates):
    commands = {gate.command.partition(" PART=")[0] for gate in gates}
    for release, commit in map(str.split, table.RELEASES.read_text().splitlines()):
        assert f"make test-upgrade RELEASES={release}" in commands
        if not table.find_commit(commit):  # a shallow clone
            continue
        folders = table.git("ls-tree", "--name-only", f"{commit}:libtx").split()
        for language in {"python", "node", "go", "java"}.intersection(folders):
            assert f"make test-released-programs ARGS={release}/{language}" in commands
