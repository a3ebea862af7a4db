"""Records each gate's last result with its inputs, so that a pass can be kept while those are unchanged."""

import contextlib
import hashlib
import json
import os
import re
from dataclasses import asdict, dataclass
from pathlib import Path

import table
from execute import LOGS, Result
from table import Gate

# Every variable is an input, except those that only describe the login or the terminal.
SESSION_VARIABLE = re.compile(r"(SSH|XDG|DBUS|SUDO|TERM|TMUX|GNOME|VSCODE|WINDOW).*|"
                              r"_|PWD|OLDPWD|SHLVL|STY|DISPLAY|COLUMNS|LINES|LS_COLORS|TMPDIR")


def digest(data: str | bytes) -> str:
    return hashlib.sha256(os.fsencode(data)).hexdigest()


@dataclass
class Inputs:
    digests: dict[str, str]  # the keys are for people; a digest also hides a variable's secret
    change_times_ns: list[int]  # of the files; these reveal an edit that was undone again


def read_inputs(gate: Gate, environment: dict[str, str]) -> Inputs:
    files, change_times_ns = [], []
    for name in table.list_inputs(gate):
        with contextlib.suppress(FileNotFoundError):  # git still lists a file whose deletion is not staged
            path = Path(name)
            status = path.lstat()
            target = os.readlink(path) if path.is_symlink() else ""
            files.append((name, status.st_mode, target, digest(path.read_bytes()) if path.is_file() else ""))
            change_times_ns.append(status.st_ctime_ns)
    parts = {f"${name}": value for name, value in environment.items() if not SESSION_VARIABLE.fullmatch(name)}
    parts |= {"files": repr(files), "definition": repr(gate)}
    if gate.reads is None:  # some gates build from a clone
        parts["last commit"] = table.git("rev-parse", "HEAD^{tree}")
    return Inputs({name: digest(value) for name, value in parts.items()}, change_times_ns)


@dataclass
class Record:
    digests: dict[str, str]
    result: Result
    ended: str  # in UTC, for people
    earlier_failures: int  # with the same inputs
    is_reusable: bool

    def list_changes(self, inputs: Inputs) -> list[str]:
        return sorted({name for name, _ in self.digests.items() ^ inputs.digests.items()})

    def holds_for(self, inputs: Inputs) -> bool:
        return self.is_reusable and not self.list_changes(inputs)


def load(gate: Gate) -> Record | None:
    """Returns None if the record is missing or damaged."""
    try:
        saved = json.loads((LOGS / f"{gate.name}.json").read_text(encoding="utf-8"))
        saved.update(digests=dict(saved["digests"]), result=Result(**saved["result"]))
        return Record(**saved)
    except (OSError, ValueError, LookupError, TypeError):
        return None


def save(gate: Gate, record: Record) -> None:
    LOGS.mkdir(parents=True, exist_ok=True)
    (LOGS / f"{gate.name}.json").write_text(json.dumps(asdict(record)), encoding="utf-8")


def discard_pass(gate: Gate) -> None:
    if record := load(gate):
        record.is_reusable = False
        save(gate, record)
