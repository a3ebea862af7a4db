"""t.call() and client.join(). The tests that take `each` hold the stand-in to the real client's behaviour."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import os
import pathlib
import sqlite3

import assent
import assent.testing
import jobs_celery
import psycopg
import pytest
import rq
from aio import ADD, BALANCE, in_loop
from banks import (BANK_A, BANK_B, BANK_M, IS_MYSQL, MOVED, UNCHANGED, admin, assert_usable, balances,
                   count_prepared, sql)
from drivers import DRIVERS, done, entered
from jobs_site import list_keys, send_mail

pytestmark = pytest.mark.parametrize("driver", [psycopg], ids=[""])

FAIL = "DO $$BEGIN RAISE 'no luck' USING ERRCODE = '{}'; END$$"


@pytest.fixture(params=["real", "testing"])
def each(request, client):
    return client if request.param == "real" else assent.testing.Client()


def elsewhere(function, *arguments, **options):
    """Run it without the caller's context, like another process."""
    return contextvars.Context().run(function, *arguments, **options)


def add(t, resource, conn, amount, account=1):
    t.enlist(resource, conn)
    sql(conn, ADD.format(amount, account))


def serve(client, context, handler, **options):
    """Return the vote of a service that survives its handler's exceptions."""
    def run():
        joined = client.join(context, **options)
        with contextlib.suppress(assent.Error, psycopg.Error, LookupError), joined:
            handler(joined)
        return joined.vote

    return elsewhere(run)


def ask(client, t, handler, service="billing", **options):
    with t.call(service) as call:
        call.accept(serve(client, call.context, handler, **options))


def failing(conn, sqlstate):
    def handler(joined):
        add(joined, "bank_b", conn, 10)
        sql(conn, FAIL.format(sqlstate))
    return handler


# The caller decides


def test_commit(each, a, b):
    with each.transaction() as t:
        add(t, "bank_a", a, -10)
        with t.call("billing") as call:
            with each.join(call.context) as joined:
                add(joined, "bank_b", b, 10)
                assert joined.vote == ""
                with pytest.raises(assent.UsageError, match="its caller decides"):
                    joined.commit()
            assert not (joined.is_open or joined.is_committed)
            assert_usable(b)
            call.accept(joined.vote)
    assert balances() == MOVED
    with pytest.raises(assent.UsageError, match="over"):
        call.accept(joined.vote)
    with pytest.raises(assent.UsageError, match="over"):
        t.call("billing")


def test_the_callers_rollback_undoes_the_service(client, a, b):
    with pytest.raises(KeyError), client.transaction() as t:
        add(t, "bank_a", a, -10)
        ask(client, t, lambda joined: add(joined, "bank_b", b, 10))
        assert count_prepared(BANK_B) == 1
        raise KeyError
    assert balances() == UNCHANGED


@pytest.mark.parametrize("name", DRIVERS)
@in_loop
async def test_each_driver_votes(driver, name):
    used = DRIVERS[name]
    resource, bank = ("bank_m", BANK_M) if used.is_mariadb else ("bank_b", BANK_B)
    conn = await used.connect((bank if used.is_mariadb else psycopg.conninfo.conninfo_to_dict(bank))["port"])
    async with entered(used.make_client()) as client, entered(client.transaction()) as t:
        with t.call("billing") as call:
            async with entered(client.join(call.context)) as joined:
                await done(joined.enlist(resource, conn))
                await used.sql(conn, ADD.format(10, 1))
            call.accept(joined.vote)
        assert count_prepared(bank) == 1
        if used.is_mariadb and not IS_MYSQL:
            assert conn.closed if used.is_async else not conn.open
        else:
            assert await used.sql(conn, BALANCE) == 1000
    assert balances(banks=[bank]) == [1010]
    await used.close(conn)


def test_nested_calls(each, a, b):
    def middle(joined):
        add(joined, "bank_a", a, -10)
        ask(each, joined, lambda inner: add(inner, "bank_b", b, 10), "ledger")

    with each.transaction() as t:
        ask(each, t, middle)
    assert balances() == MOVED


def test_calls_from_threads_during_a_statement(client, connect):
    def work(account):
        conn = connections[account]
        ask(client, t, lambda joined: add(joined, "bank_b", conn, 10, account))

    connections = {account: connect(BANK_B) for account in range(1, 5)}
    with concurrent.futures.ThreadPoolExecutor(5) as pool, client.transaction() as t:
        sql(admin(BANK_A), "SELECT pg_advisory_lock(48)")
        try:
            statement = pool.submit(t.execute, "bank_a", "SELECT pg_advisory_xact_lock(48)")
            list(pool.map(work, connections))
        finally:
            sql(admin(BANK_A), "SELECT pg_advisory_unlock(48)")
        statement.result()
    assert [balances(account)[1] for account in connections] == [1010] * 4


@pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
@in_loop
async def test_calls_from_tasks(driver, package):
    async def work(account):
        async with await psycopg.AsyncConnection.connect(BANK_B) as conn:
            with t.call("billing") as call:
                async with client.join(call.context) as joined:
                    await joined.enlist("bank_b", conn)
                    await conn.execute(ADD.format(10, account))
                    await everybody.wait()
                call.accept(joined.vote)

    everybody = asyncio.Barrier(3)
    async with package.AsyncClient() as client, client.transaction() as t:
        await asyncio.gather(*map(work, (1, 2, 3)))
    assert [balances(account)[1] for account in (1, 2, 3)] == [1010] * 3


# Refusals


@pytest.mark.parametrize("sqlstate, retryable", [("40001", True), ("23514", False)])
def test_a_refusal_has_its_cause_and_forbids_the_commit(each, a, b, sqlstate, retryable):
    def middle(joined):
        ask(each, joined, failing(b, sqlstate), "ledger")

    with pytest.raises(assent.RolledBack, match="no luck") as commit, each.transaction() as t:
        add(t, "bank_a", a, -10)
        with pytest.raises(assent.RolledBack, match="billing.*ledger.*no luck") as refusal:
            ask(each, t, middle)
    for error in refusal.value, commit.value:
        assert (error.sqlstate, error.retryable) == (sqlstate, retryable)
    assert balances() == UNCHANGED


def test_a_failed_prepare_refuses(each, b):
    with pytest.raises(assent.RolledBack) as refusal, each.transaction() as t, t.call("billing") as call:
        with pytest.raises(assent.RolledBack, match="once"), each.join(call.context) as joined:
            joined.enlist("bank_b", b)
            sql(b, "INSERT INTO once VALUES (1), (1)")
        call.accept(joined.vote)
    assert (refusal.value.resource, refusal.value.sqlstate) == ("bank_b", "23505")


@pytest.mark.parametrize("handler, why", [
    (lambda joined: {}["bolt\0é"], "KeyError: 'bolt"), (lambda joined: joined.rollback(), "rolled back"),
    (lambda joined: joined.lock("stock"), "lock")], ids=["exception", "rollback", "lock"])
def test_other_refusals(each, driver, handler, why):
    with pytest.raises(assent.RolledBack, match=why) as refusal, each.transaction() as t:
        ask(each, t, handler)
    assert not refusal.value.retryable


@in_loop
async def test_a_cancelled_handler_refuses(driver):
    async def handle():
        async with joined:
            await joined.enlist("bank_b", conn)
            await conn.execute(ADD.format(10, 1))
            asyncio.current_task().cancel()
            await asyncio.Event().wait()

    async with assent.AsyncClient() as client, await psycopg.AsyncConnection.connect(BANK_B) as conn:
        with pytest.raises(assent.RolledBack, match="CancelledError"):
            async with client.transaction() as t:
                joined = client.join((call := t.call("billing")).context)
                await asyncio.wait([asyncio.create_task(handle())])
                call.accept(joined.vote)
    assert balances() == UNCHANGED


@pytest.mark.parametrize("vote", [None, "", "yes", "\0\udc80"], ids=ascii)
def test_a_bad_vote_forbids_the_commit(each, a, vote):
    with pytest.raises(assent.RolledBack, match="billing"), each.transaction() as t:
        add(t, "bank_a", a, -10)
        with t.call("billing") as call, pytest.raises(assent.Error, match="vote"):
            call.accept(vote)
    assert balances() == UNCHANGED


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_call_without_a_vote_forbids_the_commit(each, a, is_lost):
    with pytest.raises(assent.RolledBack, match="billing.*" + "unplugged" * is_lost) as commit:
        with each.transaction() as t:
            add(t, "bank_a", a, -10)
            with contextlib.suppress(ConnectionError), t.call("billing"):
                if is_lost:
                    raise ConnectionError("unplugged")
    assert commit.value.retryable == is_lost and balances() == UNCHANGED


def test_a_failed_join_offers_its_refusal(each, driver):
    with pytest.raises(assent.RolledBack, match="duplicate"), each.transaction() as t:
        call = t.call("billing")
        serve(each, call.context, lambda joined: None)
        with pytest.raises(assent.Refused, match="duplicate") as failure, (second := each.join(call.context)):
            pytest.fail("the block has run")
        assert failure.value.vote == second.vote != ""
        call.accept(failure.value.vote)
    with pytest.raises(assent.Error, match="context"), each.join("nonsense\0"):
        pytest.fail("the block has run")


