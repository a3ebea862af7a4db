"""adapter.py DRIVER[_WAY]: runs the commands of ../drivers/README.md with the public interface."""

import asyncio
import contextlib
import contextvars
import re
import sys
import threading
from unittest import mock

import assent
import assent.testing
from assent._drivers import find_link_class
from assent._drivers.libpq import LibpqLink
from drivers import done, entered, split_adapter

TX_EIO, TX_ESTATEMENT = -3, -16
# PgBouncer cannot keep prepared statements.
OPTIONS = {"asyncpg": {"statement_cache_size": 0}, "psycopg": {"prepare_threshold": None}}


class Failure(Exception):
    def __init__(self, code, error):
        super().__init__(repr(error))
        self.code = code


class Adapter:
    def __init__(self, name):
        self.driver, way = split_adapter(name)
        self.is_testing = way == "testing"
        if way == "threaded":
            threading.Thread(target=threading.Event().wait, daemon=True).start()
        if way == "unwatched":  # as if the driver's libpq could not be found
            mock.patch.object(LibpqLink, "watch").start()
        self.threads = threading.enumerate()

    async def do_open(self, session_ms, connect_ms):
        if self.driver.name == "psycopg2":  # A thread from an earlier scenario would change how it commits.
            assert threading.enumerate() == self.threads
        self.connections = {}
        self.block = contextlib.AsyncExitStack()
        self.patches = contextlib.ExitStack()  # for the next commit
        self.wait = True
        options = {"package": assent.testing, "unsafe_outside_tests": True} if self.is_testing else {}
        self.client = self.driver.make_client(**options, session_timeout_ms=int(session_ms),
                                              connect_timeout_ms=int(connect_ms))

    async def do_close(self):
        for conn in self.connections.values():
            await self.driver.close(conn)
        await done(self.client.close())

    async def do_connect(self, resource, port):
        if resource in self.connections:
            await self.driver.close(self.connections[resource])
        self.connections[resource] = await self.driver.connect(port, **OPTIONS.get(self.driver.package, {}))

    async def do_plan(self, logged):
        self.wait = False

    async def do_begin(self, *resources):
        self.t = await self.block.enter_async_context(entered(self.client.transaction(wait=self.wait)))
        self.wait = True
        for resource in resources:
            await self.do_enlist(resource)

    async def do_enlist(self, resource):
        try:
            await done(self.t.enlist(resource, self.connections[resource]))
        except self.driver.errors as error:  # from the driver's own BEGIN
            raise Failure(TX_EIO, error)

    async def do_sql(self, resource, *words):
        conn, statement = self.connections[resource], " ".join(words)
        try:
            if self.driver.name == "asyncpg" and words[0] == "UPDATE":  # Only execute() shows the command tag.
                await conn.execute(statement)
            else:
                await self.driver.sql(conn, statement)
        except assent.RolledBack as refusal:
            raise Failure(TX_ESTATEMENT, refusal)
        except self.driver.errors as error:
            if re.search("canceling statement|interrupted", str(error)):
                self.t.export("nobody")  # raises Deadlock in a victim, and leaves its block open
            raise Failure(TX_ESTATEMENT, error)

    async def do_last(self, resource):
        self.t.commit_last(resource)

    async def do_id(self):
        return self.t.id

    async def do_commit(self, logged=None):
        with self.patches:
            await self.block.aclose()

    async def do_rollback(self):
        async with self.block:
            await done(self.t.rollback())

    async def do_stray(self, resource, number, *words):
        """The public interface has no gap between two requests, so this patches the driver's link."""
        def is_due(link):
            self.countdown -= link.resource == resource
            return link.resource == resource and self.countdown == 0

        def execute():
            with contextlib.suppress(self.driver.errors):
                if self.driver.package == "psycopg":  # The link holds the connection's lock.
                    conn.pgconn.exec_(statement.encode())
                else:
                    conn.cursor().execute(statement)

        def send(link, *request):
            if is_due(link):
                (thread := threading.Thread(target=contextvars.copy_context().run, args=[execute])).start()
                thread.join()
                link.tx_conn.take_events()  # The scenario is about the transaction's outcome, not the stray's.
            return original(link, *request)

        async def run(link, *request):
            if is_due(link):
                with contextlib.suppress(self.driver.errors):
                    await self.driver.sql(conn, statement)
            return await original(link, *request)

        conn, statement, self.countdown = self.connections[resource], " ".join(words), int(number)
        link_class = find_link_class(resource, conn, self.driver.is_async)
        wrapper = run if hasattr(link_class, "run") else send
        original = getattr(link_class, wrapper.__name__)
        self.patches.enter_context(mock.patch.object(link_class, wrapper.__name__, wrapper))
        self.patches.enter_context(mock.patch.object(link_class, "can_be_driven", return_value=False))

    async def do_strayed(self):
        return "yes" if self.countdown <= 0 else "no"

    async def serve(self):
        while (words := input().split()) != ["quit"]:
            try:
                code, text = 0, await getattr(self, "do_" + words[0])(*words[1:]) or ""
            except (assent.Error, Failure) as error:
                code, text = error.code, str(error)
            print(code, " ".join(text.split())[:200], flush=True)


if __name__ == "__main__":
    asyncio.run(Adapter(sys.argv[1]).serve())
