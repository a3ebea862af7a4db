"""assent.django.atomic() on two PostgreSQL databases and one MariaDB."""

import asyncio
import concurrent.futures
import contextlib
import os
import socket
import threading

import assent
import django_site
import pytest
from assent.django import atomic, get_client
from banks import BANK_A, BANK_M, ISOLATION, admin, before_next, kill_session, python, sql
from blocks import failing
from django.core.exceptions import SynchronousOnlyOperation
from django.db import (DatabaseError, IntegrityError, InterfaceError, close_old_connections, connections,
                       transaction)
from django.test import override_settings
from django.utils.connection import ConnectionDoesNotExist
from django_site import ALL, BANKS, NO_COORDINATOR, Account, add, add_everywhere, connected, denied, gains, once
from joining import FAIL_TO_PREPARE
from meddler import Meddler

site, labels = django_site.site, django_site.labels
pytestmark = pytest.mark.usefixtures("site")
each_server = pytest.mark.parametrize("alias", ["bank_b", "bank_m"])
ADD = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"


def find_session(alias):
    return sql(connections[alias], "SELECT connection_id()" if alias == "bank_m" else "SELECT pg_backend_pid()")


def kill(alias, session):
    kill_session(BANKS[alias], session)


def assert_next_request_works():
    for _ in range(2):  # A pool has up to two connections.
        close_old_connections()
        with atomic(*ALL):
            add_everywhere(1, account=2)
    assert gains(2) == [2, 2, 2]


# The outcome

def test_commit_and_rollback():
    with atomic(*ALL) as t:
        add_everywhere(1)
        assert t.is_open and sql(admin(BANK_A), "SELECT balance FROM accounts WHERE id = 1") == 1000
    assert isinstance(t, assent.Transaction) and t.is_committed
    with failing(atomic(*ALL)):
        add_everywhere(10)
    add("default", 100)
    assert gains() == [101, 1, 1]


def test_a_failed_prepare_rolls_back_all_and_runs_no_hook():
    with pytest.raises(assent.RolledBack, match="bank_b.*duplicate"), atomic(*ALL):
        add_everywhere(1)
        transaction.on_commit(pytest.fail)
        sql(connections["bank_b"], "INSERT INTO once VALUES (1), (1)")
    assert gains() == [0, 0, 0]
    assert_next_request_works()


@once
@pytest.mark.parametrize("alias", ALL)
@pytest.mark.parametrize("is_used", [True, False])
def test_set_rollback_on_any_alias(alias, is_used):
    with atomic(*ALL) as t:
        for other in ALL:
            transaction.on_commit(pytest.fail, other)
            if is_used or other != alias:
                add(other, 1)
        transaction.set_rollback(True, alias)
    assert (t.is_committed, gains()) == (False, [0, 0, 0])


@once
@each_server
def test_a_savepoint_contains_a_caught_error(alias):
    with atomic(*ALL):
        with pytest.raises(IntegrityError), transaction.atomic(alias):
            Account.objects.using(alias).create(id=1, balance=0)
        assert Account.objects.using(alias).get_or_create(id=101, defaults={"balance": 5})[1]
        add_everywhere(1)
    assert (gains(), Account.objects.using(alias).get(id=101).balance) == ([1, 1, 1], 5)


@once
def test_only_the_block_ends_the_transaction():
    with atomic(*ALL) as t:
        with pytest.raises(assent.UsageError, match="set_rollback"):
            t.commit()
        with pytest.raises(transaction.TransactionManagementError):
            transaction.commit()
        add_everywhere(1)
    assert gains() == [1, 1, 1]


@once
def test_an_unknown_outcome_runs_no_hook(monkeypatch):
    with override_settings(ASSENT={"COMMIT_TIMEOUT_MS": 500}):
        with Meddler(monkeypatch).withholding_the_decision(), pytest.raises(assent.InDoubt), atomic(*ALL):
            add_everywhere(1)
            transaction.on_commit(pytest.fail)
        assert gains() in ([0, 0, 0], [1, 1, 1])
    assert_next_request_works()


