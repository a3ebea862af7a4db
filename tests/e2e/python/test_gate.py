"""The program tries to end its transaction, or uses a connection at the wrong time."""

import asyncio
import concurrent.futures
import contextlib
import inspect
import json

import assent
import assent.testing
import psycopg.sql
import psycopg2.extras
import psycopg2.sql
import psycopg_pool
import pytest
from assent._drivers.psycopg2 import Psycopg2Link
from assent._native.libtx import libtx
from assent._rules.sql import ends_transaction
from assent.sqlalchemy import atomic
from banks import (BANK_A, MOVED, ROOT, UNCHANGED, admin, balances, growing_timeouts_ms, move, sql, unseen_sql,
                   wait_until)
from drivers import done, entered
from scene import CREDIT, DEBIT, LOCK_OTHER, MARIADB, READ, with_drivers
from sqlalchemy.orm import Session
from test_asyncpg import make_pool

LATE = "UPDATE accounts SET balance = 0 WHERE id = 2"
TOO_EARLY = "bank_a: .*pool .*only after the block"
both_clients = pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])


def test_the_shared_statements():
    lines = (ROOT / "tests/e2e/drivers/statements.tsv").read_text().splitlines()
    cases = [line.split("\t") for line in lines if not line.startswith("#")]
    assert cases
    for database, verdict, text in cases:
        for each in ["postgresql", "mariadb"] if database == "both" else [database]:
            assert ends_transaction(json.loads(text), each == "postgresql") == (verdict == "ends"), (each, text)


@pytest.mark.parametrize("is_sql", [True, False], ids=["sql", "method"])
@both_clients
@with_drivers()
async def test_nothing_follows_an_ignored_rollback(s, package, is_sql):
    if package is assent.testing:
        s.client = s.driver.make_client(package)
    with pytest.raises(assent.RolledBack, match="tried to end") as caught:
        async with s.transaction() as t:
            await s.move(t)
            with pytest.raises((assent.Error, psycopg2.ProgrammingError)):
                method = "reset" if s.driver.name == "asyncpg" else "rollback"
                await done(s.sql("SELECT 1; /* no */ ROLLBACK") if is_sql else getattr(s.conn, method)())
            for call in (lambda: s.sql(DEBIT), lambda: s.partner.sql(s.other, CREDIT),
                         lambda: t.execute("jobs", "INCR", ["n"]), lambda: t.export("stock")):
                with pytest.raises(assent.RolledBack):
                    await done(call())
    assert (caught.value.resource, caught.value.retryable) == (s.resource, False)
    await s.assert_moves()


@both_clients
@with_drivers("psycopg", "psycopg_async", "psycopg2", *MARIADB)
async def test_the_block_commits_after_an_ignored_commit(s, package):
    if package is assent.testing:
        s.client = s.driver.make_client(package)
    async with s.transaction() as t:
        await s.move(t)
        with pytest.raises((assent.UsageError, psycopg2.ProgrammingError)):
            await done(s.conn.commit())
    assert s.balances() == MOVED


@both_clients
@with_drivers(*MARIADB)
async def test_the_block_commits_after_an_ignored_begin(s, package):
    if package is assent.testing:
        s.client = s.driver.make_client(package)
    async with s.transaction() as t:
        await s.move(t)
        for statement in "BEGIN", "/* nested */ begin work;", "START TRANSACTION READ WRITE":
            with pytest.raises(s.conn.OperationalError, match="1399"):
                await s.sql(statement)
    assert s.balances() == MOVED
    with pytest.raises(assent.RolledBack, match="tried to end"):
        async with s.transaction() as t:
            await s.move(t)
            await s.sql("BEGIN; ROLLBACK")


def test_an_older_cursor_and_composed_sql(client, driver, a, b):
    cursor = a.cursor() if driver is psycopg else a.cursor(cursor_factory=psycopg2.extras.RealDictCursor)
    factory = a.cursor_factory
    for statement in b"COMMIT", driver.sql.SQL("COMMIT"):
        with pytest.raises(assent.RolledBack, match="tried to end"), client.transaction() as t:
            move(t, a, b)
            cursor.execute(query=statement)
    assert (balances(), a.cursor_factory) == (UNCHANGED, factory)


