"""Commits a SQLAlchemy session over several engines atomically."""

import contextlib
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import TYPE_CHECKING, Any, TypeAlias, overload

from sqlalchemy.engine import Engine
from sqlalchemy.orm import Session, scoped_session

from .. import AsyncClient, AsyncTransaction, Client, Transaction, UsageError
from .._drivers.patches import find_library
from .._integrations.request import Request, find_request
from .._integrations.sqlalchemy.bridge import AsyncBridge, Bridge
from .._integrations.sqlalchemy.engines import read_engines
from .._integrations.sqlalchemy.sharing import adopt_engines, open_share, watch_engines
from .._integrations.sqlalchemy.watch import is_in_block

if TYPE_CHECKING:  # It needs greenlet, which a synchronous program may lack.
    from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, async_scoped_session

__all__ = ["atomic"]

# Flask-SQLAlchemy's default engine has the key None.
_Engines: TypeAlias = "Mapping[Any, Engine]"
_AsyncEngines: TypeAlias = "Mapping[Any, AsyncEngine]"


@overload
def atomic(client: Client, session: "Session | scoped_session[Any]", engines: _Engines, *,
           name: str | None = None, wait: bool = True) -> contextlib.AbstractContextManager[Transaction]: ...


@overload
def atomic(client: AsyncClient, session: "AsyncSession | async_scoped_session[Any]", engines: _AsyncEngines, *,
           name: str | None = None,
           wait: bool = True) -> contextlib.AbstractAsyncContextManager[AsyncTransaction]: ...


def atomic(client: Client | AsyncClient, session: Any, engines: Mapping[Any, Any], *, name: str | None = None,
           wait: bool = True) -> Any:
    """Like `session.begin()`, but commits in all databases or in none.

    `engines` maps resource names to the session's engines. Each is enlisted when the session first uses it.
    `name` and `wait` are those of `Client.transaction()`.

    >>> with Session(binds={AccountA: engine_a, AccountB: engine_b}) as session:
    ...     with atomic(client, session, {"bank_a": engine_a, "bank_b": engine_b}):
    ...         session.get(AccountA, 1, with_for_update=True).balance -= 10
    ...         session.get(AccountB, 1, with_for_update=True).balance += 10
    ...     session.get(AccountB, 1).balance
    1010

    With an `AsyncClient` and an `AsyncSession`, write `async with`.
    """
    watch_engines()
    if isinstance(client, AsyncClient):
        return _async_block(client, session, engines, name, wait)
    if type(session).__name__ == "async_scoped_session" or hasattr(session, "sync_session"):
        raise TypeError("the session is asynchronous. Use assent.AsyncClient with it, and `async with`")
    return _block(client, session, engines, name, wait)


@contextlib.contextmanager
def _block(client: Client, session: Any, engines: _Engines, name: str | None,
           wait: bool) -> Iterator[Transaction]:
    session = _find_session(session, Session, scoped_session)
    _check_session(session)
    if request := _find_request(engines, is_async=False):
        with session.begin():
            yield request.transaction
        return
    named = read_engines(engines)
    with client.transaction(name, wait=wait) as transaction, Bridge(transaction, session, named).begin():
        yield transaction


@contextlib.asynccontextmanager
async def _async_block(client: AsyncClient, session: Any, engines: _AsyncEngines, name: str | None,
                       wait: bool) -> AsyncIterator[AsyncTransaction]:
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session

    session = _find_session(session, AsyncSession, async_scoped_session)
    _check_session(session.sync_session)
    if request := _find_request(engines, is_async=True):
        async with session.begin():
            yield request.transaction
        return
    named = read_engines(engines)
    async with client.transaction(name, wait=wait) as transaction, AsyncBridge(transaction, session, named):
        yield transaction


def _find_request(engines: Mapping[Any, Any], is_async: bool) -> Request | None:
    """Return the joined request, if any. There the block is one of the session's own transactions."""
    if request := find_request():
        if request.core.runtime.is_async != is_async:
            raise UsageError(f"the block needs assent.{'AsyncClient' if is_async else 'Client'}, but the "
                             "request has joined with the other kind. Give the middleware the same client")
        open_share(request).add(adopt_engines(engines, is_async))
    return request


def _find_session(given: Any, kind: type, scoped_kind: type) -> Any:
    session = given() if isinstance(given, scoped_kind) else given  # type: ignore[operator]
    if isinstance(session, kind):
        return session
    is_synchronous = isinstance(session, (Session, scoped_session))
    raise TypeError(f"expected {kind.__name__} or {scoped_kind.__name__}, not {type(session).__name__}. "
                    + ("Use assent.Client with it" if is_synchronous else "Call a sessionmaker to get one"))


def _check_session(session: Session) -> None:
    if session.twophase:
        raise UsageError("the session has twophase=True. Remove that, because Assent prepares the branches")
    if is_in_block(session):
        raise UsageError("the session is in an atomic() already. Do the work in that outer block. To undo only "
                         "a part, use session.begin_nested()")
    if find_library("sqlalchemy").read_method(session, "in_transaction")():
        raise UsageError("the session is in a transaction already; call its commit() or rollback() first")
