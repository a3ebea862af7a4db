"""A program ends or undoes a part of its block. Both clients must report what has become of the rest."""

import contextlib

import assent
import django_site
import pytest
from assent.django import atomic
from banks import sql
from blocks import failing
from django.db import IntegrityError, connections, transaction
from django.test import override_settings
from django_site import ALL, Account, add, add_everywhere, gains, once
from redis_jobs import enlisted, mails
from test_django import ADD, each_server

site = django_site.site
pytestmark = once


@pytest.fixture(autouse=True, params=["assent.Client", "assent.testing.Client"])
def each_client(request, site):
    with override_settings(ASSENT={"CLIENT": request.param}):
        yield


def catch_failed_save(alias):
    with pytest.raises(IntegrityError):
        Account.objects.using(alias).create(id=1, balance=0)


@contextlib.contextmanager
def savepoint_by_hand(alias):
    savepoint = transaction.savepoint(alias)
    try:
        yield
    except LookupError:
        transaction.savepoint_rollback(savepoint, alias)
        raise


# A caught error

@each_server
def test_a_caught_error_is_reported_at_the_end(alias):
    with pytest.raises(assent.RolledBack, match=f"{alias}: .*caught") as caught, atomic(*ALL):
        catch_failed_save(alias)
        add("default", 1)
        transaction.on_commit(pytest.fail)
    assert (caught.value.resource, caught.value.retryable, gains()) == (alias, False, [0, 0, 0])


def test_an_inner_block_reports_it_too():
    with atomic(*ALL):
        with pytest.raises(transaction.TransactionManagementError, match="bank_b: .*caught"), atomic(*ALL):
            catch_failed_save("bank_b")
            add("default", 10)
        add_everywhere(1)
    assert gains() == [1, 1, 1]


@pytest.mark.parametrize("alias", ["default", "bank_b"])
def test_set_rollback_accepts_the_loss(alias):
    with atomic(*ALL):
        add_everywhere(1)
        catch_failed_save("bank_b")
        with transaction.atomic(alias, savepoint=False):
            transaction.set_rollback(True, alias)
    assert gains() == [0, 0, 0]


@pytest.mark.parametrize("inner", [atomic, transaction.atomic], ids=["assent", "django"])
def test_an_earlier_set_rollback_hides_nothing(inner):
    with pytest.raises(assent.RolledBack, match="caught"), atomic(*ALL):
        transaction.set_rollback(True)
        transaction.set_rollback(False)
        with inner("default"):
            transaction.set_rollback(True)
        catch_failed_save("default")


# The program's own end

@each_server
@pytest.mark.parametrize("ending", ["/* why */ ROLLBACK", "COMMIT", "transaction.rollback", "t.rollback"])
def test_an_ignored_refusal_stops_the_block(alias, ending):
    @assent.retry
    def pay(cursor):
        with atomic(*ALL) as t:
            add(alias, 1)
            calls = {"transaction.rollback": connections[alias].rollback, "t.rollback": t.rollback}
            with pytest.raises((assent.Error, transaction.TransactionManagementError)):
                calls.get(ending, lambda: cursor.execute(ending))()
            for work in (lambda: cursor.execute(ADD), lambda: sql(connections["default"], ADD),
                         lambda: add(alias, 1), lambda: t.execute("jobs", "RPUSH", ["mail", "a"])):
                with pytest.raises(assent.RolledBack):
                    work()
            runs.append(t)

    runs = []
    with connections[alias].cursor() as earlier, pytest.raises(assent.RolledBack, match="tried to end"):
        pay(earlier)
    add_everywhere(10)
    assert (len(runs), gains()) == (1, [10, 10, 10])


# Savepoints

@pytest.mark.parametrize("inner", [atomic, transaction.atomic, savepoint_by_hand],
                         ids=["assent", "django", "by hand"])
def test_remote_work_in_an_undone_savepoint_forbids_the_commit(inner, r):
    for work in lambda: t.execute("jobs", "RPUSH", ["mail", "a"]), lambda: t.export("stock"):
        with pytest.raises(assent.RolledBack, match="no savepoints"), atomic(*ALL) as t:
            add("default", 10)
            with failing(inner("default")), inner("bank_b"):
                work()
    assert mails(r) == []
    with atomic(*ALL) as t:
        with inner("default"):
            t.execute("jobs", "RPUSH", ["other", "kept"])
            add("default", 1)
        with failing(inner("default")):
            enlisted(t, r).rpush("mail", "dropped")
    assert (gains(), mails(r)) == ([1, 0, 0], [])
