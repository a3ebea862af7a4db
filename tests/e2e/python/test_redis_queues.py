"""Jobs of RQ and Celery that are queued in Django's atomic(), and run by unchanged workers."""

import asyncio
import concurrent.futures
import contextlib
import datetime
import json
import pathlib
import signal
import threading

import assent
import assent.testing
import celery.app.trace
import django_site
import jobs_celery
import kombu
import psycopg
import pytest
import rq
from assent.django import atomic
from banks import BANK_A, balances, python, wait_until
from django.db import transaction
from django.test import override_settings
from django_site import Account, add, once
from jobs_celery import app
from jobs_site import URL, list_keys, send_mail
from pages import BLOCKS, JOB_BLOCKS
from test_redis import enlisted, failing
from web import running

site = django_site.site
HERE = pathlib.Path(__file__).parent
KILLED = """
import django_site, jobs_celery, jobs_site, rq
from assent.django import atomic

with atomic("default") as t:
    django_site.add("default", 1, account=2)
    queue = rq.Queue(connection=jobs_site.connect_redis())
    t.enlist("jobs", pipe := queue.connection.pipeline())
    queue.enqueue(jobs_site.send_mail, "rq after the kill", 2, pipeline=pipe)
    t.enlist("jobs", jobs_celery.app)
    jobs_celery.send_mail.delay("celery after the kill", 2)
"""


def run_rq_worker(*flags):
    """It ends when the queue is empty."""
    with running("rq.cli", "worker", "--burst", f"--url={URL}", *flags, directory=HERE) as worker:
        assert worker.wait() == 0


def sent(r):
    return sorted(each.decode() for each in r.lrange("sent", 0, -1))


def schedule(queue, pipe, when, *arguments):
    job = queue.create_job(send_mail, arguments, status="scheduled")
    rq.Queue(queue.name, connection=pipe).schedule_job(job, when, pipeline=pipe)


@once
def test_rq(site, r):
    queue, now = rq.Queue(connection=r), datetime.datetime.now(datetime.UTC)
    with failing(atomic("default")) as t:
        add("default", 10)
        queue.enqueue(send_mail, "rolled back", pipeline=(pipe := enlisted(t, r)))
        schedule(queue, pipe, now, "rolled back")
    assert list_keys(r) == []
    with atomic("default") as t:
        first = queue.enqueue(send_mail, "first", pipeline=(pipe := enlisted(t, r)))
        with failing(atomic("default")):
            queue.enqueue(send_mail, "savepoint", pipeline=pipe)
            queue.enqueue_in(datetime.timedelta(0), send_mail, "savepoint", pipeline=pipe)
        queue.enqueue(send_mail, "options", pipeline=pipe, ttl=3600, at_front=True, retry=rq.Retry(2))
        queue.enqueue_many([queue.prepare_data(send_mail, ["many"])] * 2, pipeline=pipe)
        queue.enqueue_in(datetime.timedelta(0), send_mail, "enqueue_in", pipeline=pipe)
        schedule(queue, pipe, now, "scheduled")
        with pytest.raises(assent.UsageError, match="depends_on"):
            queue.enqueue(send_mail, "dependent", depends_on=first, pipeline=pipe)
        add("default", 1)
        assert list_keys(r) in ([], [b"rq:scheduled:default"])  # An older enqueue_in() bypasses the pipeline.
    run_rq_worker("--with-scheduler")
    assert sent(r) == [f"{label} 1001" for label in "enqueue_in first many many options scheduled".split()]
    assert first.get_status() == "finished"


if hasattr(rq, "RateLimit"):
    @pytest.mark.parametrize("package", [assent, assent.testing], ids=["real", "testing"])
    def test_rq_options_that_bypass_the_pipeline(package, r):
        queue, unique = rq.Queue(connection=r), {"job_id": "one", "unique": True}
        with package.Client() as client, client.transaction() as t:
            pipe = enlisted(t, r)
            with pytest.raises(assent.UsageError, match="jobs: .*unique="):
                queue.enqueue(send_mail, "now", pipeline=pipe, **unique)
            with pytest.raises(assent.UsageError, match="unique="):
                queue.enqueue_in(datetime.timedelta(1), send_mail, "later", pipeline=pipe, **unique)
            with pytest.raises(assent.UsageError, match="rate_limit="):
                queue.enqueue(send_mail, "limited", pipeline=pipe, rate_limit=rq.RateLimit("mail", 1))
        assert list_keys(r) == []
        queue.enqueue(send_mail, "outside", pipeline=r.pipeline(), **unique)
        assert queue.job_ids == ["one"]

    def test_rq_is_imported_after_enlisting(r):
        assert "UsageError: jobs: the job is not queued" in python("-c", f"""if True:
            import assent, redis
            with assent.Client() as client, client.transaction() as t:
                t.enlist("jobs", pipe := (r := redis.from_url({URL!r})).pipeline())
                import rq
                rq.Queue(connection=r).enqueue(print, pipeline=pipe, job_id="one", unique=True)""", status=1)
        assert list_keys(r) == []


