"""A block ends while its statement runs on a frozen server. It must free the rows of the other database."""

import asyncio
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import signal
import time
from unittest.mock import Mock

import assent
import asyncpg
import psycopg
import psycopg2
import pytest
from aio import POOLS, backend_pid, count_sessions, in_loop, open_pools, stopped_backend, until
from aio import move as move_async
from assent._drivers.libpq import LibpqLink
from assent._native.system import read_clock_ms
from banks import BANK_A, BANK_B, admin, move, sql, wait_until

HOUR_MS = 3600_000
SLEEP = "SELECT pg_sleep(600)"
SLEEPERS = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"


def is_sleeping():
    return sql(admin(BANK_B), f"SELECT count(*) {SLEEPERS}")


def start_sleep(threads, t, a, b, text=SLEEP):
    move(t, a, b)
    statement = threads.submit(sql, b, text)
    wait_until(is_sleeping)
    wait_until(lambda: b.info.transaction_status == psycopg.pq.TransactionStatus.ACTIVE)
    return statement


def assert_free():
    assert sql(admin(BANK_A), "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE NOWAIT") == 1000


@pytest.fixture(autouse=True)
def no_patience_ends(monkeypatch):
    monkeypatch.setattr("assent._drivers.link.PATIENCE_MS", HOUR_MS)


def use_up_timeout(monkeypatch):
    monkeypatch.setattr("assent._core.expiry.read_clock_ms", lambda: read_clock_ms() + HOUR_MS)


@contextlib.contextmanager
def frozen(conn, part):
    """Stop the session's backend, or also the postmaster, which answers cancel requests."""
    status = pathlib.Path(f"/proc/{backend_pid(conn)}/status").read_text()
    postmaster = int(status.split("PPid:")[1].split()[0])
    try:
        if part == "server":
            os.kill(postmaster, signal.SIGSTOP)
        with stopped_backend(conn):
            yield
    finally:
        os.kill(postmaster, signal.SIGCONT)
        sql(admin(BANK_B), f"SELECT count(pg_cancel_backend(pid)) {SLEEPERS}")
        wait_until(lambda: not is_sleeping())


@pytest.mark.parametrize("part", ["server", "backend"])
def test_another_threads_statement(client, driver, a, b, part, monkeypatch):
    with concurrent.futures.ThreadPoolExecutor() as threads, contextlib.ExitStack() as stack:
        with pytest.raises(KeyError), client.transaction() as t:
            statement = start_sleep(threads, t, a, b)
            stack.enter_context(frozen(b, part))
            use_up_timeout(monkeypatch)
            raise KeyError
        assert_free()
        assert isinstance(statement.exception(120), driver.Error)


@pytest.mark.parametrize("driver", [psycopg2], ids=["psycopg2"])
def test_a_loss_that_only_libpq_has_seen(client, a, b):
    """Another thread's statement leaves this state, until that thread gets the interpreter's lock back."""
    libpq = ctypes.CDLL(psycopg2._psycopg.__file__)
    with concurrent.futures.ThreadPoolExecutor() as threads, pytest.raises(KeyError), client.transaction() as t:
        move(t, a, b)
        threads.submit(libpq.PQexec, ctypes.c_void_p(b.pgconn_ptr),
                       b"SELECT pg_terminate_backend(pg_backend_pid())").result()
        assert (b.closed, b.fileno()) == (0, -1)
        raise KeyError
    assert_free()
    assert b.closed and not a.closed


@pytest.mark.parametrize(("function", "error"), [("start_thread", RuntimeError), ("open_socket_pair", OSError)])
def test_a_cancel_needs_no_thread(client, a, b, monkeypatch, function, error):
    with concurrent.futures.ThreadPoolExecutor() as threads:
        with pytest.raises(KeyError), client.transaction() as t:
            statement = start_sleep(threads, t, a, b)
            monkeypatch.setattr(f"assent._native.runtime.{function}", Mock(side_effect=error))
            raise KeyError
        assert not sql(admin(BANK_B), f"SELECT count(pg_cancel_backend(pid)) {SLEEPERS}")
        assert "canceling statement" in str(statement.exception(120))