@pytest.mark.parametrize("other", ["bank_b", "bank_m"])
@once
def test_the_victim_of_a_deadlock_in_a_decorator_that_two_threads_share(other):
    halfway = threading.Barrier(2, timeout=120)

    @atomic(*ALL)
    def update(first, second):
        add(first, 1)
        halfway.wait()
        add(second, 1)

    def run(*aliases):
        with contextlib.closing(connections["default"]), contextlib.closing(connections[other]):
            update(*aliases)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        runs = pool.submit(run, "default", other), pool.submit(run, other, "default")
    [error] = [each.exception() for each in runs if each.exception()]
    assert isinstance(error, assent.Deadlock) and isinstance(error.__cause__, DatabaseError)
    assert gains() == [1, other == "bank_b", other == "bank_m"]


@once
def test_remote_statements_locks_and_the_name(labels):
    with atomic("default", name="checkout 7") as t:
        t.lock("stock")
        add("default", 1)
        t.execute("bank_b", ADD)
    assert (gains(), labels) == ([1, 1, 0], [b"checkout 7"])


def test_the_isolation_level_applies(monkeypatch):
    connections.close_all()
    serializable = 4 if django_site.HAS_PSYCOPG else 3
    monkeypatch.setitem(connections["bank_b"].settings_dict["OPTIONS"], "isolation_level", serializable)
    monkeypatch.setitem(connections["bank_m"].settings_dict["OPTIONS"], "isolation_level", "serializable")
    for _ in range(2):
        with atomic(*ALL):
            add_everywhere(1)
            assert sql(connections["bank_b"], "SHOW transaction_isolation") == "serializable"
            assert sql(connections["bank_m"], f"SELECT {ISOLATION}") == "SERIALIZABLE"
    assert gains() == [2, 2, 2]


# Hooks

def test_hooks_run_after_the_whole_commit_and_outside_of_every_block():
    seen = []

    def hook():
        seen.append((gains(), [connections[alias].in_atomic_block for alias in ALL]))
        add_everywhere(1, account=2)
        with atomic(*ALL):
            add_everywhere(1, account=3)
            transaction.on_commit(lambda: seen.append("inner"), "bank_m")

    with atomic(*ALL):
        for alias in ALL:
            transaction.on_commit(hook, alias)
        add_everywhere(1)
    assert seen == [([1, 1, 1], [False] * 3), "inner"] * 3
    assert gains(2) == gains(3) == [3, 3, 3]


@once
@pytest.mark.parametrize("amount", [0, 1])
def test_a_hook_that_fails(amount):
    seen = []
    with pytest.raises(assent.CommittedWithError) as caught, atomic(*ALL):
        transaction.on_commit(lambda: [][0], robust=True)
        transaction.on_commit(lambda: 1 / 0)
        transaction.on_commit(pytest.fail)
        transaction.on_commit(lambda: seen.append("other alias"), "bank_b")
        if amount:
            add_everywhere(amount)
    assert isinstance(caught.value.__cause__, ZeroDivisionError)
    assert (gains(), seen) == ([amount] * 3, ["other alias"])


# Broken connections

@each_server
def test_a_connection_that_the_program_closes(alias):
    with pytest.raises(assent.RolledBack, match=f"{alias}: .*closed"), atomic(*ALL) as t:
        add_everywhere(1)
        transaction.on_commit(pytest.fail)
        connections[alias].close()
    assert (t.is_committed, gains()) == (False, [0, 0, 0])
    assert_next_request_works()


@each_server
def test_a_connection_that_breaks_before_the_commit(alias):
    with pytest.raises(assent.RolledBack), atomic(*ALL):
        add_everywhere(1)
        transaction.on_commit(pytest.fail, alias)
        kill(alias, find_session(alias))
    with pytest.raises((DatabaseError, InterfaceError)), atomic(*ALL):
        kill(alias, find_session(alias))
        add_everywhere(1)
    assert gains() == [0, 0, 0]
    assert_next_request_works()


@each_server
def test_a_connection_that_breaks_after_the_outcome(alias, monkeypatch):
    seen = []
    with atomic(*ALL) as t:
        add_everywhere(1)
        transaction.on_commit(lambda: seen.append(alias), alias)
        session = find_session(alias)
        before_next(monkeypatch, "txn_free_after_end", lambda: kill(alias, session))
    assert (t.is_committed, seen, gains()) == (True, [alias], [1, 1, 1])
    assert_next_request_works()


