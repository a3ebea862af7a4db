"""A plugin for a release's pytest. It applies `left-out`, and prints each test's result in one line."""

import os
from typing import Any

import pytest
from lists import read_list

failed: set[str] = set()


def name_of(nodeid: str) -> str:
    path, _, test = nodeid.partition("::")
    return f"{os.path.basename(path)} {test}"


def pytest_collection_modifyitems(items: list[Any]) -> None:
    left_out = [entry for entry in read_list("left-out") if entry.suite == os.environ["SUITE"]]
    items[:] = [item for item in items if not any(entry.matches(name_of(item.nodeid)) for entry in left_out)]


@pytest.fixture(autouse=True)
def steps_for_meddlers(request: Any) -> None:
    """A meddler acts between two calls of txn_step(), so the package must not use txn_drive()."""
    if "meddler" in request.fixturenames:
        request.getfixturevalue("monkeypatch").setattr("assent._steps.Steps._can_drive", lambda _: False)


def pytest_runtest_logreport(report: Any) -> None:
    if not report.passed:
        failed.add(report.nodeid)
        print(f"\n{report.longreprtext}")


def pytest_runtest_logfinish(nodeid: str) -> None:
    print(f"\nresult: {'FAIL' if nodeid in failed else 'PASS'} {name_of(nodeid)}", flush=True)
