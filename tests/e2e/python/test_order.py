"""A branch that guards the others' rows commits after them, without a call of commit_last()."""

import concurrent.futures
import contextlib

import psycopg
import pymysql
import pytest
from assent._core.real.transaction import LibtxCore
from assent._rules.order import CommitOrder
from banks import BANK_A, BANK_B, MOVED, balances, move, sql
from drivers import done
from scene import CREDIT, DEBIT, LOCK_OTHER, READ, with_drivers

STATEMENTS = {"write": DEBIT, "read": READ, "lock": LOCK_OTHER, "ping": "SELECT 1", "function": "SELECT pay(1)",
              "types": "SELECT oid FROM pg_catalog.pg_type", "set": "SET LOCAL a.b = 1",
              "with": f"/* why */ WITH old AS ({READ}) {DEBIT}", "count": "SELECT count(*) FROM accounts"}


@pytest.fixture
def marks(monkeypatch):
    """The resources that libtx is to commit last."""
    def record(core, resource, commit_last=LibtxCore._commit_last):
        resources.append(resource.decode())
        commit_last(core, resource)

    resources = []
    monkeypatch.setattr(LibtxCore, "_commit_last", record)
    return resources


@pytest.mark.parametrize("steps, last", [
    ("a.write b.write", ""),
    ("a.read b.read a.write b.write", ""),
    ("a.write a.read b.write", ""),
    ("a.write b.set b.ping b.types b.write", ""),
    ("a.lock a.write b.count", ""),
    ("a.lock b.write c.write", ""),
    ("a.lock b.write a.write", "a"),
    ("a.write b.read b.write", "a"),
    ("a.with b.read b.with", "a"),
    ("a.lock a.write b.function", "a"),
    ("b.lock a.lock a.write b.write", "b"),
    ("a.write b.lock b.write", "b"),
    ("a.write b.read b.write a.read", "a"),
    ("a.lock b.lock a.write b.write c.write", "ab")])
def test_the_guards_commit_last(steps, last):
    order = CommitOrder()
    for resource, name in (step.split(".") for step in steps.split()):
        order.used.add(resource)
        order.note_statement(resource, STATEMENTS[name], True, None)
    assert "".join(sorted(order.choose_last())) == last


@pytest.mark.parametrize("statement, last", [("@pay", ["a"]), ("pay", ["a"]), ("RPUSH", [])])
def test_a_named_statement_is_a_second_writer_but_a_redis_command_is_not(statement, last):
    order = CommitOrder()
    order.note_remote("a", LOCK_OTHER)
    order.note_remote("a", DEBIT)
    order.note_remote("b", statement)
    assert order.choose_last() == last


@pytest.mark.parametrize("guard", [LOCK_OTHER, "UPDATE accounts SET balance = balance WHERE id = 2"])
def test_a_lock_guards_a_counter_in_another_database(client, guard):
    def count(_):
        with (contextlib.closing(psycopg.connect(BANK_A)) as a,
              contextlib.closing(psycopg.connect(BANK_B)) as b):
            for _ in range(25):
                with client.transaction() as t:
                    t.enlist("bank_a", a)
                    t.enlist("bank_b", b)
                    sql(a, guard)
                    sql(b, "UPDATE accounts SET balance = %s WHERE id = 1", sql(b, READ) + 1)
                    sql(a, "UPDATE accounts SET balance = balance + 1 WHERE id = 1")

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(count, range(4)))
    assert balances() == [1100, 1100]


@with_drivers("psycopg", "pymysql")
async def test_a_branch_that_only_locks_needs_no_mark(s, marks):
    def count(_):
        with contextlib.closing(connect()) as guard, contextlib.closing(psycopg.connect(BANK_B)) as b:
            for _ in range(25):
                with s.client.transaction() as t:
                    t.enlist(s.resource, guard)
                    t.enlist("bank_b", b)
                    sql(guard, LOCK_OTHER)
                    sql(b, "UPDATE accounts SET balance = %s WHERE id = 1", sql(b, READ) + 1)

    def connect():
        return pymysql.connect(**s.bank) if s.driver.is_mariadb else psycopg.connect(s.bank)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(count, range(4)))
    assert (marks, s.balances()) == ([], [1000, 1100])


@with_drivers()
async def test_each_driver_reports_its_locks(s, marks):
    async with s.transaction() as t:
        await s.move(t)
        await s.sql(LOCK_OTHER.replace("balance", "id"))
    assert (marks, s.balances()) == ([s.resource], MOVED)


def test_a_remote_branch_guards_too(client, b, marks):
    with client.transaction() as t:
        t.enlist("bank_b", b)
        t.execute("bank_a", DEBIT)
        sql(b, READ)
        sql(b, CREDIT)
    assert (marks, balances()) == (["bank_a"], MOVED)


def test_the_programs_mark_wins(client, a, b, marks):
    with client.transaction() as t:
        move(t, a, b)
        sql(a, LOCK_OTHER)
        t.commit_last("bank_b")
    assert marks == ["bank_b"]


@with_drivers("psycopg")
@pytest.mark.parametrize("has_pipeline", [False, True])
async def test_a_job_follows_two_ordered_databases(s, marks, r, has_pipeline):
    async with s.transaction() as t:
        if has_pipeline:
            await done(t.enlist("jobs", r.pipeline()))
        await done(t.execute("jobs", "RPUSH", ["mail", "a"]))
        await s.move(t)
        await s.sql(LOCK_OTHER)
    assert (marks, t.is_completed, r.llen("mail"), s.balances()) == (["bank_a"], True, 1, MOVED)
