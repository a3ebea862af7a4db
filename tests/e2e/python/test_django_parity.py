"""What projects do in a block must have the same effect as in Django's own atomic()."""

import contextlib
import io

import assent
import django_site
import pytest
import wrapt
from assent.django import atomic
from banks import sql
from django.db import close_old_connections, connections, transaction
from django.db.backends.signals import connection_created
from django.db.models import F
from django.db.models.signals import post_save
from django.test import override_settings
from django.test.utils import CaptureQueriesContext
from django_site import ALL, Account, add, add_everywhere, gains

site = django_site.site
ADD = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"


@contextlib.contextmanager
def djangos_atomic(*aliases):
    with contextlib.ExitStack() as stack:
        for alias in aliases:
            stack.enter_context(transaction.atomic(alias))
        yield


@contextlib.contextmanager
def receiving(signal, receiver):
    signal.connect(receiver)
    try:
        yield
    finally:
        signal.disconnect(receiver)


def earlier_cursors(block):
    with contextlib.ExitStack() as stack:
        cursors = [stack.enter_context(connections[alias].cursor()) for alias in ALL]
        with block:
            cursors[0].executemany("UPDATE accounts SET balance = balance + %s WHERE id = 1", [[1], [2]])
            for cursor in cursors[1:]:
                cursor.execute(ADD)


def copy(block):
    with block, connections["bank_b"].cursor() as cursor:
        if django_site.HAS_PSYCOPG:
            with cursor.copy("COPY accounts FROM STDIN") as stream:
                stream.write("101\t5\n")
        else:
            cursor.copy_expert("COPY accounts FROM STDIN", io.StringIO("101\t5\n"))
        Account.objects.using("bank_b").get(id=101).delete()
        add_everywhere(1)


def router_signal_and_bulk(block):
    class Router:
        def db_for_write(self, model, **hints):
            return "bank_m"

    with override_settings(DATABASE_ROUTERS=[Router()]), receiving(post_save, lambda **_: add("bank_b", 1)):
        with block:
            Account.objects.bulk_create([Account(101, 0), Account(102, 0)], batch_size=1)
            Account.objects.bulk_update([Account(1, F("balance") + 1)], ["balance"])
            Account.objects.update_or_create(id=101, defaults={"balance": 1})
            Account.objects.filter(id__gt=100).delete()


def sql_for_new_connections(block):
    def set_up(connection, **_):
        with transaction.atomic(connection.alias):
            sql(connection, "SET @n = 7" if connection.vendor == "mysql" else "SET app.n = 7")

    connections.close_all()
    with receiving(connection_created, set_up), block:
        add("bank_m", sql(connections["bank_m"], "SELECT @n"))
        add("bank_b", int(sql(connections["bank_b"], "SHOW app.n")))


def tracer(block):
    for alias in ALL:
        connections[alias].ensure_connection()
        connections[alias].connection = wrapt.ObjectProxy(connections[alias].connection)
    with block:
        add_everywhere(1)


def isolation_level_as_sql(block):
    with block:
        sql(connections["bank_b"], "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        add_everywhere(len(sql(connections["bank_b"], "SHOW transaction_isolation")))


def rollback_on_every_connection(block):
    with block:
        add("default", 1)
        for wrapper in connections.all():
            wrapper.set_rollback(True)


def closing_old_connections(block):
    with contextlib.suppress(assent.RolledBack), block:  # Django's own block does not report its rollback.
        add("default", 1)
        close_old_connections()


def savepoints_by_hand(block):
    with block:
        for alias in ALL:
            savepoint = transaction.savepoint(alias)
            add(alias, 10)
            transaction.savepoint_rollback(savepoint, alias)
            add(alias, 1)


def counted_queries(block):
    def count(execute, *arguments):
        seen.append(arguments)
        return execute(*arguments)

    seen, wrapper = [], connections["bank_b"]
    with CaptureQueriesContext(wrapper) as queries, wrapper.execute_wrapper(count), block:
        add_everywhere(1)
    add("default", 100 * len(queries) + 10 * len(seen))


def observe(scenario, make_block, fails):
    @contextlib.contextmanager
    def block():
        with contextlib.suppress(ZeroDivisionError), make_block(*ALL):
            yield
            1 / (not fails)

    before = gains()
    scenario(block())
    return [after - each for after, each in zip(gains(), before)]


@pytest.mark.parametrize("site", ["new"], indirect=True)
@pytest.mark.parametrize("client_class", ["assent.Client", "assent.testing.Client"])
@pytest.mark.parametrize("scenario", [
    earlier_cursors, copy, router_signal_and_bulk, sql_for_new_connections, tracer, isolation_level_as_sql,
    rollback_on_every_connection, closing_old_connections, savepoints_by_hand, counted_queries])
def test_the_effect_is_the_same(site, client_class, scenario):
    with override_settings(ASSENT={"CLIENT": client_class}):
        for fails in True, False:
            assert observe(scenario, atomic, fails) == observe(scenario, djangos_atomic, fails)
