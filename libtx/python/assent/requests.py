"""A session of requests that makes each request to a service a call of the current transaction."""

import functools
import ssl
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import requests
import urllib3

from ._core.calls import CONTEXT_HEADER, VOTE_HEADER, Call
from ._integrations.calling import (Services, add_headers, check_redirect, has_stray_context, reading,
                                    watch_chunks)

__all__ = ["Session"]

_REDIRECTED_BY = "assent_redirected_by"  # a request's attribute


def _was_sent(failure: BaseException, adapter: requests.adapters.BaseAdapter) -> bool:
    """True if the request may have left.

    Assume so for an adapter that resends, which hides its earlier errors.
    """
    if getattr(getattr(adapter, "max_retries", None), "total", None) != 0:
        return True
    reason = getattr(next(iter(failure.args), None), "reason", failure)
    if isinstance(reason, urllib3.exceptions.SSLError):
        return not isinstance(reason.args[0], ssl.SSLCertVerificationError)
    return not isinstance(reason, (urllib3.exceptions.ConnectTimeoutError, urllib3.exceptions.EmptyPoolError,
                                   urllib3.exceptions.NewConnectionError, requests.ConnectTimeout))


def _watch_body(call: Call, response: requests.Response) -> None:
    """Watch both ways to read the body: `raw`, and iter_content(), which replaces the errors of `raw`."""
    def read(method: Callable[..., object], *arguments: object, **options: object) -> object:
        with reading(call):
            result = method(*arguments, **options)
        return watch_chunks(call, result) if isinstance(result, Iterator) else result

    def iterate(*arguments: Any, **options: Any) -> Iterator[object]:
        yield from watch_chunks(call, iter_content(*arguments, **options))
        # Remove it, because the cycle would keep a large body in memory.
        vars(response).pop("iter_content", None)

    iter_content, vars(response)["iter_content"] = response.iter_content, iterate
    if isinstance(raw := response.raw, urllib3.HTTPResponse):
        raw.enforce_content_length = True  # urllib3 1 would take a short body for a whole one.
        vars(raw).update({name: functools.partial(read, getattr(raw, name))
                          for name in ("read", "read1", "read_chunked") if hasattr(raw, name)})


class _Adapter(requests.adapters.BaseAdapter):
    def __init__(self, services: Services, adapter: requests.adapters.BaseAdapter) -> None:
        self._services = services
        self._adapter = adapter

    def send(self, request: requests.PreparedRequest, *arguments: Any, **options: Any) -> requests.Response:
        if (call := self._services.open_call(request.url or "")) is None:
            return self._adapter.send(request, *arguments, **options)
        copy = request.copy()  # Change only a copy, because a redirect inherits the headers of the original.
        add_headers(copy.headers, call)
        try:
            response = self._adapter.send(copy, *arguments, **options)
        except BaseException as failure:
            call._fail_for(failure, _was_sent(failure, self._adapter))
            if isinstance(failure, requests.RequestException) and failure.request is copy:
                failure.request = request
            raise
        response.request = request
        setattr(response, "connection", self)  # An authentication handler sends its second request there.
        try:
            call._take_response(response, response.status_code, response.headers.get(VOTE_HEADER))
        except BaseException:
            response.close()
            raise
        _watch_body(call, response)
        return response

    def __getattr__(self, name: str) -> Any:
        return getattr(self._adapter, name)

    def close(self) -> None:
        self._adapter.close()


class Session(requests.Session):
    """A `requests.Session`, also with mounted adapters. `services` maps names to base URLs.

    A service's refusal raises `assent.RolledBack`. Other URLs, and requests outside of a transaction, pass
    unchanged.
    """

    __attrs__ = [*requests.Session.__attrs__, "_services"]  # what a copy or pickle keeps

    def __init__(self, services: Mapping[str, str]) -> None:
        super().__init__()
        self._services = Services(services)

    def get_adapter(self, url: str) -> requests.adapters.BaseAdapter:
        adapter = super().get_adapter(url)
        return _Adapter(self._services, adapter) if self._services.find(url) else adapter

    def rebuild_method(self, prepared_request: requests.PreparedRequest, response: requests.Response) -> None:
        super().rebuild_method(prepared_request, response)
        vars(prepared_request)[_REDIRECTED_BY] = self._services.find(response.url)

    def send(self, request: requests.PreparedRequest, **options: Any) -> requests.Response:
        if isinstance(request, requests.PreparedRequest) and not self._services.find(url := request.url or ""):
            check_redirect(vars(request).get(_REDIRECTED_BY), request.method or "", url)
            if has_stray_context(request.headers):
                del (request := request.copy()).headers[CONTEXT_HEADER]
        return super().send(request, **options)
