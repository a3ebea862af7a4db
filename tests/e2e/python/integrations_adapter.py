"""integrations_adapter.py LIBRARY: runs the four checks of ../rules/README.md through a framework or queue."""

import asyncio
import concurrent.futures
import contextlib
import json
import sys
import threading

from drivers import DRIVERS, done, entered
from rules_adapter import TRANSACTION, Plain, Program, finish, serve


class Framework:
    is_async = False

    async def open(self, client):
        pass

    async def close(self):
        pass

    def serving(self):
        """Surround a thread's work, as the framework does with a request."""
        return contextlib.nullcontext()


class Django(Framework):
    def __init__(self, kind, ports):
        import django.conf
        backend = "postgresql" if kind == "postgresql" else "mysql"
        django.conf.settings.configure(DATABASES={"default": {}} | {
            resource: {"ENGINE": f"django.db.backends.{backend}", "HOST": "127.0.0.1", "PORT": port,
                       "USER": "app", "NAME": "bank"} for resource, port in ports.items()})
        django.setup()
        from assent.django import atomic
        from django.db import connections, models

        class Mark(models.Model):
            program = models.IntegerField()
            mark = models.CharField(max_length=40, primary_key=True)

            class Meta:
                app_label, db_table = "checks", "marks"

        self.atomic, self.connections, self.model = atomic(*ports), connections, Mark

    @contextlib.asynccontextmanager
    async def transaction(self, client, context):
        with self.atomic as t:
            yield t, None

    async def save(self, transaction, resource, program, mark):
        self.model.objects.using(resource).create(program=program, mark=mark)

    async def execute(self, transaction, resource, text, is_query):
        with self.connections[resource].cursor() as cursor:
            cursor.execute(text)
            return cursor.fetchone()[0] if is_query else None

    @contextlib.contextmanager
    def serving(self):
        try:
            yield
        finally:
            self.connections.close_all()


class SQLAlchemy(Framework):
    schemes = {"postgresql": "postgresql+psycopg2", "mariadb": "mysql+pymysql"}

    def __init__(self, kind, ports):
        import sqlalchemy.orm
        from assent.sqlalchemy import atomic
        self.sqlalchemy, self.atomic = sqlalchemy, atomic
        self.set_up({name: f"{self.schemes[kind]}://app@127.0.0.1:{port}/bank" for name, port in ports.items()})

    def map_marks(self, resource, base):
        column = self.sqlalchemy.Column
        return type(resource, (base,), {"__tablename__": "marks", "__bind_key__": resource,
                                        "program": column(self.sqlalchemy.Integer, primary_key=True),
                                        "mark": column(self.sqlalchemy.String(40), primary_key=True)})

    def set_up(self, urls):
        self.engines = {resource: self.make_engine(url) for resource, url in urls.items()}
        self.models = {name: self.map_marks(name, self.sqlalchemy.orm.declarative_base()) for name in urls}
        self.binds = {self.models[resource]: engine for resource, engine in self.engines.items()}

    def make_engine(self, url):
        return self.sqlalchemy.create_engine(url)

    def open_session(self):
        return self.sqlalchemy.orm.Session(binds=self.binds)

    @contextlib.asynccontextmanager
    async def transaction(self, client, context):
        async with entered(self.open_session()) as session:
            async with entered(self.atomic(client, session, self.engines)) as t:
                yield t, session

    async def save(self, transaction, resource, program, mark):
        transaction[1].add(self.models[resource](program=program, mark=mark))

    async def execute(self, transaction, resource, text, is_query):
        block = contextlib.nullcontext(transaction[1]) if transaction else self.open_session()
        async with entered(block) as session:
            result = await done(session.execute(self.sqlalchemy.text(text.replace(":", r"\:")),
                                                bind_arguments={"mapper": self.models[resource]}))
            value = result.scalar() if is_query else None
            if not transaction:
                await done(session.commit())
            return value

    async def close(self):
        for engine in self.engines.values():
            assert engine.pool.checkedout() == 0
            await done(engine.dispose())


