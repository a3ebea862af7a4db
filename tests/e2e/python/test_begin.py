"""A branch whose BEGIN or XA START fails runs no statement."""

import contextlib
import re

import assent
import pytest
from banks import IS_MYSQL, MOVED, UNCHANGED
from drivers import done
from scene import DEBIT, with_drivers
from tap import WARM_UPS, Tap

UNENCRYPTED = {"pymysql": {"ssl_disabled": True}, "mysqlclient": {"ssl_mode": "DISABLED"}} if IS_MYSQL else {}


async def connect_with_fault(s, n_warm_ups, is_cut):
    """Return a proxy, and a connection through it whose further begins are cut off or misspelled."""
    def spoil(request):
        if not (found := re.search(b"XA START" if s.driver.is_mariadb else b"BEGIN", request)):
            return request
        if is_cut:
            raise ConnectionResetError
        return request.replace(found[0], found[0][::-1])

    tap = s.stack.enter_context(contextlib.closing(Tap(s.bank)))
    conn = await s.driver.connect(tap.port, **UNENCRYPTED.get(s.driver.name, {}))
    s.stack.push_async_callback(s.driver.close, conn)
    if s.driver.is_mariadb:
        await done(conn.autocommit(True))
    for _ in range(n_warm_ups):
        async with s.transaction() as t:
            await s.enlist(t, conn)
            await s.sql("UPDATE accounts SET balance = balance + 1 WHERE id = 2", conn)
    tap.edit = spoil
    return tap, conn


@pytest.mark.parametrize("n_warm_ups", [0, WARM_UPS])
@with_drivers()
async def test_a_refused_begin_is_a_plain_failure(s, n_warm_ups):
    tap, conn = await connect_with_fault(s, n_warm_ups, is_cut=False)
    with pytest.raises(Exception, match="syntax|begin: ") as caught:
        async with s.transaction() as t:
            await s.move(t, conn)
    assert not isinstance(caught.value, (assent.Hazard, assent.Heuristic, assent.InDoubt))
    assert DEBIT.encode() not in b"".join(tap.take()) and s.balances() == UNCHANGED


@pytest.mark.parametrize("n_warm_ups", [0, WARM_UPS])
@with_drivers()
async def test_a_lost_begin_is_retried(s, n_warm_ups):
    @assent.retry
    async def transfer():
        async with s.transaction() as t:
            await s.move(t, pool.pop())

    pool = [s.conn, (await connect_with_fault(s, n_warm_ups, is_cut=True))[1]]
    await transfer()
    assert (pool, s.balances()) == ([], MOVED)
