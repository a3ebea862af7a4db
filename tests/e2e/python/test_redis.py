"""Commands and pipelines for Redis."""

import asyncio
import contextlib
import gc
import itertools
import threading

import assent
import assent.sqlalchemy
import assent.testing
import django_site
import psycopg
import pytest
import redis.asyncio
from assent._native.libtx import libtx
from assent.django import atomic
from banks import BANK_A, balances, before_next, python, sql, wait_until
from blocks import failing
from django.db import transaction
from django.test import TestCase, override_settings
from django_site import add, gains, once
from drivers import done, entered
from jobs_site import URL, connect_redis, list_keys
from redis_jobs import enlisted, mails
from sqlalchemy.orm import Session

site = django_site.site
VALUES = ["é", bytes(range(256)), b"", "", "\\x00", memoryview(b"\0"), -7, 2**70, 0.1, 1e300, float("inf")]


@pytest.fixture
def conn():
    with psycopg.connect(BANK_A) as conn:
        yield conn


@pytest.fixture(params=["real", "testing"])
def each(request, client):
    return client if request.param == "real" else assent.testing.Client()


@pytest.fixture(params=["assent.Client", "assent.testing.Client"])
def any_client(request):
    with override_settings(ASSENT={"CLIENT": request.param}):
        yield


def debit(t, conn):
    t.enlist("bank_a", conn)
    sql(conn, "UPDATE accounts SET balance = balance - 10 WHERE id = 1")


@pytest.mark.parametrize("make", [assent.Client, assent.AsyncClient])
def test_values_arrive_as_redis_py_encodes_them(r, make):
    async def main():
        async with entered(make()) as client, entered(client.transaction()) as t:
            assert await done(t.execute("jobs", "RPUSH", ["executed", *VALUES])) == []
            await done(t.enlist("jobs", pipe := r.pipeline()))
            pipe.rpush("piped", *VALUES)
            await done(t.execute("jobs", "RPUSH", ["executed later", *VALUES]))
            assert list_keys(r) == []

    asyncio.run(main())
    r.rpush("direct", *VALUES)
    for key in "executed", "piped", "executed later":
        assert r.lrange(key, 0, -1) == r.lrange("direct", 0, -1)


def test_commands_keep_their_order(client, r, conn):
    first = r.pipeline().rpush("mail", 2)
    with client.transaction() as t:
        t.execute("jobs", "RPUSH", ["mail", 1])
        t.enlist("jobs", first)
        with r.pipeline(transaction=False) as second:  # Its end calls reset().
            t.enlist("jobs", second)
            second.rpush("mail", 3).rpush("mail", 4)
        t.execute("jobs", "RPUSH", ["mail", 5])
        first.rpush("mail", 6)
        debit(t, conn)
        del second
        gc.collect()
    assert (mails(r), balances()[0]) == (list("123456"), 990)


def test_a_pipeline_keeps_its_encoding(each, r):
    with each.transaction() as t:
        pipe = enlisted(t, connect_redis(encoding="latin-1")).set("key", "é")
        with pytest.raises(redis.DataError):
            pipe.set("key", None)
    with pytest.raises(assent.UsageError, match="no null"), each.transaction() as t:
        enlisted(t, r)
        t.execute("jobs", "SET", ["key", None])
    assert r.get("key") == b"\xe9"


@pytest.mark.parametrize("make", [assent.AsyncClient, assent.testing.AsyncClient], ids=["real", "testing"])
def test_an_asynchronous_pipeline(client, r, make):
    async def main():
        own = redis.asyncio.from_url(URL)
        async with make() as async_client:
            for label in "kept", "dropped":
                with contextlib.suppress(LookupError):
                    async with async_client.transaction() as t, own.pipeline() as pipe:
                        await t.enlist("jobs", pipe)
                        await pipe.rpush("mail", label)
                        with pytest.raises(assent.UsageError, match="execute"):
                            await pipe.execute()
                        if label == "dropped":
                            raise LookupError
        with pytest.raises(TypeError, match="AsyncClient"), client.transaction() as t:
            t.enlist("jobs", own.pipeline())
        await own.connection_pool.disconnect()

    asyncio.run(main())
    assert mails(r) == ["kept"]


