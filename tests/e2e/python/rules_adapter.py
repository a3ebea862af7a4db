"""rules_adapter.py DRIVER: runs the programs of ../rules/README.md with the public interface.

The steps are coroutines. With a blocking driver they never suspend, and `finish()` runs them without a loop.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import importlib
import itertools
import json
import logging
import sys

import assent
import assent.testing
from drivers import DRIVERS, done, entered

CLIENT_MULTI_STATEMENTS = 1 << 16
LOCK_WAIT_MS = 20_000
TRANSACTION = contextvars.ContextVar("transaction", default=None)
VALUE = contextvars.ContextVar("value", default=None)


class ProgramError(Exception):
    pass


def finish(work):
    try:
        work.send(None)
    except StopIteration as stop:
        return stop.value
    raise AssertionError("a blocking step was suspended")


async def as_stranger(work, is_async):
    if is_async:
        return await asyncio.create_task(work, context=contextvars.Context())
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return contextvars.Context().run(thread.submit, finish, work).result()


def classify(error):
    if isinstance(error, ProgramError):
        return "program"
    if isinstance(getattr(error, "orig", error), (assent.InDoubt, assent.Heuristic, assent.Hazard)):
        return "unknown"
    return "assent" if isinstance(getattr(error, "orig", error), assent.Error) else "database"


class Pool:
    """Keeps a plain driver's idle connections."""

    def __init__(self, driver, port):
        self.driver, self.port, self.idle = driver, port, []
        self.options = {} if driver.name in ("asyncpg", "psycopg2") else {"autocommit": True}
        if driver.name == "psycopg2":  # A retry cannot see the plain cursor, which is a class in C.
            self.options["cursor_factory"] = importlib.import_module("psycopg2.extras").DictCursor
        if driver.is_mariadb:
            self.options["client_flag"] = CLIENT_MULTI_STATEMENTS

    def is_closed(self, conn):
        if self.driver.name == "asyncpg":
            return conn.is_closed()
        return conn.closed if hasattr(conn, "closed") else not conn.open

    async def connect(self):
        conn = await self.driver.connect(self.port, **self.options)
        if self.driver.name == "psycopg2":
            conn.autocommit = True
        return conn

    @contextlib.asynccontextmanager
    async def borrow(self):
        try:
            conn = self.idle.pop()
        except IndexError:
            conn = await self.connect()
        try:
            yield conn
        finally:
            if not self.is_closed(conn):
                self.idle.append(conn)

    async def close(self):
        for conn in self.idle:
            await self.driver.close(conn)


class Plain:
    """A driver's own connections. A transaction borrows each at its first use."""

    def __init__(self, driver, ports):
        self.driver, self.is_async = driver, driver.is_async
        self.pools = {resource: Pool(driver, port) for resource, port in ports.items()}
        self.numbers = itertools.count(1)

    async def open(self, client):
        self.client = client

    async def introduce(self, resource, conn):
        """A retry heeds only the connections that have been enlisted before."""
        async def enlist():
            async with entered(self.client.transaction()) as t:
                await done(t.enlist(resource, conn))

        await as_stranger(enlist(), self.is_async)

    @contextlib.asynccontextmanager
    async def transaction(self, client, context=None):
        async with contextlib.AsyncExitStack() as borrowed:
            async with entered(client.join(context) if context else client.transaction()) as t:
                yield t, (borrowed, {})

    async def find(self, transaction, resource):
        t, (borrowed, connections) = transaction
        if resource not in connections:
            conn = await borrowed.enter_async_context(self.pools[resource].borrow())
            await done(t.enlist(resource, conn))
            connections[resource] = conn
        return connections[resource]

    async def send(self, conn, text, is_query=False):
        if self.driver.name == "asyncpg" and not is_query:  # Only execute() takes several statements.
            return await conn.execute(text)
        return await self.driver.sql(conn, text)

    async def execute(self, transaction, resource, text, is_query):
        if transaction:
            return await self.send(await self.find(transaction, resource), text, is_query)
        async with self.pools[resource].borrow() as conn:
            await self.introduce(resource, conn)
            return await self.send(conn, text, is_query)

    @contextlib.asynccontextmanager
    async def nest(self, transaction, resource):
        conn = await self.find(transaction, resource)
        if hasattr(conn, "transaction"):
            async with entered(conn.transaction()):
                yield
            return
        await self.send(conn, f"SAVEPOINT {(name := f'nested_{next(self.numbers)}')}")
        try:
            yield
        except Exception:
            with contextlib.suppress(Exception):
                await self.send(conn, f"ROLLBACK TO SAVEPOINT {name}")
            raise
        await self.send(conn, f"RELEASE SAVEPOINT {name}")

    async def close(self):
        for pool in self.pools.values():
            await pool.close()


