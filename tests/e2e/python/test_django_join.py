"""A Django site as a service. This module is also the URLconf, and its views know nothing of the caller."""

import asyncio
import contextlib
import contextvars
import functools
import importlib
import itertools
import re

import assent
import django_site
import pytest
from asgiref.sync import sync_to_async
from assent.django import atomic, get_client
from banks import sql, wait_until
from django.core.exceptions import ImproperlyConfigured
from django.db import DataError, IntegrityError, connections, transaction
from django.http import Http404, HttpResponse, StreamingHttpResponse
from django.test import AsyncClient, Client, override_settings
from django.urls import path
from django_site import ALL, Account, add, add_everywhere, denied, gains, once
from jobs_celery import app, send_mail
from joining import FAIL_TEMPORARILY, FAIL_TO_PREPARE, assert_refused, call

site = django_site.site
MIDDLEWARE = "assent.django.JoinMiddleware"
urlpatterns = []


@pytest.fixture(autouse=True)
def project(site):
    with override_settings(ROOT_URLCONF=__name__, MIDDLEWARE=[MIDDLEWARE]):
        yield


def send(protocol, view, context):
    async def post_with_asgi():
        return await AsyncClient(raise_request_exception=False).get("/", headers=headers)

    async def read(response):
        return b"".join([piece async for piece in response])

    urlpatterns[:] = [path("", view)]
    headers = {} if context is None else {"assent-context": context}
    environment = {"HTTP_ASSENT_CONTEXT": value for value in headers.values()}
    response = (asyncio.run(post_with_asgi()) if protocol == "asgi"
                else Client(raise_request_exception=False).get("/", **environment))
    body = asyncio.run(read(response)) if getattr(response, "is_async", False) else response.getvalue()
    return response.status_code, body.decode(), response.get("Assent-Vote")


@pytest.fixture(params=["wsgi", "asgi"])
def protocol(request):
    return request.param


@pytest.fixture
def ask(client, protocol):
    return lambda view, **options: call(client, functools.partial(send, protocol, view), **options)


def paying(ending=lambda: None):
    def view(request):
        add_everywhere(1)
        return ending() or HttpResponse("paid")
    return view


def read_headers(get_response):
    """A middleware that makes Django cache them."""
    return lambda request: get_response(request.headers and request)


def fail(exception):
    raise exception


def with_blocks(request):
    with transaction.atomic("bank_m"):
        add("bank_m", 1)
    with atomic("default", "bank_b"):
        add("default", 1)
        add("bank_b", 1)
    with pytest.raises(LookupError), atomic(*ALL):
        add_everywhere(100)
        raise LookupError
    return HttpResponse("paid")


async def asynchronous(request):
    await asyncio.gather(*(sync_to_async(add)(alias, 1) for alias in ALL))
    return HttpResponse("paid")


def test_the_caller_decides(ask):
    for count, view in enumerate([paying(), with_blocks, asynchronous]):
        assert ask(view, commit=False).body == "paid"
        assert gains() == [count] * 3
        assert ask(view).error is None
        assert gains() == [count + 1] * 3


@once
@pytest.mark.parametrize("others", [[], ["assent.django.AtomicRequestsMiddleware"]], ids=["django", "assent"])
def test_atomic_requests(ask, others, monkeypatch):
    def report_failed_save():
        with pytest.raises(IntegrityError):
            Account(1, 0).save(force_insert=True)
        return HttpResponse("taken", status=409)

    for alias in ALL:
        monkeypatch.setitem(connections[alias].settings_dict, "ATOMIC_REQUESTS", True)
    with override_settings(MIDDLEWARE=[MIDDLEWARE, *others]):
        answer = ask(paying(report_failed_save))
        assert (answer.status, answer.body, type(answer.error)) == (409, "taken", assent.RolledBack)
        assert ask(paying(), commit=False).status == 200
        assert ask(paying()).error is None
    assert gains() == [1, 1, 1]


