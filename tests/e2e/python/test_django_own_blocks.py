"""Assent's atomic() inside Django's own transaction.atomic(), as in a signal's handler.

The tests use these helpers from other files:
- The fixture `site` runs a test once for each way in which Django keeps its connections. A test that is marked
  `@once` runs only with new connections.
- `gains()` returns how much account 1 has gained in each of the banks "default", "bank_b" and "bank_m".
- `failing(block)` ends the block with an exception, and catches that exception.
- The fixture `r` is a client of Redis.
"""

import contextlib
import pathlib
import signal
import unittest

import assent
import django_site
import pytest
from assent.django import atomic
from banks import BANK_A, python, sql, wait_until
from blocks import failing
from django.db import IntegrityError, connections, transaction
from django.db.models import signals
from django.test import TestCase, override_settings
from django_site import ALL, Account, add, add_everywhere, denied, gains, once
from joining import FAIL_TEMPORARILY, FAIL_TO_PREPARE, call
from redis_jobs import enlisted

site = django_site.site
HERE = pathlib.Path(__file__).parent
on_both_servers = pytest.mark.parametrize("alias", ["default", "bank_m"])


@pytest.fixture(autouse=True)
def set_assent_atomic(site, monkeypatch):
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)


@pytest.fixture
def jobs(r):
    """Connect handlers that queue an account's id in Redis whenever the account is saved or deleted.

    The fixture is a function, which returns the ids that have been committed to the queue.
    """
    def queue(instance, using, **_):
        with atomic(using) as t:
            enlisted(t, r).rpush("mail", instance.id)

    for each in signals.post_save, signals.post_delete:
        each.connect(queue, Account)
    yield lambda: list(map(int, r.lrange("mail", 0, -1)))
    for each in signals.post_save, signals.post_delete:
        each.disconnect(queue, Account)


def create(alias, number):
    return Account.objects.using(alias).get_or_create(id=number, defaults={"balance": 0})[0]


def list_new(alias):
    """Return the ids of the accounts that the test has created."""
    return sorted(Account.objects.using(alias).filter(id__gt=100).values_list("id", flat=True))


@on_both_servers
def test_a_handlers_job_commits_with_the_row(jobs, alias):
    create(alias, 101).delete()
    Account.objects.using(alias).update_or_create(id=102, defaults={"balance": 0})
    assert (list_new(alias), jobs()) == ([102], [101, 101, 102])


@on_both_servers
def test_an_exception_discards_the_job_with_the_row(jobs, alias):
    with failing(transaction.atomic(alias)):
        Account.objects.using(alias).create(id=101, balance=0)
    create(alias, 102)
    assert (list_new(alias), jobs()) == ([102], [102])


@on_both_servers
def test_set_rollback_discards_the_job_with_the_row(jobs, alias):
    with transaction.atomic(alias):
        create(alias, 101)
        transaction.set_rollback(True, alias)
    create(alias, 102)
    assert (list_new(alias), jobs()) == ([102], [102])


@on_both_servers
def test_on_commit_sees_the_jobs_that_no_savepoint_has_undone(jobs, alias):
    seen = []
    with transaction.atomic(alias):
        transaction.on_commit(lambda: seen.append(jobs()), alias)
        with failing(transaction.atomic(alias)):  # This savepoint is older than the first job.
            create(alias, 101)
        create(alias, 102)
        assert jobs() == []
    assert (list_new(alias), seen) == ([102], [[102]])


@once
def test_a_savepoint_without_a_block(jobs):
    with transaction.atomic():
        add("default", 1)
        savepoint = connections["default"].savepoint()
        Account.objects.create(id=101, balance=0)
        transaction.savepoint_rollback(savepoint)
        Account.objects.create(id=102, balance=0)
    assert (list_new("default"), jobs(), gains()) == ([102], [102], [1, 0, 0])


@once
@on_both_servers
def test_the_outer_block_decides_for_all_databases(alias):
    def pay():
        add(alias, 100)
        with atomic(*ALL) as t:
            add_everywhere(1)
        with failing(atomic(*ALL)):
            add_everywhere(10)
        add(alias, -100)
        return t

    with pytest.raises(assent.RolledBack, match="duplicate"), transaction.atomic(alias):
        pay()
        sql(connections["bank_b"], FAIL_TO_PREPARE)
    with pytest.raises(assent.RolledBack, match="closed"), transaction.atomic(alias):
        pay()
        connections[alias].close()
    with transaction.atomic(alias):
        assert (t := pay()).is_open
        with pytest.raises(RuntimeError, match="durable"), atomic(alias, durable=True):
            pytest.fail("entered")
    assert t.is_committed and gains() == [1, 1, 1]


