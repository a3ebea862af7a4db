"""Tests with a real query cache, which patches Django for good. test_django_patches.py runs them."""

import concurrent.futures
import contextlib

import assent
import django_site
import pytest
from assent.django import JoinMiddleware, atomic
from banks import admin, sql
from django.core.cache import cache
from django.db import connections, models, transaction
from django.http import HttpResponse
from django.test import RequestFactory, override_settings
from django_site import ALL, BANKS, CACHE, add, gains, once
from jobs_site import connect_redis, list_keys
from joining import FAIL_TO_PREPARE, assert_refused, call
from test_django_patches import each_shape

site = django_site.site


class Account(models.Model):
    balance = models.BigIntegerField()

    class Meta:
        app_label, db_table = "assent", "accounts"  # Unpickling needs an installed application.


def read(alias):
    return Account.objects.using(alias).get(id=1)


def read_in_thread(alias):
    def run():
        with contextlib.closing(connections[alias]):
            return read(alias).balance

    with concurrent.futures.ThreadPoolExecutor() as pool:
        return pool.submit(run).result()


@once
@each_shape
@pytest.mark.parametrize("alias", ["default", "bank_m"])
def test_no_reader_keeps_a_stale_row(site, monkeypatch, shape, alias):
    def withdraw():
        with shape(alias):
            account = read(alias)
            account.balance -= 10
            account.save()
            read(alias), read_in_thread(alias)
            transaction.on_commit(lambda: seen.append(read_in_thread(alias)), alias)
            if mistakes:
                with atomic(*ALL):
                    sql(connections["bank_b"], mistakes.pop())

    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)
    cache.clear()
    for key in list_keys(redis := connect_redis()):
        redis.delete(key)
    seen, mistakes = [read_in_thread(alias)], [FAIL_TO_PREPARE]
    with pytest.raises(assent.RolledBack, match="duplicate"):
        withdraw()
    withdraw()
    withdraw()
    with atomic("bank_b"):  # Django's block ends before its transaction.
        with transaction.atomic(alias):
            withdraw()
        read_in_thread(alias)
    assert seen == [1000, 990, 980, 970]
    sql(admin(BANKS[alias]), "UPDATE accounts SET balance = 0 WHERE id = 1")
    assert read(alias).balance == 970, "the cache is not in use"


@once
@pytest.mark.skipif(CACHE != "cachalot", reason="only cachalot removes its patches")
def test_a_reload_replaces_the_patches(site):
    from cachalot.cache import cachalot_caches
    from cachalot.settings import cachalot_settings

    for _ in range(3):
        cachalot_settings.reload()
        with transaction.atomic():
            assert len(cachalot_caches.atomic_caches["default"]) == 1


@once
@pytest.mark.skipif(CACHE != "cachalot", reason="cacheops is refused for its hook")
@pytest.mark.parametrize("alias", ["default", "bank_m"])
def test_a_service_writes_only_tables_that_are_not_cached(site, alias):
    from cachalot.settings import cachalot_settings

    def ask(work):
        def serve(context):
            request = RequestFactory().post("/", HTTP_ASSENT_CONTEXT=context)
            response = JoinMiddleware(lambda _: HttpResponse(work()))(request)
            read_in_thread(alias)  # between the vote and the commit
            return response.status_code, "", response["Assent-Vote"]

        with assent.Client() as client:
            return call(client, serve)

    def write():
        add(alias, 1)

    cache.clear()
    assert ask(lambda: read(alias)).error is None
    assert ask(lambda: sql(connections[alias], "SELECT max(id) AS updated FROM accounts")).error is None
    for work in (write, transaction.atomic(alias)(write),
                 lambda: sql(connections[alias], "UPDATE accounts SET balance = 0")):
        assert_refused(ask(work), 409, "Add accounts to CACHALOT_UNCACHABLE_TABLES")
    try:
        with override_settings(CACHALOT_UNCACHABLE_TABLES=["accounts"]):
            cachalot_settings.load()
            assert ask(write).error is None
            assert (sum(gains()), read(alias).balance) == (1, 1001)
    finally:
        cachalot_settings.load()