@once
def test_a_local_setting_ends_with_its_block(ask):
    def view(request):
        seen, wrapper = [], connections["bank_b"]
        compose = importlib.import_module(f"{wrapper.Database.__name__}.sql").SQL
        for ending in "SELECT 1", "SELECT 1 / 0":
            with contextlib.suppress(DataError), transaction.atomic("bank_b"):
                with transaction.atomic("bank_b"):
                    sql(wrapper, "SELECT set_config(%s, %s, true)", "search_path", "red")
                sql(wrapper, "SET LOCAL search_path = blue; SET LOCAL SESSION AUTHORIZATION DEFAULT")
                wrapper.cursor().execute(compose("SET LOCAL work_mem = '9MB'"))
                seen.append(sql(wrapper, "SHOW search_path"))
                sql(wrapper, ending)
            seen.append(sql(wrapper, "SHOW search_path"))
            assert sql(wrapper, "SHOW work_mem") != "9MB"
        return HttpResponse(" ".join(seen))

    answer = ask(view)
    assert (answer.error, answer.body) == (None, 'blue "$user", public blue "$user", public')


@once
def test_an_alias_that_the_request_adds_must_be_named(ask):
    def view(request, is_named):
        connections.settings["tenant"] = connections.settings["bank_b"] | {"ASSENT_RESOURCE": "bank_b"}
        with atomic("tenant") if is_named else pytest.raises(assent.UsageError, match="has added this alias"):
            add("tenant", 1)
        return HttpResponse()

    for is_named in False, True:
        assert ask(functools.partial(view, is_named=is_named)).error is None
        connections["tenant"].close()
        del connections["tenant"], connections.settings["tenant"]
    assert gains() == [0, 1, 0]


@once
def test_a_request_without_a_context_runs_as_before(protocol):
    with denied():
        assert send(protocol, paying(lambda: HttpResponse(status=400)), None) == (400, "", None)
        assert send(protocol, asynchronous, None) == (200, "paid", None)
    assert gains() == [2, 2, 2]


@once
def test_a_failure_reaches_the_caller(ask):
    def swallow():
        with pytest.raises(IntegrityError):
            Account.objects.create(id=1, balance=0)

    assert_refused(ask(paying(lambda: HttpResponse(status=422))), 422, "status 422")
    assert_refused(ask(paying(lambda: fail(Http404()))), 404, "Http404")
    assert_refused(ask(paying(lambda: fail(LookupError("no bolts")))), 500, "LookupError: no bolts")
    assert_refused(ask(paying(lambda: sql(connections["bank_b"], FAIL_TEMPORARILY))), 500, "", retryable=True)
    assert_refused(ask(paying(lambda: sql(connections["bank_b"], FAIL_TO_PREPARE))), 409, "duplicate key")
    assert_refused(ask(paying(swallow)), 409, "an error was caught")
    assert gains() == [0, 0, 0]


@once
def test_a_stream_must_end(ask):
    def streaming(pieces, **options):
        return paying(lambda: StreamingHttpResponse(pieces, **options))

    def query():
        yield str(sql(connections["default"], "SELECT balance FROM accounts WHERE id = 1"))

    async def query_async():
        yield await sync_to_async(next)(query())

    assert_refused(ask(streaming(itertools.repeat("a"))), 409, "streamed")
    assert_refused(ask(streaming(map(pytest.fail, "a"), content_type="text/event-stream")), 409, "streamed")
    assert_refused(ask(streaming(map(fail, [LookupError("no bolts")]))), 500, "no bolts")
    assert gains() == [0, 0, 0]
    for count, pieces in enumerate([query, query_async], 1):
        assert (ask(streaming(pieces())).body, gains()) == (str(1000 + count), [count] * 3)


