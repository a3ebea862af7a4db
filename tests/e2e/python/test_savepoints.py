"""A savepoint of SQL or of a driver cannot undo work outside of its connection."""

import asyncio
import contextlib
import itertools
import json
import sys

import assent
import assent.testing
import django_site
import psycopg
import pytest
from assent._rules.savepoints import Savepoints, Wrote
from assent._rules.sql import Hidden, ends_transaction, find_hidden, find_savepoint_commands, only_reads
from assent.django import atomic
from banks import MOVED, ROOT, UNCHANGED
from blocks import failing
from django.db import connections, transaction
from drivers import done, entered
from redis_jobs import enlisted, mails
from scene import CREDIT, DEBIT, READ, with_drivers
from test_gate import both_clients

site = django_site.site


def refused():
    return pytest.raises(assent.RolledBack, match="savepoint")


async def push(t, mail="a"):
    await done(t.execute("jobs", "RPUSH", ["mail", mail]))


@pytest.mark.parametrize("text, is_postgresql, commands", [
    ('savepoint a; /* */ ROLLBACK WORK TO SAVEPOINT "a";', True, [("SAVEPOINT", "A"), ("ROLLBACK", "A")]),
    ('RELEASE "A"; RELEASE savepoint', True, [("RELEASE", "a"), ("RELEASE", "SAVEPOINT")]),
    ("SAVEPOINT 1a; RELEASE SAVEPOINT `1A`", False, [("SAVEPOINT", "1A"), ("RELEASE", "1A")]),
    ("SELECT '; ROLLBACK TO a'; ROLLBACK; SAVEPOINT", True, []),
])
def test_the_names(text, is_postgresql, commands):
    assert list(find_savepoint_commands(text, is_postgresql)) == commands


@both_clients
@with_drivers()
async def test_sql(s, package, r):
    async def run(*statements):
        async with s.transaction() as t:
            await s.move(t)
            for each in statements:
                await (push(t) if each is push else s.sql(each))

    if package is assent.testing:
        s.client = s.driver.make_client(package)
    with refused():
        await run("SAVEPOINT a", "SAVEPOINT b", push, "RELEASE SAVEPOINT b", "ROLLBACK TO A")
    assert (s.balances(), mails(r)) == (UNCHANGED, [])
    await run("SAVEPOINT a", push, "SAVEPOINT a", DEBIT, "ROLLBACK TO a", push)
    assert s.balances() == MOVED


@both_clients
@with_drivers("psycopg", "psycopg_async", "asyncpg")
async def test_a_drivers_block(s, package, r):
    async def pipe(t):
        await done(t.enlist("jobs", r.pipeline().rpush("mail", "a")))

    if package is assent.testing:
        s.client = s.driver.make_client(package)
    for work in push, pipe, lambda t: t.export("stock"):
        with refused():
            async with s.transaction() as t:
                await s.move(t)
                with contextlib.suppress(LookupError):
                    async with entered(s.conn.transaction()):
                        await done(work(t))
                        raise LookupError
    async with s.transaction() as t:
        await s.move(t)
        async with entered(s.conn.transaction()):
            await pipe(t)
            with contextlib.suppress(LookupError):
                async with entered(s.conn.transaction()):
                    raise LookupError
    assert (s.balances(), mails(r)) == (MOVED, ["a"])


@pytest.mark.parametrize("driver", [psycopg])
def test_force_rollback(client, a, r):
    with refused(), client.transaction() as t:
        t.enlist("bank_a", a)
        with a.transaction(force_rollback=True):
            enlisted(t, r).rpush("mail", "a")


@with_drivers("psycopg")
async def test_a_failed_release_keeps_the_savepoint(s, r):
    async with s.transaction() as t:
        await s.move(t)
        await push(t)
        for each in "SAVEPOINT a", "SELECT 1 / 0", "RELEASE a", "ROLLBACK TO a":
            with contextlib.suppress(psycopg.Error):
                await s.sql(each)
    assert (s.balances(), mails(r)) == (MOVED, ["a"])


@with_drivers("psycopg")
async def test_a_failed_savepoint_does_not_replace_an_older_one(s, r):
    with refused():
        async with s.transaction() as t:
            await s.move(t)
            await s.sql("SAVEPOINT a")
            await push(t)
            with pytest.raises(psycopg.Error):
                await s.sql("SELECT 1 / 0; SAVEPOINT a")
            await s.sql("ROLLBACK TO a")


