"""Transports for httpx that make each request to a service a call of the current transaction."""

import contextlib
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from typing import Any

import httpx

from ._core.calls import CONTEXT_HEADER, VOTE_HEADER, Call
from ._drivers.patches import find_library
from ._integrations.calling import (Services, add_headers, check_redirect, has_stray_context, watch_chunks,
                                    watch_chunks_async)
from .errors import UsageError

__all__ = ["AsyncTransport", "Transport"]

# A client's options in the tested versions.
_OPTIONS = {"app", "auth", "base_url", "cert", "cookies", "default_encoding", "event_hooks", "follow_redirects",
            "headers", "http1", "http2", "limits", "max_redirects", "mounts", "params", "proxies", "proxy",
            "timeout", "transport", "trust_env", "verify"}
_UNSENT = httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout
_library = find_library("httpx")
_REDIRECTED_BY = "assent.redirected_by"  # a request's extension, which its redirect inherits


def _copy(request: httpx.Request, **extensions: object) -> httpx.Request:
    """Change only a copy's headers, because a redirect inherits those of the original."""
    return httpx.Request(request.method, request.url, headers=request.headers.copy(), stream=request.stream,
                         extensions={**request.extensions, **extensions})


def _admit_other(request: httpx.Request) -> httpx.Request:
    """Return what to send for a request that is no call."""
    check_redirect(request.extensions.get(_REDIRECTED_BY), request.method, str(request.url))
    if has_stray_context(request.headers):
        del (request := _copy(request)).headers[CONTEXT_HEADER]
    return request


class _Body(httpx.SyncByteStream, httpx.AsyncByteStream):
    def __init__(self, call: Call, stream: Any) -> None:
        self._call, self._stream = call, stream

    def __iter__(self) -> Iterator[bytes]:
        return watch_chunks(self._call, self._stream)

    def __aiter__(self) -> AsyncIterator[bytes]:
        return watch_chunks_async(self._call, self._stream)

    def close(self) -> None:
        self._stream.close()

    async def aclose(self) -> None:
        await self._stream.aclose()


class _Exchange:
    """A call's request and response."""

    def __init__(self, call: Call, request: httpx.Request, is_async: bool) -> None:
        self._call, self._request, self._is_async = call, request, is_async
        self._has_begun = False

    @contextlib.contextmanager
    def sending(self) -> Iterator[httpx.Request]:
        try:
            request = _copy(self._request, trace=self._trace_async if self._is_async else self._trace)
            add_headers(request.headers, self._call)
            yield request
        except BaseException as failure:
            self._call._fail_for(failure, was_sent=self._has_begun or not isinstance(failure, _UNSENT))
            raise

    def _trace(self, event: str, details: object) -> Any:
        """Note whether any attempt has begun to send, because a transport reports only its last error."""
        self._has_begun |= "send_request" in event
        own = self._request.extensions.get("trace")
        return own(event, details) if own else None

    async def _trace_async(self, event: str, details: object) -> None:
        if (result := self._trace(event, details)) is not None:
            await result

    def take(self, response: httpx.Response) -> None:
        self._call._take_response(response, response.status_code, response.headers.get(VOTE_HEADER))
        if response.has_redirect_location:
            self._request.extensions = {**self._request.extensions, _REDIRECTED_BY: self._call._service}
        if not response.is_closed:
            response.stream = _Body(self._call, response.stream)
            if "Content-Encoding" in response.headers:
                self._watch_decoding(response)

    def _watch_decoding(self, response: httpx.Response) -> None:
        def read(*arguments: object, **options: object) -> object:
            del vars(response)[name]  # Remove it, because it would keep the response from being pickled.
            return watch(self._call, method(*arguments, **options))

        name = "aiter_bytes" if self._is_async else "iter_bytes"
        watch: Any = watch_chunks_async if self._is_async else watch_chunks
        method: Any = _library.read_method(response, name)
        _library.replace(response, name, read)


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
            return self._transport.handle_request(_admit_other(request))
        exchange = _Exchange(call, request, is_async=False)
        with exchange.sending() as copy:
            response = self._transport.handle_request(copy)
        try:
            exchange.take(response)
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
            return await self._transport.handle_async_request(_admit_other(request))
        exchange = _Exchange(call, request, is_async=True)
        with exchange.sending() as copy:
            response = await self._transport.handle_async_request(copy)
        try:
            exchange.take(response)
        except BaseException:
            await response.aclose()
            raise
        return response

    async def aclose(self) -> None:
        await self._transport.aclose()


def _refuse_bypasses(initialize: Callable[..., None]) -> Callable[..., None]:
    """Refuse a client whose proxies or mounts would bypass our transport, which cannot notice that itself."""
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


_library.wrap(httpx.Client, "__init__", _refuse_bypasses)
_library.wrap(httpx.AsyncClient, "__init__", _refuse_bypasses)