@pytest.mark.parametrize("kind", ["RealDict", "NamedTuple"])
def test_a_connections_class_still_chooses_the_cursor(client, kind):
    factory = getattr(psycopg2.extras, f"{kind}Connection")
    with contextlib.closing(psycopg2.connect(BANK_A, connection_factory=factory)) as conn:
        with pytest.raises(assent.RolledBack, match="tried to end"), client.transaction() as t:
            t.enlist("bank_a", conn)
            (cursor := conn.cursor()).execute("COMMIT")
    assert type(cursor) is getattr(psycopg2.extras, f"{kind}Cursor")


@with_drivers("asyncpg")
async def test_a_pools_proxy(s):
    async with make_pool() as pool, pool.acquire() as conn:
        with pytest.raises(assent.RolledBack, match="tried to end"):
            async with s.transaction() as t:
                await s.move(t, conn)
                await conn.execute("COMMIT")
        await s.assert_moves(conn)


@both_clients
def test_an_unseen_rollback_is_a_hazard_and_is_not_retried(package, a, b):
    @assent.retry
    def transfer():
        with client.transaction() as t:
            move(t, a, b)
            unseen_sql(a, "ROLLBACK")
            unseen_sql(a, DEBIT)
            sql(b, "DO 'BEGIN RAISE serialization_failure; END'")

    with package.Client() as client, pytest.raises(assent.Hazard):
        transfer()
    assert balances() == [990, 1000]


@contextlib.asynccontextmanager
async def asyncpg_connection(s, is_pooled):
    async with make_pool() as pool, pool.acquire() as pooled:
        yield pooled if is_pooled else s.conn


@pytest.mark.parametrize("is_pooled", [False, True])
@both_clients
@with_drivers("asyncpg")
async def test_an_older_prepared_commit_is_refused(s, package, is_pooled):
    if package is assent.testing:
        s.client = s.driver.make_client(package)
    async with asyncpg_connection(s, is_pooled) as conn:
        commit, unrelated = await conn.prepare("COMMIT"), await (await s.connect()).prepare("COMMIT")
        with pytest.raises(assent.RolledBack, match="tried to end"):
            async with s.transaction() as t:
                await s.move(t, conn)
                await unrelated.fetch()
                with pytest.raises(assent.RolledBack):
                    await commit.fetch()
        await s.assert_moves(conn)


@with_drivers("asyncpg")
async def test_a_loss_after_a_saved_methods_commit_is_a_hazard(s):
    with pytest.raises(assent.Hazard):
        async with s.transaction() as t:
            await s.move(t)
            await inspect.unwrap(type(s.conn).execute)(s.conn, "COMMIT")
            await s.kill()
    assert s.balances() == [990, 1000]


def test_a_connection_that_returns_to_psycopgs_pool_too_early(client):
    with psycopg_pool.ConnectionPool(BANK_A, min_size=1, open=True) as pool:
        with pytest.raises(assent.RolledBack, match=TOO_EARLY), client.transaction() as t:
            t.enlist("bank_a", conn := pool.getconn())
            sql(conn, DEBIT)
            pool.putconn(conn)
        with pytest.raises(assent.UsageError, match=TOO_EARLY), client.transaction() as t:
            with pool.connection() as conn:
                t.enlist("bank_a", conn)
                sql(conn, DEBIT)
    assert balances() == UNCHANGED


@pytest.mark.filterwarnings("ignore:Can't invalidate an already-closed")
def test_a_connection_that_returns_to_sqlalchemys_pool_too_early(client, orm):
    with pytest.raises(assent.RolledBack, match=TOO_EARLY), client.transaction() as t:
        with contextlib.closing(orm.engine_a.raw_connection()) as pooled:
            t.enlist("bank_a", pooled.driver_connection)
            sql(pooled, DEBIT)
    with Session(orm.engine_a) as session, pytest.raises(assent.RolledBack, match=TOO_EARLY):
        with atomic(client, session, {"bank_a": orm.engine_a}):
            session.connection().exec_driver_sql(DEBIT)
            session.connection().connection.close()
    assert balances() == UNCHANGED


