"""One transfer in each driver: through Assent, and by hand. Both use the same connections and statements.

An object is one thread's or task's pair of connections. They have the driver's default settings.
"""

import asyncio
import itertools
import os

import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pymysql

POSTGRESQL = {"bank_a": os.environ["STAGE_BANK_A"], "bank_b": os.environ["STAGE_BANK_B"]}
MARIADB = {name: dict(host="127.0.0.1", port=int(os.environ[variable]), user="app", database="bank")
           for name, variable in (("bank_m", "STAGE_BANK_M_PORT"), ("bank_n", "STAGE_BANK_N_PORT"))}
UPDATE = "UPDATE accounts SET balance = balance + %s WHERE id = %s"
ASYNCPG_UPDATE = UPDATE % ("$1", "$2")

GIDS = map("transfer-{}".format, itertools.count())


class Pair:
    def __init__(self, account, a, b):
        self.account, self.a, self.b = account, a, b
        self.resource_a, self.resource_b = self.banks


class Blocking(Pair):
    is_async = False

    def __init__(self, account, a, b):
        super().__init__(account, a, b)
        self.cursors = a.cursor(), b.cursor()

    def update(self):
        self.cursors[0].execute(UPDATE, (-1, self.account))
        self.cursors[1].execute(UPDATE, (1, self.account))

    def through_assent(self, client):
        with client.transaction() as t:
            t.enlist(self.resource_a, self.a)
            t.enlist(self.resource_b, self.b)
            self.update()


class Psycopg(Blocking):
    name, banks = "psycopg", POSTGRESQL
    connect = staticmethod(psycopg.connect)

    def by_hand(self, journal):
        gid = next(GIDS)
        self.a.tpc_begin(gid)
        self.b.tpc_begin(gid)
        self.update()
        self.a.tpc_prepare()
        self.b.tpc_prepare()
        journal.log(gid)
        self.a.tpc_commit()
        self.b.tpc_commit()


class Psycopg2(Psycopg):
    name = "psycopg2"
    connect = staticmethod(psycopg2.connect)


class Pymysql(Blocking):
    name, banks = "pymysql", MARIADB

    @staticmethod
    def connect(bank):
        return pymysql.connect(**bank)

    def on_both(self, sql):
        for cursor in self.cursors:
            cursor.execute(sql)

    def by_hand(self, journal):
        gid = next(GIDS)
        self.on_both(f"XA START '{gid}'")
        self.update()
        self.on_both(f"BEGIN NOT ATOMIC XA END '{gid}'; XA PREPARE '{gid}'; END")
        journal.log(gid)
        self.on_both(f"XA COMMIT '{gid}'")


class Mysqlclient(Pymysql):
    name = "mysqlclient"

    @staticmethod
    def connect(bank):
        return MySQLdb.connect(**bank)


async def in_turn(first, second):
    await first
    await second


async def in_parallel(first, second):
    task = asyncio.create_task(first)  # one task less than gather()
    await second
    await task


class Asynchronous(Pair):
    """`by_hand()` also takes `in_turn` or `in_parallel`."""

    is_async, banks = True, POSTGRESQL

    async def through_assent(self, client):
        async with client.transaction() as t:
            await t.enlist(self.resource_a, self.a)
            await t.enlist(self.resource_b, self.b)
            await self.update()


class AsyncPsycopg(Asynchronous):
    name = "psycopg-async"
    connect = psycopg.AsyncConnection.connect

    def __init__(self, account, a, b):
        super().__init__(account, a, b)
        self.cursors = a.cursor(), b.cursor()

    async def update(self):
        await self.cursors[0].execute(UPDATE, (-1, self.account))
        await self.cursors[1].execute(UPDATE, (1, self.account))

    async def by_hand(self, journal, both):
        gid = next(GIDS)
        await both(self.a.tpc_begin(gid), self.b.tpc_begin(gid))
        await self.update()
        await both(self.a.tpc_prepare(), self.b.tpc_prepare())
        await journal.log(gid)
        await both(self.a.tpc_commit(), self.b.tpc_commit())


class Asyncpg(Asynchronous):
    name = "asyncpg"

    @staticmethod
    async def connect(bank):
        options = psycopg.conninfo.conninfo_to_dict(bank)
        return await asyncpg.connect(host=options["host"], port=options["port"], user=options["user"],
                                     database=options["dbname"])

    async def update(self):
        await self.a.execute(ASYNCPG_UPDATE, -1, self.account)
        await self.b.execute(ASYNCPG_UPDATE, 1, self.account)

    async def by_hand(self, journal, both):
        def on_both(sql):
            return both(self.a.execute(sql), self.b.execute(sql))

        gid = next(GIDS)
        await on_both("BEGIN")
        await self.update()
        await on_both(f"PREPARE TRANSACTION '{gid}'")
        await journal.log(gid)
        await on_both(f"COMMIT PREPARED '{gid}'")


DRIVERS = {driver.name: driver for driver in (Psycopg, AsyncPsycopg, Psycopg2, Asyncpg, Pymysql, Mysqlclient)}


def read_balances():
    """Return the balances by resource and account."""
    balances = {}
    for driver in Psycopg, Pymysql:
        for resource, bank in driver.banks.items():
            with driver.connect(bank) as conn, conn.cursor() as cursor:
                cursor.execute("SELECT id, balance FROM accounts")
                balances |= {(resource, account): balance for account, balance in cursor.fetchall()}
    return balances
