"""What the hooks for outgoing requests share: the current transaction, and the services that may join it."""

import contextlib
import urllib.parse
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator, Mapping, MutableMapping
from typing import NamedTuple, TypeVar

from .._core.ambient import refuse_other_copy
from .._core.base import BaseTransaction
from .._core.calls import CONTEXT_HEADER, OPEN_CALLS, Call
from .._core.scope import list_surrounding
from .._native.arguments import check_name
from ..errors import UsageError
from .threads import follow_threads

T = TypeVar("T")

_DEFAULT_PORTS = {"http": 80, "https": 443}
_READING_METHODS = "GET", "HEAD"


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
    """Open a call for a hook's request, or return None outside of a transaction."""
    if (transaction := find_transaction()) is None:
        return None
    transaction._core.follow_call(call := transaction.call(service))
    return call


def _read_header(headers: Mapping[str, str | bytes], name: str) -> str:
    value = headers.get(name) or ""
    return value.decode("latin-1") if isinstance(value, bytes) else value


def add_headers(headers: MutableMapping[str, str], call: Call) -> None:
    """Add the context, and forbid caching: a cache would answer without the service, or share the vote."""
    own = _read_header(headers, "Cache-Control")
    missing = [each for each in ("no-cache", "no-store") if each not in own.lower().replace(",", " ").split()]
    headers["Cache-Control"] = ", ".join(filter(None, [own, *missing]))
    headers[CONTEXT_HEADER] = call.context


def has_stray_context(headers: Mapping[str, str]) -> bool:
    """Return True if the request has a context that must be removed.

    Outside of a transaction it stays, because the program may be a proxy that passes it on.
    """
    if not ((context := _read_header(headers, CONTEXT_HEADER)) and list_surrounding()):
        return False
    call = OPEN_CALLS.get(context)
    return not (call and call._is_awaiting_vote())  # from the program's own t.call()


def check_redirect(service: str | None, method: str, url: str) -> None:
    """Refuse a write that `service` has redirected to an address that is not a service."""
    if service and method.upper() not in _READING_METHODS and (transaction := find_transaction()):
        parts = urllib.parse.urlsplit(url)
        why = (f'{service} has redirected a {method} to "{parts.scheme}://{parts.netloc.rpartition("@")[2]}'
               f'{parts.path}", where it would commit alone. Add that address to the services')
        transaction._core.gate.forbid_commit(f"rolled back, because {why}")
        raise UsageError(why)


@contextlib.contextmanager
def reading(call: Call) -> Iterator[None]:
    """Fail the call if a read of its response's body fails, because the program may send the request again."""
    try:
        yield
    except GeneratorExit:  # The program does not want the rest.
        raise
    except BaseException as failure:
        call._fail_for(failure)
        raise


def watch_chunks(call: Call, chunks: Iterable[T]) -> Iterator[T]:
    with reading(call):
        yield from chunks


async def watch_chunks_async(call: Call, chunks: AsyncIterable[T]) -> AsyncIterator[T]:
    with reading(call):
        async for chunk in chunks:
            yield chunk


class _Address(NamedTuple):
    origin: tuple[str, str, int]
    path: str  # with a final slash, so that /stock does not cover /stockholm


def _resolve(path: str) -> str:
    segments: list[str] = []
    for segment in map(urllib.parse.unquote, path.split("/")[1:]):
        if segment == "..":
            del segments[-1:]
        elif segment != ".":
            segments.append(segment)
    return "/".join(["", *segments]).rstrip("/") + "/"


def _parse(url: str) -> _Address | None:
    try:
        parts = urllib.parse.urlsplit(url)
        if parts.scheme not in _DEFAULT_PORTS or not parts.hostname:
            return None
        host = parts.hostname.encode("idna").decode().removesuffix(".")
        origin = parts.scheme, host, parts.port or _DEFAULT_PORTS[parts.scheme]
    except ValueError:
        return None
    return _Address(origin, _resolve(parts.path))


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
        """Open a call if the URL is a service's. Return None if the request must pass unchanged."""
        return open_call(name) if (name := self.find(url)) else None