@pytest.mark.parametrize("body", ["ROLLBACK", "BEGIN SELECT 1; ROLLBACK; END"])
@with_drivers(*MARIADB)
async def test_a_procedures_ignored_rollback_forbids_the_commit(s, body):
    sql(admin(s.bank), f"CREATE PROCEDURE decline() {body}")
    s.stack.callback(sql, admin(s.bank), "DROP PROCEDURE decline")
    sql(admin(s.bank), "GRANT EXECUTE ON PROCEDURE decline TO %s@%s",
        *(await s.sql("SELECT CURRENT_USER()")).split("@"))
    with pytest.raises(assent.RolledBack, match="tried to end"):
        async with s.transaction() as t:
            await s.move(t)
            with pytest.raises(s.driver.errors, match="XAER_RMFAIL"):
                await s.sql("CALL decline()")
    await s.assert_moves()


@pytest.mark.parametrize("way", ["known", "unknown", "failed"])
@with_drivers("psycopg", "asyncpg", "aiomysql")
async def test_a_session_is_clean_or_closed_after_a_refusal(s, way):
    take, give, is_free = (
        ("DO GET_LOCK('a', 0)", "DO RELEASE_LOCK('a')", "SELECT IS_FREE_LOCK('a')") if s.driver.is_mariadb else
        ("SELECT pg_advisory_lock(7)", "SELECT pg_advisory_unlock(7)",
         "SELECT count(*) = 0 FROM pg_locks WHERE locktype = 'advisory'"))
    with pytest.raises(assent.RolledBack, match="tried to end"):
        async with s.transaction() as t:
            await s.move(t)
            await s.sql(take)
            for statement in ("SELEC" if way == "failed" else READ, "ROLLBACK",
                              "CALL give_back()" if way == "unknown" else give):
                with contextlib.suppress(assent.RolledBack, s.driver.errors):
                    await s.sql(statement)
    await asyncio.to_thread(wait_until, lambda: sql(admin(s.bank), is_free))
    await s.assert_moves(s.conn if way == "known" else await s.connect())


async def refuse_and_send(s, statement):
    with pytest.raises(assent.RolledBack, match="tried to end"):
        async with s.transaction() as t:
            await s.move(t)
            for each in "ROLLBACK", statement:
                with contextlib.suppress(assent.RolledBack):
                    await s.sql(each)


@with_drivers("psycopg", "psycopg2", "asyncpg", "pymysql")
async def test_a_setting_from_before_the_block_is_reset_or_its_session_closed(s):
    if s.driver.is_mariadb:
        await s.sql("USE information_schema")
        with pytest.raises(assent.RolledBack):
            async with s.transaction() as t:
                await s.enlist(t)
                try:
                    await s.sql("ROLLBACK")
                finally:
                    await s.sql("USE bank")
    for statement in READ, DEBIT, "SAVEPOINT a", "COMMIT", f"WITH a AS (SELECT 1) {DEBIT}":
        await refuse_and_send(s, statement)
    await s.assert_moves()
    for statement in (["SELECT @tenant := 0", "CALL forget()"] if s.driver.is_mariadb else
                      ["RESET search_path", "SET search_path = public", "ROLLBACK; RESET ALL", "UNLISTEN *",
                       "SELECT set_config('search_path', 'public', false)"]):
        s.conn = await s.connect()
        await refuse_and_send(s, statement)
        with pytest.raises(s.driver.errors):
            await s.sql(READ)


def test_sqlalchemys_pool_drops_a_session_that_was_not_cleaned_up(client, orm):
    with Session(orm.engine_a) as session, pytest.raises(assent.RolledBack):
        with atomic(client, session, {"bank_a": orm.engine_a}):
            dirty = (connection := session.connection()).connection.driver_connection
            try:
                connection.exec_driver_sql("ROLLBACK")
            finally:
                connection.exec_driver_sql("RESET search_path")
    assert dirty.closed and orm.engine_a.pool.checkedout() == 0


@pytest.mark.parametrize("mode", ["", "NO_BACKSLASH_ESCAPES"])
@with_drivers(*MARIADB)
async def test_values_are_not_taken_for_sql(s, mode):
    await s.sql(f"SET sql_mode = '{mode}'")
    async with s.transaction() as t:
        await s.move(t)
        cursor = await done(s.conn.cursor())
        await done(cursor.execute("DO %s, %s, %s", ["\\", "; COMMIT; ", "'; COMMIT; "]))
    assert s.balances() == MOVED


