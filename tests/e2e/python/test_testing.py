"""assent.testing. The tests that take `each` hold the stand-in to the real client's behaviour."""

import asyncio
import concurrent.futures
import contextlib
import math
import sqlite3
import threading

import assent
import assent.testing
import django_site
import psycopg
import pytest
from assent.django import atomic, get_client
from banks import (BANK_A, BANK_B, BANKS, MOVED, UNCHANGED, admin, assert_usable, balances, move, python, sql,
                   unseen_sql)
from django.db import connections
from django.test import override_settings
from drivers import done, entered
from scene import DEBIT, LOCK_OTHER, with_drivers

BALANCE = "SELECT balance FROM accounts WHERE id = 1"
EMPTY = "UPDATE accounts SET balance = 0 WHERE id = 1"
only_psycopg = pytest.mark.parametrize("driver", [psycopg])
site = django_site.site


@pytest.fixture(params=[assent, assent.testing], ids=["real", "testing"])
def package(request):
    return request.param


@pytest.fixture
def each(package):
    with package.Client() as client:
        yield client


@pytest.fixture
def fake():
    return assent.testing.Client()


@pytest.fixture
def joining():
    return assent.testing.Client(join=True)


# Both clients


@pytest.mark.parametrize("autocommit", [False, True])
def test_commit_and_rollback(each, a, b, autocommit):
    a.autocommit = b.autocommit = autocommit
    with pytest.raises(LookupError), each.transaction("first") as undone:
        move(undone, a, b)
        raise LookupError
    assert (balances(), undone.is_committed) == (UNCHANGED, False)
    with each.transaction("second") as t:
        move(t, a, b)
        assert each.outcome(t.id) is assent.Outcome.PENDING
    assert (balances(), t.is_committed, t.is_completed, t.is_open) == (MOVED, True, True, False)
    assert (each.outcome(t.id), a.autocommit) == (assent.Outcome.COMMITTED, autocommit)
    stats = each.stats()
    assert (stats[:8], stats.latency[math.inf]) == ((2, 1, 1, 0, 0, 0, 0, 0), 1)
    assert list(stats.latency) == list(assent.testing.Client().stats().latency)
    a.autocommit = False
    assert_usable(a)


@pytest.mark.parametrize("options", [{"commit_timeout_ms": 0}, {"insecure": "no"}, {"application_name": "a\n"},
                                     {"application_name": "x" * 64}])
def test_bad_options(package, options):
    with pytest.raises(assent.UsageError):
        package.Client(**options)


def test_rejected_calls_forbid_the_commit(each, a, b, connect):
    (closed := connect(BANK_A)).close()
    with (pytest.raises(assent.RolledBack, match="has failed"), each.transaction() as t, assent.outside(),
          each.transaction() as other):
        move(t, a, b)
        for kind, text, call in [
            (assent.UsageError, "1 to 63", lambda: t.enlist("bank a", connect(BANK_A))),
            (assent.UsageError, "1 to 63", lambda: t.export("x" * 64)),
            (assent.UsageError, "has a branch", lambda: t.enlist("bank_a", connect(BANK_A))),
            (assent.UsageError, "enlisted already", lambda: t.enlist("bank_c", a)),
            (assent.UsageError, "enlisted already", lambda: other.enlist("bank_a", a)),
            (assent.UsageError, "closed", lambda: t.enlist("bank_c", closed)),
            (assent.UsageError, "not a transaction id", lambda: each.outcome("nonsense")),
            (TypeError, "cannot enlist", lambda: t.enlist("bank_c", object())),
            (assent.UsageError, "no branch", lambda: t.commit_last("bank_c")),
        ]:
            with pytest.raises(kind, match=text):
                call()
    assert balances() == UNCHANGED
    for call in t.commit, lambda: t.enlist("bank_a", a), lambda: t.lock("late"), lambda: t.set_name("late"):
        with pytest.raises(assent.UsageError, match="over"):
            call()
    each.close()
    with pytest.raises(assent.UsageError, match="closed"), each.transaction():
        pass


