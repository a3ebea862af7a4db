"""Style and types."""

import pathlib
import re
import subprocess
import sys
import tomllib

ROOT = pathlib.Path(__file__).parents[4]


def is_python(path):
    if not path.is_file():  # It is deleted, and git does not know yet.
        return False
    with path.open("rb") as file:
        return path.suffix == ".py" or re.match(rb"#!.*python", file.readline())


def find_python_files(folder):
    listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard", folder],
                                     cwd=ROOT, text=True)
    return [name for name in listed.split("\0") if is_python(ROOT / name)]


def check(tool, files):
    assert files
    assert subprocess.call([sys.executable, "-m", tool, *files], cwd=ROOT) == 0


def test_flake8():
    check("flake8", find_python_files("."))


def test_mypy():
    sources = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["mypy"]["files"]
    check("mypy", sources + find_python_files(".ci"))


def test_mypy_with_debians_python():
    """Debian 12's Python runs .ci, the site's hooks, and the package python3-assent with its first example."""
    sources = "libtx/python/assent", "examples/transfer.py", "docs/tools/site", *find_python_files(".ci")
    check("mypy", ["--python-version=3.11", *sources])
