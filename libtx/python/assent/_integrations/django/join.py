"""Lets a site take part in its callers' transactions."""

import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from asgiref.sync import (ThreadSensitiveContext, async_to_sync, iscoroutinefunction, markcoroutinefunction,
                          sync_to_async)
from django.conf import settings
from django.core.handlers.exception import response_for_exception
from django.db import connections
from django.http import HttpResponse

from ..._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ..._core.scope import forget_ended
from ...errors import Error
from ..request import STREAMED, BodyLimit, Request, add_to_vary
from ..service import Service
from .atomic import open_joined
from .guards import note_raised
from .settings import get_client

_CONTEXT = "HTTP_" + CONTEXT_HEADER.upper().replace("-", "_")


class _DjangoRequest(Request):
    covers_django = True

    def __init__(self, http: Any) -> None:
        service = Service(get_client(), None, getattr(settings, "ASSENT", {}).get("CALLERS"))
        super().__init__(service.join(http.META[_CONTEXT], f"{http.method} {http.path}"), http.method)
        self.http = http

    def _enter(self) -> None:
        super()._enter()
        self._leave = open_joined(self.transaction)

    def _exit(self, exception: BaseException | None) -> None:
        self._leave(exception)

    async def _call_blocking(self, function: Callable[[], None]) -> None:
        """Call it in the thread in which Django runs the request's queries, because the block belongs there."""
        await sync_to_async(function, thread_sensitive=True)()

    def collect(self, response: Any) -> Any:
        """Return a streaming response with all its pieces in memory, or else the response that replaces it."""
        def take(piece: bytes) -> bool:
            pieces.append(piece)
            return limit.admit(len(piece))

        async def take_async() -> bool:
            async for piece in response.streaming_content:
                if not take(piece):
                    return False
            return True

        async def replay() -> AsyncIterator[bytes]:
            for piece in pieces:
                yield piece

        pieces: list[bytes] = []
        limit = BodyLimit(self, response.get("Content-Type", ""), response.has_header("Content-Length"))
        is_async = getattr(response, "is_async", False)
        try:
            if not (limit.admit(0) and (async_to_sync(take_async)() if is_async
                                        else all(map(take, response.streaming_content)))):
                return _replace(response, _answer(409, STREAMED))
        except Exception as exception:
            note_raised(self.http, exception)
            return _replace(response, response_for_exception(self.http, exception))
        response.streaming_content = replay() if is_async else pieces
        return response

    def judge_response(self, response: Any) -> None:
        """Judge the response. One that REST framework has made from an exception counts as a raised error."""
        if getattr(response, "exception", None) is True:
            self._raised_status = self._raised_status or 400
        self.judge(response.status_code, "view")

    def explain_failed_join(self, error: Error) -> Any:
        if self.has_joined:
            raise error
        return _answer(self.choose_status(error), error.text)

    def add_vote(self, response: Any) -> Any:
        if self.error and self.hides_error(response.status_code):
            response = _replace(response, _answer(409, self.error.text))
        _mark(response)["Cache-Control"] = "no-store"
        if self.vote:
            response[VOTE_HEADER] = self.vote
        return response


def _answer(status: int, text: str) -> Any:
    return HttpResponse(text, status=status, content_type="text/plain; charset=utf-8")


def _replace(old: Any, new: Any) -> Any:
    new.close = old.close  # It closes the stream, and ends the request.
    return new


def _mark(response: Any) -> Any:
    del response[VOTE_HEADER]
    response["Vary"] = add_to_vary([response.get("Vary", "")])
    return response


@contextlib.contextmanager
def _hiding_context(http: Any) -> Iterator[None]:
    """Hide the context, and restore it, so that an outer middleware's retry does not commit alone."""
    context, scope = http.META.pop(_CONTEXT), getattr(http, "scope", {})
    vars(http).pop("headers", None)  # Django's cached view of META
    if "headers" in scope:
        http.scope = scope | {"headers": [each for each in scope["headers"]
                                          if each[0].lower() != CONTEXT_HEADER.lower().encode()]}
    try:
        yield
    finally:
        http.META[_CONTEXT] = context


def _serve(get_response: Callable[[Any], Any], http: Any) -> Any:
    if _CONTEXT not in http.META:
        return _mark(get_response(http))
    request = _DjangoRequest(http)
    try:
        with _hiding_context(http), request.joined():
            if (response := get_response(http)).streaming:
                response = request.collect(response)
            request.judge_response(response)
    except Error as error:
        response = request.explain_failed_join(error)
    return request.add_vote(response)


async def _serve_async(get_response: Callable[[Any], Any], http: Any) -> Any:
    """Serve the request in a thread of its own if Django's handler has not given it one."""
    if _CONTEXT not in http.META:
        return _mark(await get_response(http))
    request = _DjangoRequest(http)
    async with ThreadSensitiveContext() as thread:
        try:
            with _hiding_context(http):
                async with request.joined_async():
                    if (response := await get_response(http)).streaming:
                        response = await sync_to_async(request.collect, thread_sensitive=True)(response)
                    request.judge_response(response)
        except Error as error:
            response = request.explain_failed_join(error)
        finally:
            # Close the connections here, because the thread ends before Django would close them.
            if thread.token:
                await sync_to_async(_close_connections, thread_sensitive=True)()
    return request.add_vote(response)


def _close_connections() -> None:
    for wrapper in connections.all():
        if not wrapper.in_atomic_block:  # that of a TestCase
            wrapper.close()


class JoinMiddleware:
    """Runs a request with the header Assent-Context in its caller's transaction. Others run as before.

    Put it first in MIDDLEWARE. It covers every database, the view, and the middleware that follows.
    """

    sync_capable = async_capable = True

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        self._get_response = get_response
        if iscoroutinefunction(get_response):
            markcoroutinefunction(self)

    def __call__(self, request: Any) -> Any:
        forget_ended()
        serve = _serve_async if iscoroutinefunction(self._get_response) else _serve
        return serve(self._get_response, request)