def test_nothing_gets_past_the_transaction(each, r, conn):
    with failing(each.transaction()) as t:
        debit(t, conn)
        pipe = r.pipeline()
        saved = pipe.execute
        t.enlist("jobs", pipe)
        pipe.rpush("mail", 1).multi()
        for call in pipe.execute, pipe.pipeline().execute, lambda: pipe.watch("mail"):
            with pytest.raises(assent.UsageError, match="jobs: .*enlisted"):
                call()
        assert saved() == []
    for call in pipe.execute, lambda: pipe.rpush("mail", 2):
        with pytest.raises(assent.UsageError):
            call()
    assert (list_keys(r), balances()[0]) == ([], 1000)


def test_a_fit_pipeline_makes_up_for_unfit_ones(each, r):
    with each.transaction() as t, r.pipeline() as watching:
        pipe = enlisted(t, r).rpush("mail", 1)
        t.enlist("jobs", pipe)
        watching.watch("mail")
        for given, why in (watching, "WATCH"), (connect_redis(db=1).pipeline(), "database 1"):
            with pytest.raises(assent.UsageError, match=why):
                t.enlist("jobs", given)
        with pytest.raises(TypeError, match=r"pipeline\(\)"):
            t.enlist("jobs", r)
        with pytest.raises(assent.UsageError, match="already"), assent.outside(), each.transaction() as other:
            other.enlist("jobs", pipe)
        t.enlist("jobs", pipe)
    assert mails(r) == ["1"]


@pytest.mark.parametrize("queue, why", [
    (lambda pipe: pipe.get("text"), "GET"), (lambda pipe: pipe.lpush("text", 1), "LPUSH"),
    (lambda pipe: pipe.discard(), "DISCARD"), (lambda pipe: pipe.rpush("mail", *range(70_000)), "values")])
def test_a_command_that_cannot_run_rolls_everything_back(client, r, conn, queue, why):
    r.set("text", "")
    with pytest.raises(assent.RolledBack, match=why) as caught, client.transaction() as t:
        debit(t, conn)
        queue(pipe := enlisted(t, r).rpush("mail", 1))
        pipe.rpush("mail", 2)
    assert (mails(r), balances()[0], caught.value.retryable, conn.closed) == ([], 1000, False, False)


@pytest.mark.parametrize("resource", ["unknown", "no name", "bank_a", "bank_b", "jobs"])
def test_commands_that_no_branch_takes_roll_everything_back(client, r, conn, resource):
    with pytest.raises(assent.RolledBack), client.transaction() as t:
        debit(t, conn)
        t.execute_all({"jobs": ("RPUSH", ["mail", 1])}, last=True)
        t.enlist(resource, r.pipeline().rpush("mail", 2))
    assert (mails(r), balances()[0]) == ([], 1000)


def test_a_command_that_races_with_the_commit_is_refused(client, r):
    def commit_meanwhile():
        (thread := threading.Thread(target=t.commit)).start()
        thread.join()
        return lambda: True

    with client.transaction() as t:
        pipe = enlisted(t, r).rpush("mail", 1)
        t._core.gate.savepoints.watch_framework = commit_meanwhile
        with pytest.raises(assent.UsageError, match="not queued"):
            pipe.rpush("mail", 2)
    assert mails(r) == ["1"]


def test_another_database_than_the_resources_rolls_back(client, r, conn):
    with pytest.raises(assent.RolledBack, match='database "1".*db=0'), client.transaction() as t:
        debit(t, conn)
        enlisted(t, connect_redis(db=1)).rpush("mail", 1)
    assert (mails(r), balances()[0]) == ([], 1000)


def test_another_server_than_the_resources_rolls_back(client, r, conn, stranger):
    with client.transaction() as t:
        enlisted(t, r).rpush("mail", "kept")
        t.enlist("unused", stranger.pipeline())
    for clients in [stranger], [r, stranger], [stranger, r]:
        with pytest.raises(assent.RolledBack, match="another server"), client.transaction() as t:
            debit(t, conn)
            for each in clients:
                enlisted(t, each).rpush("mail", "lost")
    with pytest.raises(assent.UsageError, match="another server"), assent.Client().transaction() as t:
        for each in stranger, r:
            enlisted(t, each).rpush("mail", "lost")
    assert (mails(r), balances()[0]) == (["kept"], 1000)


def test_an_asynchronous_pipeline_for_another_server_rolls_back(r, stranger):
    async def main():
        async with assent.AsyncClient() as client, redis.asyncio.from_url(stranger.url) as own:
            async with client.transaction() as t:
                await t.enlist("jobs", own.pipeline().rpush("mail", "lost"))

    with pytest.raises(assent.RolledBack, match="another server"):
        asyncio.run(main())
    assert mails(r) == []