@once
def test_a_lookup_that_finds_nothing(ask):
    def view(request, block):
        with block:
            for alias in ALL:
                Account.objects.using(alias).select_for_update().filter(id=404).first()
            raise Http404

    for block in atomic(*ALL), transaction.atomic(savepoint=False):
        answer = ask(functools.partial(view, block=block))
        assert (answer.status, answer.error) == (404, None)


@once
def test_an_exception_that_rest_framework_answers_with_200(ask):
    with override_settings(REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None}):
        from rest_framework.views import APIView

        class View(APIView):
            amount = 0

            def get(self, request):
                with transaction.atomic():
                    if self.amount:
                        add("default", self.amount)
                    raise Http404

            def get_exception_handler(self):
                return lambda exception, context: HttpResponse("error 7")

        assert_refused(ask(View.as_view(amount=1)), 200, "an error handler has answered with status 200")
        lookup = ask(View.as_view())
    assert (lookup.body, lookup.error, gains()) == ("error 7", None, [0, 0, 0])


@once
def test_no_view_of_the_request_has_the_context(ask):
    def view(request):
        return HttpResponse(repr([request.META, dict(request.headers), getattr(request, "scope", None)]))

    with override_settings(MIDDLEWARE=[f"{__name__}.read_headers", MIDDLEWARE, MIDDLEWARE]):
        answer = ask(view)
    assert answer.error is None and not re.search("assent[-_]context", answer.body, re.I)


@once
def test_a_failed_join_does_not_run_the_view(client, ask, protocol):
    def twice(context):
        first = send(protocol, paying(), context)
        assert send(protocol, pytest.fail, context)[0] == 409
        return first

    assert call(client, twice).error is None
    assert send(protocol, pytest.fail, "nonsense")[0] == 409
    with override_settings(ASSENT={"CALLERS": ["somebody_else"]}):
        assert ask(pytest.fail).status == 403
    with override_settings(ASSENT={"CALLERS": []}), pytest.raises(ImproperlyConfigured, match="CALLERS"):
        get_client()
    assert gains() == [1, 1, 1]


@once
def test_on_commit_is_refused(client, ask):
    def swallow():
        with pytest.raises(assent.UsageError, match="Queue a Redis job"):
            transaction.on_commit(pytest.fail)

    assert_refused(ask(paying(lambda: transaction.on_commit(pytest.fail, "bank_m"))), 500, "on_commit()")
    assert_refused(ask(paying(swallow)), 409, "on_commit()")
    assert gains() == [0, 0, 0]


@once
def test_on_commit_may_queue_a_task_that_takes_part(client, r):
    def view(request):
        with atomic("default") as t:
            t.enlist("jobs", app)
            add("default", 1)
            transaction.on_commit(functools.partial(send_mail.delay, 7))
        assert not r.exists("celery")
        return HttpResponse()

    assert call(client, functools.partial(send, "wsgi", view), commit=False).status == 200
    assert call(client, functools.partial(send, "wsgi", view)).error is None
    wait_until(lambda: r.exists("celery"))
    assert (r.llen("celery"), gains()) == (1, [1, 0, 0])


@once
def test_another_thread_cannot_write_alone(ask):
    async def view(request):
        await sync_to_async(add, thread_sensitive=False)("default", 1)

    assert_refused(ask(view), 500, "request's own thread")
    assert gains() == [0, 0, 0]


@once
def test_work_that_outlives_the_request_is_refused(ask):
    contexts = []
    assert ask(paying(lambda: contexts.append(contextvars.copy_context()))).error is None
    with pytest.raises(assent.UsageError, match="has voted"):
        contexts[0].run(add, "default", 1)
    assert gains() == [1, 1, 1]


@once
def test_a_block_takes_part_in_a_join_without_the_middleware(client):
    def serve(context):
        with client.join(context) as t, atomic(*ALL):
            add_everywhere(1)
        return 200, "", t.vote

    assert call(client, serve, commit=False).error is None
    assert call(client, serve).error is None
    assert gains() == [1, 1, 1]