class Sessions:
    """SQLAlchemy's engines. A transaction is a session in `atomic()`."""

    is_async = False

    def __init__(self, kind, ports):
        import sqlalchemy.orm
        from assent.sqlalchemy import atomic
        logging.getLogger("sqlalchemy.pool").setLevel(logging.CRITICAL)  # It logs each reset that a sweep cuts.
        self.make_session, self.atomic = sqlalchemy.orm.Session, atomic
        scheme, arguments = (("postgresql+psycopg2", {"sslmode": "disable", "gssencmode": "disable"})
                             if kind == "postgresql" else
                             ("mysql+pymysql", {"client_flag": CLIENT_MULTI_STATEMENTS}))
        self.engines = {resource: sqlalchemy.create_engine(f"{scheme}://app@127.0.0.1:{port}/bank",
                                                           pool_size=16, max_overflow=0, connect_args=arguments)
                        for resource, port in ports.items()}

    async def open(self, client):
        """A retry heeds only the engines that Assent has been given."""
        async with self.transaction(client):
            pass

    @contextlib.asynccontextmanager
    async def transaction(self, client, context=None):
        with contextlib.ExitStack() as stack:
            joined = context and stack.enter_context(client.join(context))
            session = stack.enter_context(self.make_session())
            t = stack.enter_context(self.atomic(client, session, self.engines))
            yield joined or t, session

    def send(self, connection, text):
        result = connection.exec_driver_sql(text, execution_options={"no_parameters": True})
        return result.scalar() if result.returns_rows else None

    async def execute(self, transaction, resource, text, is_query):
        if transaction:
            return self.send(transaction[1].connection({"bind": self.engines[resource]}), text)
        with self.engines[resource].connect() as connection:
            return self.send(connection.execution_options(isolation_level="AUTOCOMMIT"), text)

    @contextlib.asynccontextmanager
    async def nest(self, transaction, resource):
        with transaction[1].connection({"bind": self.engines[resource]}).begin_nested():
            yield

    async def close(self):
        for engine in self.engines.values():
            engine.dispose()


class Program:
    def __init__(self, client, databases):
        self.client, self.databases = client, databases
        self.runs, self.seen, self.reached = 0, [], set()

    async def answer(self, steps):
        try:
            await self.run(steps)
            error, message = None, ""
        except Exception as failure:
            error, message = classify(failure), f"{type(failure).__name__}: {failure}"
        return {"error": error, "message": message, "runs": self.runs, "seen": self.seen}

    async def run(self, steps):
        for name, *arguments in steps:
            await getattr(self, f"do_{name}")(*arguments)

    async def do_transaction(self, steps):
        with assent.outside() if TRANSACTION.get() else contextlib.nullcontext():
            await self.do_inner(steps)

    async def do_inner(self, steps, context=None, joined=None):
        async with self.databases.transaction(self.client, context) as transaction:
            token = TRANSACTION.set(transaction)
            if joined is not None:
                joined.append(transaction[0])
            try:
                await self.run(steps)
            finally:
                TRANSACTION.reset(token)

    async def do_retry(self, attempts, steps):
        async def work():
            self.runs += 1
            await self.run(steps)

        await done(assent.retry(work if self.databases.is_async else lambda: finish(work()),
                                attempts=attempts)())

    async def do_try(self, steps):
        with contextlib.suppress(Exception):
            await self.run(steps)

    async def do_once(self, steps):
        if id(steps) not in self.reached:
            self.reached.add(id(steps))
            await self.run(steps)

    async def do_fail(self):
        raise ProgramError

    async def do_sql(self, resource, text, is_query=False):
        text = text.replace("{value}", str(VALUE.get()))
        return await self.databases.execute(TRANSACTION.get(), resource, text, is_query)

    async def do_alone(self, resource, text):
        with assent.outside():
            await self.databases.execute(None, resource, text, False)

    async def do_read(self, resource, text):
        VALUE.set(value := await self.do_sql(resource, text, is_query=True))
        self.seen.append(str(value))

    async def do_remote(self, resource, text):
        await done(TRANSACTION.get()[0].execute(resource, text.replace("{value}", str(VALUE.get()))))

    async def do_nested(self, resource, steps):
        async with self.databases.nest(TRANSACTION.get(), resource):
            await self.run(steps)

    async def do_lock(self, name, steps):
        async with entered(self.client.lock(name, wait_ms=LOCK_WAIT_MS)):
            await self.run(steps)

    async def do_probe(self, name):
        async def probe():
            try:
                async with entered(self.client.lock(name, wait_ms=0)):
                    return "free"
            except assent.Locked:
                return "locked"

        self.seen.append(await as_stranger(probe(), self.databases.is_async))

    async def do_together(self, lists):
        """Neither a bare connection nor a session can serve several tasks at once."""
        failures = []
        for steps in lists:
            value = VALUE.get()
            try:
                await self.run(steps)
            except Exception as failure:
                failures.append(failure)
            VALUE.set(value)
        if failures:
            raise failures[0]

    async def do_call(self, resource, steps):
        async def serve(context):
            try:
                await self.do_inner(steps, context, joined := [])
            except Exception as failure:
                if not joined:
                    return getattr(failure, "vote", "")
            return joined[0].vote

        with TRANSACTION.get()[0].call("service") as call:
            call.accept(await as_stranger(serve(call.context), self.databases.is_async))


async def serve(settings, databases, make_program=Program, greeting="{}"):
    package, options = (assent.testing, {"unsafe_outside_tests": True}) if settings["testing"] else (assent, {})
    async with entered((package.AsyncClient if databases.is_async else package.Client)(**options)) as client:
        await databases.open(client)
        print(greeting, flush=True)
        for line in sys.stdin:
            VALUE.set(None)
            print(json.dumps(await make_program(client, databases).answer(json.loads(line))), flush=True)
    await databases.close()


def main(name):
    settings = json.loads(input())
    databases = (Sessions(settings["kind"], settings["ports"]) if name == "sqlalchemy" else
                 Plain(DRIVERS[name], settings["ports"]))
    (asyncio.run if databases.is_async else finish)(serve(settings, databases))


if __name__ == "__main__":
    main(sys.argv[1])
