"""assent.retry."""

import asyncio
import concurrent.futures
import contextlib

import assent
import assent.testing
import django.db
import django_site
import psycopg
import psycopg_pool
import pytest
import sqlalchemy
from assent.django import atomic as django_atomic
from assent.sqlalchemy import atomic
from banks import BANK_A, BANK_B, MOVED, UNCHANGED, balances, move, python, sql, unseen_sql
from drivers import done, entered
from scene import CREDIT, DEBIT, LOCK_OTHER, MARIADB, READ, with_drivers
from sqlalchemy.orm import Session
from test_errors import skew

CONFLICT = "DO 'BEGIN RAISE serialization_failure; END'"
MARIADB_CONFLICT = "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213"

site = django_site.site


@pytest.fixture
def fake():
    return assent.testing.Client()


def commit(client, *failure, **options):
    if failure:
        client.fail_next_commit(*failure, **options)
    with client.transaction():
        pass


def count_runs(function, raises, attempts=3):
    runs = []
    with pytest.raises(raises):
        assent.retry(attempts=attempts)(lambda: (runs.append(1), function()))()
    return len(runs)


def test_a_serialization_failure_at_the_commit(client, a, b, connect):
    @assent.retry
    def transfer(amount, *, rivals):
        """Documented."""
        with client.transaction() as t:
            t.enlist("bank_a", a)
            t.enlist("bank_b", b)
            sql(b, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
            for conn, change in (a, -amount), (b, amount):
                sql(conn, "UPDATE accounts SET balance = balance + %s WHERE id = 1", change)
            if rivals:
                skew(b, rivals.pop())
        return amount

    before = client.stats().aborted
    assert (transfer(10, rivals=[connect(BANK_B)]), transfer.__doc__) == (10, "Documented.")
    assert (balances(), client.stats().aborted - before) == (MOVED, 1)


def test_a_unique_violation_at_the_commit(client, a, b):
    def transfer():
        with client.transaction() as t:
            move(t, a, b)
            sql(b, "INSERT INTO once VALUES (1), (1)")

    assert (count_runs(transfer, assent.RolledBack), balances()) == (1, UNCHANGED)


@with_drivers()
async def test_the_errors_of_every_driver(s):
    async def transfer(statements):
        async with s.transaction() as t:
            await s.move(t)
            await s.sql(statements.pop(0))

    conflict = MARIADB_CONFLICT if s.driver.is_mariadb else CONFLICT
    statements = [conflict, "INSERT INTO accounts VALUES (1, 0)", conflict, "SELECT 1"]
    with pytest.raises(s.driver.errors, match="uplicate"):
        await assent.retry(transfer)(statements)
    assert (len(statements), s.balances()) == (2, UNCHANGED)
    await assent.retry(transfer)(statements)
    assert (statements, s.balances()) == ([], MOVED)


@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("debit, error", [("before the call", psycopg.errors.SerializationFailure),
                                          ("enlisted late", assent.UsageError), ("enlisted early", None)])
def test_adopted_work_commits_once_or_not_at_all(package, a, b, debit, error):
    @assent.retry
    def transfer(statements):
        if debit != "before the call":
            sql(a, DEBIT)
        with client.transaction() as t:
            if debit != "enlisted late":
                t.enlist("bank_a", a)
            t.enlist("bank_b", b)
            sql(b, statements.pop(0))
            if debit == "enlisted late":
                t.enlist("bank_a", a)

    if debit == "before the call":
        sql(a, DEBIT)
    with package.Client() as client, pytest.raises(error) if error else contextlib.nullcontext():
        transfer([CONFLICT, CREDIT])
    a.rollback()
    assert balances() == (UNCHANGED if error else MOVED)


@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
@with_drivers("psycopg", "psycopg_async")
async def test_only_a_plain_read_may_precede_the_call(s, package):
    @assent.retry
    async def transfer(statements, is_late=False):
        async with s.transaction() as t:
            if is_late:
                await s.partner.sql(s.other, "SELECT 1")
            await s.enlist(t)
            await s.sql(statements.pop(0))
            await done(t.enlist("bank_b", s.other))
            await s.partner.sql(s.other, CREDIT)

    if package is assent.testing:
        s.client = s.driver.make_client(package)
    for earlier in (LOCK_OTHER, "SELECT pg_advisory_xact_lock(1)", "SET LOCAL app.tenant = 1",
                    "SELECT set_config('app.tenant', '1', true)"):
        await s.sql(earlier)
        await s.sql(READ)
        with pytest.raises(psycopg.errors.SerializationFailure):
            await transfer([CONFLICT, DEBIT])
    await s.sql(READ)
    await transfer([CONFLICT, DEBIT])
    await transfer([CONFLICT, DEBIT], is_late=True)
    await s.sql("SET default_transaction_isolation = serializable; COMMIT")
    await s.sql(READ)
    with pytest.raises(psycopg.errors.SerializationFailure):
        await transfer([CONFLICT, DEBIT])
    assert s.balances() == [980, 1020]


@pytest.mark.parametrize("end, n_runs", [("commit", 1), ("COMMIT", 1), ("rollback", 3), ("ROLLBACK", 3)])
@with_drivers("psycopg", "psycopg_async", "asyncpg", *MARIADB)
async def test_a_drivers_own_transaction_stops_it_unless_rolled_back(s, end, n_runs):
    @assent.retry(attempts=3)
    async def work():
        runs.append(1)
        if s.driver.name == "asyncpg":
            await s.sql("BEGIN")
        await s.sql(DEBIT)
        await (done(getattr(s.conn, end)()) if hasattr(s.conn, end) else s.sql(end))
        await (s.sql("ROLLBACK") if s.driver.name == "asyncpg" else done(s.conn.rollback()))  # as a pool does
        async with s.transaction() as t:
            await done(t.enlist("bank_b", s.other))
            await s.partner.sql(s.other, CONFLICT)

    runs = []
    async with s.transaction() as t:
        await s.enlist(t)
    with pytest.raises(psycopg.errors.SerializationFailure):
        await work()
    assert (len(runs), s.balances()) == (n_runs, [990 if n_runs == 1 else 1000, 1000])


@pytest.mark.parametrize("driver", [psycopg])
def test_an_open_write_is_not_done_twice(fake, a):
    def work():
        sql(a, DEBIT)
        commit(fake, assent.Deadlock)

    with fake.transaction() as t:
        t.enlist("bank_a", a)
    assert count_runs(work, assent.UsageError) == 2
    a.commit()
    assert balances() == [990, 1000]


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("is_enlisted, n_runs", [(False, 3), (True, 1)])
def test_a_write_outside_counts_once_its_connection_is_enlisted(fake, a, is_enlisted, n_runs):
    def work():
        sql(a, DEBIT)
        a.commit()
        fake.fail_next_commit(assent.Deadlock)
        with fake.transaction() as t:
            if is_enlisted:
                t.enlist("bank_a", a)

    assert count_runs(work, assent.Deadlock) == n_runs


@pytest.mark.parametrize("is_enlisted, n_runs", [(False, 3), (True, 1)])
def test_one_enlisted_connection_stands_for_its_pool(fake, is_enlisted, n_runs):
    def work():
        with pool.connection() as second:
            with pool.connection() as first:
                sql(first, DEBIT)
            fake.fail_next_commit(assent.Deadlock)
            with fake.transaction() as t:
                if is_enlisted:
                    t.enlist("bank_a", second)

    with psycopg_pool.ConnectionPool(BANK_A, min_size=2, open=True) as pool:
        assert count_runs(work, assent.Deadlock) == n_runs


@pytest.mark.parametrize("way, n_runs, balance", [("write", 1, 990), ("read", 3, 1000), ("undone", 3, 1000)])
@with_drivers("psycopg", "psycopg_async")
async def test_a_write_in_a_surrounding_block_of_psycopg_stops_it(s, way, n_runs, balance):
    @assent.retry(attempts=3)
    async def work():
        runs.append(1)
        async with entered(s.conn.transaction()) if way == "undone" else contextlib.nullcontext():
            await s.sql(READ if way == "read" else DEBIT)
            async with entered(s.conn.transaction()), s.transaction() as t:
                await done(t.enlist("bank_b", s.other))
                await s.partner.sql(s.other, CONFLICT)

    runs = []
    async with entered(s.conn.transaction()):
        with pytest.raises(psycopg.errors.SerializationFailure):
            await work()
    assert (len(runs), s.balances()) == (n_runs, [balance, 1000])


@pytest.mark.parametrize("alias, n_runs", [("default", 1), ("bank_b", 3)])
def test_an_alias_with_a_resource_counts_before_its_first_block(site, fake, monkeypatch, alias, n_runs):
    monkeypatch.setattr("assent._rules.runs._aliases", {})
    django.db.connections[alias].close()
    runs = count_runs(lambda: (django_site.add(alias, 1), commit(fake, assent.Deadlock)), assent.Deadlock)
    assert runs == n_runs


@pytest.mark.parametrize("end, n_runs", [("commit", 1), ("rollback", 3)])
def test_it_sees_sqlalchemys_own_transactions(fake, orm, end, n_runs):
    def work():
        with Session(orm.engine_a) as session:
            session.execute(sqlalchemy.text(DEBIT))
            getattr(session, end)()
        commit(fake, assent.Deadlock)

    with Session(orm.engine_a) as session, atomic(fake, session, {"bank_a": orm.engine_a}):
        pass
    orm.engine_a.dispose()
    assert count_runs(work, assent.Deadlock) == n_runs


@pytest.mark.parametrize("alias", ["bank_b", "bank_m"])
def test_it_sees_djangos_own_statements(site, fake, alias):
    def undo():
        django_site.Account.objects.using(alias).count()
        with django.db.transaction.atomic(alias):
            django_site.add(alias, 1)
            django.db.transaction.set_rollback(True, alias)

    with django_atomic(alias):
        pass
    for before, n_runs in (undo, 3), (lambda: django_site.add(alias, 1), 1):
        assert count_runs(lambda: (before(), commit(fake, assent.Deadlock)), assent.Deadlock) == n_runs


def test_it_sees_through_sqlalchemy(client, orm):
    def work():
        with Session(orm.engine_a) as session, atomic(client, session, {"bank_a": orm.engine_a}):
            session.execute(sqlalchemy.text(CONFLICT))

    assert count_runs(work, sqlalchemy.exc.OperationalError) == 3


@pytest.mark.parametrize("alias, conflict", [("bank_b", CONFLICT), ("bank_m", MARIADB_CONFLICT)],
                         ids=["postgresql", "mariadb"])
def test_it_sees_through_django(site, alias, conflict):
    @django_atomic(*django_site.ALL)
    def work():
        django_site.add_everywhere(1)
        sql(django.db.connections[alias], conflict)

    def work_after_an_empty_block():
        with django_atomic(alias):  # Its on_commit() hooks would run twice.
            pass
        work()

    assert count_runs(work, django.db.OperationalError) == 3
    assert count_runs(work_after_an_empty_block, django.db.OperationalError) == 1
    assert django_site.gains() == [0, 0, 0]


def test_it_does_not_look_behind_the_programs_own_exception(client, a, driver):
    def work():
        with client.transaction() as t:
            t.enlist("bank_a", a)
            try:
                sql(a, CONFLICT)
            except driver.Error as error:
                raise LookupError from error

    assert count_runs(work, LookupError) == 1


def test_a_drivers_error_outside_of_a_block(fake, a, driver):
    def work():
        with fake.transaction() as t:
            t.rollback()
        sql(a, CONFLICT)

    assert count_runs(work, driver.Error) == 1


@pytest.mark.parametrize("kind, options, runs", [
    (assent.Deadlock, {}, 3), (assent.RolledBack, {"retryable": True}, 3), (assent.RolledBack, {}, 1),
    (assent.InDoubt, {}, 1)])
def test_outcomes(fake, kind, options, runs):
    assert count_runs(lambda: commit(fake, kind, **options), kind) == runs


@pytest.mark.parametrize("earlier", ["committed", "in doubt", "heuristic", "open"])
def test_an_earlier_transaction_forbids_it(client, fake, a, earlier):
    def work():
        with contextlib.suppress(assent.InDoubt, assent.Heuristic):
            if earlier == "open":
                stack.enter_context(client.transaction())
            elif earlier == "heuristic":
                with client.transaction() as t:
                    t.enlist("bank_a", a)
                    unseen_sql(a, "UPDATE accounts SET balance = 0 WHERE id = 1; COMMIT")
                    t.rollback()
            else:
                commit(client) if earlier == "committed" else commit(fake, assent.InDoubt)
        with assent.outside():
            commit(fake, assent.Deadlock)

    with contextlib.ExitStack() as stack:
        assert count_runs(work, assent.Deadlock) == 1


def test_inside_a_block_and_across_threads_it_runs_once(fake):
    with fake.transaction(), assent.outside():
        assert count_runs(lambda: commit(fake, assent.Deadlock), assent.Deadlock) == 1
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        assert count_runs(lambda: pool.submit(commit, fake, assent.Deadlock).result(), assent.Deadlock) == 1


def test_nested_helpers(fake):
    inner = assent.retry(attempts=2)(commit)
    assert count_runs(lambda: inner(fake, assent.Deadlock), assent.Deadlock) == 1
    assert fake.stats().begun == 2
    assert count_runs(lambda: (inner(fake), commit(fake, assent.Deadlock)), assent.Deadlock) == 1


def test_child_tasks():
    async def child(start):
        await start.wait()
        async with client.transaction():
            pass

    @assent.retry(attempts=2)
    async def work(start):
        children.append(asyncio.create_task(child(start)))
        if start.is_set():
            await children[-1]
        client.fail_next_commit(assent.Deadlock)
        async with client.transaction():
            pass

    async def main():
        start = asyncio.Event()
        with pytest.raises(assent.Deadlock):
            await work(start)
        start.set()
        stale, last = await asyncio.gather(*children, return_exceptions=True)
        assert ("done twice" in str(stale), last, client.stats().committed) == (True, None, 1)
        with pytest.raises(assent.Deadlock):
            await work(start)
        assert len(children) == 3

    client, children = assent.testing.AsyncClient(), []
    asyncio.run(main())


def test_what_it_refuses():
    def generator():
        yield

    async def async_generator():
        yield

    for unfit in generator, async_generator, contextlib.contextmanager(generator), 3:
        with pytest.raises(TypeError):
            assent.retry(unfit)
    with pytest.raises(TypeError, match="coroutine"):
        assent.retry(lambda: asyncio.sleep(0))()
    with pytest.raises(assent.UsageError):
        assent.retry(attempts=0)
    assert count_runs(iter([]).__next__, StopIteration) == 1


def test_a_pause_blocks_only_its_greenlet():
    python("-c", """if True:
        import gevent, assent.testing
        client, events = assent.testing.Client(unsafe_outside_tests=True), []
        client.fail_next_commit(assent.Deadlock)
        @assent.retry
        def work():
            with client.transaction():
                events.append("run")
        gevent.joinall([gevent.spawn(work), gevent.spawn(events.append, "other")], raise_error=True)
        assert events == ["run", "other", "run"], events
        """)
