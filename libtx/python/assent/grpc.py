"""Interceptors for gRPC's servers and channels. Only unary calls can take part in a transaction."""

import contextvars
import functools
import inspect
import threading
import types
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NoReturn

import grpc

from . import AsyncClient, Call, Client, Error, UsageError
from ._core.calls import CONTEXT_HEADER, VOTE_HEADER
from ._core.scope import forget_ended
from ._integrations.calling import find_transaction, open_call
from ._integrations.request import GONE, Request
from ._integrations.service import Service
from ._integrations.threads import follow_threads

__all__ = ["AsyncJoinInterceptor", "CallInterceptor", "JoinInterceptor", "make_async_call_interceptors"]

_CONTEXT, _VOTE = CONTEXT_HEADER.lower(), VOTE_HEADER.lower()
_LOSSES = grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED
_UNREADABLE = grpc.StatusCode.INTERNAL, grpc.StatusCode.RESOURCE_EXHAUSTED  # possible after a yes vote
_UNSENT = "failed to connect to all addresses", "DNS resolution failed", "errors resolving"  # gRPC has no code.
_FAILED_JOINS = {403: grpc.StatusCode.PERMISSION_DENIED, 409: grpc.StatusCode.ABORTED,
                 503: grpc.StatusCode.UNAVAILABLE}
_STREAMED = "a stream cannot take part in a transaction. Use a unary call, or make this one outside of it"


def _find(metadata: Any, key: str) -> str | None:
    values = [value for name, value in metadata or () if name == key]
    return ",".join(values) if values else None


# The service

def _drop(metadata: Any, key: str) -> tuple[Any, ...]:
    return tuple(each for each in metadata or () if each[0] != key)


class _Aborted(Exception):
    pass


class _HeldStatus:
    """The handler's context. It keeps the status back until the vote."""

    def __init__(self, context: Any, request: Request) -> None:
        self._context, self._request = context, request
        self._code, self._details = grpc.StatusCode.OK, ""
        self._trailers: Any = ()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._context, name)

    def invocation_metadata(self) -> Any:
        return _drop(self._context.invocation_metadata(), _CONTEXT)

    def send_initial_metadata(self, initial_metadata: Any) -> Any:
        return self._context.send_initial_metadata(_drop(initial_metadata, _VOTE))

    def code(self) -> Any:
        return self._code

    def set_code(self, code: Any) -> None:
        self._code = code

    def details(self) -> str:
        return self._details

    def set_details(self, details: str) -> None:
        self._details = details

    def trailing_metadata(self) -> Any:
        return self._trailers

    def set_trailing_metadata(self, trailing_metadata: Any) -> None:
        self._trailers = trailing_metadata

    def abort(self, code: Any, details: str = "", trailing_metadata: Any = ()) -> NoReturn:
        self._code = grpc.StatusCode.UNKNOWN if code == grpc.StatusCode.OK else code
        self._details, self._trailers = details, trailing_metadata or self._trailers
        self._judge()
        raise _Aborted

    def abort_with_status(self, status: Any) -> NoReturn:
        self.abort(status.code, status.details, status.trailing_metadata)

    def _judge(self) -> None:
        if self._code != grpc.StatusCode.OK:
            self._request.refuse(f"the handler has answered with {self._code.name}: {self._details}")
        elif hasattr(self._context, "is_active") and not self._context.is_active():  # grpc.aio cancels instead.
            self._request.refuse(GONE)

    def _conclude(self, failure: Exception | None) -> tuple[Any, str] | None:
        """Set the trailers. Return the arguments for abort(), unless the response or the failure stands."""
        request = self._request
        votes = [(_VOTE, request.vote)] if request.vote else []
        self._context.set_trailing_metadata((*_drop(self._trailers, _VOTE), *votes))
        if self._code != grpc.StatusCode.OK:
            return self._code, self._details
        if isinstance(failure, Error) and not request.has_joined:
            return _FAILED_JOINS[request.choose_status(failure)], failure.text
        return (grpc.StatusCode.ABORTED, request.error.text) if request.error and not failure else None


def _hide_context(details: Any) -> Any:
    """Return the details for the next interceptor. Keep their type, because grpc.aio may insist on it."""
    if _find(details.invocation_metadata, _CONTEXT) is None:
        return details
    metadata = _drop(details.invocation_metadata, _CONTEXT)
    if type(details).__module__.startswith("grpc."):
        return type(details)(details.method, metadata)
    return types.SimpleNamespace(method=details.method, invocation_metadata=metadata)


