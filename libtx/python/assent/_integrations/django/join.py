"""Lets a site take part in its callers' transactions."""

from collections.abc import Callable
from typing import Any

from asgiref.sync import ThreadSensitiveContext, iscoroutinefunction, markcoroutinefunction, sync_to_async
from django.conf import settings
from django.db import connections
from django.http import HttpResponse

from ..._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ..._core.scope import forget_ended
from ...errors import Denied, Error
from ..request import STREAMED, Request
from ..service import Service
from .atomic import open_joined
from .guards import note_exception
from .settings import get_client

_CONTEXT = "HTTP_" + CONTEXT_HEADER.upper().replace("-", "_")


class _DjangoRequest(Request):
    covers_django = True

    def __init__(self, http: Any) -> None:
        service = Service(get_client(), None, getattr(settings, "ASSENT", {}).get("CALLERS"))
        super().__init__(service.join(http.META[_CONTEXT], f"{http.method} {http.path}"))

    def _enter(self) -> None:
        super()._enter()
        self._leave = open_joined(self.transaction)

    def _exit(self, exception: BaseException | None) -> None:
        self._leave(exception)

    async def _call_blocking(self, function: Callable[[], None]) -> None:
        """The block belongs to the thread in which Django runs the request's queries."""
        await sync_to_async(function, thread_sensitive=True)()

    def judge(self, response: Any) -> Any:
        if response.streaming:
            self.refuse(STREAMED)
        elif response.status_code >= 400:
            self.refuse(f"the view has answered with status {response.status_code}")
        return response

    def explain_failed_join(self, error: Error) -> Any:
        if self.has_joined:
            raise error
        return _answer(403 if isinstance(error, Denied) else 409, error.text)

    def add_vote(self, response: Any) -> Any:
        if self.error and (response.streaming or response.status_code < 400):
            replaced, response = response, _answer(409, self.error.text)
            response.close = replaced.close  # It closes the stream, and ends the request.
        if self.vote:
            response[VOTE_HEADER] = self.vote
        return response


def _answer(status: int, text: str) -> Any:
    return HttpResponse(text, status=status, content_type="text/plain; charset=utf-8")


def _serve(get_response: Callable[[Any], Any], http: Any) -> Any:
    request = _DjangoRequest(http)
    try:
        with request.joined():
            response = request.judge(get_response(http))
    except Error as error:
        response = request.explain_failed_join(error)
    return request.add_vote(response)


async def _serve_async(get_response: Callable[[Any], Any], http: Any) -> Any:
    """The request needs a thread to itself. Django 3.2 would run other requests' queries in the same one."""
    request = _DjangoRequest(http)
    async with ThreadSensitiveContext() as thread:
        try:
            async with request.joined_async():
                response = request.judge(await get_response(http))
        except Error as error:
            response = request.explain_failed_join(error)
        finally:
            if thread.token:  # The thread ends here, before Django would close its connections.
                await sync_to_async(_close_connections, thread_sensitive=True)()
    return request.add_vote(response)


def _close_connections() -> None:
    for wrapper in connections.all():
        if not wrapper.in_atomic_block:  # that of a TestCase
            wrapper.close()


class JoinMiddleware:
    """Runs a request with the header Assent-Context in its caller's transaction. Others pass unchanged.

    Put it first in MIDDLEWARE. It covers every database, the view, and the middleware that follows.
    """

    sync_capable = async_capable = True

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        self._get_response = get_response
        if iscoroutinefunction(get_response):
            markcoroutinefunction(self)

    def __call__(self, request: Any) -> Any:
        forget_ended()
        if _CONTEXT not in request.META:
            return self._get_response(request)
        if iscoroutinefunction(self._get_response):
            return _serve_async(self._get_response, request)
        return _serve(self._get_response, request)

    def process_exception(self, request: Any, exception: Exception) -> None:
        note_exception()