@once
@pytest.mark.parametrize("outer", [atomic, transaction.atomic], ids=["assent", "django"])
def test_the_last_of_several_outer_blocks_commits(outer):
    def pay():
        with transaction.atomic("bank_b"), transaction.atomic("bank_m"):
            add_everywhere(1)
            with atomic(*ALL):
                add_everywhere(1)

    with failing(outer("default")):
        pay()
    with pytest.raises(assent.RolledBack, match="bank_b became a part"), outer("default"):
        with failing(transaction.atomic("bank_b")), atomic("default", "bank_b"):
            add("bank_b", 1)
    with pytest.raises(assent.RolledBack, match="bank_b became a part"), outer("default"):
        with failing(atomic("default")):
            pay()
    assert gains() == [0, 0, 0]
    with outer("default"):
        pay()
    assert gains() == [2, 2, 2]


@once
@on_both_servers
def test_a_retry_repeats_only_the_outer_block(jobs, alias):
    @assent.retry
    def inner():
        runs.append(create(alias, 101))
        with atomic(*ALL):
            if len(runs) == 1:
                sql(connections["bank_b"], FAIL_TEMPORARILY)

    runs = []
    assent.retry(transaction.atomic(alias)(inner))()
    assert (len(runs), list_new(alias), jobs()) == (2, [101], [101])


@once
@on_both_servers
def test_in_a_join_the_caller_decides(client, jobs, alias):
    def serve(context):
        with client.join(context) as t, atomic(alias) if alias == "default" else contextlib.nullcontext():
            create(alias, 101)
        return 200, "", t.vote

    assert call(client, serve, commit=False).error is None
    assert call(client, serve).error is None
    wait_until(jobs)
    assert (list_new(alias), jobs()) == ([101], [101])


@once
def test_the_row_and_its_job_survive_a_kill(r):
    python("-c", """if True:
        import assent.django, django_site
        from django.db import transaction
        with transaction.atomic():
            django_site.add("default", 1)
            with assent.django.atomic("default") as t:
                t.execute("jobs", "RPUSH", ["mail", 1])""",
           cwd=HERE, status=-signal.SIGKILL, ASSENT_CRASH="client.decided=kill")
    wait_until(lambda: r.exists("mail"))
    assert gains() == [1, 0, 0]


@once
@on_both_servers
def test_the_databases_error_leaves_djangos_block_unchanged(jobs, alias):
    with pytest.raises(IntegrityError), transaction.atomic(alias):
        create(alias, 101)
        Account.objects.using(alias).create(id=1, balance=0)
    assert (list_new(alias), jobs()) == ([], [])


@once
def test_a_block_from_before_the_import_is_refused():
    assert "INSTALLED_APPS" in python("-c", f"""if True:
        from django.conf import settings
        from django.db import transaction
        settings.configure(DATABASES={{"default": {django_site.postgresql(BANK_A)!r}}})
        with transaction.atomic():
            import assent.django
            assent.django.atomic("default").__enter__()""", status=1).splitlines()[-1]


@once
def test_a_swallowed_failure_to_adopt_forbids_the_commit():
    with denied(), pytest.raises(assent.Denied), transaction.atomic():
        add("default", 1)
        with contextlib.suppress(assent.Denied), atomic("default"):
            pytest.fail("entered")
    assert gains() == [0, 0, 0]


@once
@pytest.mark.parametrize("package", ["assent", "assent.testing"])
def test_the_error_names_the_setting(monkeypatch, package):
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", False)
    with override_settings(ASSENT={"CLIENT": f"{package}.Client"}), transaction.atomic("bank_m"):
        with pytest.raises(assent.UsageError, match='bank_m: .*"ASSENT_ATOMIC": True'), atomic(*ALL):
            pytest.fail("entered")
        assert not connections["default"].in_atomic_block
        with atomic("default"), pytest.raises(assent.UsageError, match="ASSENT_ATOMIC"), atomic("bank_m"):
            pytest.fail("entered")
        monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_RESOURCE", "bank_m")
        with pytest.raises(assent.UsageError, match=r"assent\.outside\(\)"), atomic("default"):
            pytest.fail("entered")
        with assent.outside(), atomic("default"):
            add("default", 1)
    assert gains() == [1, 0, 0]


@once
@on_both_servers
@override_settings(ASSENT={"CLIENT": "assent.testing.Client"})
def test_in_a_test_case(jobs, alias):
    class Case(TestCase):
        databases = set(ALL)

        def runTest(self):
            create(alias, 101).delete()
            with failing(transaction.atomic(alias)):
                create(alias, 102)
            create(alias, 103)
            assert (list_new(alias), jobs()) == ([103], [101, 101, 103])

    result = unittest.TestSuite([Case()]).run(unittest.TestResult())
    assert (result.testsRun, result.errors, result.failures, list_new(alias)) == (1, [], [], [])
