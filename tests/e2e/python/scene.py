"""Runs one test with several drivers."""

import asyncio
import contextlib
import functools

import psycopg
import pytest
from banks import BANK_A, BANK_B, BANK_M, MOVED, UNCHANGED, admin, balances, kill_session, sql, wait_until
from drivers import DRIVERS, done, entered

MARIADB = "pymysql", "mysqlclient", "aiomysql"
DEBIT = "UPDATE accounts SET balance = balance - 10 WHERE id = 1"
CREDIT = "UPDATE accounts SET balance = balance + 10 WHERE id = 1"
LOCK_OTHER = "SELECT balance FROM accounts WHERE id = 2 FOR UPDATE"
READ = "SELECT balance FROM accounts WHERE id = 1"


class Scene:
    """`conn` belongs to the driver under test. `other` leads to bank_b, through psycopg."""

    def __init__(self, name, stack):
        self.driver = DRIVERS[name]
        self.partner = DRIVERS["psycopg_async" if self.driver.is_async else "psycopg"]
        self.resource, self.bank = ("bank_m", BANK_M) if self.driver.is_mariadb else ("bank_a", BANK_A)
        self.stack = stack

    @classmethod
    async def play(cls, name, test, **arguments):
        async with contextlib.AsyncExitStack() as stack:
            s = cls(name, stack)
            s.client = await stack.enter_async_context(entered(s.driver.make_client()))
            s.conn, s.other = await s.connect(), await s.connect_other()
            await test(s, **arguments)

    async def connect(self, **options):
        return await self._connect(self.driver, self.bank, options)

    async def connect_other(self):
        return await self._connect(self.partner, BANK_B, {})

    async def _connect(self, driver, bank, options):
        conn = await driver.connect(port_of(bank), **options)
        self.stack.push_async_callback(driver.close, conn)
        return conn

    def transaction(self):
        return entered(self.client.transaction())

    async def sql(self, statement, conn=None):
        return await self.driver.sql(conn or self.conn, statement)

    async def enlist(self, t, conn=None):
        await done(t.enlist(self.resource, conn or self.conn))

    async def move(self, t, conn=None):
        await self.enlist(t, conn)
        await done(t.enlist("bank_b", self.other))
        await self.sql(DEBIT, conn)
        await self.partner.sql(self.other, CREDIT)

    async def kill(self):
        """End the session of `conn` on the server."""
        if self.driver.is_mariadb:
            kill_session(BANK_M, self.conn.thread_id())
        else:
            kill_session(BANK_A, await self.sql("SELECT pg_backend_pid()"))

    async def await_lock_wait(self):
        """Wait until the server has LOCK_OTHER, and cannot finish it."""
        running = ("information_schema.PROCESSLIST WHERE info = %s" if self.driver.is_mariadb else
                   "pg_stat_activity WHERE query = %s AND wait_event_type = 'Lock'")
        count = functools.partial(sql, admin(self.bank), f"SELECT count(*) FROM {running}", LOCK_OTHER)
        await asyncio.to_thread(wait_until, count)

    def balances(self):
        return balances(banks=(self.bank, BANK_B))

    async def assert_moves(self, conn=None):
        assert self.balances() == UNCHANGED
        async with self.transaction() as t:
            await self.move(t, conn)
        assert self.balances() == MOVED


def port_of(bank):
    return (bank if bank == BANK_M else psycopg.conninfo.conninfo_to_dict(bank))["port"]


def with_drivers(*names):
    """Run an asynchronous test once for each of these drivers, or of all. Its argument `s` is a `Scene`."""
    def decorate(test):
        @pytest.mark.parametrize("s", names or list(DRIVERS))
        @functools.wraps(test)
        def run(s, **arguments):
            asyncio.run(Scene.play(s, test, **arguments))
        return run
    return decorate
