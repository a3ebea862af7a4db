"""Interceptors for gRPC's servers and channels. Only unary calls can take part in a transaction.

The caller sends its transaction's context in the request's metadata. The service runs the handler in that
transaction, and returns its vote in the trailing metadata. Each side has a threaded form, and one for grpc.aio.
"""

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
# Without a vote, these statuses mean that the request or the response was lost.
_LOSSES = grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED
_UNREADABLE = grpc.StatusCode.INTERNAL, grpc.StatusCode.RESOURCE_EXHAUSTED  # possible after a yes vote
# gRPC has no status for a request that was never sent, so recognize it by the beginning of the error's text.
_UNSENT = "failed to connect to all addresses", "DNS resolution failed", "errors resolving"
# gRPC's status for each HTTP status with which a service refuses to join.
_FAILED_JOINS = {403: grpc.StatusCode.PERMISSION_DENIED, 409: grpc.StatusCode.ABORTED,
                 503: grpc.StatusCode.UNAVAILABLE}
_STREAMED = "a stream cannot take part in a transaction. Use a unary call, or make this one outside of it"


def _find_header(metadata: Any, key: str) -> str | None:
    values = [value for name, value in metadata or () if name == key]
    return ",".join(values) if values else None


def _drop_header(metadata: Any, key: str) -> tuple[Any, ...]:
    return tuple(each for each in metadata or () if each[0] != key)


# The service

class _Aborted(Exception):
    """Ends a handler that has called abort(). The real abort follows after the vote."""


class _HeldStatus:
    """The handler's context. It keeps the status back until the vote."""

    def __init__(self, context: Any, request: Request) -> None:
        self._context, self._request = context, request
        self._code, self._details = grpc.StatusCode.OK, ""
        self._trailers: Any = ()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._context, name)

    def invocation_metadata(self) -> Any:
        return _drop_header(self._context.invocation_metadata(), _CONTEXT)

    def send_initial_metadata(self, initial_metadata: Any) -> Any:
        return self._context.send_initial_metadata(_drop_header(initial_metadata, _VOTE))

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
        self._refuse_if_failed()
        raise _Aborted

    def abort_with_status(self, status: Any) -> NoReturn:
        self.abort(status.code, status.details, status.trailing_metadata)

    def _refuse_if_failed(self) -> None:
        """Make the vote a no if the handler has set an error, or if the caller has gone."""
        if self._code != grpc.StatusCode.OK:
            self._request.refuse(f"the handler has answered with {self._code.name}: {self._details}")
        elif hasattr(self._context, "is_active") and not self._context.is_active():  # grpc.aio cancels instead.
            self._request.refuse(GONE)

    def _conclude(self, failure: Exception | None) -> tuple[Any, str] | None:
        """Set the trailers. Return the arguments for abort(), unless the response or the failure stands."""
        request = self._request
        votes = [(_VOTE, request.vote)] if request.vote else []
        self._context.set_trailing_metadata((*_drop_header(self._trailers, _VOTE), *votes))
        if self._code != grpc.StatusCode.OK:
            return self._code, self._details
        if isinstance(failure, Error) and not request.has_joined:
            return _FAILED_JOINS[request.choose_status(failure)], failure.text
        if request.error and not failure:
            return grpc.StatusCode.ABORTED, request.error.text
        return None


def _hide_context(details: Any) -> Any:
    """Return the details for the next interceptor. Keep their type, because grpc.aio may insist on it."""
    if _find_header(details.invocation_metadata, _CONTEXT) is None:
        return details
    metadata = _drop_header(details.invocation_metadata, _CONTEXT)
    if type(details).__module__.startswith("grpc."):
        return type(details)(details.method, metadata)
    return types.SimpleNamespace(method=details.method, invocation_metadata=metadata)


