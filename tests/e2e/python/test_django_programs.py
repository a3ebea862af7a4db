"""Whole programs, whose settings do not mention Assent."""

from banks import MOVED, balances, python

PROJECT = """
import os, django, psycopg
from assent.django import atomic
from django.conf import settings
from django.db import connections, models

def describe(resource):
    options = psycopg.conninfo.conninfo_to_dict(os.environ[f"STAGE_{resource.upper()}"])
    return dict(ENGINE="django.db.backends.postgresql", NAME=options.pop("dbname"), OPTIONS=options)

settings.configure(DATABASES={"default": describe("bank_a"), "bank_a": describe("bank_a"),
                              "bank_b": describe("bank_b")})
django.setup()

class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.BigIntegerField()

    class Meta:
        app_label, db_table = "bank", "accounts"
"""


def test_the_environment_is_all_the_configuration():
    output = python("-c", PROJECT + """
with atomic("bank_a", "bank_b"):
    Account(1, 990).save(using="bank_a")
    Account(1, 1010).save(using="bank_b")
with atomic("default", "bank_b"):
    Account(1, 0).save()
    Account(1, 0).save(using="bank_b")
""", status=1)
    assert "no resource default" in output and balances() == MOVED


def test_each_greenlet_has_its_own_block():
    python("-c", "import gevent.monkey; gevent.monkey.patch_all()" + PROJECT + """
def save(account, other_has_saved, has_saved):
    with atomic("bank_a", "bank_b"):
        Account(account, 990).save(using="bank_a")
        has_saved.set()
        other_has_saved.wait()
        Account(account, 1010).save(using="bank_b")
        connections["bank_b"].set_rollback(account == 2)

events = gevent.event.Event(), gevent.event.Event()
gevent.joinall([gevent.spawn(save, 1, *events), gevent.spawn(save, 2, *events[::-1])], raise_error=True)
""")
    assert (balances(1), balances(2)) == (MOVED, [1000, 1000])