def test_a_remote_text_may_move_a_savepoint():
    savepoints = Savepoints()
    savepoints.note_local("a", "SAVEPOINT near", is_postgresql=True)
    for text in "SAVEPOINT far", f"{CREDIT}; SAVEPOINT far", "ROLLBACK TO far":
        savepoints.note_remote("b", text, Wrote.UNKNOWN)
    savepoints.note_local("a", "ROLLBACK TO near", is_postgresql=True)
    assert savepoints.has_leftovers()


@pytest.mark.parametrize("text, hidden", [
    ("IF 1 THEN ROLLBACK; END IF", Hidden.END), ("l: LOOP DO 1; COMMIT; END LOOP", Hidden.COMMIT),
    ("BEGIN NOT ATOMIC DO 1; ROLLBACK TO a; END", Hidden.RETURN), ("DO 1; call p()", Hidden.RETURN),
    ("SET STATEMENT sql_mode = '' FOR EXECUTE s", Hidden.RETURN),
    ("BEGIN NOT ATOMIC DO 1; SAVEPOINT a; END", Hidden.SAVEPOINT),
    ("IF 1 THEN DO 'ROLLBACK'; END IF", Hidden.NOTHING), ("SELECT 1 AS `call`; DO 1", Hidden.NOTHING),
])
def test_what_mariadb_may_hide(text, hidden):
    assert find_hidden(text) == hidden
    assert not ends_transaction(text, False) and not list(find_savepoint_commands(text, False))


@pytest.mark.parametrize("name", ["same", "s{}"])
def test_savepoints_that_are_never_released_cost_the_same_each(name):
    def count_lines(n):
        def trace(*_):
            next(lines)
            return trace

        savepoints, lines = Savepoints(), itertools.count()
        sys.settrace(trace)
        try:
            for i in range(n):
                savepoints.note_local("a", f"SAVEPOINT {name.format(i)}", is_postgresql=True)
                savepoints.note_remote("b", READ, Wrote.UNKNOWN)
                savepoints.note_local("b", "ROLLBACK TO unknown", is_postgresql=True)
                savepoints.note_local("a", "RELEASE unknown", is_postgresql=True)
            assert not savepoints.has_leftovers()
        finally:
            sys.settrace(None)
        return next(lines)

    assert count_lines(400) < 4.2 * count_lines(100)


@django_site.once
def test_sql_through_django(site, r):
    with refused(), atomic("default") as t, connections["default"].cursor() as cursor:
        cursor.execute("SAVEPOINT a")
        t.execute("jobs", "RPUSH", ["mail", "a"])
        cursor.execute("ROLLBACK TO a")


def test_the_shared_reads():
    lines = (ROOT / "tests/e2e/drivers/reads.tsv").read_text().splitlines()
    cases = [line.split("\t") for line in lines if not line.startswith("#")]
    assert cases
    for _, verdict, text in cases:
        assert only_reads(json.loads(text)) == (verdict == "reads"), text


@django_site.once
@pytest.mark.parametrize("statements", [[READ], ["SELECT md5('a')"], ["SAVEPOINT a", CREDIT, "ROLLBACK TO a"]])
def test_remote_statements_that_leave_nothing_behind(site, statements):
    with atomic("default") as t:
        django_site.add("default", 1)
        with failing(transaction.atomic()):
            for each in statements:
                t.execute("bank_b", each)
    assert django_site.gains() == [1, 0, 0]


@with_drivers("psycopg_async", "asyncpg")
async def test_tasks_that_share_a_bare_connection_lose_no_update(s):
    """The drivers refuse it themselves, as in their own transactions."""
    async def withdraw():
        async with s.conn.transaction():
            balance = await s.sql(f"{READ} FOR UPDATE")
            await s.sql(f"UPDATE accounts SET balance = {balance - 1} WHERE id = 1")

    with pytest.raises(s.driver.errors):
        async with s.transaction() as t:
            await s.enlist(t)
            for failure in await asyncio.gather(*(withdraw() for _ in range(10)), return_exceptions=True):
                if failure:
                    raise failure
    assert s.balances() == UNCHANGED
