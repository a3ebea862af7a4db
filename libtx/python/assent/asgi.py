"""Lets an ASGI application, such as one of FastAPI or Starlette, take part in its callers' transactions."""

from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from typing import Any

from . import AsyncClient, Client, Denied, Error, UsageError
from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._core.scope import forget_ended
from ._integrations.request import STREAMED, Request
from ._integrations.service import Service

__all__ = ["JoinMiddleware"]

_MAX_BODY_BYTES = 64 << 20  # of a response that arrives in chunks

_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]
_CONTEXT, _VOTE = CONTEXT_HEADER.lower().encode(), VOTE_HEADER.lower().encode()


class _HeldResponse:
    """Keeps the application's messages until the vote."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self._messages: list[_Message] = []
        self._size_bytes = 0
        self._has_length = False
        self.status = 0
        self.is_whole = False
        self.refusal: str | None = None

    async def take(self, message: _Message) -> None:
        """Starlette's BaseHTTPMiddleware sends every body in chunks. Only a real stream has no length."""
        if message["type"] == "http.response.start":
            self.status = message["status"]
            message = {**message, "headers": list(message.get("headers", ()))}
            self._has_length = any(name.lower() == b"content-length" for name, _ in message["headers"])
        elif message.get("more_body"):
            self._size_bytes += len(message.get("body", b""))
            if self._size_bytes > (_MAX_BODY_BYTES if self._has_length else 0):
                self.refusal = STREAMED
                self._request.refuse(STREAMED)
                raise UsageError(STREAMED)
        elif self.status:
            self.is_whole = self.refusal is None
        self._messages.append(message)

    def replace(self, status: int, text: str) -> None:
        body = text.encode(errors="replace")
        headers = [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(body))]
        self._messages = [{"type": "http.response.start", "status": status, "headers": headers},
                          {"type": "http.response.body", "body": body}]

    async def send(self, send: _Send) -> None:
        for message in self._messages:
            if message["type"] == "http.response.start" and (vote := self._request.vote):
                message["headers"].append((_VOTE, vote.encode()))
            await send(message)


class JoinMiddleware:
    """Runs a request with the header Assent-Context in its caller's transaction. Others pass unchanged.

    `engines` maps resource names to SQLAlchemy's engines. They need a `Client`, or an `AsyncClient` if they are
    asynchronous. `callers` lists the names of the keys that may call; None admits every client of the group.
    """

    def __init__(self, app: Callable[[_Message, _Receive, _Send], Awaitable[None]],
                 client: Client | AsyncClient, *, engines: Mapping[str, Any] | None = None,
                 callers: Sequence[str] | None = None) -> None:
        self._app = app
        self._service = Service(client, engines, callers)

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        forget_ended()
        contexts = [value for name, value in scope.get("headers", ()) if name.lower() == _CONTEXT]
        if not contexts:
            await self._app(scope, receive, send)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close", "reason": "a WebSocket cannot take part in a transaction"})
        else:
            await self._serve(b",".join(contexts).decode("latin-1"), scope, receive, send)

    async def _serve(self, context: str, scope: _Message, receive: _Receive, send: _Send) -> None:
        """The vote waits until the application returns, because a dependency may commit after the response."""
        request = self._service.make_request(context, f"{scope['method']} {scope['path']}")
        response = _HeldResponse(request)
        try:
            async with request.joined_async():
                await self._app(scope, receive, response.take)
                if not response.is_whole:
                    request.refuse("the handler has not finished its response")
                elif response.status >= 400:
                    request.refuse(f"the handler has answered with status {response.status}")
        except Exception as failure:
            if isinstance(failure, Error) and not request.has_joined:
                response.replace(403 if isinstance(failure, Denied) else 409, failure.text)
            elif response.refusal:
                response.replace(409, response.refusal)
            else:
                if not (response.is_whole and response.status >= 400):
                    response.replace(500, "Internal Server Error")
                await response.send(send)
                raise  # for the server's log
        else:
            if request.error and not (response.is_whole and response.status >= 400):
                response.replace(409, request.error.text)
        await response.send(send)
