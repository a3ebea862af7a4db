"""Watches Django in a joined transaction: it refuses on_commit() and stray statements, and notes exceptions."""

import contextlib
import sys
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any

from django.core.exceptions import BadRequest, PermissionDenied, SuspiciousOperation
from django.core.handlers.base import BaseHandler
from django.core.signals import got_request_exception
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.utils import CursorWrapper
from django.dispatch import receiver
from django.http import Http404

from ..._core.ambient import find_joined
from ..._drivers.patches import find_library
from ...errors import UsageError
from ..redis.hooks import find_hooks_enlistment
from ..request import REQUEST_KEY, find_request, refuse_hook
from .outside import COVERED, watch_django
from .settings import VENDORS

_STATUSES = {Http404: 404, PermissionDenied: 403, BadRequest: 400, SuspiciousOperation: 400}

_accepts_hooks: ContextVar[bool] = ContextVar("assent.accepts_hooks", default=False)


@contextlib.contextmanager
def accepting_hooks() -> Iterator[None]:
    token = _accepts_hooks.set(True)
    try:
        yield
    finally:
        _accepts_hooks.reset(token)


def _check_hooks(on_commit: Callable[..., None]) -> Callable[..., None]:
    def check(wrapper: Any, func: Callable[[], object], *arguments: object, **options: object) -> None:
        if find_joined() is not None and not _accepts_hooks.get():
            if find_hooks_enlistment(func):
                func()
                return
            refuse_hook("on_commit()")
        on_commit(wrapper, func, *arguments, **options)

    return check


def _refuse_escapes(validate: Callable[[Any], None]) -> Callable[[Any], None]:
    def check(wrapper: Any) -> None:
        if (request := find_request()) and id(wrapper) not in COVERED:
            request.check_open(wrapper.alias)
            if not request.covers_django:
                remedy = "Django's queries take part only under assent.django.JoinMiddleware"
            elif wrapper.vendor not in VENDORS or not wrapper.settings_dict["AUTOCOMMIT"]:
                remedy = "Use PostgreSQL, MariaDB or MySQL, with AUTOCOMMIT on"
            else:
                remedy = ("Run it in the request's own thread, as sync_to_async() does by default. If the "
                          "request has added this alias, name it in assent.django.atomic()")
            raise UsageError(f"{wrapper.alias}: the statement is not sent, because it would commit without the "
                             f"request's caller. {remedy}")
        validate(wrapper)

    return check


def _validates_each_statement() -> bool:
    from unittest import mock  # slow to import

    cursor = CursorWrapper(mock.Mock(), wrapper := mock.MagicMock(execute_wrappers=[]))
    cursor.execute("SELECT 1")
    cursor.executemany("SELECT %s", [[1]])
    return bool(wrapper.validate_no_broken_transaction.call_count == 2)


def note_raised(http: Any, exception: BaseException | None) -> None:
    """Note a view's exception before Django turns it into a response. A view may serve an inner request too."""
    if (request := find_request()) and exception:
        if http is getattr(request, "http", None) or REQUEST_KEY in getattr(http, "scope", ()):
            statuses = (status for kind, status in _STATUSES.items() if isinstance(exception, kind))
            request.note_raised(exception, next(statuses, None))
        else:
            request.note_failure(exception)


@receiver(got_request_exception)
def _note_uncaught(request: object = None, **_: object) -> None:
    note_raised(request, sys.exception())


def _watch_views(process: Callable[..., object]) -> Callable[..., object]:
    """Wrap Django's handling of exceptions, because another middleware could preempt a hook of ours."""
    def run(handler: object, exception: Exception, request: object) -> object:
        note_raised(request, exception)
        return process(handler, exception, request)

    return run


_django = find_library("django")
_django.probe("see each statement", _validates_each_statement)
_django.wrap(BaseDatabaseWrapper, "on_commit", _check_hooks)
_django.wrap(BaseDatabaseWrapper, "validate_no_broken_transaction", _refuse_escapes)
_django.wrap(BaseHandler, "process_exception_by_middleware", _watch_views)
watch_django()
