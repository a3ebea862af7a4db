"""gRPC's interceptors, on real servers and channels. A request's bytes name the handler's ending."""

import contextlib
import queue
import tempfile
from concurrent.futures import ThreadPoolExecutor

import assent
import grpc
import pytest
from assent._integrations.request import find_request
from assent.grpc import (
    AsyncJoinInterceptor,
    CallInterceptor,
    JoinInterceptor,
    _take_vote,
    make_async_call_interceptors,
)
from banks import MOVED, UNCHANGED, wait_until
from engines import ASYNC, SYNC, open_banks, transfer
from joining import FAIL_TEMPORARILY, FAIL_TO_PREPARE

Code = grpc.StatusCode
PAY, WATCH = "/bank/Pay", "/bank/Watch"
# The request, a part of the caller's error, gRPC's status, and whether a retry can help.
FAILURES = [(b"abort", "no bolts", Code.NOT_FOUND, False), (b"code", "UNAVAILABLE", Code.UNAVAILABLE, False),
            (b"conflict", "", Code.UNKNOWN, True), (b"duplicate", "duplicate key", Code.ABORTED, False)]
LOSSES = Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED


class Failure(grpc.RpcError):
    def __init__(self, code: Code) -> None:
        self.code, self.details = lambda: code, lambda: "failed"


def pay(session, banks, ending, context):
    transfer(session)
    if statement := {b"conflict": FAIL_TEMPORARILY, b"duplicate": FAIL_TO_PREPARE}.get(ending):
        banks.execute(session, statement)
    session.commit()
    context.set_trailing_metadata([("own", "kept")])
    if ending == b"code":
        context.set_code(Code.UNAVAILABLE)
    if ending == b"abort":
        context.abort(Code.NOT_FOUND, "no bolts")
    return b"paid"


def make_handlers(handler):
    return [grpc.method_handlers_generic_handler("bank", {
        "Pay": grpc.unary_unary_rpc_method_handler(handler),
        "Watch": grpc.unary_stream_rpc_method_handler(lambda request, context: iter([b"seen"]))})]


@pytest.fixture
def address():
    with tempfile.TemporaryDirectory() as home:  # pytest's tmp_path can be too long for a socket.
        yield f"unix:{home}/grpc"


@pytest.fixture
def banks(client):
    with open_banks(SYNC[0], client) as banks:
        yield banks


@contextlib.contextmanager
def serving(banks, address, **options):
    def handler(request, context):
        with banks.make_session() as session:
            return pay(session, banks, request, context)

    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, make_handlers(handler),
                             [JoinInterceptor(banks.client, engines=banks.engines, **options)])
        server.add_insecure_port(address)
        server.start()
        try:
            with grpc.insecure_channel(address) as channel:
                yield channel, grpc.intercept_channel(channel, CallInterceptor("bank"))
        finally:
            server.stop(None).wait()


def test_the_caller_decides(client, banks, address):
    with serving(banks, address) as (_, channel):
        method = channel.unary_unary(PAY)
        with client.transaction() as t:
            response, rpc = method.with_call(b"")
            assert (response, dict(rpc.trailing_metadata())["own"]) == (b"paid", "kept")
            t.rollback()
        assert banks.balances() == UNCHANGED
        with client.transaction():
            assert method.future(b"").result() == b"paid"
        assert banks.balances() == MOVED
        assert (method(b""), banks.balances()) == (b"paid", [980, 1020])


def test_a_failure_reaches_the_caller(client, banks, address):
    with serving(banks, address) as (_, channel):
        for ending, why, code, retryable in FAILURES:
            with pytest.raises(assent.RolledBack, match=why) as caught, client.transaction():
                channel.unary_unary(PAY)(ending)
            assert (caught.value.__cause__.code(), caught.value.retryable) == (code, retryable)
    assert banks.balances() == UNCHANGED


def test_nothing_is_prepared_for_a_caller_that_has_gone(client, banks, address, monkeypatch):
    def pay_slowly(session, banks, request, context):
        transfer(session)
        session.commit()
        requests.put(find_request())
        wait_until(lambda: not context.is_active())
        return b"paid"

    requests = queue.Queue()
    monkeypatch.setitem(globals(), "pay", pay_slowly)
    with serving(banks, address) as (channel, _), client.transaction() as t:
        rpc = channel.unary_unary(PAY).future(b"", metadata=[("assent-context", t.call("bank").context)])
        request = requests.get(timeout=120)
        rpc.cancel()
        wait_until(lambda: request.error or request.core.is_prepared)
        t.rollback()
    assert "disconnected" in request.error.text


