"""Reads gates.toml, and asks git what has changed below each gate's paths."""

import functools
import math
import os
import subprocess
import tempfile
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

Pathspecs = tuple[str, ...]

TABLE = Path(".ci/gates.toml")
RELEASES = Path("tests/e2e/upgrade/releases")


class When(Enum):
    """The values of the column `when`. gates.toml explains them."""

    ALWAYS = "always"
    UNRELEASED = "unreleased"
    IN_TURN = "in-turn"
    CHANGED = "changed"


@dataclass(frozen=True)
class Gate:
    name: str
    command: str
    limit_minutes: float
    when: When
    paths: tuple[Pathspecs, ...]  # a named set is one entry
    needs: tuple[str, ...]  # commands that fail, and say why, if the machine cannot run the gate
    position: int  # among the gates that one row's `each` makes

    @property
    def pathspecs(self) -> Pathspecs:
        return tuple(spec for entry in self.paths for spec in entry)


def read_gates() -> list[Gate]:
    table = tomllib.loads(TABLE.read_text(encoding="utf-8"))
    gates = []
    for name, row in table["gates"].items():
        for position, value in enumerate(row.get("each", [""])):
            paths = [path.replace("{}", value) for path in row.get("paths", [])]
            gates.append(Gate(
                name=name.replace("{}", value),
                command=row["run"].replace("{}", value),
                limit_minutes=row["limit"],
                when=When(row.get("when", "in-turn")),
                paths=tuple(tuple(table["sets"][p[1:]]) if p.startswith("@") else (p,) for p in paths),
                needs=tuple(table["needs"][need] for need in row.get("needs", [])),
                position=position,
            ))
    return gates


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


def find_commit_before(hours: int) -> str | None:
    """Returns the last commit that is at least so much older than HEAD."""
    before = int(git("log", "-1", "--format=%ct")) - hours * 3600
    return git("rev-list", "-1", "--first-parent", f"--min-age={before}", "HEAD").strip() or None


def has_changed(pathspecs: Pathspecs, since: str | None) -> bool:
    """Includes uncommitted changes and new files. Without a commit, every file counts as changed."""
    if not pathspecs:
        return False
    return since is None or bool(git("diff", "--name-only", since, "--", *pathspecs)
                                 or git("ls-files", "--others", "--exclude-standard", "--", *pathspecs))


@functools.cache
def find_last_change(pathspecs: Pathspecs) -> float:
    if has_changed(pathspecs, "HEAD"):
        return math.inf
    return int(git("log", "-1", "--format=%ct", "--", *pathspecs) or 0)


def latest_first(gates: Iterable[Gate], *, interleave: bool) -> list[Gate]:
    """Sorts by the last change of a gate's paths, then by how many of them it touched, then as in the table.

    A change of the core ties most gates. With `interleave`, the first gate of every row then comes before the
    second of any, so that a short run reaches many languages.
    """
    def rank(gate: Gate) -> tuple[float, int, int]:
        times = [find_last_change(entry) for entry in gate.paths]
        last = max(times, default=0)
        return -last, gate.position if interleave else 0, -times.count(last)

    return sorted(gates, key=rank)


def identify_files() -> str:
    """Returns the id that git would give the working tree, with its uncommitted changes and new files."""
    with tempfile.TemporaryDirectory() as folder:
        git("add", "--all", GIT_INDEX_FILE=f"{folder}/index")
        return git("write-tree", GIT_INDEX_FILE=f"{folder}/index").strip()
