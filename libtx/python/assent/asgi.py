"""Lets an ASGI application, such as one of FastAPI or Starlette, take part in its callers' transactions."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from typing import Any

from . import AsyncClient, Client, Error, UsageError
from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._core.scope import forget_ended
from ._integrations.request import GONE, REQUEST_KEY, STREAMED, BodyLimit, Request, add_to_vary
from ._integrations.service import Service

__all__ = ["JoinMiddleware"]

_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]
_CONTEXT, _VOTE = CONTEXT_HEADER.lower().encode(), VOTE_HEADER.lower().encode()


def _list_values(headers: Any, wanted: bytes) -> list[str]:
    return [value.decode("latin-1") for name, value in headers if name.lower() == wanted]


def _drop(headers: Any, *unwanted: bytes) -> list[Any]:
    return [each for each in headers if each[0].lower() not in unwanted]


def _mark_response(message: _Message, vote: str | None = None) -> _Message:
    """`vote` is None for a request without a context."""
    if message["type"] != "http.response.start":
        return message
    headers = list(message.get("headers", ()))
    own = {b"vary": add_to_vary(_list_values(headers, b"vary")), _VOTE: vote}
    if vote is not None:
        own[b"cache-control"] = "no-store"
    added = [(name, value.encode("latin-1")) for name, value in own.items() if value]
    return {**message, "headers": _drop(headers, *own) + added}


class _Caller:
    """Passes the server's messages on, and notices a disconnect."""

    def __init__(self, receive: _Receive) -> None:
        self._receive = receive
        self._is_gone = False

    async def receive(self) -> _Message:
        message = await self._receive()
        self._is_gone |= message["type"] == "http.disconnect"
        return message

    async def is_gone(self) -> bool:
        """True if the caller has disconnected. It drops an unread body, so call it after the application."""
        for _ in "the body", "the disconnect":
            if self._is_gone:
                break
            task = asyncio.ensure_future(self.receive())
            try:
                await asyncio.sleep(0)
            finally:
                task.cancel()
            if not task.done() or task.cancelled() or task.exception():
                break
        return self._is_gone


class _HeldResponse:
    """Keeps the application's messages until the vote."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self._messages: list[_Message] = []
        self.status = 0
        self.is_whole = False
        self.is_stream = False

    async def take(self, message: _Message) -> None:
        if message["type"] == "http.response.start":
            self.status = message["status"]
            message = {**message, "headers": (headers := list(message.get("headers", ())))}
            self._limit = BodyLimit(self._request, "".join(_list_values(headers, b"content-type")),
                                    bool(_list_values(headers, b"content-length")))
        elif self.status and message.get("more_body"):
            if (body := message.get("body")) and not self._limit.admit(len(body)):
                self.is_stream = True
                raise UsageError(STREAMED)
        elif self.status:
            self.is_whole = not self.is_stream
        self._messages.append(message)

    def replace(self, status: int, text: str) -> None:
        body = text.encode(errors="replace")
        headers = [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(body))]
        self._messages = [{"type": "http.response.start", "status": status, "headers": headers},
                          {"type": "http.response.body", "body": body}]

    async def send(self, send: _Send) -> None:
        for message in self._messages:
            await send(_mark_response(message, self._request.vote))


class JoinMiddleware:
    """Runs a request with the header Assent-Context in its caller's transaction. Others run as before.

    `engines` maps resource names to SQLAlchemy's engines. They need a `Client`, or an `AsyncClient` if they are
    asynchronous. `callers` lists the names of the keys that may call; None admits every client of the group.
    """

    def __init__(self, app: Callable[[_Message, _Receive, _Send], Awaitable[None]],
                 client: Client | AsyncClient, *, engines: Mapping[str, Any] | None = None,
                 callers: Sequence[str] | None = None) -> None:
        self._app = app
        self._service = Service(client, engines, callers)

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        async def send_marked(message: _Message) -> None:
            await send(_mark_response(message))

        forget_ended()
        headers = scope.get("headers", ())
        if not (contexts := _list_values(headers, _CONTEXT)):
            await self._app(scope, receive, send_marked)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close", "reason": "a WebSocket cannot take part in a transaction"})
        else:
            request = self._service.make_request(",".join(contexts), f"{scope['method']} {scope['path']}",
                                                 scope["method"])
            # Change the scope in place, because the outer middlewares read what the router adds to it.
            scope.update({"headers": _drop(headers, _CONTEXT), REQUEST_KEY: request})
            try:
                await self._serve(request, scope, _Caller(receive), send)
            finally:  # Restore the context, so that an outer middleware's retry does not commit alone.
                scope["headers"] = headers
                scope.pop(REQUEST_KEY, None)

    async def _serve(self, request: Request, scope: _Message, caller: _Caller, send: _Send) -> None:
        """Vote only when the application returns, because a dependency may commit after the response."""
        response = _HeldResponse(request)
        try:
            async with request.joined_async():
                await self._app(scope, caller.receive, response.take)
                if await caller.is_gone():
                    request.refuse(GONE)
                elif response.is_whole:
                    request.judge(response.status, "handler")
                else:
                    request.refuse("the handler has not finished its response")
        except Exception as failure:
            if isinstance(failure, Error) and not request.has_joined:
                response.replace(request.choose_status(failure), failure.text)
            elif response.is_stream:
                response.replace(409, STREAMED)
            else:
                if not (response.is_whole and response.status >= 400):
                    response.replace(500, "Internal Server Error")
                await response.send(send)
                raise  # for the server's log
        else:
            if request.error and (not response.is_whole or request.hides_error(response.status)):
                response.replace(409, request.error.text)
        await response.send(send)
