"""What is special about the drivers of MariaDB and MySQL."""

import contextlib
import itertools
import threading

import assent
import assent.testing
import pytest
from assent._native.libtx import TX_MARIADB, TX_MYSQL, libtx
from banks import BANK_M, IS_MYSQL, MOVED, UNCHANGED, admin, growing_timeouts_ms, sql, wait_until
from drivers import done, entered
from pymysql.constants import FIELD_TYPE
from scene import CREDIT, DEBIT, LOCK_OTHER, MARIADB, READ, with_drivers

pytestmark = pytest.mark.filterwarnings("ignore:.*reconnect:DeprecationWarning")


async def reconnect(s, ping):
    await s.kill()
    with contextlib.suppress(s.driver.errors):  # mysqlclient first reports that a transaction is lost.
        await done(ping(True))
    await done(ping(True))


@with_drivers(*MARIADB)
async def test_commits_after_a_handled_duplicate_key(s):
    async with s.transaction() as t:
        await s.move(t)
        with pytest.raises(s.driver.module.IntegrityError):
            await s.sql("INSERT INTO accounts VALUES (1, 0)")
    assert s.balances() == MOVED


@pytest.mark.parametrize("greeting", [None, "5.5.30"])
@with_drivers(*MARIADB)
async def test_libtx_asks_for_the_server_unless_the_greeting_names_mariadb(s, greeting, monkeypatch):
    def note_kind(pointer, kind, *others, function=libtx().tx_conn_new):
        kinds.append(kind)
        return function(pointer, kind, *others)

    kinds = []
    monkeypatch.setattr(libtx(), "tx_conn_new", note_kind)
    if greeting:  # a proxy's
        s.conn.get_server_info = lambda: greeting
    await s.assert_moves()
    assert kinds[0] == (TX_MYSQL if IS_MYSQL or greeting else TX_MARIADB)


@pytest.mark.filterwarnings("error::pymysql.Warning")
@with_drivers("aiomysql")
async def test_assent_causes_no_warning(s):
    """Only aiomysql turns the server's warnings into Python's."""
    for client in s.client, assent.testing.AsyncClient():
        for statement, partners, end in itertools.product([READ, DEBIT], range(2), ["commit", "rollback"]):
            async with client.transaction() as t:
                await s.enlist(t)
                await s.sql(statement)
                if partners:
                    await t.enlist("bank_b", s.other)
                    await s.other.execute(CREDIT)
                await getattr(t, end)()
        async with client.snapshot({s.resource: s.conn}):
            await s.sql(READ)
    assert (s.balances(), s.conn.closed) == ([960, 1040], False)
    async with s.transaction() as t:
        await s.enlist(t)
        with pytest.warns(s.driver.module.Warning, match="Division by 0"):
            await s.sql("SELECT 1 / 0")


@with_drivers(*MARIADB)
async def test_retry_gets_past_nowait(s):
    @assent.retry(attempts=2)
    async def transfer():
        async with s.transaction() as t:
            await s.move(t)
            try:
                await s.sql(LOCK_OTHER + " NOWAIT")
            except s.driver.errors as error:
                numbers.append(error.args[0])
                await done(blocker.rollback())
                raise

    numbers, blocker = [], await s.connect()
    await s.sql(LOCK_OTHER, blocker)
    await transfer()
    assert (numbers, s.balances()) == ([3572 if IS_MYSQL else 1205], MOVED)


@with_drivers(*MARIADB)
async def test_the_server_ends_an_idle_session(s):
    is_alive = f"SELECT count(*) FROM information_schema.processlist WHERE id = {s.conn.thread_id()}"
    with pytest.raises(assent.RolledBack) as caught:
        async with s.transaction() as t:
            await s.move(t)
            await s.sql("SET wait_timeout = 1")
            wait_until(lambda: not sql(admin(BANK_M), is_alive))
    assert (caught.value.resource, caught.value.retryable, s.balances()) == ("bank_m", True, UNCHANGED)


@with_drivers(*MARIADB)
async def test_own_commit_and_rollback_raise_only_inside_a_block(s):
    async def assert_forbidden(during):
        for name in "begin", "commit", "rollback":
            with pytest.raises(assent.UsageError, match=f"cannot be used during a {during}"):
                await done(getattr(s.conn, name)())

    async with entered(s.client.snapshot({s.resource: s.conn})):
        await assert_forbidden("snapshot")
    with pytest.raises(assent.RolledBack, match="tried to end"):
        async with s.transaction() as t:
            await s.move(t)
            await assert_forbidden("two-phase transaction")
    for end in s.conn.rollback, s.conn.commit:
        await s.sql(DEBIT)
        await done(end())
    assert s.balances() == [990, 1000]