@pytest.mark.parametrize(("text", "call"), [
    ("with a connection", lambda t: t.execute("bank_a", "SELECT 1")),
    ("bank_a", lambda t: t.export("bank_a")),
], ids=["execute", "export"])
def test_a_direct_branch_takes_no_remote_work(each, a, b, text, call):
    with pytest.raises(assent.RolledBack, match="has failed"), each.transaction() as t:
        move(t, a, b)
        with pytest.raises(assent.UsageError, match=text):
            call(t)
    assert balances() == UNCHANGED


def ignore_a_failure(conn):
    with contextlib.suppress(Exception):
        sql(conn, "SELECT 1 / 0")


@pytest.mark.parametrize("spoil, sqlstate, retryable", [
    (ignore_a_failure, "25P02", False),
    (lambda conn: conn.close(), None, True),
    (lambda conn: sql(conn, "INSERT INTO once VALUES (1), (1)"), "23505", False),
], ids=["failed", "closed", "duplicate"])
def test_the_last_connection_cannot_commit(each, a, b, spoil, sqlstate, retryable):
    with pytest.raises(assent.RolledBack) as caught, each.transaction() as t:
        move(t, a, b)
        spoil(b)
    error = caught.value
    assert (error.resource, error.sqlstate, error.retryable) == ("bank_b", sqlstate, retryable)
    assert (balances(), each.stats().aborted) == (UNCHANGED, 1)
    assert_usable(a)


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_commit_as_text_is_reported(each, a, b, end):
    with pytest.raises(assent.Heuristic), each.transaction() as t:
        move(t, a, b)
        unseen_sql(a, "COMMIT")
        getattr(t, end)()
    assert balances() == [990, 1000]


