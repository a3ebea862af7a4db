"""The forms that docs/guide/python.md advises for Django, and what happens without them."""

import contextlib

import django_site
import pytest
from assent.django import atomic
from banks import BANK_M, admin, python, sql
from django.db import connections
from django.db.models import signals
from django.dispatch import receiver
from django_site import ALL, Account, add, gains, once
from pages import find_block

site = django_site.site
pytestmark = [once, pytest.mark.usefixtures("site")]


@contextlib.contextmanager
def connected(signal, handler):
    signal.connect(handler, Account)
    try:
        yield
    finally:
        signal.disconnect(handler, Account)


def fail(**_):
    raise LookupError


@pytest.mark.parametrize("alias, names_sender", [("default", True), ("bank_m", True), ("default", False)])
def test_a_handler_commits_with_the_sender(monkeypatch, alias, names_sender):
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)
    block = find_block("Signal handlers", "@receiver")
    names = dict(receiver=receiver, post_delete=signals.post_delete, Account=Account, atomic=atomic, add=add)
    account = Account.objects.using(alias).create(id=101, balance=10)
    exec(block if names_sender else block.replace("atomic(using, ", "atomic("), names)
    with connected(signals.post_delete, names["pay_out"]):
        with connected(signals.post_delete, fail), pytest.raises(LookupError):
            account.delete()
        assert gains() == [0, 0, 0]
        Account.objects.using(alias).get(id=101).delete()
    assert gains() == [0, 10, 0]


@pytest.mark.parametrize("in_handler", [contextlib.nullcontext(), atomic(*ALL)], ids=["plain", "block"])
def test_an_import_is_undone_everywhere(in_handler):
    from import_export.resources import ModelResource, modelresource_factory
    from tablib import Dataset

    def count_row(**_):
        with in_handler:
            add("bank_b", 1)

    def load(*more_rows, **options):
        with atomic(*ALL), connected(signals.post_save, count_row):
            return resource.import_data(Dataset((1, 1001), *more_rows, headers=["id", "balance"]), **options)

    # Skip the diff, which copies the row and so needs an installed application.
    resource = modelresource_factory(Account, ModelResource, meta_options={"skip_diff": True})()
    assert load(dry_run=True, raise_errors=True).totals["update"] == 1
    assert load((2, None)).has_errors()
    assert load((2, "NaN"), rollback_on_validation_errors=True).has_validation_errors()
    assert gains() == [0, 0, 0]
    load()
    assert gains() == [1, 1, 0]


MANAGE = """
import sys, django
from django.conf import settings
from django.core.management import execute_from_command_line
DATABASES = {{"default": {database!r}}}
{setting}
settings.configure(DATABASES=DATABASES, INSTALLED_APPS=["assent.django", "django.contrib.sessions"])
django.setup()

class Entry(django.db.models.Model):
    cache_key = django.db.models.CharField(primary_key=True, max_length=255)

    class Meta:
        app_label, db_table = "sessions", "entries"

execute_from_command_line()
"""


def test_commands_with_ddl_run_without_assent_atomic():
    def manage(setting, *command, **options):
        return python("-c", MANAGE.format(database=database, setting=setting), *command, **options)

    database = dict(connections["bank_m"].settings_dict, ASSENT_RESOURCE="bank_m", ASSENT_ATOMIC=True)
    advice = find_block("Signal handlers", "createcachetable")
    try:
        assert "XAER_RMFAIL" in manage("", "createcachetable", "entries", status=1)
        manage(advice, "createcachetable", "entries")
        sql(admin(BANK_M), "INSERT INTO entries VALUES ('key', 'value', now())")
        assert "XAER_RMFAIL" in manage("", "flush", "--no-input", "--traceback", status=1)
        manage(advice, "flush", "--no-input")
        assert sql(admin(BANK_M), "SELECT count(*) FROM entries") == 0
        assert "'ASSENT_ATOMIC': True" in manage(advice, "diffsettings")
    finally:
        sql(admin(BANK_M), "DROP TABLE IF EXISTS entries")