@pytest.mark.parametrize("may_ask", [True, False])
def test_a_server_is_identified_only_once(r, monkeypatch, may_ask):
    def note(connection, commands, pack=redis.Connection.pack_commands):
        asked.extend(words for words in commands if words[0] == "INFO")
        return pack(connection, commands)

    asked = []
    monkeypatch.setattr(redis.Connection, "pack_commands", note)
    r.execute_command("ACL SETUSER shop reset on nopass +@all", *["-info"] * (not may_ask))
    try:
        with assent.Client() as client:
            for number in range(3):  # django-rq makes a new client for each queue.
                with client.transaction() as t, connect_redis(username="shop", password="any") as own:
                    enlisted(t, own).rpush("mail", number)
                    enlisted(t, own)
    finally:
        r.acl_deluser("shop")
    assert (mails(r), len(asked)) == (list("012"), 1)


def test_a_busy_server_is_asked_again(r, stranger):
    def is_busy():
        try:
            return not stranger.ping()
        except redis.ResponseError:
            return True

    stranger.config_set("lua-time-limit", 1)
    with assent.Client() as client, redis.from_url(stranger.url, single_connection_client=True) as looping:
        looping.connection.send_command("EVAL", "while true do end", 0)
        wait_until(is_busy)
        with pytest.raises(redis.ResponseError, match="BUSY"), client.transaction() as t:
            enlisted(t, stranger)
        stranger.script_kill()
        wait_until(lambda: not is_busy())
        with pytest.raises(assent.RolledBack, match="another server"), client.transaction() as t:
            enlisted(t, stranger).rpush("mail", "lost")
    assert mails(r) == []


def test_only_a_real_client_needs_to_reach_the_server(client, tmp_path):
    absent = redis.Redis(unix_socket_path=str(tmp_path / "absent"), retry=None)
    with assent.testing.Client().transaction() as t:
        enlisted(t, absent)
    with pytest.raises(assent.RolledBack, match="enlist"), client.transaction() as t:
        with pytest.raises(redis.ConnectionError):
            enlisted(t, absent)


@pytest.mark.parametrize("count, size_bytes, trips", [(2000, 1, 1), (9, 100_000, 5), (2, 300_000, 2)])
def test_commands_share_round_trips(client, r, conn, monkeypatch, count, size_bytes, trips):
    calls, execute = [], libtx().txn_exec_all_typed
    monkeypatch.setattr(libtx(), "txn_exec_all_typed", lambda *each: calls.append(each) or execute(*each))
    expected = [str(number).rjust(size_bytes) for number in range(count)]
    with client.transaction() as t:
        debit(t, conn)
        pipe = enlisted(t, r)
        for mail in expected:
            pipe.rpush("mail", mail)
    assert (mails(r) == expected, len(calls), balances()[0]) == (True, trips - 1, 990)  # The commit sends one.


@pytest.mark.parametrize("values, why", [
    ([2, "DEL"], "value 1"), ([0, "DEL"], "value 1"), (["2x", "DEL", "key"], "value 1"), ([1, None], "value 1"),
    ([2, "DEL", "key", None], "value 4"), ([1, "SELECT"], "db=0"), ([1, "PIPELINE"], "not possible"),
    ([2, "DEL", b"assent:key"], "belong to Assent"), ([2, "DEL", "key"] * 10_001, "10000 commands")],
    ids=itertools.count())
def test_the_agent_checks_a_batch(client, values, why):
    with pytest.raises(assent.Refused, match=why), client.transaction() as t:
        t.execute("jobs", "PIPELINE", values)


def test_ctrl_c_among_the_commands_rolls_back(client, r, conn, monkeypatch):
    def interrupt():
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), client.transaction() as t:
        debit(t, conn)
        enlisted(t, r).rpush("mail", 1)
        before_next(monkeypatch, "txn_exec_at_commit", interrupt)
    assert (mails(r), balances()[0], conn.closed) == ([], 1000, False)


def test_a_retry_queues_once(each, r, conn):
    @assent.retry
    def order():
        with each.transaction() as t:
            debit(t, conn)
            t.enlist("jobs", pipe)
            pipe.rpush("mail", run := next(runs))
            if run == 1:
                sql(conn, "DO $$ BEGIN RAISE serialization_failure; END $$")

    pipe, runs = r.pipeline(), iter([1, 2])
    order()
    assert (mails(r), balances()[0]) == (["2"], 990)


