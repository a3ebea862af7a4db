"""Makes ATOMIC_REQUESTS one transaction across its databases."""

import functools
from collections.abc import Callable
from typing import Any

from asgiref.sync import iscoroutinefunction
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured, MiddlewareNotUsed
from django.core.handlers.base import BaseHandler
from django.db import connections, transaction

from ..._drivers.patches import find_library
from .atomic import MIDDLEWARE, atomic


def find_request_aliases() -> list[str]:
    return [alias for alias, options in connections.settings.items() if options.get("ATOMIC_REQUESTS")]


def check_middleware() -> None:
    if MIDDLEWARE not in settings.MIDDLEWARE:
        raise ImproperlyConfigured(f'MIDDLEWARE must name this middleware as "{MIDDLEWARE}".')
    if not find_request_aliases():
        raise ImproperlyConfigured(f'{MIDDLEWARE} has no database. Set "ATOMIC_REQUESTS": True in DATABASES, '
                                   "for each alias that it must cover.")


class _RequestBlock(atomic):
    _is_request = True


def _wrap_view(view: Callable[..., Any]) -> Callable[..., Any]:
    exempt = getattr(view, "_non_atomic_requests", ())  # Django has no public way to read its decorator's mark.
    aliases = [alias for alias in find_request_aliases() if alias not in exempt]
    if not aliases or iscoroutinefunction(view):  # Django refuses an async view that is not exempt.
        return view

    @functools.wraps(view, updated=())
    def run(request: Any, /, *arguments: object, **keywords: object) -> Any:
        with _RequestBlock(*aliases, name=f"{request.method} {request.resolver_match.view_name}"):
            response = view(request, *arguments, **keywords)
            for alias in aliases:
                # Roll back without an exception, as Django does, if the view reports the failure itself.
                if connections[alias].needs_rollback and getattr(response, "status_code", 0) >= 400:
                    transaction.set_rollback(True, alias)
            return response

    for alias in connections:
        run = transaction.non_atomic_requests(alias)(run)
    return run


def _marks_exempt_views() -> bool:
    return "a" in getattr(transaction.non_atomic_requests("a")(lambda: None), "_non_atomic_requests")


def _wrap_views(original: Callable[..., Any]) -> Callable[..., Any]:
    def make_view_atomic(handler: Any, view: Callable[..., Any]) -> Any:
        return original(handler, _wrap_view(view) if MIDDLEWARE in settings.MIDDLEWARE else view)

    return make_view_atomic


@functools.cache
def _install() -> None:
    find_library("django").probe("read the mark of non_atomic_requests()", _marks_exempt_views)
    find_library("django").wrap(BaseHandler, "make_view_atomic", _wrap_views)


class AtomicRequestsMiddleware:
    """Runs each view in one `atomic()` over the aliases with ATOMIC_REQUESTS. Its position does not matter.

    It takes over the step in which Django wraps the view. A middleware's own hooks would not do: they see
    the view's exception only if no other middleware has handled it, and no process_exception() would see a
    failed commit.
    """

    sync_capable = async_capable = True

    def __init__(self, get_response: object) -> None:
        check_middleware()
        _install()
        raise MiddlewareNotUsed("Assent now wraps the views, so it needs no place in the chain")