def _drop_votes(behavior: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """Wrap the handler of a call without a context, so that it cannot pass on another service's vote."""
    def clean(context: Any) -> None:
        if not hasattr(context, "trailing_metadata"):
            return
        trailers = context.trailing_metadata()
        if _find_header(trailers, _VOTE):
            context.set_trailing_metadata(_drop_header(trailers, _VOTE))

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


def _serve_joined(service: Service, behavior: Callable[[Any, Any], Any], method: str,
                  joining: str) -> Callable[[Any, Any], Any]:
    """Wrap a synchronous handler, so that it runs in the transaction whose context is `joining`."""
    def serve(message: Any, context: Any) -> Any:
        request = service.make_request(joining, method)
        held = _HeldStatus(context, request)
        response = failure = None
        try:
            with request.joined():
                response = behavior(message, held)
                held._refuse_if_failed()
        except Exception as error:
            failure = error
        if status := held._conclude(failure):
            return context.abort(*status)
        if failure:
            raise failure
        return response

    def serve_isolated(message: Any, context: Any) -> Any:
        # Copy the context variables, because the thread serves other calls later.
        return contextvars.copy_context().run(serve, message, context)

    return serve_isolated


def _serve_joined_async(service: Service, behavior: Callable[[Any, Any], Any], method: str,
                        joining: str) -> Callable[[Any, Any], Any]:
    """Like `_serve_joined()`, for a coroutine function."""
    async def serve(message: Any, context: Any) -> Any:
        request = service.make_request(joining, method)
        held = _HeldStatus(context, request)
        response = failure = None
        try:
            async with request.joined_async():
                response = await behavior(message, held)
                held._refuse_if_failed()
        except Exception as error:
            failure = error
        if status := held._conclude(failure):
            await context.abort(*status)
        if failure:
            raise failure
        return response

    return serve


def _make_refusal(why: str) -> Any:
    """Return a handler that aborts a call of any kind."""
    code = grpc.StatusCode.ABORTED
    return grpc.stream_stream_rpc_method_handler(lambda _, context: context.abort(code, why))


def _wrap_handler(service: Service, handler: Any, details: Any) -> Any:
    """Return the handler that gRPC runs for this call, in place of the program's."""
    forget_ended()
    if handler is None:
        return None
    joining = _find_header(details.invocation_metadata, _CONTEXT)
    if handler.request_streaming or handler.response_streaming:
        return handler if joining is None else _make_refusal(_STREAMED)
    if joining is None:
        behavior = _drop_votes(handler.unary_unary)
    elif inspect.iscoroutinefunction(handler.unary_unary):
        behavior = _serve_joined_async(service, handler.unary_unary, details.method, joining)
    elif isinstance(service.client, AsyncClient):
        return _make_refusal(f"{details.method} is synchronous, so the interceptor needs assent.Client")
    else:
        behavior = _serve_joined(service, handler.unary_unary, details.method, joining)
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
    """The details of a call, with other metadata."""

    def __init__(self, details: Any, metadata: Any) -> None:
        self._details, self.metadata = details, metadata

    def __getattr__(self, name: str) -> Any:
        return getattr(self._details, name)


def _add_context(metadata: Any, call: Call) -> list[tuple[str, Any]]:
    return [*_drop_header(metadata, _CONTEXT), (_CONTEXT, call.context)]


def _take_vote(call: Call, trailers: Any, failure: Any) -> None:
    """Give the transaction the service's vote, or report a lost call. `failure` is gRPC's error, or None."""
    vote = _find_header(trailers, _VOTE)
    code = failure.code() if failure else grpc.StatusCode.OK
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
        """Forward to the future. Take the vote after each method, because any may wait for the response."""
        attribute = getattr(self._future, name)

        def run(*arguments: object, **options: object) -> Any:
            try:
                return attribute(*arguments, **options)
            finally:
                self._settle()

        return run if callable(attribute) else attribute

    def _settle(self) -> Error | None:
        """Take the vote once, if the call is over. Return Assent's error for the call."""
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
        def settle_and_call(_: Any) -> None:
            self._settle()
            fn(self)

        self._future.add_done_callback(settle_and_call)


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
    """The methods of `CallInterceptor` for grpc.aio."""

    def __init__(self, service: str) -> None:
        follow_threads()
        self._service = service

    async def intercept_unary_unary(self, continuation: Callable[[Any, Any], Awaitable[Any]], details: Any,
                                    request: Any) -> Any:
        if (call := open_call(self._service)) is None:
            return await continuation(details, request)
        details = details._replace(metadata=grpc.aio.Metadata(*_add_context(details.metadata, call)))
        try:
            rpc = await continuation(details, request)
            await rpc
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