@pytest.mark.parametrize("cursor_class", ["DictCursor", "SSCursor"])
@with_drivers(*MARIADB)
async def test_ignores_how_the_program_reads_rows(s, cursor_class):
    converters = s.driver.module.converters.conversions if s.driver.name != "aiomysql" else {}
    texts = dict.fromkeys(range(FIELD_TYPE.TINY_BLOB, FIELD_TYPE.STRING + 1), lambda value: "converted")
    conn = await s.connect(cursorclass=getattr(s.driver.module.cursors, cursor_class), use_unicode=False,
                           conv=converters | texts, autocommit=True)
    await s.assert_moves(conn)
    cursor = await done(conn.cursor())
    await done(cursor.execute("SELECT 'text' AS name"))
    assert list(await done(cursor.fetchall())) in ([("converted",)], [{"name": "converted"}])


@with_drivers(*MARIADB)
async def test_ping_does_not_reconnect_inside_a_block(s):
    with pytest.raises(assent.RolledBack) as caught:
        async with s.transaction() as t:
            await s.move(t)
            await done(s.conn.ping(True))
            await s.kill()
            for _ in range(2):
                with pytest.raises(s.driver.errors):
                    await done(s.conn.ping(True))
    assert (s.balances(), caught.value.__cause__) == (UNCHANGED, None)


@with_drivers(*MARIADB)
async def test_reconnect_between_blocks(s):
    async with s.transaction() as t:
        await s.enlist(t)
    await s.kill()
    await done(s.conn.ping(True))
    await s.assert_moves()


@with_drivers(*MARIADB)
async def test_reconnect_inside_a_transaction(s):
    ping = s.conn.ping  # the driver's own method
    with pytest.raises(assent.RolledBack, match="not in its branch"):
        async with s.transaction() as t:
            await s.move(t)
            await reconnect(s, ping)
    await s.assert_moves()


@with_drivers(*MARIADB)
async def test_reconnect_inside_a_snapshot(s):
    ping = s.conn.ping  # the driver's own method
    with pytest.raises(assent.StatementError, match="bank_m: .*reconnected"):
        async with entered(s.client.snapshot({s.resource: s.conn})):
            await reconnect(s, ping)
            await s.sql(READ)


@with_drivers("mysqlclient")
async def test_an_earlier_ping_lets_no_statement_reconnect(s):
    """After ping(True), mysqlclient reconnects by itself, and the new session would commit each statement."""
    s.conn.autocommit(True)
    s.conn.ping(True)
    with pytest.raises(assent.RolledBack):
        async with s.transaction() as t:
            await s.move(t)
            await s.kill()
            for _ in range(3):
                with contextlib.suppress(s.driver.errors):
                    await s.sql(DEBIT)
    assert s.balances() == UNCHANGED


@with_drivers("mysqlclient")
async def test_the_begin_may_reconnect(s):
    """After ping(True), XA START moves to a new session, although libtx still knows the old one."""
    s.conn.autocommit(True)
    for _ in range(3):
        async with s.transaction() as t:
            await s.move(t)
    s.conn.ping(True)
    await s.kill()
    async with s.transaction() as t:
        await s.move(t)
    assert s.balances() == [960, 1040]


@with_drivers(*MARIADB)
async def test_a_server_that_does_not_answer_does_not_hang_the_commit(s):
    def unlock():
        sql(admin(BANK_M), "UNLOCK TABLES")

    for timeout_ms in growing_timeouts_ms():
        s.conn, s.other = await s.connect(), await s.connect_other()
        rescue = threading.Timer(120, unlock)
        async with entered(s.driver.make_client(transaction_timeout_ms=timeout_ms)) as client:
            try:
                rescue.start()
                with pytest.raises(assent.RolledBack) as caught:
                    async with entered(client.transaction()) as t:
                        await s.move(t)
                        sql(admin(BANK_M), "FLUSH TABLES WITH READ LOCK")  # XA PREPARE waits for it
                assert not rescue.finished.is_set()
            finally:
                rescue.cancel()
                unlock()
        if "ms old" not in str(caught.value):
            break
    assert s.balances() == UNCHANGED