def test_only_listed_callers_may_call(client, banks, address):
    with serving(banks, address, callers=["somebody_else"]) as (_, channel):
        with pytest.raises(assent.Error) as caught, client.transaction():
            channel.unary_unary(PAY)(b"")
    assert (caught.value.__cause__.code(), banks.balances()) == (Code.PERMISSION_DENIED, UNCHANGED)


def test_an_unreadable_response_withdraws_the_vote(client, banks, address):
    with serving(banks, address) as (_, channel):
        with pytest.raises(assent.RolledBack, match="broke off.*INTERNAL"), client.transaction():
            with pytest.raises(grpc.RpcError):
                channel.unary_unary(PAY, response_deserializer=int)(b"")
    assert banks.balances() == UNCHANGED


@pytest.mark.parametrize("code", Code, ids=lambda code: code.name)
@pytest.mark.parametrize("has_voted", [False, True])
def test_each_status_with_and_without_a_yes(client, banks, address, code, has_voted):
    """The status changes on its way to the caller, as it can at a proxy."""
    with serving(banks, address) as (plain, _), contextlib.suppress(assent.RolledBack):
        with client.transaction() as t:
            call, trailers = t.call("bank"), ()
            if has_voted:
                _, rpc = plain.unary_unary(PAY).with_call(b"", metadata=[("assent-context", call.context)])
                trailers = rpc.trailing_metadata()
            lacks_vote = not has_voted and code not in LOSSES
            with pytest.raises(assent.Error, match="vote") if lacks_vote else contextlib.nullcontext():
                _take_vote(call, trailers, None if code == Code.OK else Failure(code))
    commits = has_voted and code not in (*LOSSES, Code.INTERNAL, Code.RESOURCE_EXHAUSTED)
    assert (t.is_committed, banks.balances()) == (commits, MOVED if commits else UNCHANGED)


@pytest.mark.parametrize(("is_closed", "code"), [(False, Code.ABORTED), (True, Code.UNAVAILABLE)])
def test_the_status_of_a_failed_join(address, is_closed, code):
    with assent.Client() as client, open_banks(SYNC[0], client) as banks:
        with serving(banks, address) as (plain, _), pytest.raises(grpc.RpcError) as caught:
            if is_closed:
                client.close()
            plain.unary_unary(PAY)(b"", metadata=[("assent-context", "damaged")])
    assert caught.value.code() == code


def test_a_stream_is_refused_on_both_sides(client, banks, address):
    with serving(banks, address) as (plain, channel):
        assert list(channel.unary_stream(WATCH)(b"")) == [b"seen"]
        with client.transaction(), pytest.raises(assent.UsageError, match="stream"):
            list(channel.unary_stream(WATCH)(b""))
        with pytest.raises(grpc.RpcError, match="stream cannot take part"):
            list(plain.unary_stream(WATCH)(b"", metadata=[("assent-context", "any")]))


def test_asyncio(client, address):
    async def handler(request, context):
        async with banks.make_session() as session:
            return await session.run_sync(pay, banks, request, context)

    async def use(channel):
        for ending, why, code, retryable in FAILURES:
            with pytest.raises(assent.RolledBack, match=why) as caught:
                async with banks.client.transaction():
                    await channel.unary_unary(PAY)(ending)
            assert (caught.value.__cause__.code(), caught.value.retryable) == (code, retryable)
        async with banks.client.transaction():
            assert await channel.unary_unary(PAY)(b"") == b"paid"
            with pytest.raises(assent.UsageError, match="stream"):
                await channel.unary_stream(WATCH)(b"").read()

    async def main():
        server = grpc.aio.server(handlers=make_handlers(handler),
                                 interceptors=[AsyncJoinInterceptor(banks.client, engines=banks.engines)])
        server.add_insecure_port(address)
        await server.start()
        try:
            interceptors = make_async_call_interceptors("bank")
            async with grpc.aio.insecure_channel(address, interceptors=interceptors) as channel:
                await use(channel)
        finally:
            await server.stop(None)

    with open_banks(ASYNC[0], client) as banks:
        banks.runner.run(main())
        assert banks.balances() == MOVED
