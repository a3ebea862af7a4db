"""The transactions in each driver: through Assent, and by hand. Both use the same connections and statements.

An object has one thread's or task's connections. They have the driver's default settings.
"""

import asyncio
import itertools
import os

import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pymysql
import redis

UPDATE = "UPDATE accounts SET balance = balance + %s WHERE id = %s"
ASYNCPG_UPDATE = UPDATE % ("$1", "$2")
SELECT = "SELECT balance FROM accounts WHERE id = %s"

GIDS = map("transfer-{}".format, itertools.count())


def locate(resource, database_key="database"):
    return {"host": "127.0.0.1", "port": int(os.environ[f"BENCH_PORT_{resource}"]), "user": "app",
            database_key: "bank"}


class Teller:
    """A workload's method takes Assent's transaction, or None."""

    def __init__(self, account, workload, connections):
        self.account, self.jobs = account, connections.pop("jobs", None)
        self.banks = list(connections.items())
        self.a, self.b = self.banks[0][1], self.banks[-1][1]
        self.cursors = [self.open_cursor(connection) for connection in connections.values()]

    @staticmethod
    def open_cursor(connection):
        return connection.cursor()


class Blocking(Teller):
    is_async = False

    @classmethod
    def connect(cls, resource):
        if resource == "jobs":
            return redis.Redis("127.0.0.1", locate(resource)["port"], single_connection_client=True)
        return cls.connect_bank(resource)

    def write(self, t=None):
        self.cursors[0].execute(UPDATE, (-1, self.account))

    def read(self, t=None):
        self.cursors[0].execute(SELECT, (self.account,))
        (_,) = self.cursors[0].fetchone()

    def transfer(self, t=None):
        self.cursors[0].execute(UPDATE, (-1, self.account))
        self.cursors[1].execute(UPDATE, (1, self.account))

    def job(self, t):
        self.write()
        t.execute("jobs", "LPUSH", ["mail", self.account])

    def through_assent(self, client, work):
        with client.transaction() as t:
            for resource, connection in self.banks:
                t.enlist(resource, connection)
            work(t)

    def plainly(self, work):
        work()
        self.a.commit()

    def commit_then_push(self):
        self.plainly(self.write)
        self.jobs.lpush("mail", self.account)


class Psycopg(Blocking):
    name = "psycopg"
    read_only = Blocking.read

    def __init__(self, account, workload, connections):
        super().__init__(account, workload, connections)
        self.declare(True if workload == "read_only" else None)

    def declare(self, read_only):
        self.a.read_only = read_only

    @staticmethod
    def connect_bank(resource):
        return psycopg.connect(**locate(resource, "dbname"))

    def by_hand(self, journal):
        gid = next(GIDS)
        self.a.tpc_begin(gid)
        self.b.tpc_begin(gid)
        self.transfer()
        self.a.tpc_prepare()
        self.b.tpc_prepare()
        journal.log(gid)
        self.a.tpc_commit()
        self.b.tpc_commit()


class Psycopg2(Psycopg):
    name = "psycopg2"

    def declare(self, read_only):
        self.a.readonly = read_only

    @staticmethod
    def connect_bank(resource):
        return psycopg2.connect(**locate(resource))


class Pymysql(Blocking):
    name = "pymysql"

    @staticmethod
    def connect_bank(resource):
        return pymysql.connect(**locate(resource))

    def on_both(self, sql):
        for cursor in self.cursors:
            cursor.execute(sql)

    def by_hand(self, journal):
        gid = next(GIDS)
        self.on_both(f"XA START '{gid}'")
        self.transfer()
        self.on_both(f"BEGIN NOT ATOMIC XA END '{gid}'; XA PREPARE '{gid}'; END")
        journal.log(gid)
        self.on_both(f"XA COMMIT '{gid}'")


class Mysqlclient(Pymysql):
    name = "mysqlclient"

    @staticmethod
    def connect_bank(resource):
        return MySQLdb.connect(**locate(resource))


async def in_turn(first, second):
    await first
    await second


async def in_parallel(first, second):
    task = asyncio.create_task(first)  # one task less than gather()
    await second
    await task


class Asynchronous(Teller):
    """`by_hand()` also takes `in_turn` or `in_parallel`."""

    is_async = True

    async def through_assent(self, client, work):
        async with client.transaction() as t:
            for resource, connection in self.banks:
                await t.enlist(resource, connection)
            await work()


class AsyncPsycopg(Asynchronous):
    name = "psycopg-async"

    @staticmethod
    def connect(resource):
        return psycopg.AsyncConnection.connect(**locate(resource, "dbname"))

    async def transfer(self):
        await self.cursors[0].execute(UPDATE, (-1, self.account))
        await self.cursors[1].execute(UPDATE, (1, self.account))

    async def by_hand(self, journal, both):
        gid = next(GIDS)
        await both(self.a.tpc_begin(gid), self.b.tpc_begin(gid))
        await self.transfer()
        await both(self.a.tpc_prepare(), self.b.tpc_prepare())
        await journal.log(gid)
        await both(self.a.tpc_commit(), self.b.tpc_commit())


class Asyncpg(Asynchronous):
    name = "asyncpg"

    @staticmethod
    def connect(resource):
        return asyncpg.connect(**locate(resource))

    @staticmethod
    def open_cursor(connection):
        return connection

    async def transfer(self):
        await self.a.execute(ASYNCPG_UPDATE, -1, self.account)
        await self.b.execute(ASYNCPG_UPDATE, 1, self.account)

    async def by_hand(self, journal, both):
        def on_both(sql):
            return both(self.a.execute(sql), self.b.execute(sql))

        gid = next(GIDS)
        await on_both("BEGIN")
        await self.transfer()
        await on_both(f"PREPARE TRANSACTION '{gid}'")
        await journal.log(gid)
        await on_both(f"COMMIT PREPARED '{gid}'")


DRIVERS = {driver.name: driver for driver in (Psycopg, AsyncPsycopg, Psycopg2, Asyncpg, Pymysql, Mysqlclient)}
