"""Refuses on_commit() in a joined transaction, whose commit happens later and elsewhere."""

import functools
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper

from ..._core.ambient import find_joined, list_scopes
from ..serving import refuse_hook

IS_OWN_HOOK: ContextVar[bool] = ContextVar("assent.is_own_hook", default=False)

_on_commit = BaseDatabaseWrapper.on_commit


def _only_queues_task(hook: object) -> bool:
    """True for a Celery task's delay() or apply_async(), if the transaction will queue that task."""
    method = hook.func if isinstance(hook, functools.partial) else hook
    app = getattr(getattr(method, "__self__", None), "app", None)
    return (getattr(method, "__name__", "") in ("delay", "apply_async") and hasattr(app, "amqp")
            and any(getattr(app, "amqp").app in scope.enlistments for scope in list_scopes()))


@functools.wraps(_on_commit)
def _check_hook(wrapper: Any, func: Callable[[], object], *arguments: object, **options: object) -> None:
    if find_joined() is not None and not IS_OWN_HOOK.get():
        if _only_queues_task(func):
            func()
            return
        refuse_hook("on_commit()")
    _on_commit(wrapper, func, *arguments, **options)


BaseDatabaseWrapper.on_commit = _check_hook