@once
@each_server
def test_a_connection_that_broke_while_it_was_idle(alias, monkeypatch):
    kill(alias, find_session(alias))
    with pytest.raises((assent.Error, DatabaseError)), atomic(*ALL):
        add_everywhere(1)
    assert gains() == [0, 0, 0]
    assert_next_request_works()
    connections.close_all()
    monkeypatch.setitem(connections[alias].settings_dict, "CONN_HEALTH_CHECKS", True)
    monkeypatch.setitem(connections[alias].settings_dict, "CONN_MAX_AGE", None)
    kill(alias, find_session(alias))
    close_old_connections()
    with atomic(*ALL):
        add_everywhere(1)
    assert gains() == [1, 1, 1]


@once
@each_server
def test_a_backend_that_reconnects_cannot_leave_the_transaction(alias):
    with pytest.raises(DatabaseError, match="new connection"), atomic(*ALL):
        connections[alias].connect()  # the first use
        add_everywhere(1)
        connections[alias].close()
        connections[alias].connect()
        add(alias, 10)
    assert gains() == [0, 0, 0]
    assert_next_request_works()


@once
def test_retry_gets_past_a_connection_that_breaks_without_a_word():
    @assent.retry
    @atomic(*ALL)
    def pay(victims):
        add_everywhere(1)
        if victims:
            with socket.socket(fileno=os.dup(connections[victims.pop()].connection.fileno())) as duplicate:
                duplicate.shutdown(socket.SHUT_RDWR)
        add_everywhere(1)

    pay(["bank_b"])
    assert gains() == [2, 2, 2]


def test_a_connection_that_was_closed_for_its_set_stays_closed():
    closed = DatabaseError, InterfaceError
    sql(connections["default"], "SET search_path = tenant, public")
    with pytest.raises(assent.RolledBack, match="undo its SET"), atomic("default", "bank_b"):
        sql(connections["default"], "SET lock_timeout = '1h'")
        add("default", 10)
        sql(connections["bank_b"], FAIL_TO_PREPARE)
    with pytest.raises(closed, match="closed"):
        add("default", 10)
    with pytest.raises(closed, match="closed"), atomic("default", "bank_b"):
        add("default", 10)
    with pytest.raises(closed, match="closed"):
        add("default", 10)
    add("bank_b", 1)
    close_old_connections()
    add("default", 1)
    assert gains() == [1, 1, 0]


def test_connections_are_kept_as_the_settings_say(site):
    sessions = set()
    for _ in range(4):
        with atomic(*ALL):
            add_everywhere(1)
            sessions.add(find_session("default"))
        close_old_connections()
    assert len(sessions) in {"new": [4], "persistent": [1], "pooled": [1, 2]}[site]


# The first use

def lock_row(alias):
    Account.objects.using(alias).select_for_update().get(id=1)
    with pytest.raises(Exception, match="(?i)lock"):
        sql(admin(BANKS[alias]), "SELECT 1 FROM accounts WHERE id = 1 FOR UPDATE NOWAIT")


def nest(alias):
    with failing(transaction.atomic(alias)):
        add(alias, 5)
    assert Account.objects.using(alias).get(id=1).balance == 1000


def nest_without_savepoint(alias):
    with transaction.atomic(alias, savepoint=False):
        add(alias, 5)


def iterate(alias):
    for account in Account.objects.using(alias).filter(id__lt=4).iterator(chunk_size=1):
        add(alias, 1)
        if alias == "bank_b":
            assert sql(connections[alias], "SELECT bool_or(is_holdable) FROM pg_cursors") is False


def ask_flags(alias):
    assert connections[alias].in_atomic_block and transaction.get_rollback(alias) is False
    with pytest.raises(RuntimeError, match="durable"), transaction.atomic(alias, durable=True):
        pass
    assert transaction.get_autocommit(alias) is False


def use_cursor(alias):
    sql(connections[alias], ADD)


def use_driver(alias):
    sql(connections[alias].connection, ADD)


@each_server
@pytest.mark.parametrize("site", ["new", "persistent"], indirect=True)
@pytest.mark.parametrize("use", [lock_row, nest, nest_without_savepoint, iterate, ask_flags, use_cursor,
                                 use_driver])
def test_the_first_use_is_inside_the_transaction(alias, use):
    with failing(atomic(*ALL)):
        use(alias)
        add(alias, 1)
    assert gains() == [0, 0, 0]


