"""A copy of the source, with programs and libraries that a test can replace."""
import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]


class Machine:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.overrides = folder / "overrides"
        self.overrides.mkdir()
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith(("MAKE", "WERROR", "RAFT_"))}
        self.environment = dict(inherited, PATH=f"{self.overrides}:{os.environ['PATH']}",
                                PKG_CONFIG_PATH=str(self.overrides), MAKEFLAGS=f"-j{os.cpu_count()}")
        source = ["Makefile", "coordinator", "participant", "libtx", "tests", "examples", "sql", "docs"]
        subprocess.run(["cp", "-a", *source, folder], cwd=ROOT, check=True)

    def run(self, command: str, fails: bool = False) -> str:
        result = subprocess.run(["bash", "-ec", command], cwd=self.folder, env=self.environment, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=1200)
        assert (result.returncode != 0) == fails, result.stdout
        return result.stdout

    def replace_program(self, name: str, script: str) -> None:
        (self.overrides / name).write_text(f"#!/bin/bash\n{script}\n")
        (self.overrides / name).chmod(0o755)

    def offer_raft(self, version: str, flags: str = "-lraft") -> None:
        (self.overrides / "raft.pc").write_text(
            f"Name: raft\nDescription: raft\nVersion: {version}\nLibs: {flags}\n")