@only_psycopg
def test_only_a_logged_transaction_keeps_its_id(each, a):
    with each.transaction() as unlogged:
        unlogged.enlist("bank_a", a)
        sql(a, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        sql(a, EMPTY)
    with each.transaction() as logged:
        early = logged.id
        logged.enlist("bank_a", a)
        sql(a, EMPTY)
    assert (unlogged.id, logged.id) == ("", early)


def test_locks(each, package):
    with each.lock("job", wait_ms=None) as first:
        first.watch(1)
        with pytest.raises(assent.Locked), package.Client() as other, other.lock("job", wait_ms=0):
            pass
        with pytest.raises(assent.Deadlock), each.lock("job", wait_ms=None):
            pass
        with pytest.raises(assent.RolledBack), package.Client() as other, other.transaction() as t:
            with pytest.raises(assent.UsageError):
                t.require(first)
    with each.transaction() as t, assent.outside(), each.transaction() as reader:
        with each.lock("job", wait_ms=60_000) as second:
            t.require(second)
        with pytest.raises(assent.Locked):
            reader.lock("job", wait_ms=0)
        for owner in t, reader:
            owner.lock("prices", shared=True)
        with pytest.raises(assent.Locked):
            t.lock("prices", wait_ms=0)
    assert second.token > first.token
    with pytest.raises(assent.UsageError, match="released"):
        first.watch()


@pytest.mark.parametrize("name", ["", "a\tb", "x" * 128, "\udcff"], ids=ascii)
def test_a_bad_name_of_a_lock_prevents_the_commit(each, name):
    with pytest.raises(assent.RolledBack), each.transaction() as t, pytest.raises(assent.UsageError):
        t.lock(name)


def test_threads_deadlock_on_locks_and_one_goes_on(each):
    def take(first, second):
        with each.transaction() as t:
            t.lock(first)
            halfway.wait()
            t.lock(second)

    halfway = threading.Barrier(2, timeout=60)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        runs = [pool.submit(take, *names) for names in ("xy", "yx")]
    assert {type(run.exception()) for run in runs} == {assent.Deadlock, type(None)}


def test_tasks_commit_and_exclude_each_other(package):
    async def add(client):
        async with await psycopg.AsyncConnection.connect(BANK_A) as conn, client.transaction() as t:
            await t.lock("counter")
            await t.enlist("bank_a", conn)
            [balance] = await (await conn.execute(BALANCE)).fetchone()
            await conn.execute("UPDATE accounts SET balance = %s WHERE id = 1", [balance + 1])

    async def main():
        async with package.AsyncClient() as client:
            await asyncio.gather(*(add(client) for _ in range(4)))
            with pytest.raises(TypeError, match="asynchronous"):
                async with client.transaction() as t:
                    await t.enlist("bank_a", admin(BANK_A))

    asyncio.run(main())
    assert balances() == [1004, 1000]


def test_a_snapshot_sees_no_later_commit_and_cannot_write(each, a, b, driver):
    with each.snapshot({"bank_a": a, "bank_b": b}):
        sql(admin(BANK_B), EMPTY)
        assert sql(b, BALANCE) == 1000
        with pytest.raises(driver.errors.ReadOnlySqlTransaction):
            sql(a, EMPTY)
    assert_usable(a)
    with pytest.raises(assent.UsageError), each.snapshot({}):
        pass


# Only the stand-in


def test_it_joins_the_transaction_of_the_test(joining, a, b):
    sql(a, "UPDATE accounts SET balance = 500 WHERE id = 1")
    with joining.transaction() as t:
        move(t, a, b)
        with (pytest.raises(assent.UsageError, match="enlisted already"), assent.outside(),
              joining.transaction() as other):
            other.enlist("bank_a", a)
    for spoil in ignore_a_failure, lambda conn: sql(conn, "INSERT INTO once VALUES (1), (1)"):
        with pytest.raises(assent.RolledBack), joining.transaction() as t:
            move(t, a, b)
            spoil(b)
    with joining.snapshot({"bank_a": a, "bank_b": b}):
        assert [sql(conn, BALANCE) for conn in (a, b)] == [490, 1010]
    sql(b, "INSERT INTO once VALUES (1), (1)")  # writable and deferred again
    a.rollback()
    b.rollback()
    assert balances() == UNCHANGED


@with_drivers()
async def test_every_driver(s):
    kind = assent.testing.AsyncClient if s.driver.is_async else assent.testing.Client
    for join in True, False:
        s.client = kind(join=join)
        if join and s.driver.name == "asyncpg":
            await s.sql("BEGIN")
        with pytest.raises(LookupError):
            async with s.transaction() as t:
                await s.move(t)
                raise LookupError
        async with s.transaction() as t:
            await s.move(t)
        async with entered(s.client.snapshot({s.resource: s.conn})):
            assert await s.sql(BALANCE) == 990
        if join:
            await done(s.sql("ROLLBACK") if s.driver.name == "asyncpg" else s.conn.rollback())
            await done(s.other.rollback())
        assert s.balances() == (UNCHANGED if join else MOVED)
    for join in True, False:
        s.client, conn = kind(join=join), await s.connect()
        if join and s.driver.name == "asyncpg":
            await s.sql("BEGIN", conn)
        with pytest.raises(assent.RolledBack) as caught:
            async with s.transaction() as t:
                await done(t.enlist("bank_b", s.other))
                await s.partner.sql(s.other, EMPTY)
                await done(t.enlist(s.resource, conn))
                with contextlib.suppress(Exception):
                    await s.sql("KILL CONNECTION_ID()" if s.driver.is_mariadb
                                else "SELECT pg_terminate_backend(pg_backend_pid())", conn)
        assert (caught.value.resource, await s.partner.sql(s.other, BALANCE)) == (s.resource, 1010)
        await done(s.other.rollback())


@with_drivers("pymysql", "mysqlclient")
async def test_mariadb_commits_nothing_unnoticed(s):
    s.client = assent.testing.Client()
    await s.sql(EMPTY)
    with pytest.raises(assent.UsageError, match="in a transaction"):
        async with s.transaction() as t:
            t.enlist("bank_m", s.conn)
    s.conn.rollback()
    with pytest.raises(s.driver.errors, match="XAER_RMFAIL"):
        async with s.transaction() as t:
            t.enlist("bank_m", s.conn)
            await s.sql(EMPTY)
            await s.sql("TRUNCATE accounts")
    assert s.balances() == UNCHANGED


def test_it_cannot_join_without_a_transaction(joining, a):
    a.autocommit = True
    with pytest.raises(assent.UsageError, match="the test has begun"), joining.transaction() as t:
        t.enlist("bank_a", a)


@pytest.fixture
def lite():
    with contextlib.ExitStack() as stack:
        def connect(**options):
            conn = stack.enter_context(contextlib.closing(sqlite3.connect(":memory:", **options)))
            conn.executescript("""PRAGMA foreign_keys = ON;
                CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts VALUES (1, 1000);
                CREATE TABLE cards (account int REFERENCES accounts DEFERRABLE INITIALLY DEFERRED)""")
            return conn
        yield connect


@pytest.mark.parametrize("isolation_level", ["", None])
@pytest.mark.parametrize("join, kept", [(False, 0), (True, 1000)])
def test_sqlite(lite, isolation_level, join, kept):
    client, conn = assent.testing.Client(join=join), lite(isolation_level=isolation_level)
    with client.snapshot({"shop": conn}), pytest.raises(sqlite3.OperationalError, match="readonly"):
        conn.execute(EMPTY)
    with client.transaction() as t:
        t.enlist("shop", conn)
        conn.execute(EMPTY)
    with pytest.raises(LookupError), client.transaction() as t:
        t.enlist("shop", conn)
        conn.execute("DELETE FROM accounts")
        raise LookupError
    assert (conn.execute(BALANCE).fetchone(), conn.in_transaction) == ((0,), join)
    conn.rollback()
    assert conn.execute(BALANCE).fetchone() == (kept,)


def test_a_commit_or_close_of_sqlite_is_noticed(fake, lite):
    first, conn = lite(), lite()
    for mistake, kind in (conn.commit, assent.Hazard), (conn.close, assent.RolledBack):
        with pytest.raises(kind), fake.transaction() as t:
            t.enlist("first", first)
            t.enlist("shop", conn)
            first.execute(EMPTY)
            mistake()
        assert first.execute(BALANCE).fetchone() == (1000,)
    with pytest.raises(assent.UsageError, match="closed"), fake.transaction() as t:
        t.enlist("shop", conn)


@pytest.mark.parametrize("order, kind, balance", [(-1, assent.Heuristic, 0), (1, assent.RolledBack, 1000)])
def test_it_reports_half_a_commit(fake, lite, order, kind, balance):
    good, bad = lite(), lite()
    with pytest.raises(kind, match="FOREIGN KEY") as caught, fake.transaction() as t:
        for resource, conn in [("good", good), ("bad", bad)][::order]:
            t.enlist(resource, conn)
        good.execute(EMPTY)
        bad.execute("INSERT INTO cards VALUES (7)")
    assert (good.execute(BALANCE).fetchone(), bad.in_transaction) == ((balance,), False)
    assert (caught.value.resource, "has committed good" in str(caught.value)) == ("bad", not balance)


@only_psycopg
@pytest.mark.parametrize("kind, options, retryable, outcome, data", [
    (assent.RolledBack, {}, False, "ABORTED", UNCHANGED),
    (assent.RolledBack, {"retryable": True}, True, "ABORTED", UNCHANGED),
    (assent.Deadlock, {}, True, "ABORTED", UNCHANGED),
    (assent.InDoubt, {}, False, "ABORTED", UNCHANGED),
    (assent.InDoubt, {"committed": True}, False, "COMMITTED", MOVED),
])
def test_a_planned_failure(fake, a, b, kind, options, retryable, outcome, data):
    fake.fail_next_commit(kind, **options)
    with fake.transaction() as t:
        t.rollback()  # does not use the failure
    with pytest.raises(kind) as caught, fake.transaction() as t:
        move(t, a, b)
    assert (caught.value.retryable, fake.outcome(caught.value.transaction_id).name) == (retryable, outcome)
    assert (balances(), t.is_committed) == (data, False)
    fake.fail_next_commit(kind, times=3)
    fake.clear_failures()
    with fake.transaction():
        pass


@pytest.mark.parametrize("kind, options", [
    (ValueError, {}), (assent.InDoubt, {"retryable": True}), (assent.RolledBack, {"committed": True}),
    (assent.Deadlock, {"times": 0})])
def test_an_impossible_failure(fake, kind, options):
    with pytest.raises(assent.UsageError):
        fake.fail_next_commit(kind, **options)


def test_it_never_touches_a_managed_connection(fake):
    with fake.transaction() as t:
        t._enlist_managed("shop", conn := object())
        with pytest.raises(assent.UsageError, match="enlisted already"):
            t._enlist_managed("billing", conn)
        t._enlist_managed("billing", object())
    assert t.is_committed


def test_the_outcome_follows_djangos_own_commit(site):
    with override_settings(ASSENT={"CLIENT": "assent.testing.Client"}):
        with pytest.raises(assent.RolledBack, match="duplicate"), atomic("bank_b") as t:
            transaction_id = t.id
            sql(connections["bank_b"], "INSERT INTO once VALUES (1), (1)")
        assert get_client().outcome(transaction_id) is assent.Outcome.ABORTED

        get_client().fail_next_commit(assent.InDoubt, committed=True)
        with pytest.raises(assent.UsageError, match="committed=True"), atomic("bank_b"):
            sql(connections["bank_b"], EMPTY)
    assert balances() == UNCHANGED


def test_a_remote_statement_is_never_dropped(fake):
    with pytest.raises(assent.RolledBack, match="no agent"), fake.transaction() as t:
        with pytest.raises(assent.Refused, match="enlist a connection"):
            t.execute("bank_a", EMPTY)


def test_production_is_refused_and_libtx_is_not_needed():
    python("-c", f"""if True:
        import unittest, unittest.mock, pytest, psycopg, assent.testing
        assent._native.libtx.SONAME = "missing"
        for options in {{}}, {{"unsafe_outside_tests": "no"}}:
            with pytest.raises(assent.UsageError, match="unsafe_outside_tests"):
                assent.testing.Client(**options)
        with assent.testing.Client(unsafe_outside_tests=True) as client, client.transaction() as t:
            t.lock("job")
            for name, bank in zip("ab", {BANKS}):
                t.enlist(name, conn := psycopg.connect(bank))
                conn.execute({EMPTY!r})
        """, ASSENT_IDENTITY="", ASSENT_COORDINATORS="")
    assert balances() == [0, 0]


@pytest.mark.parametrize("command, status", [
    (["unittest", "early"], 0), (["django", "test", "early"], 0), (["django", "check"], 1)], ids=str)
def test_a_client_in_the_settings(tmp_path, command, status):
    (tmp_path / "early.py").write_text("import unittest, assent.testing\n"
                                       "SECRET_KEY, CLIENT = 'x', assent.testing.Client()\n"
                                       "class Test(unittest.TestCase):\n"
                                       "    def test(self): assert not CLIENT.stats().begun")
    output = python("-m", *command, cwd=tmp_path, status=status, DJANGO_SETTINGS_MODULE="early")
    assert ("unsafe_outside_tests" if status else "Ran 1 test") in output


@pytest.mark.parametrize("statement, why", [
    ("SELECT pg_notify('a', 'b')", "NOTIFY"), ("LISTEN a", "LISTEN"),
    ("CREATE TEMPORARY TABLE scratch (n int)", "temporary"),
    ("DECLARE held CURSOR WITH HOLD FOR SELECT 1", "WITH HOLD"),
    ("SAVEPOINT a; NOTIFY a", None)])
@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
def test_it_refuses_what_prepare_would(package, a, b, statement, why):
    with package.Client() as client:
        with pytest.raises(assent.RolledBack, match=why) if why else contextlib.nullcontext() as caught:
            with client.transaction() as t:
                move(t, a, b)
                sql(a, statement)
                sql(a, "SELECT 1" if why else "ROLLBACK TO a")
    assert (balances(), getattr(a, "notices", [])) == (UNCHANGED if why else MOVED, [])
    assert not why or (caught.value.sqlstate, caught.value.retryable) == ("0A000", False)


@pytest.mark.parametrize("on_a, on_b, why", [
    (f"{DEBIT}; NOTIFY a", LOCK_OTHER, "NOTIFY"),
    (f"{DEBIT}; NOTIFY a", "SELECT pg_advisory_xact_lock(2)", "NOTIFY"),
    (f"{DEBIT}; NOTIFY a", f"SELECT count(*) FROM ({LOCK_OTHER} LIMIT 0) AS none", None),
    ("CREATE TEMPORARY TABLE scratch (n int) ON COMMIT DROP", DEBIT, "temporary")])
@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
def test_a_branch_with_only_a_lock_or_a_temporary_table_is_prepared(package, a, b, on_a, on_b, why):
    with package.Client() as client:
        with pytest.raises(assent.RolledBack, match=why) if why else contextlib.nullcontext():
            with client.transaction() as t:
                for resource, conn, statement in ("bank_a", a, on_a), ("bank_b", b, on_b):
                    t.enlist(resource, conn)
                    sql(conn, statement)
    assert balances() == (UNCHANGED if why else [990, 1000])
