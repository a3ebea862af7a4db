"""The hooks for httpx and requests, against a small service on a real socket. ../calls has more checks."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import http.server
import pickle
import socket
import threading
import types

import assent
import assent.httpx
import assent.requests
import assent.testing
import django_site
import httpx
import psycopg
import pytest
import requests
import urllib3
from aio import ADD, in_loop
from assent._integrations.calling import Services
from assent.django import atomic
from banks import BANK_B, MOVED, UNCHANGED, balances
from django.db import transaction
from drivers import done, entered
from joining import FAIL_TEMPORARILY

site = django_site.site
HTTP_ERRORS = httpx.HTTPError, requests.RequestException
each_package = pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])


class Handler(http.server.BaseHTTPRequestHandler):
    """The last segment of the path says what to do. The body names an account."""

    def do_POST(self):
        account = int(self.rfile.read(int(self.headers["Content-Length"])))
        context, action = self.headers["Assent-Context"], self.path.rpartition("/")[2]
        self.server.contexts.append(context)
        self.server.cache_control = self.headers["Cache-Control"]
        if action == "hang":
            self.server.is_hanging.set()
            self.server.may_go_on.wait()
        if action in ("drop", "hang"):
            return
        status = int(action) if action.isdigit() else 200
        headers = {"Content-Length": "9" if action in ("short", "stall") else "2"}
        if action == "garbled":
            headers["Content-Encoding"] = "gzip"
        if action in ("inside", "outside"):
            status, headers["Location"] = 307, "/billing/add" if action == "inside" else "/other/200"
        if context and not action.isdigit():
            headers["Assent-Vote"] = self.work(context, action, account)
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(b"ok")
        if action == "stall":
            self.rfile.read()  # until the caller hangs up

    def work(self, context, action, account):
        with psycopg.connect(BANK_B) as conn, contextlib.suppress(LookupError):
            with self.server.client.join(context) as joined:
                if action == "refuse":
                    raise LookupError("no such account")
                if account and action in ("add", "short", "stall", "garbled"):
                    joined.enlist("bank_b", conn)
                    conn.execute(ADD.format(10, account))
        return joined.vote

    def log_message(self, *arguments):
        pass


@pytest.fixture
def server(client):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.client, server.contexts, server.url = client, [], f"http://127.0.0.1:{server.server_port}"
        server.is_hanging, server.may_go_on = threading.Event(), threading.Event()
        server.services = {"billing": f"{server.url}/billing"}
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.may_go_on.set()
        server.shutdown()


@pytest.fixture(params=["requests", "httpx", "httpx_async"])
def caller(request, server):
    @contextlib.asynccontextmanager
    async def open_caller(package=assent):
        async def post(path, account=1, **options):
            return await done(session.post(server.url + path, **{body: str(account).encode()}, **options))

        is_async, body = request.param == "httpx_async", "data" if request.param == "requests" else "content"
        if request.param == "requests":
            session = assent.requests.Session(server.services)
            session.trust_env = False
        else:
            kind, hook, inner = ((httpx.AsyncClient, assent.httpx.AsyncTransport, httpx.AsyncHTTPTransport)
                                 if is_async else (httpx.Client, assent.httpx.Transport, httpx.HTTPTransport))
            session = kind(transport=hook(server.services, inner(verify=False)), follow_redirects=True,
                           timeout=120)
        if package is assent.testing:
            server.client = assent.testing.Client()
        async with entered(session), entered((package.AsyncClient if is_async else package.Client)()) as client:
            yield types.SimpleNamespace(post=post, transaction=lambda: entered(client.transaction()))

    return open_caller


@in_loop
async def test_requests_are_calls(caller, server):
    async with caller() as c:
        await c.post("/billing/add")
        async with c.transaction() as t:
            await done(t.execute("bank_a", ADD.format(-10, 1)))
            responses = await asyncio.gather(c.post("/billing/add"), c.post("/billing/add", 2))
            await c.post("/other/200")
    assert [pickle.loads(pickle.dumps(response)).text for response in responses] == ["ok", "ok"]
    assert [bool(context) for context in server.contexts] == [False, True, True, False]
    assert (balances(), balances(2)) == (MOVED, [1000, 1010])


@in_loop
async def test_each_hop_of_a_redirect(caller, server):
    async with caller() as c:
        async with c.transaction():
            await c.post("/billing/inside")
        with pytest.raises(assent.RolledBack, match="billing has redirected a POST to .*/other/200"):
            async with c.transaction():
                with pytest.raises(assent.UsageError, match="Add that address to the services"):
                    await c.post("/billing/outside")
        await c.post("/billing/outside")
    assert len(set(server.contexts[:3]) - {None}) == 3 and server.contexts[3:] == [None, None]
    assert balances() == [1000, 1010]


@in_loop
async def test_the_programs_own_headers(caller, server):
    async with caller() as c:
        async with c.transaction() as t:
            await c.post("/billing/read", headers={"Cache-Control": "no-transform, No-Store"})
            assert server.cache_control == "no-transform, No-Store, no-cache"
            await c.post("/other/200", headers={"Assent-Context": (stale := server.contexts[0])})
            with t.call("other") as call:
                response = await c.post("/other/add", headers={"Assent-Context": call.context})
                call.accept(response.headers["Assent-Vote"])
        await c.post("/other/200", headers={"Assent-Context": stale})  # as a proxy does
    assert server.contexts[1:] == [None, call.context, stale]


@pytest.mark.parametrize("action, why", [("refuse", "no such account"), ("200", "vote"), ("500", "vote")])
@in_loop
async def test_a_refusal_or_missing_vote_raises(caller, action, why):
    async with caller() as c:
        with pytest.raises(assent.RolledBack, match=why) as commit:
            async with c.transaction():
                with pytest.raises(assent.Error, match=why):
                    await c.post(f"/billing/{action}")
    assert not commit.value.retryable


@pytest.mark.parametrize("action", ["drop", "503"])
@pytest.mark.parametrize("reaction", ["raise", "catch", "resend"])
@each_package
@in_loop
async def test_a_lost_request_is_retried_once_its_service_has_voted(caller, server, package, action, reaction):
    @assent.retry(attempts=2)
    async def order(actions):
        async with c.transaction():
            with contextlib.suppress(*HTTP_ERRORS if reaction != "raise" else ()):
                return (await c.post(f"/billing/{actions.pop(0)}")).raise_for_status()
            if reaction == "resend":
                await c.post("/billing/add")

    async with caller(package) as c:
        with pytest.raises(HTTP_ERRORS if reaction == "raise" else assent.RolledBack) as caught:
            await order([action, "add"])
        assert "billing has never voted" in caught.value.__notes__[0]
        assert not getattr(caught.value, "retryable", False) and len(server.contexts) == 1
        await order(["read"])
        await order([action, "add"])
    assert balances() == [1000, 1010]


@pytest.mark.parametrize("action", ["short", "garbled"])
@each_package
@in_loop
async def test_a_broken_body_withdraws_the_vote(caller, package, action):
    async with caller(package) as c:
        with pytest.raises(assent.RolledBack, match="billing") as commit:
            async with c.transaction():
                with pytest.raises(HTTP_ERRORS):
                    await c.post(f"/billing/{action}", account=0)  # The testing client cannot undo a write.
    assert commit.value.retryable


def test_a_broken_raw_body_withdraws_the_vote(client, server):
    with assent.requests.Session(server.services) as session:
        session.trust_env = False
        with pytest.raises(assent.RolledBack, match="broke off"), client.transaction():
            raw = session.post(f"{server.url}/billing/short", "1", stream=True).raw
            with pytest.raises(urllib3.exceptions.ProtocolError):
                raw.read()
    assert balances() == UNCHANGED


@in_loop
async def test_a_timeout_inside_the_body_is_retried(server):
    @assent.retry(attempts=2)
    async def order(actions):
        async with client.transaction():
            action = actions.pop(0)
            async with session.stream("POST", f"{server.url}/billing/{action}", content=b"1") as response:
                await asyncio.wait_for(response.aread(), 0.01 if action == "stall" else None)

    async with assent.AsyncClient() as client:
        async with httpx.AsyncClient(transport=assent.httpx.AsyncTransport(server.services)) as session:
            await order(["stall", "add"])
    assert balances() == [1000, 1010]


@pytest.mark.parametrize("has_voted, conflicts, runs", [(False, True, 1), (True, True, 2), (True, False, 1)])
def test_a_request_that_is_still_running(server, has_voted, conflicts, runs):
    @assent.retry(attempts=2)
    def order():
        with client.transaction() as t:
            server.is_hanging.clear()
            pool.submit(session.post, f"{server.url}/billing/hang", "1")
            server.is_hanging.wait()
            if conflicts:
                t.execute("bank_a", FAIL_TEMPORARILY)

    with assent.Client() as client, assent.requests.Session(server.services) as session:
        session.trust_env = False
        with client.transaction():
            has_voted and session.post(f"{server.url}/billing/read", "1")
        with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            stack.callback(server.may_go_on.set)
            with pytest.raises(assent.Error, match="serialization" if conflicts else "wait for the"):
                order()
    assert len(server.contexts) == has_voted + runs


class Resending(httpx.HTTPTransport):
    def handle_request(self, request):
        with contextlib.suppress(httpx.TransportError):
            return super().handle_request(request)
        return super().handle_request(request)


@pytest.mark.parametrize("library", ["httpx", "requests"])
def test_a_refused_connection_proves_nothing_after_a_resend(client, library):
    def hang_up():
        with listener.accept()[0] as connection, listener:
            connection.recv(1)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        services = {"stranger": (url := f"http://127.0.0.1:{listener.getsockname()[1]}")}
        if library == "httpx":
            session = httpx.Client(transport=assent.httpx.Transport(services, Resending()))
        else:
            (session := assent.requests.Session(services)).trust_env = False
            session.mount(url, requests.adapters.HTTPAdapter(max_retries=1))
        threading.Thread(target=hang_up).start()
        with session, pytest.raises(assent.RolledBack) as commit, client.transaction():
            with pytest.raises(HTTP_ERRORS, match="refused"):
                session.put(url)
    assert not commit.value.retryable


@in_loop
async def test_a_late_request_is_refused(caller, server):
    async def late():
        await is_over.wait()
        await c.post("/billing/add")

    is_over = asyncio.Event()
    async with caller() as c:
        async with c.transaction():
            task = asyncio.create_task(late())
        is_over.set()
        with pytest.raises(assent.UsageError, match="would commit alone"):
            await task
    assert server.contexts == []


def test_threads_with_the_blocks_context(client, server):
    with assent.requests.Session(server.services) as session, concurrent.futures.ThreadPoolExecutor() as pool:
        session.trust_env = False
        with client.transaction() as t:
            url = f"{server.url}/billing/add"
            for future in [pool.submit(contextvars.copy_context().run, session.post, url, n) for n in "12"]:
                future.result()
            t.rollback()
    assert all(server.contexts) and balances() == balances(2) == UNCHANGED


def test_threads_inherit_the_transaction(client, server):
    with assent.requests.Session(server.services) as session, concurrent.futures.ThreadPoolExecutor(1) as pool:
        session.trust_env, url, is_over = False, f"{server.url}/billing/add", threading.Event()
        with client.transaction() as t:
            pool.submit(session.post, url, "1").result()
            (thread := threading.Thread(target=session.post, args=[url, "2"])).start()
            thread.join()
            late = pool.submit(lambda: is_over.wait() and session.post(url, "3"))
            t.rollback()
        is_over.set()
        assert isinstance(late.exception(), assent.UsageError)
        pool.submit(session.post, url, "1").result()
    assert [bool(context) for context in server.contexts] == [True, True, False]
    assert balances() == balances(2) == UNCHANGED


@pytest.mark.parametrize("kind", [httpx.Client, httpx.AsyncClient])
def test_httpx_cannot_bypass_the_hook(kind, server):
    hook = assent.httpx.Transport(server.services)
    mounts = {"all://": httpx.BaseTransport()}
    for options in {"proxy": server.url}, {"proxies": server.url}, {"mounts": mounts}:
        with pytest.raises(assent.UsageError, match="bypass"):
            kind(transport=hook, **options)
    kind(transport=hook, mounts={"http://": hook, "https://": None})


@django_site.once
def test_djangos_block(site, server):
    with httpx.Client(transport=assent.httpx.Transport(server.services), timeout=120) as session:
        def post():
            session.post(f"{server.url}/billing/add", content=b"1")

        with atomic("default"):
            post()
            django_site.add("default", -10)
            transaction.on_commit(post)
        assert [bool(context) for context in server.contexts] == [True, False]
        with pytest.raises(assent.RolledBack, match="savepoint"), atomic("default"):
            with contextlib.suppress(KeyError), atomic("default"):
                post()
                raise KeyError
        with atomic("default"), pytest.raises(assent.RolledBack, match="set_rollback"):
            transaction.set_rollback(True)
            post()
    assert balances() == MOVED and len(server.contexts) == 3


def test_only_a_services_urls_get_a_context():
    find = Services({"stock": "http://stock", "mail": "https://api:8443/mail/", "api": "https://api:8443"}).find
    assert {find(url) for url in ("http://stock", "http://STOCK:80/a?b", "http://me@stock./")} == {"stock"}
    assert [find(f"https://api:8443/{path}") for path in ("mail", "mail/x", "mails")] == ["mail", "mail", "api"]
    dotted = "x/../mail", "../mail/./x", "mail/%2E%2e/x", "mail/x%2F..%2F.."
    assert [find(f"https://api:8443/{path}") for path in dotted] == ["mail", "mail", "api", "mail"]
    for url in ("http://stock.example", "http://stock@other.example/", "https://stock", "http://stock:81",
                "http://other.example/http://stock", "http://stock:x", "stock"):
        assert find(url) is None, url
    for services in {"stock": "stock:80"}, {"a b": "http://stock"}, {"a": "http://x", "b": "http://x:80/"}:
        with pytest.raises(assent.UsageError):
            Services(services)