def test_callers(client, driver):
    own = pathlib.Path(os.environ["ASSENT_IDENTITY"]).stem
    with client.transaction() as t:
        ask(client, t, lambda joined: None, callers=["other", own])
    with pytest.raises(assent.RolledBack, match=own), client.transaction() as t, t.call("billing") as call:
        with pytest.raises(assent.Denied) as failure, client.join(call.context, callers=["other"]):
            pytest.fail("the block has run")
        call.accept(failure.value.vote)
    with pytest.raises(assent.UsageError, match="callers is empty"):
        client.join(call.context, callers=[])


@pytest.mark.parametrize("sqlstate, retryable", [("40001", True), ("23514", False)])
@pytest.mark.parametrize("where", ["service", "connection", "agent"])
def test_a_failed_transaction_opens_no_call(each, b, where, sqlstate, retryable):
    with pytest.raises(assent.RolledBack), each.transaction() as t:
        with pytest.raises((assent.Error, psycopg.Error)) as first:
            if where == "service":
                ask(each, t, failing(b, sqlstate))
            failing(b, sqlstate)(t) if where == "connection" else t.execute("bank_b", FAIL.format(sqlstate))
        with pytest.raises(assent.RolledBack, match="opens no call.*(no luck|no agent)") as refusal:
            t.call("billing")
    assert refusal.value.retryable == getattr(first.value, "retryable", retryable)


@pytest.mark.parametrize("name", DRIVERS)
@in_loop
async def test_calls_go_on_after_a_statement_that_is_undone(client, driver, name):
    used = DRIVERS[name]
    resource, bank = ("bank_m", BANK_M) if used.is_mariadb else ("bank_b", BANK_B)
    conn = await used.connect((bank if used.is_mariadb else psycopg.conninfo.conninfo_to_dict(bank))["port"])
    async with entered(used.make_client()) as own, entered(own.transaction()) as t:
        await done(t.enlist(resource, conn))
        await used.sql(conn, "SAVEPOINT s")
        for why in "nothing", "nothing|aborted":
            with pytest.raises(Exception, match=why):
                await used.sql(conn, "SELECT nothing FROM accounts")
        with pytest.raises(assent.RolledBack, match=f"opens no call: {resource}.*nothing"):
            t.call("billing")
        await used.sql(conn, "ROLLBACK TO SAVEPOINT s")
        if name == "asyncpg":
            with pytest.raises(Exception, match="invalid input"):
                await conn.execute("SELECT $1::int", "no number")
        ask(client, t, lambda joined: None)
    assert t.is_committed
    await used.close(conn)


def test_a_savepoint_cannot_undo_a_call(each, a):
    with pytest.raises(assent.RolledBack, match="savepoint.*call to a service"), each.transaction() as t:
        add(t, "bank_a", a, -10)
        with a.transaction(force_rollback=True):
            ask(each, t, lambda joined: None)
    assert balances() == UNCHANGED


# Retries


@pytest.mark.parametrize("mishap, runs", [
    ("40001", 2), ("23514", 1), (ConnectionError("unplugged"), 2), (TypeError("no JSON"), 1)], ids=str)
def test_retry_repeats_only_temporary_failures(each, a, b, mishap, runs):
    @assent.retry
    def order():
        with each.transaction() as t:
            seen.append(t)
            add(t, "bank_a", a, -10)
            if len(seen) > 1:
                return ask(each, t, lambda joined: add(joined, "bank_b", b, 10))
            if isinstance(mishap, str):
                ask(each, t, failing(b, mishap))
            with t.call("billing"):
                raise mishap

    seen = []
    with contextlib.suppress(assent.RolledBack, TypeError):
        order()
    assert (len(seen), balances()) == (runs, MOVED if runs == 2 else UNCHANGED)


def test_no_retry_after_a_service_may_have_committed_alone(each, b):
    @assent.retry
    def order():
        with each.transaction() as t:
            seen.append(t)
            with contextlib.suppress(assent.Error):
                t.call("unaware").accept(None)
            ask(each, t, failing(b, "40001"))

    seen = []
    with pytest.raises(assent.RolledBack):
        order()
    assert len(seen) == 1


