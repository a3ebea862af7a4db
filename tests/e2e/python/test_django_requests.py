"""ATOMIC_REQUESTS with Assent's middleware. This module is also the URLconf."""

import contextlib
import functools

import assent
import django_site
import jobs_celery
import pytest
from asgiref.sync import async_to_sync
from assent.django import atomic
from banks import sql
from django.core.exceptions import ImproperlyConfigured
from django.db import IntegrityError, connections, transaction
from django.http import Http404, HttpResponse
from django.test import AsyncClient, Client, override_settings
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from django_site import ALL, add, add_everywhere, connected, denied, gains, once
from pages import find_block

site, labels = django_site.site, django_site.labels
MIDDLEWARE = "assent.django.AtomicRequestsMiddleware"


class Apology(MiddlewareMixin):
    def process_exception(self, request, exception):
        if isinstance(exception, (assent.Error, ZeroDivisionError)):
            return HttpResponse(type(exception).__name__, status=503)


def pay(request, ending):
    add_everywhere(1)
    if ending == "missing":
        raise Http404
    if ending == "handled":
        raise ZeroDivisionError
    if ending == "crash":
        raise LookupError
    if ending == "duplicate":
        sql(connections["bank_b"], "INSERT INTO once VALUES (1), (1)")
    if ending == "undone":
        transaction.set_rollback(True)
    return HttpResponse()


def pay_and_mail(request, ending):
    names = dict(atomic=atomic, app=jobs_celery.app, send_mail=jobs_celery.send_mail,
                 account=django_site.Account(1))
    exec(find_block("A transaction for each request"), names)
    return pay(request, ending)


def register(request, alias, status):
    add_everywhere(1)
    block = transaction.atomic(alias) if "savepoint" in request.GET else contextlib.nullcontext()
    with contextlib.suppress(IntegrityError), block:
        django_site.Account(1, 0).save(using=alias, force_insert=True)
    if "duplicate" in request.GET:
        pay(request, "duplicate")
    return HttpResponse(status=status)


def touch(request, aliases=""):
    for alias in aliases.split():
        add(alias, 1)
    return HttpResponse()


@transaction.non_atomic_requests(using="bank_b")
def half_exempt(request):
    pay(request, "handled")


@atomic(*ALL)
def decorated(request):
    return pay(request, "well")


async def asynchronous(request):
    return HttpResponse()


async def exempt_asynchronous(request):
    return HttpResponse()


for each in ALL:
    exempt_asynchronous = transaction.non_atomic_requests(each)(exempt_asynchronous)

urlpatterns = [path("pay/<ending>", pay, name="pay"), path("touch/", touch), path("touch/<aliases>", touch),
               path("mail/<ending>", pay_and_mail), path("register/<alias>/<int:status>", register),
               *(path(view.__name__, view)
                 for view in (half_exempt, decorated, asynchronous, exempt_asynchronous))]


@pytest.fixture(autouse=True)
def project(site, monkeypatch):
    for alias in ALL:
        monkeypatch.setitem(connections[alias].settings_dict, "ATOMIC_REQUESTS", True)
    with override_settings(ROOT_URLCONF=__name__, MIDDLEWARE=[MIDDLEWARE, f"{__name__}.Apology"]):
        yield


@pytest.fixture(params=["wsgi", "asgi"])
def get(request):
    @async_to_sync
    async def get_with_asgi(url):
        return await AsyncClient().get(url)

    return Client().get if request.param == "wsgi" else get_with_asgi


def test_a_view_commits_everywhere_or_nowhere(get, labels):
    assert (get("/pay/well").status_code, labels) == (200, [b"GET pay"])
    assert get("/decorated").status_code == 200
    assert get("/pay/undone").status_code == 200
    assert get("/pay/missing").status_code == 404
    assert get("/pay/handled").content == b"ZeroDivisionError"
    assert get("/pay/duplicate").content == b"RolledBack"
    with pytest.raises(LookupError):
        get("/pay/crash")
    assert gains() == [2, 2, 2]


@pytest.mark.parametrize("alias", ALL)
def test_a_view_may_report_its_failed_save(get, alias):
    for status in 400, 404, 409, 500:
        assert get(f"/register/{alias}/{status}").status_code == status
    for status in 200, 302:
        assert get(f"/register/{alias}/{status}").content == b"RolledBack"
    assert gains() == [0, 0, 0]


@once
def test_a_status_neither_rolls_back_nor_hides_a_failed_commit(get):
    assert get("/register/default/409?savepoint").status_code == 409
    assert get("/register/default/409?savepoint&duplicate").content == b"RolledBack"
    assert gains() == [1, 1, 1]


@once
def test_a_views_celery_task_commits_with_the_request(get, r):
    assert [get(f"/mail/{each}").status_code for each in ("undone", "handled", "duplicate")] == [200, 503, 503]
    assert (r.llen("celery"), gains()) == (0, [0, 0, 0])
    assert (get("/mail/well").status_code, r.llen("celery"), gains()) == (200, 1, [1, 1, 1])


@once
def test_a_request_pays_only_for_what_it_uses(get):
    with denied():
        response = get("/touch/")
    assert (response.status_code, connected()) == (200, [])
    assert (get("/touch/bank_m").status_code, connected()) == (200, ["bank_m"])
    assert gains() == [0, 0, 1]


@once
def test_an_exempt_alias_commits_each_statement(get):
    for _ in range(2):
        assert get("/half_exempt").status_code == 503
    assert gains() == [0, 2, 0]


@once
def test_djangos_decorator_may_return_a_wrapper(monkeypatch):
    def mark_a_copy(view, alias):
        copy = functools.wraps(view)(functools.partial(view))
        copy._non_atomic_requests = {alias, *getattr(view, "_non_atomic_requests", ())}
        return copy

    monkeypatch.setattr(transaction, "_non_atomic_requests", mark_a_copy)
    assert (Client().get("/pay/well").status_code, gains()) == (200, [1, 1, 1])


@once
def test_an_async_view_must_be_exempt(get):
    with pytest.raises(RuntimeError, match="ATOMIC_REQUESTS with async views"):
        get("/asynchronous")
    assert get("/exempt_asynchronous").status_code == 200


@once
def test_without_the_middleware_mariadb_needs_its_setting(monkeypatch):
    with override_settings(MIDDLEWARE=[]), pytest.raises(assent.UsageError, match=MIDDLEWARE):
        Client().get("/decorated")
    assert gains() == [0, 0, 0]
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)
    with override_settings(MIDDLEWARE=[]):
        assert Client().get("/decorated").status_code == 200
    assert gains() == [1, 1, 1]


@once
def test_the_middleware_needs_an_alias(monkeypatch):
    for alias in ALL:
        monkeypatch.setitem(connections[alias].settings_dict, "ATOMIC_REQUESTS", False)
    with pytest.raises(ImproperlyConfigured, match="ATOMIC_REQUESTS"):
        Client().get("/touch/")