@once
@pytest.mark.parametrize("then", [contextlib.nullcontext, lambda: use_cursor("bank_b")], ids=["end", "use"])
def test_an_earlier_connection_of_the_driver_cannot_commit_alone(then):
    connections["bank_b"].ensure_connection()
    conn = connections["bank_b"].connection
    with pytest.raises(assent.UsageError, match="bank_b.*before the block"), atomic(*ALL):
        add("default", 1)
        sql(conn, ADD)
        with contextlib.suppress(assent.UsageError):
            then()
    assert gains() == [0, 0, 0]
    assert_next_request_works()


@once
def test_an_earlier_connection_of_mariadb_takes_part():
    connections["bank_m"].ensure_connection()
    conn = connections["bank_m"].connection
    cursor = conn.cursor()
    with failing(atomic(*ALL)):
        sql(conn, ADD)
    with atomic(*ALL):
        with failing(atomic("default")):
            cursor.execute(ADD)
        add("default", 1)
        cursor.execute(ADD)
        assert sql(admin(BANK_M), "SELECT balance FROM accounts WHERE id = 1") == 1000
    with atomic(*ALL):
        pass
    assert gains() == [1, 0, 1]
    cursor.execute(ADD)
    assert gains() == [1, 0, 2]


@once
def test_two_aliases_share_a_connection():
    replaced, connections["bank_b"] = connections["bank_b"], connections["default"]
    try:
        with atomic(*ALL), atomic("bank_b"):
            add_everywhere(1)
    finally:
        connections["bank_b"] = replaced
    assert gains() == [2, 0, 1]


@once
def test_an_unused_database_is_not_connected():
    seen = []
    with atomic(*ALL), atomic(*ALL):
        transaction.on_commit(lambda: seen.append("hook"), "bank_m")
        add("bank_b", 1)
    assert (connected(), seen, gains()) == (["bank_b"], ["hook"], [0, 1, 0])


@once
def test_one_database_needs_no_coordinator():
    with override_settings(ASSENT=NO_COORDINATOR):
        for alias in ALL:
            with atomic(*ALL):
                add(alias, 1)
                assert all(Account.objects.using(other).exists() for other in ALL)
        with pytest.raises(assent.RolledBack, match="needs a session") as caught, atomic(*ALL):
            add_everywhere(1)
    assert (gains(), caught.value.retryable) == ([1, 1, 1], True)


@once
def test_only_work_begins_a_transaction():
    with denied():
        with atomic(*ALL) as t:
            pass
        assert (t.is_committed, t.is_open, t.id, connected()) == (True, False, "", [])
        with atomic(*ALL):
            for _ in range(2):  # The second statement must not run in autocommit mode either.
                with pytest.raises(assent.Denied):
                    use_cursor("default")
    assert gains() == [0, 0, 0]


# Nesting

@pytest.mark.parametrize("is_used_before", [True, False])
def test_an_inner_block_is_savepoints(is_used_before):
    seen = []
    with atomic(*ALL) as outer:
        if is_used_before:
            add_everywhere(0)
        transaction.on_commit(lambda: seen.append("outer"))
        with failing(atomic(*ALL)):
            transaction.on_commit(pytest.fail)
        with atomic(*ALL) as inner:
            transaction.on_commit(lambda: seen.append("inner"))
            with failing(atomic(*ALL)):
                transaction.on_commit(pytest.fail)
                add_everywhere(100)
            add_everywhere(1)
        with atomic(*ALL):
            add_everywhere(10)
            transaction.set_rollback(True, "bank_m")
        assert inner is outer and not seen
    assert (gains(), seen) == ([1, 1, 1], ["outer", "inner"])


@once
def test_an_inner_block_adds_an_alias():
    with failing(atomic("default")), atomic("bank_b"):
        add("bank_b", 100)
    with atomic("default"):
        with failing(atomic("default")), atomic("bank_m"):
            add("bank_m", 100)
        with atomic(*ALL):
            add_everywhere(1)
        assert connections["bank_b"].in_atomic_block
    assert gains() == [1, 1, 1]


@once
def test_a_decorator_calls_itself():
    @atomic(*ALL)
    def descend(depth):
        add_everywhere(1)
        with contextlib.suppress(ZeroDivisionError):
            depth and descend(depth - 1)
        return 1 / depth

    assert (descend(2), descend.__name__, gains()) == (0.5, "descend", [2, 2, 2])