def test_retry_does_not_join_again(each, b):
    @assent.retry
    def handle(context):
        with each.join(context) as joined:
            failing(b, "40001")(joined)

    with each.transaction() as t:
        with pytest.raises(psycopg.errors.SerializationFailure):
            elsewhere(handle, t.call("billing").context)
        t.rollback()


# A handler's own transactions


@pytest.mark.parametrize("is_wanted", [True, False])
def test_a_handlers_transactions_wait_for_the_caller(client, driver, is_wanted):
    def handler(joined):
        for resource, bank, amount in ("bank_a", BANK_A, -10), ("bank_b", BANK_B, 10):
            with psycopg.connect(bank) as conn, client.transaction() as own:
                add(own, resource, conn, amount)
            assert not own.is_committed and count_prepared(bank) == 1

    with client.transaction() as t:
        ask(client, t, handler)
        if not is_wanted:
            t.rollback()
    assert balances() == (MOVED if is_wanted else UNCHANGED)


@in_loop
async def test_a_synchronous_handler_in_an_asynchronous_join(client, b):
    def handler():
        with client.transaction() as own:
            add(own, "bank_b", b, 10)

    async with assent.AsyncClient() as aclient, aclient.transaction() as t:
        with t.call("billing") as call:
            async with aclient.join(call.context) as joined:
                await asyncio.to_thread(handler)
            call.accept(joined.vote)
        assert sql(admin(BANK_B), BALANCE) == 1000
    assert balances() == [1000, 1010]


def test_a_handlers_failed_transaction_refuses_even_if_caught(each, b):
    def handler(joined):
        with contextlib.suppress(psycopg.Error), each.transaction() as own:
            failing(b, "40001")(own)

    with pytest.raises(assent.RolledBack, match="no luck") as refusal, each.transaction() as t:
        ask(each, t, handler)
    assert refusal.value.retryable and balances() == UNCHANGED


def test_a_second_block_cannot_miss_the_first_ones_writes(client, b):
    def handler(joined):
        for account in 1, 2:
            with client.transaction() as own:
                add(own, "bank_b", b, 10, account)

    with pytest.raises(assent.RolledBack, match="in one block"), client.transaction() as t:
        ask(client, t, handler)
    assert balances() == UNCHANGED


def test_a_lock_cannot_end_before_the_callers_commit(each, driver):
    with pytest.raises(assent.RolledBack, match="release the lock"), each.transaction() as t:
        ask(each, t, lambda joined: each.lock("stock", wait_ms=0).__enter__())


def test_work_left_running_cannot_commit_alone(each, driver):
    left = []
    with each.transaction() as t:
        ask(each, t, lambda joined: left.append(contextvars.copy_context()))
    with pytest.raises(assent.UsageError, match="would commit alone"):
        left[0].run(lambda: each.transaction().__enter__())


# Redis


@pytest.mark.parametrize("is_wanted", [True, False])
def test_jobs_wait_for_the_caller(each, r, driver, is_wanted):
    def handler(joined):
        joined.enlist("jobs", pipe := r.pipeline())
        rq.Queue(connection=r).enqueue(send_mail, "rq", pipeline=pipe)
        joined.enlist("jobs", jobs_celery.app)
        jobs_celery.send_mail.delay("celery")

    def count_jobs():
        return r.llen("rq:queue:default"), r.llen("celery")

    with each.transaction() as t:
        ask(each, t, handler)
        assert count_jobs() == (0, 0)
        if not is_wanted:
            t.rollback()
    assert count_jobs() == (is_wanted, is_wanted)


def test_a_task_after_the_handlers_block_is_refused(each, r, driver):
    def handler(joined):
        with each.transaction() as own:
            own.enlist("jobs", jobs_celery.app)
        jobs_celery.send_mail.delay("too early")

    with pytest.raises(assent.RolledBack, match="caller has not committed"), each.transaction() as t:
        ask(each, t, handler)
    assert b"celery" not in list_keys(r)


# The testing client alone


@pytest.mark.parametrize("join", [True, False])
def test_the_stand_in_undoes_a_service_or_reports_that_it_cannot(driver, join):
    fake = assent.testing.Client(join=join)
    with contextlib.closing(sqlite3.connect(":memory:")) as conn:
        conn.executescript("CREATE TABLE accounts (id, balance); INSERT INTO accounts VALUES (1, 1000)")
        with pytest.raises(KeyError if join else assent.Heuristic), fake.transaction() as t:
            ask(fake, t, lambda joined: (joined.enlist("bank_b", conn), conn.execute(ADD.format(10, 1))))
            raise KeyError
        assert conn.execute(BALANCE).fetchone() == (1000 if join else 1010,)
