"""Recognizes an after-commit hook that only sends a task, so that the task can take part in the commit."""

import dis
import functools
import inspect
import itertools
from typing import Any

from ..._core.scope import list_scopes
from .celery import SENDING_METHODS, find_task_enlistment
from .enlistments import Enlistment
from .rq import find_job_enlistment

_PREFACE = "COPY_FREE_VARS", "RESUME", "PUSH_NULL"
_ATTRIBUTE = "LOAD_ATTR", "LOAD_METHOD"


def _find_callee(function: Any) -> object:
    """Return the `task.delay` of `lambda: task.delay(…)`, or None if it may call anything else but str()."""
    steps = [each for each in dis.get_instructions(function) if each.opname not in _PREFACE]
    n_calls = sum(each.opname.startswith("CALL") and "INTRINSIC" not in each.opname for each in steps)
    n_conversions = sum((each.opname, each.argval) == ("LOAD_GLOBAL", "str") for each in steps)
    path = [each.argval for each in itertools.takewhile(lambda each: each.opname in _ATTRIBUTE, steps[1:])]
    if (n_calls != 1 + n_conversions or any("JUMP" in each.opname for each in steps) or not path
            or not path[-1].startswith((*SENDING_METHODS, "enqueue"))):
        return None
    try:
        names = {"LOAD_GLOBAL": function.__globals__, "LOAD_DEREF": inspect.getclosurevars(function).nonlocals}
        return functools.reduce(getattr, path, names[steps[0].opname][steps[0].argval])
    except (LookupError, AttributeError, ValueError):  # The program sets it later.
        return None


def find_hooks_enlistment(hook: Any) -> Enlistment | None:
    """Return the one that would take the hook's task, if the hook does nothing else."""
    if not any(scope.enlistments for scope in list_scopes()):
        return None
    if isinstance(hook, functools.partial):
        hook = hook.func
    if inspect.isfunction(hook) and hook.__name__ == "<lambda>":
        hook = _find_callee(hook)
    return find_task_enlistment(hook) or find_job_enlistment(hook)
