"""A Django project on the three banks. Importing it configures Django."""

import contextlib
import os
import pathlib
import sys
import tempfile

import django
import jobs_site
import psycopg
import pytest
from assent._native.libtx import libtx
from banks import BANK_A, BANK_B, BANK_M, admin, count_prepared, sql, txadmin, wait_until
from django.conf import settings
from django.db import connections, models
from django.test import override_settings

HAS_PSYCOPG = "TEST_DJANGO_ON_PSYCOPG2" not in os.environ
CACHE = os.environ.get("TEST_DJANGO_CACHE")  # an application that caches queries
BANKS = {"default": BANK_A, "bank_b": BANK_B, "bank_m": BANK_M}
ALL = tuple(BANKS)
NO_COORDINATOR = {"COORDINATORS": "ipc:///nonexistent/assent", "CONNECT_TIMEOUT_MS": 1}


@contextlib.contextmanager
def denied():
    """Make every begin fail, because the client trusts only a stranger."""
    with tempfile.TemporaryDirectory() as folder:
        keys = pathlib.Path(folder, "keys")
        keys.write_text(txadmin("keygen", f"{folder}/key", "--name", "stranger", "--role", "coordinator"))
        with override_settings(ASSENT={"KEYS": str(keys)}):
            yield


def postgresql(bank, **rest):
    options = psycopg.conninfo.conninfo_to_dict(bank)
    return dict(ENGINE="django.db.backends.postgresql", NAME=options.pop("dbname"), OPTIONS=options, **rest)


settings.configure(
    DATABASES={
        "default": postgresql(BANK_A, ASSENT_RESOURCE="bank_a"),
        "bank_b": postgresql(BANK_B),
        "bank_m": {"ENGINE": "django.db.backends.mysql", "NAME": "bank", "USER": "app", "HOST": BANK_M["host"],
                   "PORT": BANK_M["port"]},
    },
    INSTALLED_APPS=["assent.django", *filter(None, [CACHE])], CACHALOT_DATABASES=ALL,
    CACHEOPS={"*.*": {"ops": "all", "timeout": 600}}, CACHEOPS_REDIS=jobs_site.URL,
    ALLOWED_HOSTS=["testserver"], SECRET_KEY="test", USE_TZ=False)
django.setup()
if not HAS_PSYCOPG:  # Django takes psycopg 3 if it can import it.
    sys.modules["psycopg"] = None
assert connections["default"].Database.__name__ == ("psycopg" if HAS_PSYCOPG else "psycopg2")
sys.modules["psycopg"] = psycopg


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.BigIntegerField()

    class Meta:
        app_label, db_table = "bank", "accounts"


def add(alias, amount, account=1):
    Account.objects.using(alias).filter(id=account).update(balance=models.F("balance") + amount)


def add_everywhere(amount, account=1):
    for alias in ALL:
        add(alias, amount, account)


def gains(account=1):
    """Return what the account has gained in each bank of ALL. Wait for branches that still lock it."""
    return [sql(admin(bank), "SELECT balance - 1000 FROM accounts WHERE id = %s FOR UPDATE", account)
            for bank in BANKS.values()]


def connected():
    return [alias for alias in ALL if connections[alias].connection is not None]


@pytest.fixture(params=["new", "persistent"] + ["pooled"] * HAS_PSYCOPG)
def site(request):
    """The state of the connections at the start. At the end, each must be outside of any transaction."""
    wrappers = [connections[alias] for alias in ALL]
    classes = list(map(type, wrappers))
    for wrapper in wrappers:
        wrapper.settings_dict["CONN_MAX_AGE"] = None if request.param == "persistent" else 0
        if request.param == "persistent":
            wrapper.ensure_connection()
        elif request.param == "pooled" and wrapper.vendor == "postgresql":
            wrapper.settings_dict["OPTIONS"]["pool"] = {"min_size": 1, "max_size": 2}
    try:
        yield request.param
        assert list(map(type, wrappers)) == classes
        for wrapper in wrappers:
            assert not (wrapper.in_atomic_block or wrapper.savepoint_ids or wrapper.run_on_commit)
            assert wrapper.connection is None or wrapper.get_autocommit()
    finally:
        for wrapper in wrappers:
            wrapper.close()
            if "pool" in wrapper.settings_dict["OPTIONS"]:
                wrapper.close_pool()
                del wrapper.settings_dict["OPTIONS"]["pool"]
        for bank in BANKS.values():
            wait_until(lambda: count_prepared(bank) == 0)
            sql(admin(bank), "UPDATE accounts SET balance = 1000 WHERE balance <> 1000")
            sql(admin(bank), "DELETE FROM accounts WHERE id > 100")


@pytest.fixture
def labels(monkeypatch):
    """The names that libtx gets for its transactions."""
    def record(pointer, name, set_name=libtx().txn_set_name):
        names.append(name)
        return set_name(pointer, name)

    names = []
    monkeypatch.setattr(libtx(), "txn_set_name", record)
    return names


# For a test that does not depend on how the connections are made.
once = pytest.mark.parametrize("site", ["new"], indirect=True)
