"""Reads gates.toml, and asks git what has changed below each gate's paths."""

import functools
import hashlib
import math
import subprocess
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


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def find_commit(name: str) -> str | None:
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}"]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout.strip() or None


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


def latest_first(gates: Iterable[Gate]) -> list[Gate]:
    """Sorts by the last change of a gate's paths.

    A change of the core ties most gates. One gate of each row then comes before the second of any, so that
    a short run covers many languages. After that the gates' other paths decide, and then the table's order.
    """
    def rank(gate: Gate) -> tuple[float, int, list[float]]:
        last, *others = sorted(-find_last_change(entry) for entry in gate.paths)
        return last, gate.position, [*others, 0]

    return sorted(gates, key=rank)


def list_files(pathspecs: Pathspecs) -> list[str]:
    """Includes new files."""
    names = git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *pathspecs)
    return sorted(names.split("\0")[:-1])


def fingerprint(gate: Gate) -> str:
    """Hashes the command and the files below the gate's paths, or all files if it has no paths."""
    digest = hashlib.sha256(gate.command.encode())
    for path in map(Path, list_files(gate.pathspecs)):
        if path.is_file():
            digest.update(bytes(path) + b"\0" + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()
