"""Reads gates.toml, and asks git what has changed."""

import fnmatch
import os
import subprocess
import tempfile
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

TABLE = Path(".ci/gates.toml")
RELEASES = Path("tests/e2e/upgrade/releases")


@dataclass(frozen=True)
class Gate:
    name: str
    command: str
    limit_minutes: float
    needs: tuple[str, ...]  # commands that fail, and say why, if the machine cannot run the gate
    lints: tuple[str, ...]  # git's pathspecs; empty if the gate runs whatever has changed


def read_gates() -> list[Gate]:
    table = tomllib.loads(TABLE.read_text(encoding="utf-8"))
    return [Gate(name=name.replace("{}", value),
                 command=row["run"].replace("{}", value),
                 limit_minutes=row["limit"],
                 needs=tuple(table["needs"][need] for need in row.get("needs", [])),
                 lints=tuple(row.get("lints", [])))
            for name, row in table["gates"].items() for value in row.get("each", [""])]


def select_gates(patterns: Iterable[str]) -> list[Gate]:
    """Returns the gates in the order of the patterns. Raises LookupError if a pattern matches none."""
    gates, selected = read_gates(), []
    for pattern in patterns:
        matches = [gate for gate in gates if fnmatch.fnmatchcase(gate.name, pattern)]
        if not matches:
            names = " ".join(gate.name for gate in gates)
            raise LookupError(f'no gate has the name "{pattern}". The gates are: {names}')
        selected += matches
    return list(dict.fromkeys(selected))


def read_list(name: str) -> list[Gate]:
    return select_gates(tomllib.loads(TABLE.read_text(encoding="utf-8"))["lists"][name])


def git(*arguments: str, **variables: str) -> str:
    done = subprocess.run(["git", *arguments], capture_output=True, env={**os.environ, **variables})
    if done.returncode != 0:
        raise SystemExit(f"{os.fsdecode(done.stderr)}.ci/run needs a git clone, unless you name the gates.")
    return os.fsdecode(done.stdout)


def find_commit(name: str) -> str | None:
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}"]
    return subprocess.run(command, capture_output=True, text=True).stdout.strip() or None


def find_last_release() -> str | None:
    """Returns None in a shallow clone that lacks the commit."""
    return find_commit(RELEASES.read_text(encoding="utf-8").split()[-1])


def has_changed(pathspecs: tuple[str, ...], since: str | None) -> bool:
    """Includes uncommitted changes and new files. Without a commit, every file counts as changed."""
    return since is None or bool(git("diff", "--name-only", since, "--", *pathspecs)
                                 or git("ls-files", "--others", "--exclude-standard", "--", *pathspecs))


def identify_files() -> str:
    """Returns the id that git would give the working tree, with its uncommitted changes and new files."""
    with tempfile.TemporaryDirectory() as folder:
        git("add", "--all", GIT_INDEX_FILE=f"{folder}/index")
        return git("write-tree", GIT_INDEX_FILE=f"{folder}/index").strip()
