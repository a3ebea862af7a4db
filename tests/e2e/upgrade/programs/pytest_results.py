"""A plugin for a release's pytest. It leaves out the unwanted tests, and prints each test's result."""

import inspect
import os
import sys
from typing import Any

from lists import read_list

failed: set[str] = set()


def name_of(nodeid: str) -> str:
    path, _, test = nodeid.partition("::")
    return f"{os.path.basename(path)} {test}"


def pytest_collection_modifyitems(items: list[Any]) -> None:
    left_out = [entry for entry in read_list("left-out") if entry.applies_to(os.environ["SUITE"])]
    items[:] = [item for item in items if not hasattr(item.obj, "is_switched_off")]
    items[:] = [item for item in items if not any(entry.matches(name_of(item.nodeid)) for entry in left_out)]


def pytest_collection_finish() -> None:
    """Before 0.4.0, a test's meddler replaces only txn_step(). txn_drive() would hide the steps from it."""
    module = sys.modules.get("assent._core.real.steps")
    if module and os.environ["SUITE"] in ("0.2.0/python", "0.3.0/python"):
        can_drive = module.Steps._can_drive
        module.Steps._can_drive = lambda steps: not inspect.ismethod(steps._step) and can_drive(steps)


def pytest_runtest_logreport(report: Any) -> None:
    if not report.passed:
        failed.add(report.nodeid)
        print(f"\n{report.longreprtext}")


def pytest_runtest_logfinish(nodeid: str) -> None:
    print(f"\nresult: {'FAIL' if nodeid in failed else 'PASS'} {name_of(nodeid)}", flush=True)
