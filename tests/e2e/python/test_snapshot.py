"""Consistent snapshots across databases."""

from unittest import mock

import assent
import pytest
from assent._native.libtx import libtx
from banks import BANKS, MOVED, UNCHANGED, assert_usable, move, sql


def read(*connections):
    return [sql(conn, "SELECT balance FROM accounts WHERE id = 1") for conn in connections]


def test_a_later_commit_is_invisible(client, a, b, connect):
    with client.snapshot({"bank_a": a, "bank_b": b}):
        with client.transaction() as t:
            move(t, *map(connect, BANKS))
        with pytest.raises(Exception, match="cannot be used during"):
            a.commit()
        assert read(a, b) == UNCHANGED
    with client.snapshot({"bank_a": a, "bank_b": b}):
        assert read(a, b) == MOVED
    assert_usable(a)


def test_a_truncated_table_is_an_error(client, a, connect):
    other = connect(BANKS[0])
    other.autocommit = True
    sql(other, "CREATE TABLE emptied AS SELECT 1 AS id")
    with pytest.raises(assent.StatementError, match="bank_a: public.emptied"), client.snapshot({"bank_a": a}):
        sql(other, "TRUNCATE emptied")
        assert sql(a, "SELECT count(*) FROM emptied") == 0
    sql(other, "DROP TABLE emptied")
    assert_usable(a)


def test_it_is_read_only(client, driver, a):
    with pytest.raises(driver.errors.ReadOnlySqlTransaction), client.snapshot({"bank_a": a}):
        sql(a, "DELETE FROM accounts")
    assert_usable(a)


def test_a_connection_is_closed_inside(client, a, b, monkeypatch):
    monkeypatch.setattr(libtx(), "tx_snapshot_free", free := mock.Mock(wraps=libtx().tx_snapshot_free))
    with client.snapshot({"bank_a": a, "bank_b": b}):
        b.close()
    free.assert_called_once()
    assert_usable(a)


def test_a_connections_open_transaction_is_left_alone(client, a, b):
    sql(b, "UPDATE accounts SET balance = 1 WHERE id = 1")
    with pytest.raises(assent.UsageError, match="a transaction"), client.snapshot({"bank_a": a, "bank_b": b}):
        pass
    assert_usable(a)
    assert read(b) == [1]
