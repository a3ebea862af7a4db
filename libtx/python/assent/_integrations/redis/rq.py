"""Refuses the options with which RQ ignores the pipeline that it is given, and queues the job at once."""

import contextlib
import functools
import importlib
import inspect
import sys
from collections.abc import Callable
from typing import Any

from ..._drivers.patches import find_library
from ...errors import UsageError

FindResource = Callable[[object], str | None]


def _guard(method: Callable[..., object], find_resource: FindResource) -> Callable[..., object]:
    names = list(inspect.signature(method).parameters)
    find_library("rq").confirm("find a job's pipeline", {"job", "pipeline"}.issubset(names))

    def guarded(*arguments: object, **options: object) -> object:
        given = dict(zip(names, arguments), **options)
        # A scheduled job meets its limit only when it falls due.
        is_limited = "datetime" not in given and getattr(given.get("job"), "rate_limit_key", None)
        if (is_limited or given.get("unique")) and (resource := find_resource(given.get("pipeline"))):
            raise UsageError(f"{resource}: the job is not queued, because RQ cannot put one with "
                             f"{'rate_limit' if is_limited else 'unique'}= into a pipeline. Leave that option "
                             "out, or queue a plain job that enqueues this one")
        return method(*arguments, **options)

    return guarded


@functools.cache
def _install(queue_class: Any, find_resource: FindResource) -> None:
    for name in "enqueue_job", "schedule_job":
        find_library("rq").wrap(queue_class, name, lambda method: _guard(method, find_resource))


@functools.cache
def _import_if_installed() -> None:
    """The program may import RQ only after enlist()."""
    from importlib import metadata  # slow to import
    with contextlib.suppress(ImportError):
        metadata.distribution("rq")
        importlib.import_module("rq.queue")


def guard_queues(find_resource: FindResource) -> None:
    """`find_resource` returns None for anything but an enlisted pipeline. Those calls stay as they are."""
    _import_if_installed()
    if queue_class := getattr(sys.modules.get("rq.queue"), "Queue", None):
        _install(queue_class, find_resource)
