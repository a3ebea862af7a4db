"""What the shared scenarios leave out, with every driver."""

import asyncio
import contextlib
import functools
import weakref

import assent
import psycopg
import pytest
import wrapt
from banks import BANK_A, BANK_B, BANK_M, MOVED, UNCHANGED, balances
from drivers import DRIVERS, done, entered

# conda-forge has no aiomysql for the newest Python.
MARKS = {"aiomysql": pytest.mark.debian_only}
MARIADB = "pymysql", "mysqlclient", "aiomysql"
DEBIT = "UPDATE accounts SET balance = balance - 10 WHERE id = 1"
CREDIT = "UPDATE accounts SET balance = balance + 10 WHERE id = 1"
READ = "SELECT balance FROM accounts WHERE id = 1"


class Scene:
    """`conn` belongs to the driver under test. `other` leads to bank_b, through psycopg."""

    def __init__(self, name, stack):
        self.driver = DRIVERS[name]
        self.partner = DRIVERS["psycopg_async" if self.driver.is_async else "psycopg"]
        self.resource, self.bank = ("bank_m", BANK_M) if self.driver.is_mariadb else ("bank_a", BANK_A)
        self.stack = stack

    async def open(self):
        self.client = await self.stack.enter_async_context(entered(self.driver.make_client()))
        self.conn = await self.connect()
        self.other = await self.connect_other()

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

    async def move(self, t, conn=None):
        await done(t.enlist(self.resource, conn or self.conn))
        await done(t.enlist("bank_b", self.other))
        await self.sql(DEBIT, conn)
        await self.partner.sql(self.other, CREDIT)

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
        async def play(name, arguments):
            async with contextlib.AsyncExitStack() as stack:
                await (scene := Scene(name, stack)).open()
                await test(scene, **arguments)

        @pytest.mark.parametrize("s", [pytest.param(n, marks=MARKS.get(n, ())) for n in names or DRIVERS])
        @functools.wraps(test)
        def run(s, **arguments):
            asyncio.run(play(s, arguments))
        return run
    return decorate


@with_drivers()
async def test_commits_and_rolls_back_together_with_postgresql(s):
    with pytest.raises(KeyError):
        async with s.transaction() as t:
            await s.move(t)
            raise KeyError
    with pytest.raises(assent.RolledBack) as refusal:
        async with s.transaction() as t:
            await s.move(t)
            await s.partner.sql(s.other, "INSERT INTO once VALUES (1), (1)")
    assert (refusal.value.resource, refusal.value.sqlstate) == ("bank_b", "23505")
    await s.assert_moves()


@pytest.mark.parametrize("proxy", [wrapt.ObjectProxy, weakref.proxy], ids=["wrapt", "weakref"])
@with_drivers()
async def test_connection_behind_a_proxy(s, proxy):
    with pytest.raises(assent.UsageError, match="enlisted already"):
        async with s.transaction() as t:
            await s.move(t, proxy(s.conn))
            await done(t.enlist("again", s.conn))
    await s.assert_moves(proxy(s.conn))


@with_drivers("asyncpg", *MARIADB)
async def test_snapshot_does_not_see_later_commits(s):
    reader, other_reader = await s.connect(), await s.connect_other()
    async with entered(s.client.snapshot({s.resource: reader, "bank_b": other_reader})):
        await s.assert_moves()
        assert [await s.sql(READ, reader), await s.partner.sql(other_reader, READ)] == UNCHANGED
        with pytest.raises(s.driver.errors, match="(?i)read.only"):
            await s.sql(DEBIT, reader)
    assert await s.sql(READ, reader) == MOVED[0]
