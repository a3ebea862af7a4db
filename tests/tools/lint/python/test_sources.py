"""Style, types, and the figures in the manual."""

import json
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


def test_the_manuals_figures_are_the_measured_ones(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "tests/bench/paths")
    from report import PATHS, Report

    report = Report(PATHS, json.loads((ROOT / "tests/bench/bench.json").read_text()))
    assert report.tabulate_summary() in (ROOT / "README.md").read_text()
    for table in report.tabulate_paths(), report.tabulate_delays():
        assert table in (ROOT / "docs/reference/speed.md").read_text()