class AsyncSQLAlchemy(SQLAlchemy):
    is_async = True
    schemes = {"postgresql": "postgresql+asyncpg", "mariadb": "mysql+aiomysql"}

    def make_engine(self, url):
        from sqlalchemy.ext.asyncio import create_async_engine
        return create_async_engine(url)

    def open_session(self):
        return self.sqlalchemy.ext.asyncio.AsyncSession(binds=self.binds)


class FlaskSQLAlchemy(SQLAlchemy):
    def set_up(self, urls):
        import flask
        import flask_sqlalchemy
        self.app = flask.Flask(__name__)
        self.app.config["SQLALCHEMY_BINDS"] = urls
        self.db = flask_sqlalchemy.SQLAlchemy(self.app)
        self.models = {resource: self.map_marks(resource, self.db.Model) for resource in urls}
        with self.app.app_context():
            self.engines = dict(self.db.engines)

    @contextlib.contextmanager
    def open_session(self):
        with self.app.app_context():
            yield self.db.session


class RedisPy(Plain):
    serving = contextlib.nullcontext

    def __init__(self, kind, ports, jobs_port):
        import redis
        super().__init__(DRIVERS["psycopg" if kind == "postgresql" else "pymysql"], ports)
        self.redis = redis.Redis("127.0.0.1", jobs_port)
        self.set_up(f"redis://127.0.0.1:{jobs_port}/0")

    def set_up(self, url):
        pass

    async def save(self, transaction, resource, program, mark):
        await self.execute(transaction, resource, f"INSERT INTO marks VALUES ({program}, '{mark}')", False)

    def send_job(self, t, mark):
        t.enlist("jobs", pipe := self.redis.pipeline())
        pipe.rpush("marks", mark)

    def take_jobs(self):
        return [mark.decode() for mark in iter(lambda: self.redis.lpop("marks"), None)]


class RQ(RedisPy):
    def set_up(self, url):
        import rq
        self.queue = rq.Queue(connection=self.redis)

    def send_job(self, t, mark):
        t.enlist("jobs", pipe := self.redis.pipeline())
        self.queue.enqueue(print, mark, pipeline=pipe)

    def take_jobs(self):
        marks = [job.args[0] for job in self.queue.jobs]
        self.queue.empty()
        return marks


class Celery(RedisPy):
    def set_up(self, url):
        import celery
        self.app = celery.Celery(broker=url)

    def send_job(self, t, mark):
        t.enlist("jobs", self.app)
        self.app.send_task("note", [mark])

    def take_jobs(self):
        with self.app.connection_for_read() as connection:
            queue = self.app.amqp.queues["celery"](connection.default_channel)
            return [message.decode()[0][0] for message in iter(lambda: queue.get(no_ack=True), None)]


class Check(Program):
    async def do_save(self, *row):
        await self.databases.save(TRANSACTION.get(), *row)

    async def do_job(self, mark):
        self.databases.send_job(TRANSACTION.get()[0], mark)

    async def do_jobs(self):
        self.seen += self.databases.take_jobs()

    async def do_apart(self, lists):
        def run_in_thread(steps):
            with self.databases.serving():
                finish(self.run(steps))

        self.barrier = (asyncio if self.databases.is_async else threading).Barrier(len(lists))
        if self.databases.is_async:
            await asyncio.gather(*map(self.run, lists))
        else:
            with concurrent.futures.ThreadPoolExecutor(len(lists)) as threads:
                list(threads.map(run_in_thread, lists))

    async def do_meet(self):
        await done(self.barrier.wait())


FRAMEWORKS = {"django": Django, "sqlalchemy": SQLAlchemy, "sqlalchemy_async": AsyncSQLAlchemy,
              "flask_sqlalchemy": FlaskSQLAlchemy}
QUEUES = {"redis": RedisPy, "rq": RQ, "celery": Celery}


def main(name):
    settings = json.loads(input())
    kind, ports, jobs_port = settings["kind"], settings["ports"], settings["ports"].pop("jobs")
    databases = QUEUES[name](kind, ports, jobs_port) if name in QUEUES else FRAMEWORKS[name](kind, ports)
    work = serve(settings, databases, Check, json.dumps({"jobs": name in QUEUES}))
    (asyncio.run if databases.is_async else finish)(work)


if __name__ == "__main__":
    main(sys.argv[1])
