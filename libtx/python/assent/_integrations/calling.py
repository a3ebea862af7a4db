"""What the hooks for outgoing requests share: the current transaction, and the services that may join it."""

import urllib.parse
from collections.abc import Mapping
from typing import NamedTuple

from .._core.ambient import refuse_other_copy
from .._core.base import BaseTransaction
from .._core.calls import Call
from .._core.scope import list_surrounding
from .._native.arguments import check_name
from ..errors import UsageError
from .threads import follow_threads

_DEFAULT_PORTS = {"http": 80, "https": 443}


def find_transaction() -> BaseTransaction | None:
    """Return the innermost transaction. Code that follows a commit inside its block is outside of it."""
    refuse_other_copy("the call to a service", "transaction", "joined")
    for scope in list_surrounding():
        owner: BaseTransaction | None = scope.find_owner()
        if owner and owner._core.is_inherited():
            continue
        if owner and owner.is_open:
            return owner
        if not owner or scope.is_closed or scope.joined or not owner._core.is_kept:
            raise UsageError("the transaction in which this code began is over, so its work would commit "
                             "alone. Wait for it inside the block, or start it after the block")
    return None


def open_call(service: str) -> Call | None:
    """Return None outside of a transaction."""
    transaction = find_transaction()
    return transaction.call(service) if transaction else None


class _Address(NamedTuple):
    origin: tuple[str, str, int]
    path: str  # with a final slash, so that /stock does not cover /stockholm


def _parse(url: str) -> _Address | None:
    try:
        parts = urllib.parse.urlsplit(url)
        if parts.scheme not in _DEFAULT_PORTS or not parts.hostname:
            return None
        host = parts.hostname.encode("idna").decode().removesuffix(".")
        origin = parts.scheme, host, parts.port or _DEFAULT_PORTS[parts.scheme]
    except ValueError:
        return None
    return _Address(origin, urllib.parse.unquote(parts.path).rstrip("/") + "/")


class Services:
    def __init__(self, urls: Mapping[str, str]) -> None:
        follow_threads()
        self._names: dict[_Address, str] = {}
        for name, url in urls.items():
            check_name("service", name)
            address = _parse(str(url))
            if address is None or "?" in str(url) or "#" in str(url):
                raise UsageError(f'{name}: "{url}" is not a base URL; write one like "http://stock:8000/api"')
            if self._names.setdefault(address, name) != name:
                raise UsageError(f"{name} and {self._names[address]} have the same base URL; remove one")

    def find(self, url: str) -> str | None:
        """Return the service with the longest base URL that covers this one."""
        if (address := _parse(url)) is None:
            return None
        bases = [base for base in self._names
                 if base.origin == address.origin and address.path.startswith(base.path)]
        return self._names[max(bases)] if bases else None

    def open_call(self, url: str) -> Call | None:
        """Return None if the request must pass unchanged."""
        return open_call(name) if (name := self.find(url)) else None
