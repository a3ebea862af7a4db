"""Reads gates.toml, and asks git for commits and files."""

import fnmatch
import os
import subprocess
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

TABLE = Path(".ci/gates.toml")
RELEASES = Path("tests/stored/releases")


@dataclass(frozen=True)
class Gate:
    name: str
    command: str
    limit_minutes: float
    needs: tuple[str, ...]  # commands that fail, and say why, if the machine cannot run the gate
    reads: tuple[str, ...] | None  # names of groups of files; None if the gate may read anything
    # In its list, it runs beside the gates that follow it. That is no part of its definition.
    is_background: bool = field(default=False, compare=False, repr=False)


def read_table() -> dict[str, Any]:
    return tomllib.loads(TABLE.read_text(encoding="utf-8"))


def read_gates() -> list[Gate]:
    table = read_table()
    return [Gate(name=name.replace("{}", value),
                 command=row["run"].replace("{}", value),
                 limit_minutes=row["limit"],
                 needs=tuple(table["needs"][need] for need in row.get("needs", [])),
                 reads=tuple(row["reads"]) if "reads" in row else None)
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
    entries = read_table()["lists"][name]
    background = select_gates(entry.removesuffix(" &") for entry in entries if entry.endswith(" &"))
    return [replace(gate, is_background=gate in background)
            for gate in select_gates(entry.removesuffix(" &") for entry in entries)]


def git(*arguments: str) -> str:
    done = subprocess.run(["git", *arguments], capture_output=True)
    if done.returncode != 0:
        raise SystemExit(f"{os.fsdecode(done.stderr)}.ci/run needs a git clone, unless you name the gates.")
    return os.fsdecode(done.stdout)


def find_commit(name: str) -> str | None:
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}"]
    return subprocess.run(command, capture_output=True, text=True).stdout.strip() or None


def find_last_release() -> str | None:
    """Returns None in a shallow clone that lacks the commit."""
    return find_commit(RELEASES.read_text(encoding="utf-8").split()[-1])


def list_files(*pathspecs: str) -> set[str]:
    """Includes new files. Only .gitignore hides one, because make also builds what a user ignores."""
    names = git("ls-files", "-z", "--cached", "--others", "--exclude-per-directory=.gitignore", *pathspecs)
    return set(names.split("\0")[:-1])


def list_inputs(gate: Gate) -> list[str]:
    """Returns all files, except those that are only in groups which the gate does not read."""
    files = list_files()
    if gate.reads is not None:
        groups = {name: list_files(*pathspecs) for name, pathspecs in read_table()["files"].items()}
        files = files.difference(*groups.values()).union(*(groups[name] for name in gate.reads))
    return sorted(files)
