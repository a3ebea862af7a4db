"""The options of a middleware, and the start of its requests."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any

from .._core.async_client import AsyncClient
from .._core.client import Client
from .._native.arguments import callers_argument
from .request import Request
from .threads import follow_threads


def _guard_frameworks() -> None:
    """Guard the imported ORMs, because the handler may use one that its middleware knows nothing about."""
    if "django.db" in sys.modules:
        from .django import guards  # noqa: F401
    if "sqlalchemy" in sys.modules:
        from .sqlalchemy.sharing import watch_engines
        watch_engines()


class Service:
    def __init__(self, client: Client | AsyncClient, engines: Mapping[Any, Any] | None,
                 callers: Sequence[str] | None) -> None:
        if not isinstance(client, Client | AsyncClient):
            raise TypeError(f"expected assent.Client or assent.AsyncClient, not {type(client).__name__}")
        follow_threads()
        self.client = client
        self._callers = None if (names := callers_argument(callers)) is None else names.decode().split(",")
        self._engines: Mapping[str, Any] = {}
        if engines:
            from .sqlalchemy.sharing import adopt_engines
            self._engines = adopt_engines(engines, isinstance(client, AsyncClient))

    def join(self, context: str, name: str) -> Any:
        _guard_frameworks()
        return self.client.join(context, callers=self._callers, name=name)

    def make_request(self, context: str, name: str, method: str | None = None) -> Request:
        request = Request(self.join(context, name), method)
        if self._engines:
            from .sqlalchemy.sharing import open_share
            open_share(request).add(self._engines)
        return request
