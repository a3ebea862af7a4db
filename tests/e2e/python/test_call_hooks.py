"""The hooks for httpx and requests, against a small service on a real socket."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import http.server
import threading
import types

import assent
import assent.httpx
import assent.requests
import django_site
import httpx
import psycopg
import pytest
import requests
from aio import ADD, in_loop
from assent._integrations.calling import Services
from assent.django import atomic
from banks import BANK_B, MOVED, UNCHANGED, balances
from django.db import transaction
from drivers import done, entered

site = django_site.site
TRANSPORT_ERRORS = httpx.TransportError, requests.ConnectionError


class Handler(http.server.BaseHTTPRequestHandler):
    """The last segment of the path says what to do. The body names an account."""

    def do_POST(self):
        account = int(self.rfile.read(int(self.headers["Content-Length"])))
        context, action = self.headers["Assent-Context"], self.path.rpartition("/")[2]
        self.server.contexts.append(context)
        if action == "drop":
            return
        status, headers = int(action) if action.isdigit() else 200, {"Content-Length": "2"}
        if action in ("inside", "outside"):
            status, headers["Location"] = 307, "/billing/add" if action == "inside" else "/other/200"
        if context and not action.isdigit():
            headers["Assent-Vote"] = self.work(context, action, account)
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(b"ok")

    def work(self, context, action, account):
        with psycopg.connect(BANK_B) as conn, contextlib.suppress(LookupError):
            with self.server.client.join(context) as joined:
                if action == "refuse":
                    raise LookupError("no such account")
                if action == "add":
                    joined.enlist("bank_b", conn)
                    conn.execute(ADD.format(10, account))
        return joined.vote

    def log_message(self, *arguments):
        pass


@pytest.fixture
def server(client):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.client, server.contexts, server.url = client, [], f"http://127.0.0.1:{server.server_port}"
        server.services = {"billing": f"{server.url}/billing"}
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.fixture(params=["requests", "httpx", "httpx_async"])
def caller(request, server):
    @contextlib.asynccontextmanager
    async def open_caller():
        async def post(path, account=1):
            return await done(session.post(server.url + path, **{body: str(account).encode()}))

        is_async, body = request.param == "httpx_async", "data" if request.param == "requests" else "content"
        if request.param == "requests":
            session = assent.requests.Session(server.services)
            session.trust_env = False
        else:
            kind, hook, inner = ((httpx.AsyncClient, assent.httpx.AsyncTransport, httpx.AsyncHTTPTransport)
                                 if is_async else (httpx.Client, assent.httpx.Transport, httpx.HTTPTransport))
            session = kind(transport=hook(server.services, inner(verify=False)), follow_redirects=True,
                           timeout=120)
        async with entered(session), entered(assent.AsyncClient() if is_async else assent.Client()) as client:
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
    assert [response.text for response in responses] == ["ok", "ok"]
    assert [bool(context) for context in server.contexts] == [False, True, True, False]
    assert (balances(), balances(2)) == (MOVED, [1000, 1010])


@in_loop
async def test_each_hop_of_a_redirect(caller, server):
    async with caller() as c, c.transaction():
        await c.post("/billing/inside")
        await c.post("/billing/outside")
    assert len(set(server.contexts[:3]) - {None}) == 3 and server.contexts[3:] == [None]
    assert balances() == [1000, 1010]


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
@pytest.mark.parametrize("is_caught", [True, False])
@in_loop
async def test_a_lost_request_is_retried(caller, action, is_caught):
    @assent.retry(attempts=2)
    async def order():
        async with c.transaction():
            with contextlib.suppress(*errors if is_caught else ()):
                (await c.post(f"/billing/{actions.pop(0)}")).raise_for_status()

    actions, errors = [action, "add"], (*TRANSPORT_ERRORS, httpx.HTTPStatusError, requests.HTTPError)
    async with caller() as c:
        await order()
    assert balances() == [1000, 1010]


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
    assert balances() == MOVED


def test_only_a_services_urls_get_a_context():
    find = Services({"stock": "http://stock", "mail": "https://api:8443/mail/", "api": "https://api:8443"}).find
    assert {find(url) for url in ("http://stock", "http://STOCK:80/a?b", "http://me@stock./")} == {"stock"}
    assert [find(f"https://api:8443/{path}") for path in ("mail", "mail/x", "mails")] == ["mail", "mail", "api"]
    for url in ("http://stock.example", "http://stock@other.example/", "https://stock", "http://stock:81",
                "http://other.example/http://stock", "http://stock:x", "stock"):
        assert find(url) is None, url
    for services in {"stock": "stock:80"}, {"a b": "http://stock"}, {"a": "http://x", "b": "http://x:80/"}:
        with pytest.raises(assent.UsageError):
            Services(services)
