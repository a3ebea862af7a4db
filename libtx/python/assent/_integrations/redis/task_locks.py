"""Releases the lock of a task that a transaction has dropped.

Libraries such as celery_once set a key in a task's apply_async(), and skip the task while that key exists. Only
a worker deletes it. So after a rollback, the next attempt would commit its row without the task.
"""

import dataclasses
import functools
import importlib
import inspect
import logging
import sys
from collections.abc import Callable
from typing import Any

from ..._core.ambient import find_joined
from ..._core.scope import list_scopes
from ..._core.transaction import Core
from ..._drivers.patches import find_library
from ..request import refuse_hook, refuse_task
from .enlistments import find_enlistment

_RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end"

_log = logging.getLogger("assent")


@dataclasses.dataclass
class _TaskLock:
    """Call it at any time. It releases the lock once its task is dropped."""

    core: Core
    client: Any
    key: object
    value: object
    has_survived: Callable[[], bool]
    is_held: bool = True

    def __call__(self) -> None:
        """Release the lock if its task is dropped or in doubt, because a second task is better than none."""
        if not self.is_held or ((self.core.is_open or self.core.is_committed) and self.has_survived()):
            return
        self.is_held = False
        try:
            self.client.eval(_RELEASE, 1, self.key, self.value)
        except Exception as error:
            why = f"the task's lock {self.key!r} remains in Redis, so delete that key: {error}"
            _log.error("%s", why)
            self.core.has_loose_work = True
            self.core.gate.forbid_commit(f"rolled back, because {why}")


def _find_sending_task() -> Any:
    """Find the task in apply_async() on the stack, because task classes override that without any hook."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == "apply_async":
            if isinstance(task := frame.f_locals.get("self"), sys.modules["celery"].Task):
                return None if task.app.conf.task_always_eager else task
    return None


def _watch_commands(execute: Callable[..., object]) -> Callable[..., object]:
    def run(client: Any, *words: object, **options: object) -> object:
        is_lock = words[:1] == ("SETNX",) or (words[:1] == ("SET",) and "NX" in words[3:])
        if not (is_lock and (list_scopes() or find_joined()) and (task := _find_sending_task())):
            return execute(client, *words, **options)
        locking = f"the task {task.name}, which takes a lock when it is sent,"
        remedy = "Enlist the application, and send a plain task that sends this one"
        if not (enlistment := find_enlistment(task.app.amqp.app)):
            refuse_task(locking, remedy)  # Check now, because a later refusal would leave its lock behind.
            return execute(client, *words, **options)
        refuse_hook(locking, remedy)
        enlistment.check_open("task")
        for each in (core := enlistment.core).clean_ups:
            if isinstance(each, _TaskLock):  # A savepoint may have dropped its task.
                each()
        if is_taken := execute(client, *words, **options):
            has_survived = core.gate.savepoints.watch_framework()
            core.clean_ups.append(_TaskLock(core, client, words[1], words[2], has_survived))
        return is_taken

    return run


@functools.cache
def watch_task_locks() -> None:
    try:
        redis = importlib.import_module("redis")
    except ImportError:  # The broker is another one.
        return
    find_library("redis").wrap(redis.Redis, "execute_command", _watch_commands)
