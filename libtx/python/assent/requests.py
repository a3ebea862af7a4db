"""A session of requests that makes each request to a service a call of the current transaction."""

from collections.abc import Mapping
from typing import Any

import requests

from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._integrations.calling import Services

__all__ = ["Session"]


class _Adapter(requests.adapters.BaseAdapter):
    def __init__(self, services: Services, adapter: requests.adapters.BaseAdapter) -> None:
        self._services = services
        self._adapter = adapter

    def send(self, request: requests.PreparedRequest, *arguments: Any, **options: Any) -> requests.Response:
        if (call := self._services.open_call(request.url or "")) is None:
            return self._adapter.send(request, *arguments, **options)
        copy = request.copy()  # A redirect inherits the headers of the original.
        copy.headers[CONTEXT_HEADER] = call.context
        with call:
            response = self._adapter.send(copy, *arguments, **options)
        response.request = request
        setattr(response, "connection", self)  # An authentication handler sends its second request there.
        try:
            call._take_response(response, response.status_code, response.headers.get(VOTE_HEADER))
        except BaseException:
            response.close()
            raise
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