@with_drivers(*MARIADB)
async def test_a_savepoint_before_the_first_write_undoes_a_duplicate(s):
    for _ in range(2):
        async with s.transaction() as t:
            await s.enlist(t)
            await s.sql("SAVEPOINT early")
            with pytest.raises(s.driver.module.IntegrityError):
                await s.sql("INSERT INTO accounts VALUES (1, 0)")
            await s.sql("ROLLBACK TO early")
            await s.sql(DEBIT)
            await done(t.enlist("bank_b", s.other))
            await s.partner.sql(s.other, CREDIT)
    assert s.balances() == [980, 1020]


def test_another_threads_statement_waits_for_the_commit(client, a, b, meddler):
    def meddle():
        late.append(threads.submit(sql, b, LATE))
        concurrent.futures.wait(late, timeout=0.2)

    late = []
    meddler.before_phase_two(meddle)
    with concurrent.futures.ThreadPoolExecutor(1) as threads, client.transaction() as t:
        move(t, a, b)
    late[0].result()
    b.rollback()
    assert (balances(1), balances(2)) == (MOVED, UNCHANGED)


@pytest.mark.parametrize("is_prepared", [False, True])
@with_drivers("asyncpg", "aiomysql")
async def test_another_tasks_statement_during_the_commit_is_refused(s, meddler, is_prepared):
    async def meddle():
        await is_due.wait()
        await (older.fetch() if older else s.sql(LATE))

    older = await s.conn.prepare(LATE) if is_prepared and s.driver.name == "asyncpg" else None
    is_due, late = asyncio.Event(), asyncio.create_task(meddle())
    meddler.before_phase_two(is_due.set)
    await s.assert_moves()
    with pytest.raises(assent.UsageError, match="is ending"):
        await late


async def outlast_the_timeout(s, package):
    for timeout_ms in growing_timeouts_ms():
        s.conn, s.other, seen = await s.connect(), await s.connect_other(), None
        async with entered(s.driver.make_client(package, transaction_timeout_ms=timeout_ms)) as s.client:
            with pytest.raises(assent.Error) as caught:
                async with s.transaction() as t:
                    await s.move(t)
                    seen = await asyncio.to_thread(s.balances)  # waits for the row locks
                    with contextlib.suppress(assent.RolledBack, s.driver.errors):
                        await s.sql(DEBIT)
        if seen:
            break
    assert (caught.type, caught.value.retryable) == (assent.RolledBack, False)
    assert caught.match("transaction_timeout_ms") and seen == s.balances() == UNCHANGED


@with_drivers()
async def test_the_timeout_frees_the_rows_of_a_waiting_block(s):
    await outlast_the_timeout(s, assent)


@with_drivers("pymysql")
async def test_the_testing_client_has_the_timeout_too(s):
    await outlast_the_timeout(s, assent.testing)


@pytest.mark.parametrize("driver", [psycopg2])
@pytest.mark.parametrize("last, first", [("bank_a", "bank_b"), ("bank_b", "bank_a")])
@both_clients
def test_commit_last(package, a, b, last, first, monkeypatch):
    def note(link, request, *others, send=Psycopg2Link.send):
        if request.startswith(b"COMMIT"):
            order.append(link.resource)
        return send(link, request, *others)

    order = []
    monkeypatch.setattr(Psycopg2Link, "send", note)
    monkeypatch.setattr(Psycopg2Link, "can_be_driven", lambda _: False)
    with package.Client() as client, client.transaction() as t:
        move(t, a, b)
        t.commit_last(last)
    assert (order, balances()) == ([first, last], MOVED)


@with_drivers("psycopg", "psycopg_async", "psycopg2", "asyncpg")
async def test_libtx_hears_only_of_changed_rows(s, monkeypatch):
    monkeypatch.setattr("assent._drivers.libpq.LibpqLink.watch", lambda _: None)
    monkeypatch.setattr(libtx(), "tx_conn_note_write", (notes := []).append)
    for statement, count in (LOCK_OTHER, 0), (DEBIT + " AND false", 0), (DEBIT, 1):
        async with s.transaction() as t:
            await s.enlist(t)
            await (s.conn.execute if s.driver.name == "asyncpg" else s.sql)(statement)
        assert len(notes) == count