@once
def test_a_remote_statement_cannot_be_rolled_back_alone():
    with atomic("default") as t:
        t.execute("bank_b", ADD)
        with failing(atomic("default")):
            add("default", 1)
    with pytest.raises(assent.RolledBack, match="no savepoints"), atomic("default"):
        add("default", 1)
        with failing(atomic("default")) as t:
            t.execute("bank_b", ADD)
    assert gains() == [0, 1, 0]


@once
def test_djangos_block_cannot_undo_half_of_an_inner_one():
    with atomic(*ALL):
        with transaction.atomic(), atomic(*ALL):
            add_everywhere(1)
        with failing(atomic(*ALL)), transaction.atomic(), atomic(*ALL):
            add_everywhere(10)
        with failing(transaction.atomic()), atomic(*ALL):
            add_everywhere(100)
    assert gains() == [1, 1, 1]


@once
def test_an_inner_block_that_releases_only_some_savepoints():
    with pytest.raises(assent.RolledBack, match="only some"), atomic(*ALL):
        with pytest.raises(DatabaseError), atomic(*ALL):
            add_everywhere(1)
            with pytest.raises(DatabaseError):
                sql(connections["bank_b"], "SELECT 1 / 0")
    assert gains() == [0, 0, 0]


@once
def test_a_durable_block_must_be_outermost():
    with atomic(*ALL, durable=True):
        add_everywhere(1)
        for block in atomic("default", durable=True), transaction.atomic(durable=True):
            with pytest.raises(RuntimeError, match="durable"), block:
                pass
    assert gains() == [1, 1, 1]


# Retrying

@once
def test_retry_repeats_the_outermost_block():
    runs = []

    @assent.retry
    @atomic(*ALL)
    def pay():
        runs.append("pay")
        add_everywhere(1)
        if len(runs) == 1:
            sql(connections["bank_b"], "DO $$ BEGIN RAISE serialization_failure; END $$")

    @assent.retry
    def be_busy():
        runs.append("busy")
        raise assent.Busy("try later")

    pay()
    with pytest.raises(assent.Busy), atomic(*ALL):  # Its first use is still to come.
        be_busy()
    assert (runs, gains()) == (["pay", "pay", "busy"], [1, 1, 1])


@once
def test_retry_does_not_repeat_the_hooks_of_a_block_without_statements():
    runs = []

    @assent.retry
    def notify():
        with atomic(*ALL):
            transaction.on_commit(lambda: runs.append("hook"))
        raise assent.Busy("try later")

    with pytest.raises(assent.Busy):
        notify()
    assert runs == ["hook"]


# Refusals

@once
def test_a_foreign_transaction_is_refused(monkeypatch):
    def assert_refused(text):
        with pytest.raises(assent.UsageError, match=f"bank_b: .*{text}"), atomic(*ALL):
            pytest.fail("entered")
        assert not connections["default"].in_atomic_block

    with monkeypatch.context() as patch:
        patch.setitem(connections["bank_b"].settings_dict, "AUTOCOMMIT", False)
        assert_refused("autocommit is off")
    transaction.set_autocommit(False, "bank_b")
    assert_refused("autocommit is off")
    with transaction.atomic("bank_b"):
        assert_refused("own atomic.* autocommit off")
    transaction.rollback("bank_b")
    transaction.set_autocommit(True, "bank_b")
    sql(connections["bank_b"], "BEGIN")
    assert_refused("in a transaction")


@once
def test_wrong_uses():
    async def view():
        with atomic("default"):
            pytest.fail("entered")

    for arguments in (), (view,), (["default"],):
        with pytest.raises(TypeError, match="takes the aliases"):
            atomic(*arguments)
    with pytest.raises(TypeError, match="sync_to_async"):
        atomic("default")(view)
    with pytest.raises(SynchronousOnlyOperation, match="sync_to_async"):
        asyncio.run(view())
    with pytest.raises(ConnectionDoesNotExist), atomic("default", "typo"):
        pytest.fail("entered")


@once
def test_the_client_follows_the_settings():
    first = get_client()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert pool.submit(get_client).result() is first
    with override_settings(ASSENT=NO_COORDINATOR):
        assert get_client() is not first
    assert_next_request_works()


if django_site.HAS_PSYCOPG:
    @once
    def test_everything_on_psycopg2():
        python("-m", "pytest", "-q", "--noconftest", "-p", "no:cacheprovider", __file__, "-k", "not bank_m",
               TEST_DJANGO_ON_PSYCOPG2="1")
