"""Transports for httpx that make each request to a service a call of the current transaction."""

from collections.abc import Callable, Mapping
from typing import Any

import httpx

from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._drivers.patches import find_library
from ._integrations.calling import Services
from .errors import UsageError

__all__ = ["AsyncTransport", "Transport"]

# A client's options in the tested versions.
_OPTIONS = {"app", "auth", "base_url", "cert", "cookies", "default_encoding", "event_hooks", "follow_redirects",
            "headers", "http1", "http2", "limits", "max_redirects", "mounts", "params", "proxies", "proxy",
            "timeout", "transport", "trust_env", "verify"}


def _add_context(request: httpx.Request, context: str) -> httpx.Request:
    """Return a copy, because a redirect inherits the headers of the original."""
    headers = request.headers.copy()
    headers[CONTEXT_HEADER] = context
    return httpx.Request(request.method, request.url, headers=headers, stream=request.stream,
                         extensions=request.extensions)


class Transport(httpx.BaseTransport):
    """Pass it as the `transport` of an `httpx.Client`. `services` maps names to base URLs.

    A service's refusal raises `assent.RolledBack`. Other URLs, and requests outside of a transaction, pass
    unchanged. `transport` sends the requests; give it the options for TLS, proxies and limits.
    """

    def __init__(self, services: Mapping[str, str], transport: httpx.BaseTransport | None = None) -> None:
        self._services = Services(services)
        self._transport = transport or httpx.HTTPTransport()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        if (call := self._services.open_call(str(request.url))) is None:
            return self._transport.handle_request(request)
        with call:
            response = self._transport.handle_request(_add_context(request, call.context))
        try:
            call._take_response(response, response.status_code, response.headers.get(VOTE_HEADER))
        except BaseException:
            response.close()
            raise
        return response

    def close(self) -> None:
        self._transport.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    """A `Transport` for `httpx.AsyncClient`."""

    def __init__(self, services: Mapping[str, str], transport: httpx.AsyncBaseTransport | None = None) -> None:
        self._services = Services(services)
        self._transport = transport or httpx.AsyncHTTPTransport()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        if (call := self._services.open_call(str(request.url))) is None:
            return await self._transport.handle_async_request(request)
        with call:
            response = await self._transport.handle_async_request(_add_context(request, call.context))
        try:
            call._take_response(response, response.status_code, response.headers.get(VOTE_HEADER))
        except BaseException:
            await response.aclose()
            raise
        return response

    async def aclose(self) -> None:
        await self._transport.aclose()


def _refuse_bypasses(initialize: Callable[..., None]) -> Callable[..., None]:
    """A client prefers its proxies and mounts to its transport, which cannot notice that."""
    def check(client: object, *arguments: object, **options: Any) -> None:
        if isinstance(options.get("transport"), hooks):
            mounts = options.get("mounts") or {}
            if (options.get("proxy") or options.get("proxies")
                    or any(each and not isinstance(each, hooks) for each in mounts.values())):
                raise UsageError("the client's proxy or mounts would bypass Assent's transport, so a service "
                                 "would commit alone. Give the proxy to the inner transport, and wrap each "
                                 "mount too")
            if not _library.is_tested and (unknown := [name for name in options if name not in _OPTIONS]):
                _library.refuse(f"it cannot tell whether the option {unknown[0]} bypasses its transport")
        initialize(client, *arguments, **options)

    hooks = Transport, AsyncTransport
    return check


_library = find_library("httpx")
_library.wrap(httpx.Client, "__init__", _refuse_bypasses)
_library.wrap(httpx.AsyncClient, "__init__", _refuse_bypasses)