@once
@override_settings(RQ_QUEUES={"default": {"URL": URL}})
def test_django_rq(site, r):
    import django_rq

    if hasattr(django_rq.queues, "VALID_COMMIT_MODES"):  # version 4
        at_once, later = {"commit_mode": "auto"}, {"commit_mode": "request_finished"}
    else:
        at_once, later = {}, {"autocommit": False}
    for label in "rolled back", "kept":
        with contextlib.suppress(LookupError), atomic("default") as t:
            add("default", 1)
            queue = django_rq.get_queue(**at_once)
            queue.enqueue(send_mail, label, pipeline=enlisted(t, queue.connection))
            if label != "kept":
                raise LookupError
    with atomic("default") as t:
        django_rq.get_queue(**later).enqueue(send_mail, "put off", pipeline=enlisted(t, r))
    with pytest.raises(assent.UsageError, match="autocommit=True"):
        django_rq.thread_queue.commit()
    run_rq_worker()
    assert sent(r) == ["kept 1001"]


@once
def test_celery_and_a_killed_application(site, r):
    task = jobs_celery.send_mail
    python("-c", KILLED, cwd=HERE, status=-signal.SIGKILL, ASSENT_CRASH="client.decided=kill")
    wait_until(lambda: r.llen("celery"))
    with failing(atomic("default")) as t:
        t.enlist("jobs", app)
        add("default", 10)
        task.delay("rolled back")
    with atomic("default") as t:
        t.enlist("jobs", app)
        result = task.delay("delay")
        with failing(atomic("default")):
            task.delay("savepoint")
        task.apply_async(["countdown"], countdown=0.01)
        task.apply_async(["priority"], priority=9)
        app.send_task("send_mail", ["by name"])
        (task.si("chain") | task.si("chain")).delay()
        celery.chord([task.si("chord"), task.si("chord")], task.si("chord"), app=app).delay()
        add("default", 1)
        assert sum(map(r.llen, ["celery", "celery\x06\x169"])) == 1  # the second is for priority 9
    labels = ["by name", *"chain chain chord chord chord countdown delay priority".split()]
    expected = sorted(f"{label} 1001" for label in [*labels, "celery after the kill", "rq after the kill"])
    with running("celery", "--app=jobs_celery", "worker", "--pool=solo", "--without-mingle", "--without-gossip",
                 "--without-heartbeat", directory=HERE):
        run_rq_worker()
        wait_until(lambda: len(sent(r)) >= len(expected))
        assert result.get(timeout=120) is None
    assert sent(r) == expected


def test_celerys_routing_and_other_senders(client, r):
    queues = [kombu.Queue(name, kombu.Exchange("orders", "topic"), "order.#") for name in ("one", "two")]
    settings = {"broker_transport_options": {"global_keyprefix": "shop:"}, "task_queues": queues}
    with celery.Celery(broker=URL, changes=settings, set_as_current=False) as own:
        def send():
            own.send_task("send_mail", exchange="orders", exchange_type="topic", routing_key="order.paid",
                          queue="one", declare=queues)

        def count():
            return [r.llen("shop:one"), r.llen("shop:two")]

        with failing(client.transaction()) as t:  # kombu will not write the bindings again.
            t.enlist("jobs", own)
            send()
        with client.transaction() as t:
            t.enlist("jobs", own)
            send()
            assert count() == [0, 0]
            (thread := threading.Thread(target=send)).start()
            thread.join()
            jobs_celery.send_mail.delay("of another application")
            assert (count(), r.llen("celery")) == ([1, 1], 1)
        assert count() == [2, 2]
        send()
        assert count() == [3, 3]


@once
def test_celery_after_the_transactions_end(site, client, r):
    with client.transaction() as t:
        t.enlist("jobs", app)
        t.rollback()  # as SQLAlchemy does after a failed flush
        with pytest.raises(assent.UsageError, match="not sent"):
            jobs_celery.send_mail.delay("refused")
    jobs_celery.send_mail.delay("after the block")
    with atomic("default") as t:
        t.enlist("jobs", app)
        transaction.on_commit(lambda: jobs_celery.send_mail.delay("from a hook"))
    assert r.llen("celery") == 2


