"""Transports for httpx that make each request to a service a call of the current transaction."""

import functools
from collections.abc import Mapping
from typing import Any

import httpx

from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._integrations.services import Services
from .errors import UsageError

__all__ = ["AsyncTransport", "Transport"]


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


def _refuse_bypasses(client_class: Any) -> None:
    """A client prefers its proxies and mounts to its transport, which cannot notice that."""
    initialize, hooks = client_class.__init__, (Transport, AsyncTransport)

    @functools.wraps(initialize)
    def check(client: object, *arguments: object, **options: Any) -> None:
        mounts = options.get("mounts") or {}
        if isinstance(options.get("transport"), hooks) and (
                options.get("proxy") or options.get("proxies")
                or any(each and not isinstance(each, hooks) for each in mounts.values())):
            raise UsageError("the client's proxy or mounts would bypass Assent's transport, so a service would "
                             "commit alone. Give the proxy to the inner transport, and wrap each mount too")
        initialize(client, *arguments, **options)

    client_class.__init__ = check


_refuse_bypasses(httpx.Client)
_refuse_bypasses(httpx.AsyncClient)