def test_a_consumer_group_reads_what_has_committed(client, r, conn):
    r.xgroup_create("orders", "shipping", mkstream=True)
    with failing(client.transaction()) as t:
        enlisted(t, r).xadd("orders", {"id": 1})
    with client.transaction() as t:
        debit(t, conn)
        enlisted(t, r).xadd("orders", {"id": 2}, maxlen=1000)
        assert not r.xreadgroup("shipping", "one", {"orders": ">"})
    [(_, [(entry, fields)])] = r.xreadgroup("shipping", "one", {"orders": ">"})
    assert (fields, r.xack("orders", "shipping", entry), balances()[0]) == ({b"id": b"2"}, 1, 990)


@once
@pytest.mark.parametrize("is_used", [False, True])
@pytest.mark.parametrize("inner", [atomic, transaction.atomic], ids=["assent", "django"])
def test_djangos_savepoints_drop_their_commands(site, any_client, r, inner, is_used):
    with atomic("default", "bank_b") as t:
        if is_used:
            add("default", 1)
        with failing(inner("default")):
            pipe = enlisted(t, r).rpush("mail", "dropped")
            with inner("bank_b"):
                t.execute("jobs", "RPUSH", ["mail", "dropped with the block around it"])
        pipe.rpush("mail", "a")
        with inner("default"):
            pipe.rpush("mail", "b")
            with inner("bank_b"):
                pipe.rpush("mail", "dropped by set_rollback()")
                transaction.set_rollback(True, "bank_b")
            pipe.rpush("mail", "c")
    assert (mails(r), gains()[0]) == (list("abc"), is_used)


@once
def test_set_rollback_drops_all_commands(site, any_client, r):
    with atomic("default") as t:
        enlisted(t, r).rpush("mail", 1)
        transaction.set_rollback(True)
    assert mails(r) == []


@once
@override_settings(ASSENT={"CLIENT": "assent.testing.Client"})
def test_in_djangos_test_case(site, r):
    class Case(TestCase):
        def runTest(self):
            with self.captureOnCommitCallbacks() as hooks, atomic("default") as t:
                add("default", 1)
                pipe = enlisted(t, r).rpush("mail", "kept")
                with failing(atomic("default")):
                    pipe.rpush("mail", "dropped")
            assert hooks == []

    Case.setUpClass()
    try:
        Case().debug()
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()
    assert (mails(r), gains()[0]) == (["kept"], 0)


def test_sqlalchemys_savepoints_drop_their_commands(each, r, orm):
    with (Session(orm.engine_a) as session,
          assent.sqlalchemy.atomic(each, session, {"bank_a": orm.engine_a}) as t):
        pipe = enlisted(t, r).rpush("mail", "a")
        with failing(session.begin_nested()), session.begin_nested():
            pipe.rpush("mail", "dropped")
        with pytest.raises(Exception, match="duplicate"), session.begin_nested():
            pipe.rpush("mail", "dropped by a failed flush")
            session.add(orm.AccountA(id=2, balance=0))
        with pytest.raises(Exception, match="duplicate"), session.begin_nested():
            pipe.rpush("mail", "dropped by a flush inside the block")
            session.add(orm.AccountA(id=2, balance=0))
            session.flush()
        with contextlib.closing(session.begin_nested()):
            pipe.rpush("mail", "dropped by close()")
        with session.begin_nested():
            session.get(orm.AccountA, 1).balance -= 10
            pipe.rpush("mail", "b")
        session.begin_nested()  # The commit releases it.
        pipe.rpush("mail", "c")
    assert (mails(r), balances()[0]) == (list("abc"), 990)


def test_the_testing_client_records_committed_commands(r):
    client = assent.testing.Client()
    client.fail_next_commit(assent.RolledBack)
    for label in "dropped", "kept":
        with contextlib.suppress(assent.RolledBack), client.transaction() as t:
            t.execute("jobs", "LPUSH", ["other", 4711])
            enlisted(t, r).rpush("mail", label)
    assert client.redis_commands == [("jobs", "LPUSH", [b"other", b"4711"]),
                                     ("jobs", "RPUSH", [b"mail", b"kept"])]
    assert (list_keys(r), mails(r)) == ([b"mail"], ["kept"])


def test_the_package_imports_neither_redis_nor_celery():
    python("-c", "import sys, assent.testing; assert not {'redis', 'celery', 'kombu'} & set(sys.modules)")