def test_celery_in_two_transactions_at_once(client, r):
    def order(count):
        with client.transaction() as t:
            t.enlist("jobs", app)
            barrier.wait()
            for _ in range(count):
                app.send_task("send_mail", ignore_result=True)
            barrier.wait()
            if count == 1:
                t.rollback()

    barrier = threading.Barrier(2, timeout=120)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(order, [1, 2]))
    assert r.llen("celery") == 2


def test_celery_enlisted_by_a_thread_of_a_pool(client, r):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with failing(client.transaction()) as t:
            pool.submit(t.enlist, "jobs", app).result()
            pool.submit(app.send_task, "dropped", ignore_result=True).result()
        assert r.llen("celery") == 0
        pool.submit(app.send_task, "after the block", ignore_result=True).result()
    assert r.llen("celery") == 1


def test_celery_enlisted_by_another_asyncio_task(r):
    async def main():
        async with assent.AsyncClient() as client, client.transaction() as t:
            await asyncio.gather(t.enlist("jobs", app))
            app.send_task("send_mail", ignore_result=True)
            await asyncio.to_thread(app.send_task, "send_mail", ignore_result=True)
            assert r.llen("celery") == 0

    asyncio.run(main())
    assert r.llen("celery") == 2


def test_celery_in_an_asyncio_task_that_outlives_a_rollback(r):
    async def send():
        await is_over.wait()
        app.send_task("send_mail", ignore_result=True)

    async def main():
        async with assent.AsyncClient() as client:
            with pytest.raises(LookupError):
                async with client.transaction() as t:
                    await t.enlist("jobs", app)
                    left_over = asyncio.create_task(send())  # as when its sibling in gather() fails
                    raise LookupError
        is_over.set()
        with pytest.raises(assent.UsageError, match="not sent"):
            await left_over
        await asyncio.create_task(send())

    is_over = asyncio.Event()
    asyncio.run(main())
    assert r.llen("celery") == 1


def test_celerys_retry_survives_the_rollback_that_it_causes(client, r):
    with celery.Celery(broker=URL, set_as_current=False) as own:
        @own.task(bind=True, shared=False)
        def bill(self):
            with client.transaction() as t:
                t.enlist("jobs", own)
                own.send_task("dropped")
                raise self.retry()

        trace = celery.app.trace.build_tracer(bill.name, bill, app=own)  # A worker runs tasks with this.
        assert trace("4711", (), {}, {"id": "4711", "delivery_info": {}}).info.state == "RETRY"
    assert [json.loads(each)["headers"]["id"] for each in r.lrange("celery", 0, -1)] == ["4711"]


def test_another_broker_serves_only_in_tests(client):
    with celery.Celery(broker="memory://", set_as_current=False) as own, own.connection() as broker:
        with pytest.raises(assent.UsageError, match="broker is memory"), client.transaction() as t:
            t.enlist("jobs", own)
            own.send_task("refused")
        for name in "dropped", "kept":
            with assent.testing.Client().transaction() as t:
                t.enlist("jobs", own)
                own.send_task(name)
                if name == "dropped":
                    t.rollback()
        with broker.SimpleQueue("celery", no_ack=True) as queue:
            assert (queue.get_nowait().headers["task"], queue.qsize()) == ("kept", 0)


@once
@pytest.mark.parametrize("block", JOB_BLOCKS)
def test_each_block_of_the_manual_writes_a_row_and_a_job(site, client, r, block):
    task = jobs_celery.send_mail if '"jobs", app' in BLOCKS[block] else send_mail
    with psycopg.connect(BANK_A) as conn:
        exec(BLOCKS[block], dict(assent=assent, client=client, conn_a=conn, r=r, app=app, send_mail=task, rq=rq,
                                 atomic=atomic, account=Account(1, 990), queue=rq.Queue(connection=r),
                                 when=datetime.datetime.now(datetime.UTC)))
    assert balances()[0] == 990 and [key for key in list_keys(r) if not key.startswith(b"_kombu")]


@pytest.mark.newest_only
@once
def test_celery_does_not_escape_in_a_batch(site, r):
    with app.producer_or_acquire() as producer, producer.batch(), failing(atomic("default")) as t:
        t.enlist("jobs", app)
        jobs_celery.send_mail.apply_async(["rolled back"], producer=producer)
    assert r.llen("celery") == 0