def _drop_votes(behavior: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """Wrap the handler of a call without a context."""
    def clean(context: Any) -> None:
        if hasattr(context, "trailing_metadata") and _find(trailers := context.trailing_metadata(), _VOTE):
            context.set_trailing_metadata(_drop(trailers, _VOTE))

    def serve(message: Any, context: Any) -> Any:
        try:
            return behavior(message, context)
        finally:
            clean(context)

    async def serve_async(message: Any, context: Any) -> Any:
        try:
            return await behavior(message, context)
        finally:
            clean(context)

    return functools.update_wrapper(serve_async if inspect.iscoroutinefunction(behavior) else serve, behavior)


def _wrap_handler(service: Service, handler: Any, details: Any) -> Any:
    def serve(message: Any, context: Any) -> Any:
        request = service.make_request(joining, details.method)
        held, response, failure = _HeldStatus(context, request), None, None
        try:
            with request.joined():
                response = handler.unary_unary(message, held)
                held._judge()
        except Exception as error:
            failure = error
        if status := held._conclude(failure):
            return context.abort(*status)
        if failure:
            raise failure
        return response

    async def serve_async(message: Any, context: Any) -> Any:
        request = service.make_request(joining, details.method)
        held, response, failure = _HeldStatus(context, request), None, None
        try:
            async with request.joined_async():
                response = await handler.unary_unary(message, held)
                held._judge()
        except Exception as error:
            failure = error
        if status := held._conclude(failure):
            await context.abort(*status)
        if failure:
            raise failure
        return response

    def refuse(why: str) -> Any:
        code = grpc.StatusCode.ABORTED
        return grpc.stream_stream_rpc_method_handler(lambda _, context: context.abort(code, why))

    forget_ended()
    if handler is None:
        return None
    found = _find(details.invocation_metadata, _CONTEXT)
    joining = found or ""
    if handler.request_streaming or handler.response_streaming:
        return handler if found is None else refuse(_STREAMED)
    if found is None:
        behavior = _drop_votes(handler.unary_unary)
    elif inspect.iscoroutinefunction(handler.unary_unary):
        behavior = serve_async
    elif isinstance(service.client, AsyncClient):
        return refuse(f"{details.method} is synchronous, so the interceptor needs assent.Client")
    else:
        def behavior(message: Any, context: Any) -> Any:
            # Run it in a copy of the context, because the thread serves others later.
            return contextvars.copy_context().run(serve, message, context)
    return grpc.unary_unary_rpc_method_handler(behavior, handler.request_deserializer,
                                               handler.response_serializer)


class JoinInterceptor(grpc.ServerInterceptor):
    """Runs a call with the metadata assent-context in its caller's transaction. Others run as before.

    The options are those of `assent.asgi.JoinMiddleware`.
    """

    def __init__(self, client: Client, *, engines: Mapping[str, Any] | None = None,
                 callers: Sequence[str] | None = None) -> None:
        self._service = Service(client, engines, callers)

    def intercept_service(self, continuation: Callable[[Any], Any], handler_call_details: Any) -> Any:
        handler = continuation(_hide_context(handler_call_details))
        return _wrap_handler(self._service, handler, handler_call_details)


class AsyncJoinInterceptor(grpc.aio.ServerInterceptor):
    """A `JoinInterceptor` for grpc.aio."""

    def __init__(self, client: Client | AsyncClient, *, engines: Mapping[str, Any] | None = None,
                 callers: Sequence[str] | None = None) -> None:
        self._service = Service(client, engines, callers)

    async def intercept_service(self, continuation: Callable[[Any], Awaitable[Any]],
                                handler_call_details: Any) -> Any:
        handler = await continuation(_hide_context(handler_call_details))
        return _wrap_handler(self._service, handler, handler_call_details)


# The caller

class _Details(grpc.ClientCallDetails):
    def __init__(self, details: Any, metadata: Any) -> None:
        self._details, self.metadata = details, metadata

    def __getattr__(self, name: str) -> Any:
        return getattr(self._details, name)


def _add_context(metadata: Any, call: Call) -> list[tuple[str, Any]]:
    return [*(each for each in metadata or () if each[0] != _CONTEXT), (_CONTEXT, call.context)]


def _take_vote(call: Call, trailers: Any, failure: Any) -> None:
    """`failure` is gRPC's error, or None."""
    vote, code = _find(trailers, _VOTE), failure.code() if failure else grpc.StatusCode.OK
    try:
        if vote is not None or code not in _LOSSES:
            call.accept(vote)
    except Error as error:
        raise error from failure
    if code in _LOSSES or code in _UNREADABLE:
        is_unsent = code == grpc.StatusCode.UNAVAILABLE and (failure.details() or "").startswith(_UNSENT)
        call._fail(f"the call has ended with {code.name}", failure, was_sent=not is_unsent)


def _refuse_stream(service: str) -> None:
    if find_transaction() is not None:
        raise UsageError(f"{service}: {_STREAMED}")


class _Outcome:
    """gRPC's future of a call. The vote is taken before the program can see that the call is over."""

    def __init__(self, future: Any, call: Call) -> None:
        self._future = future
        self._call: Call | None = call
        self._error: Error | None = None
        self._mutex = threading.Lock()
        future.add_done_callback(lambda _: self._settle())

    def __getattr__(self, name: str) -> Any:
        def run(*arguments: object, **options: object) -> Any:
            try:
                return method(*arguments, **options)
            finally:
                self._settle()

        return run if callable(method := getattr(self._future, name)) else method

    def _settle(self) -> Error | None:
        future = self._future
        with self._mutex:
            if self._call and future.done():
                call, self._call = self._call, None
                try:
                    if future.cancelled():
                        call._fail("the call was cancelled")
                    else:
                        _take_vote(call, future.trailing_metadata(), future.exception())
                except Error as error:
                    self._error = error
        return self._error

    def exception(self, timeout: float | None = None) -> Any:
        failure = self.__getattr__("exception")(timeout)
        return self._error or failure

    def result(self, timeout: float | None = None) -> Any:
        if failure := self.exception(timeout):
            raise failure
        return self._future.result()

    def add_done_callback(self, fn: Callable[[Any], object]) -> None:
        self._future.add_done_callback(lambda _: (self._settle(), fn(self)))


class CallInterceptor(grpc.UnaryUnaryClientInterceptor, grpc.UnaryStreamClientInterceptor,
                      grpc.StreamUnaryClientInterceptor, grpc.StreamStreamClientInterceptor):
    """Makes a channel's calls part of the open transaction. `service` is the name that errors and txadmin show.

    If the service refuses, the call raises an `assent.Error`, whose `__cause__` is gRPC's error.
    """

    def __init__(self, service: str) -> None:
        follow_threads()
        self._service = service

    def intercept_unary_unary(self, continuation: Callable[[Any, Any], Any], details: Any, request: Any) -> Any:
        if (call := open_call(self._service)) is None:
            return continuation(details, request)
        try:
            future = continuation(_Details(details, _add_context(details.metadata, call)), request)
        except BaseException as failure:
            call._fail_for(failure)
            raise
        if not hasattr(future, "code"):  # Another interceptor has raised.
            call._fail_for(future.exception())
            return future
        return _Outcome(future, call)

    def intercept_unary_stream(self, continuation: Callable[[Any, Any], Any], details: Any,
                               request: Any) -> Any:
        _refuse_stream(self._service)
        return continuation(details, request)

    intercept_stream_unary = intercept_stream_stream = intercept_unary_stream


class _AsyncInterceptor:
    def __init__(self, service: str) -> None:
        follow_threads()
        self._service = service

    async def intercept_unary_unary(self, continuation: Callable[[Any, Any], Awaitable[Any]], details: Any,
                                    request: Any) -> Any:
        if (call := open_call(self._service)) is None:
            return await continuation(details, request)
        details = details._replace(metadata=grpc.aio.Metadata(*_add_context(details.metadata, call)))
        try:
            await (rpc := await continuation(details, request))
        except grpc.aio.AioRpcError as failure:
            _take_vote(call, failure.trailing_metadata(), failure)
            raise
        except BaseException as failure:
            call._fail_for(failure)
            raise
        _take_vote(call, await rpc.trailing_metadata(), None)
        return rpc

    async def intercept_unary_stream(self, continuation: Callable[[Any, Any], Awaitable[Any]], details: Any,
                                     request: Any) -> Any:
        _refuse_stream(self._service)
        return await continuation(details, request)

    intercept_stream_unary = intercept_stream_stream = intercept_unary_stream


def make_async_call_interceptors(service: str) -> list[Any]:
    """Return the interceptors that stand for a `CallInterceptor` in grpc.aio, which needs one for each kind."""
    kinds = (grpc.aio.UnaryUnaryClientInterceptor, grpc.aio.UnaryStreamClientInterceptor,
             grpc.aio.StreamUnaryClientInterceptor, grpc.aio.StreamStreamClientInterceptor)
    return [type(kind.__name__, (_AsyncInterceptor, kind), {})(service) for kind in kinds]
