"""What the tests of asyncio share."""

import asyncio
import contextlib
import functools
import os
import pathlib
import signal
import time
import types

import asyncpg
import psycopg
import psycopg_pool
from banks import BANKS, admin, sql

NAMES = "bank_a", "bank_b"
ADD = "UPDATE accounts SET balance = balance + {} WHERE id = {}"
BALANCE = "SELECT balance FROM accounts WHERE id = 1"


@types.coroutine
def with_hook(work, hook):
    """Run a coroutine, and call the hook whenever it suspends."""
    resume, value = work.send, None
    while True:
        try:
            awaited = resume(value)
        except StopIteration as done:
            return done.value
        hook()
        try:
            resume, value = work.send, (yield awaited)
        except BaseException as exception:
            resume, value = work.throw, exception


def in_loop(test):
    """Run a coroutine function as a test. It fails if the loop logs an exception, or a task is left."""
    async def check(arguments):
        complaints = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))
        await test(**arguments)
        await until(lambda: len(asyncio.all_tasks()) == 1)
        assert complaints == []

    @functools.wraps(test)
    def run(**arguments):
        asyncio.run(check(arguments))

    return run


async def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        await asyncio.sleep(0.01)


@contextlib.asynccontextmanager
async def psycopg_pool_of(bank, size):
    async def check_idle(conn):
        """The pool itself would roll back, and so hide the fault."""
        assert conn.closed or conn.info.transaction_status == 0

    async with psycopg_pool.AsyncConnectionPool(bank, min_size=size, open=False, timeout=120) as pool:
        await pool.wait(120)
        yield types.SimpleNamespace(take=pool.getconn, give=pool.putconn, check_idle=check_idle)


@contextlib.asynccontextmanager
async def asyncpg_pool_of(bank, size):
    async def check_idle(conn):
        with contextlib.suppress(asyncpg.InterfaceError):  # A closed connection has left the pool by itself.
            assert conn.is_closed() or not conn.is_in_transaction()

    given = psycopg.conninfo.conninfo_to_dict(bank)
    async with asyncpg.create_pool(host=given["host"], port=given["port"], user=given["user"], ssl=False,
                                   database=given["dbname"], min_size=size, max_size=size) as pool:
        yield types.SimpleNamespace(take=pool.acquire, give=pool.release, check_idle=check_idle)


POOLS = {"psycopg": psycopg_pool_of, "asyncpg": asyncpg_pool_of}


@contextlib.asynccontextmanager
async def open_pools(kind, size=1):
    """Yield a context manager that takes a connection to each bank, and checks it before it goes back."""
    @contextlib.asynccontextmanager
    async def take():
        a, b = await pool_a.take(), await pool_b.take()
        try:
            yield a, b
            await pool_a.check_idle(a)
            await pool_b.check_idle(b)
        finally:
            await pool_a.give(a)
            await pool_b.give(b)

    async with POOLS[kind](BANKS[0], size) as pool_a, POOLS[kind](BANKS[1], size) as pool_b:
        yield take


async def fetch(conn, statement):
    if hasattr(conn, "fetchval"):
        return await conn.fetchval(statement)
    return (await (await conn.execute(statement)).fetchone())[0]


def backend_pid(conn):
    return conn.get_server_pid() if hasattr(conn, "fetchval") else conn.info.backend_pid


async def move(t, a, b, account=1):
    for resource, conn, amount in zip(NAMES, (a, b), (-10, 10)):
        await t.enlist(resource, conn)
        await conn.execute(ADD.format(amount, account))


def count_sessions(condition):
    query = f"SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND {condition}"
    return sum(sql(admin(bank), query) for bank in BANKS)


def count_descriptors_and_threads():
    return len(os.listdir("/proc/self/fd")), len(os.listdir("/proc/self/task"))


@contextlib.contextmanager
def stopped_backend(conn):
    pid = backend_pid(conn)
    os.kill(pid, signal.SIGSTOP)
    try:
        while "(stopped)" not in pathlib.Path(f"/proc/{pid}/status").read_text():
            time.sleep(0.005)
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