@pytest.mark.parametrize("part", ["server", "backend"])
@pytest.mark.parametrize("kind", POOLS)
@in_loop
async def test_another_tasks_statement(kind, part, monkeypatch):
    async with assent.AsyncClient() as client, open_pools(kind) as take, take() as (a, b):
        with contextlib.ExitStack() as stack:
            with pytest.raises(KeyError):
                async with client.transaction() as t:
                    await move_async(t, a, b)
                    statement = asyncio.create_task(b.execute(SLEEP))
                    await until(is_sleeping)
                    stack.enter_context(frozen(b, part))
                    use_up_timeout(monkeypatch)
                    raise KeyError
            assert_free()
            if kind == "psycopg":  # With an older asyncpg, the task waits for the server.
                with pytest.raises(psycopg.OperationalError):
                    await asyncio.wait_for(statement, 120)
        await asyncio.wait_for(asyncio.gather(statement, return_exceptions=True), 120)
        await until(lambda: not count_sessions("state LIKE 'idle in transaction%%'"))


@in_loop
async def test_a_statement_that_asyncpg_has_given_up(monkeypatch):
    async with (assent.AsyncClient(transaction_timeout_ms=HOUR_MS) as client, open_pools("asyncpg") as take,
                take() as (a, b)):
        with contextlib.ExitStack() as stack:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(None) as limit, client.transaction() as t:
                    await move_async(t, a, b)
                    stack.enter_context(frozen(b, "server"))
                    use_up_timeout(monkeypatch)
                    limit.reschedule(0)
                    await b.execute("SELECT 1")
            assert_free()


@pytest.mark.parametrize("is_given_up", [False, True])
@in_loop
async def test_a_slow_cancel_of_asyncpg_arrives(is_given_up, monkeypatch):
    async def send_late(**arguments):
        await asyncio.sleep(0.3)
        await send(**arguments)

    send = asyncpg.connect_utils._cancel
    monkeypatch.setattr("asyncpg.connect_utils._cancel", send_late)
    monkeypatch.setattr("assent._drivers.link.LEAST_PATIENCE_MS", 1)
    async with assent.AsyncClient() as client, open_pools("asyncpg") as take, take() as (a, b):
        with pytest.raises(KeyError):
            async with client.transaction() as t:
                await move_async(t, a, b)
                statement = asyncio.create_task(b.execute(SLEEP))
                await until(is_sleeping)
                if is_given_up:
                    statement.cancel()
                    await asyncio.wait([statement])
                raise KeyError
        n_running = sql(admin(BANK_B), f"SELECT count(pg_cancel_backend(pid)) {SLEEPERS}")
        await asyncio.gather(statement, return_exceptions=True)
        assert n_running == 0


@pytest.mark.parametrize(("has_timed_out", "cancel_ms"), [(False, 6000), (True, 4000)])
def test_a_slow_cancel_keeps_the_connection(client, a, b, monkeypatch, has_timed_out, cancel_ms):
    def prepare_late(link):
        send = prepare(link)
        clock.return_value = cancel_ms
        return lambda: (time.sleep(0.3), send())

    prepare, clock = LibpqLink._prepare_cancel, Mock(return_value=0)
    monkeypatch.setattr(LibpqLink, "_prepare_cancel", prepare_late)
    monkeypatch.setattr("assent._drivers.libpq.read_clock_ms", clock)
    for module in "psycopg", "psycopg2":  # Their wait for the cancelled statement uses the real clock.
        monkeypatch.setattr(f"assent._drivers.{module}.limit_wait", lambda _: HOUR_MS)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        with pytest.raises(KeyError), client.transaction() as t:
            statement = start_sleep(threads, t, a, b)
            if has_timed_out:
                use_up_timeout(monkeypatch)
            raise KeyError
        assert "canceling statement" in str(statement.exception(120))
        assert not b.closed


def test_a_statement_that_stops_slowly_keeps_the_connection(client, a, b):
    """Pause the backend. Catching the cancel in SQL is unreliable, because PostgreSQL signals twice."""
    with contextlib.ExitStack() as pause, concurrent.futures.ThreadPoolExecutor() as threads:
        with pytest.raises(KeyError), client.transaction() as t:
            statement = start_sleep(threads, t, a, b)
            pause.enter_context(stopped_backend(b))
            threads.submit(lambda: (time.sleep(2.5), pause.close()))
            raise KeyError
        assert "canceling statement" in str(statement.exception(120))
        assert not b.closed
