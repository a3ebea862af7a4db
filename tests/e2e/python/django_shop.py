"""A user's tests on two SQLite databases, with the testing client. Run it like manage.py."""

import sys

import assent
import django
from assent.django import atomic, get_client
from django.conf import settings
from django.core.management import execute_from_command_line
from django.db import IntegrityError, connections, transaction
from django.http import HttpResponse
from django.test import TestCase, TransactionTestCase, override_settings
from django.urls import path

ALL = "default", "billing"
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}

settings.configure(
    DATABASES={alias: dict(SQLITE) for alias in (*ALL, "archive")}, ASSENT={"CLIENT": "assent.testing.Client"},
    INSTALLED_APPS=["assent.django"], MIDDLEWARE=["assent.django.AtomicRequestsMiddleware"],
    ROOT_URLCONF=__name__, SECRET_KEY="test", USE_TZ=False)
django.setup()


def run(alias, statement):
    with connections[alias].cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone()


def order(hook=None):
    for alias in ALL:
        run(alias, "INSERT INTO orders DEFAULT VALUES")
    if hook:
        transaction.on_commit(hook, "billing")


def view(request, divisor):
    order()
    return HttpResponse(1 / divisor)


urlpatterns = [path("<int:divisor>", view)]


class Scenarios:
    databases = set(ALL)

    @classmethod
    def setUpClass(cls):
        for alias in ALL:
            run(alias, "DROP TABLE IF EXISTS orders")
            run(alias, "CREATE TABLE orders (id integer PRIMARY KEY, "
                       "parent integer REFERENCES orders (id) DEFERRABLE INITIALLY DEFERRED)")
        super().setUpClass()

    def assert_orders(self, count):
        self.assertEqual([run(alias, "SELECT count(*) FROM orders")[0] for alias in ALL], [count, count])

    def test_commit_and_rollback(self):
        with atomic(*ALL, durable=True) as t:
            t.lock("stock")
            with self.assertRaises(ZeroDivisionError), atomic(*ALL):
                order(self.fail)
                1 / 0
            order()
        with atomic(*ALL):
            order(self.fail)
            transaction.set_rollback(True)
        with atomic(*ALL):
            transaction.set_rollback(True)
        self.assert_orders(1)

    def test_planned_failures(self):
        for failure in assent.RolledBack, assent.Deadlock, assent.InDoubt:
            get_client().fail_next_commit(failure)
            with self.assertRaises(failure), atomic(*ALL):
                order(self.fail)
        self.assert_orders(0)
        self.assertEqual(connections["billing"].run_on_commit, [])

    def test_retry(self):
        get_client().fail_next_commit(assent.Deadlock, times=2)
        assent.retry(atomic(*ALL)(order))()
        self.assert_orders(1)

    def test_the_applications_own_block_decides(self):
        with self.assertRaises(LookupError), transaction.atomic("billing"):
            atomic(*ALL)(order)()
            raise LookupError
        with transaction.atomic("billing"):
            atomic(*ALL)(order)()
        self.assert_orders(1)

    def test_requests(self):
        self.client.get("/1")
        with self.assertRaises(ZeroDivisionError), self.assertLogs("django.request"):
            self.client.get("/0")
        self.assert_orders(1)


class InTestCase(Scenarios, TestCase):
    @classmethod
    def setUpTestData(cls):
        with atomic(*ALL):
            run("default", "SELECT 1")

    def test_hooks_are_captured(self):
        seen = []
        with self.captureOnCommitCallbacks(using="billing", execute=True) as hooks:
            with atomic(*ALL), transaction.atomic(), atomic(*ALL):
                order(lambda: seen.append("hook"))
            self.assertEqual(seen, [])
        self.assertEqual((len(hooks), seen), (1, ["hook"]))

    @override_settings(ASSENT={})
    def test_the_real_client_names_the_remedy(self):
        with self.assertRaisesRegex(assent.UsageError, "TestCase.*assent.testing.Client"):
            atomic(*ALL)(order)()


class InTransactionTestCase(Scenarios, TransactionTestCase):
    def tearDown(self):
        for alias in ALL:
            run(alias, "DELETE FROM orders")

    def test_hooks_run(self):
        with atomic(*ALL):
            order(order)
        self.assert_orders(2)

    def test_the_program_cannot_commit(self):
        with self.assertRaisesRegex(assent.RolledBack, "tried to end"), atomic(*ALL), atomic(*ALL):
            order(self.fail)
            run("billing", "COMMIT")
        self.assert_orders(0)

    def test_a_deferred_constraint_rolls_back_all(self):
        with self.assertRaises(assent.RolledBack) as caught, atomic(*ALL):
            order(self.fail)
            run("billing", "UPDATE orders SET parent = 4711")
        self.assertIsInstance(caught.exception.__cause__, IntegrityError)
        self.assert_orders(0)

    @override_settings(ASSENT={})
    def test_the_real_client_refuses_sqlite(self):
        with self.assertRaisesRegex(assent.UsageError, "not SQLite.*assent.testing.Client"):
            atomic(*ALL)(order)()
        self.assertIn("assent.E007", [message.id for message in django.core.checks.run_checks()])


if __name__ == "__main__":
    execute_from_command_line(sys.argv)
