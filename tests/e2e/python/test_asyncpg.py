"""What is special about asyncpg."""

import asyncio
import contextlib
import gc

import assent
import asyncpg
import pytest
import wrapt
from assent._drivers.asyncpg import AsyncpgLink
from banks import BANK_A, MOVED, UNCHANGED
from scene import DEBIT, LOCK_OTHER, READ, port_of, with_drivers

with_asyncpg = with_drivers("asyncpg")


def make_pool():
    return asyncpg.create_pool(host="127.0.0.1", port=port_of(BANK_A), user="app", database="bank", ssl=False,
                               min_size=1, max_size=1)


@contextlib.asynccontextmanager
async def blocking_other(s):
    blocker = await s.connect()
    async with blocker.transaction():
        await blocker.execute(LOCK_OTHER)
        yield


@with_asyncpg
async def test_savepoints_and_cursors(s):
    async with s.client.snapshot({"bank_a": s.conn}):
        assert [row[0] async for row in s.conn.cursor(READ)] == [1000]
    async with s.transaction() as t:
        await s.move(t)
        with pytest.raises(asyncpg.UniqueViolationError):
            async with s.conn.transaction():
                await s.conn.execute(DEBIT)
                await s.conn.execute("INSERT INTO accounts VALUES (1, 0)")
        assert [row[0] async for row in s.conn.cursor(READ)] == [990]
    assert s.balances() == MOVED
    async with s.conn.transaction():
        await s.conn.execute(DEBIT)
    assert s.balances() == [980, 1010]


@with_asyncpg
async def test_isolation_level_can_be_set_first(s):
    for _ in range(2):
        async with s.transaction() as t:
            await s.enlist(t)
            await s.conn.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
            assert await s.sql("SHOW transaction_isolation") == "serializable"


@pytest.mark.parametrize("commits", [True, False])
@with_asyncpg
async def test_server_warns_of_nothing(s, commits):
    heard = []
    s.conn.add_log_listener(lambda conn, message: heard.append(message.message))
    async with s.client.snapshot({"bank_a": s.conn}):
        pass
    for work in s.move, s.enlist:
        async with s.transaction() as t:
            await work(t)
            await (t.commit() if commits else t.rollback())
    async with s.conn.transaction():  # as SQLAlchemy does
        await s.conn.execute(DEBIT)
        async with s.transaction() as t:
            await t._enlist_managed("bank_a", s.conn)
            await (t.commit() if commits else t.rollback())
    await s.conn.execute("DO 'BEGIN RAISE WARNING ''the end''; END'")
    assert (heard, s.conn.is_in_transaction()) == (["the end"], False)
    assert s.balances() == ([980, 1010] if commits else UNCHANGED)


@with_asyncpg
async def test_leaves_the_statement_cache_and_the_codecs_alone(s):
    conn = await s.connect(statement_cache_size=2)
    await conn.set_type_codec("text", schema="pg_catalog", encoder=str, decoder=lambda text: "converted")
    prepared = "SELECT array_agg(name::varchar ORDER BY name) FROM pg_prepared_statements WHERE NOT from_sql"
    await conn.fetchval(DEBIT.replace("10", "0"))
    before = await conn.fetchval(prepared)
    for _ in range(2):
        async with s.transaction() as t:
            await s.enlist(t, conn)
            await conn.execute(DEBIT)
    assert await conn.fetchval(prepared) == before
    assert s.balances() == [980, 1000]


@with_asyncpg
async def test_session_is_remembered_across_proxies_until_it_closes(s, monkeypatch):
    async def count(link, sql, is_script, run=AsyncpgLink.run):
        requests[-1] += 1
        return await run(link, sql, is_script)

    requests = []
    monkeypatch.setattr(AsyncpgLink, "run", count)
    async with make_pool() as pool:
        for wrap in lambda conn: conn, lambda conn: conn, wrapt.ObjectProxy:
            requests.append(0)
            async with pool.acquire() as conn, s.transaction() as t:
                await s.enlist(t, wrap(conn))
                await t.rollback()
                settings = conn.get_settings()
        assert requests[0] - 1 == requests[1] == requests[2]
        assert settings in AsyncpgLink._sessions
    await asyncio.sleep(0)  # asyncpg calls its termination listeners
    gc.collect()
    assert settings not in AsyncpgLink._sessions


@with_asyncpg
async def test_proxy_released_too_early(s):
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)  # The pool complains too.
    async with make_pool() as pool:
        with pytest.raises(assent.RolledBack, match="released"):
            async with s.transaction() as t:
                async with pool.acquire() as released:
                    await s.move(t, released)
                successor = await pool.acquire()
                await (transaction := successor.transaction()).start()
                await successor.execute(DEBIT)
        await transaction.commit()
        await pool.release(successor)
        with pytest.raises(assent.UsageError, match="released to its pool"):
            async with s.transaction() as t:
                await s.enlist(t, released)
    assert s.balances() == [990, 1000]


@with_asyncpg
async def test_successor_of_a_released_proxy_can_enlist(s):
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
    async with make_pool() as pool, s.transaction() as early:
        async with pool.acquire() as released:
            await s.enlist(early, released)
        with assent.outside():
            async with pool.acquire() as successor, s.transaction() as t:
                await s.move(t, successor)
                await early.rollback()
    assert s.balances() == MOVED


@with_asyncpg
async def test_refuses_a_busy_connection_and_leaves_it_usable(s):
    async with blocking_other(s), s.transaction() as t:
        statement = asyncio.create_task(s.sql(LOCK_OTHER))
        await s.await_lock_wait()
        with pytest.raises(assent.UsageError, match="busy"):
            await s.enlist(t)
        await t.rollback()
    assert await statement == 1000
    await s.assert_moves()


@pytest.mark.parametrize("is_handled", [True, False])
@with_asyncpg
async def test_cancelled_statement_at_the_end_of_the_block(s, is_handled):
    async with blocking_other(s):
        with pytest.raises(assent.RolledBack if is_handled else TimeoutError):
            async with s.transaction() as t:
                await s.move(t)
                statement = asyncio.create_task(s.sql(LOCK_OTHER))
                await s.await_lock_wait()
                statement.cancel()  # The server learns of it only later.
                if not is_handled:
                    raise TimeoutError
    assert not s.conn.is_in_transaction()
    await s.assert_moves()
