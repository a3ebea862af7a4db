"""The requests of a transaction on one database, including its statement. ../drivers/requests.c has more."""

import contextlib
from unittest import mock

import django_site
import engines
import psycopg
import pytest
from assent._native.libtx import BRIEF, PROTOTYPES, libtx
from banks import BANK_A, BANK_B, sql
from django.db import connections
from django.http import HttpResponse
from django.test import Client, override_settings
from django.urls import path
from scene import DEBIT, READ
from tap import Tap

site = django_site.site
# By driver: a write and a read.
PRICES = {"psycopg": (4, 3), "psycopg_async": (4, 3), "psycopg2": (6, 5), "asyncpg": (6, 5)}


@pytest.fixture
def tap():
    with contextlib.closing(Tap(BANK_B)) as tap:
        yield tap


@pytest.fixture
def unused():
    with contextlib.closing(Tap(BANK_A)) as tap:
        yield tap


def assert_price(requests, price):
    assert len(requests) == price, b"\n".join(requests).decode("latin-1")
    assert not any(b"pg_locks" in each or b"pg_lock_status" in each for each in requests), requests


def test_a_declared_reader(client, driver, connect, tap):
    def read():
        with client.transaction() as t:
            t.enlist("bank_b", conn)
            assert sql(conn, "SHOW transaction_read_only") == "on"

    setattr(conn := connect(tap.bank), "read_only" if driver is psycopg else "readonly", True)
    assert_price(tap.measure(read), PRICES[driver.__name__][1])


@pytest.mark.parametrize("driver", [psycopg])
def test_psycopgs_modes_cost_one_request(client, connect, tap):
    def read():
        with client.transaction() as t:
            t.enlist("bank_b", conn)
            assert sql(conn, "SELECT concat(current_setting('transaction_isolation'), ' ', "
                       "current_setting('transaction_read_only'))") == "serializable off"

    sql(conn := connect(tap.bank), "SET default_transaction_read_only = on")
    conn.commit()
    conn.isolation_level, conn.read_only, conn.deferrable = psycopg.IsolationLevel.SERIALIZABLE, False, False
    assert_price(tap.measure(read), PRICES["psycopg"][1] + 1)


@pytest.mark.parametrize("driver", [psycopg])
def test_libtx_releases_the_interpreters_lock_only_to_wait(client, b, monkeypatch):
    with client.transaction() as t:
        t.enlist("bank_b", b)
    calls = mock.Mock()
    for name in PROTOTYPES.keys() - BRIEF:
        getattr(calls, name).side_effect = getattr(libtx(), name)
        monkeypatch.setattr(libtx(), name, getattr(calls, name))
    with client.transaction() as t:
        assert calls.mock_calls == []
        t.enlist("bank_b", b)
        sql(b, DEBIT)
    assert {name for name, _, _ in calls.mock_calls} == {"txn_drive"}


def view(request, statement):
    with connections["bank_b"].cursor() as cursor:
        cursor.execute(statement)
    return HttpResponse()


urlpatterns = [path("write", view, {"statement": DEBIT}), path("read", view, {"statement": READ})]


@django_site.once
@override_settings(ROOT_URLCONF=__name__, MIDDLEWARE=["assent.django.AtomicRequestsMiddleware"])
def test_djangos_middleware(site, tap, unused, monkeypatch):
    for alias, proxy in ("default", unused), ("bank_b", tap):
        settings = connections[alias].settings_dict
        monkeypatch.setitem(settings, "ATOMIC_REQUESTS", True)
        monkeypatch.setitem(settings["OPTIONS"], "port", proxy.port)
        connections[alias].ensure_connection()
    unused.take()
    for page, price in zip(["/write", "/read"], PRICES[connections["bank_b"].Database.__name__]):
        assert_price(tap.measure(lambda: Client().get(page)), price)
    assert unused.take() == []


@pytest.mark.parametrize("dialect", engines.POSTGRESQL)
def test_sqlalchemy(client, tap, unused, monkeypatch, dialect):
    make_url = engines.make_url
    monkeypatch.setattr(engines, "make_url",
                        lambda name, bank: make_url(name, (unused if bank == BANK_A else tap).bank))
    with engines.open_banks(dialect, client) as banks:
        for statement, price in zip([DEBIT, READ], PRICES[dialect.partition("+")[2]]):
            work = lambda session: banks.execute(session, statement)  # noqa: E731
            assert_price(tap.measure(lambda: banks.run(work)), price)
        assert unused.take() == []
