"""Statements through agents, and services."""

import contextlib
import datetime
import decimal

import assent
import pytest
from banks import MOVED, UNCHANGED, ask_stock, balances, growing_timeouts_ms, move, stopped


@pytest.mark.parametrize("resource, statement", [("bank_a", "SELECT $1::text"), ("bank_m", "SELECT ?")])
def test_parameters_stay_values(client, resource, statement):
    with client.transaction() as t:
        for value in "'; COMMIT; --", "\\ %s $1 ?", "Grüße 🙂", "", None:
            assert t.execute(resource, statement, [value]) == [(value,)]


def test_types_of_parameters(client):
    values = True, 2**70, decimal.Decimal("0.10"), float("inf"), datetime.datetime(2024, 2, 29, 1, 2, 3)
    with client.transaction() as t:
        rows = t.execute("bank_a", "SELECT $1::bool, $2::numeric, $3::numeric, $4::real, $5::timestamp", values)
    assert rows == [("t", str(2**70), "0.10", "Infinity", "2024-02-29 01:02:03")]


@pytest.mark.parametrize("data", [bytes(range(256)) * 9, b"", bytearray(b"\0")], ids=len)
def test_binary_values(client, data):
    with client.transaction() as t:
        [row] = t.execute("bank_m", "SELECT ?, ?, ?", [data, 1, b"\xff" + data])
        assert [value.encode(errors="surrogateescape") for value in row] == [data, b"1", b"\xff" + data]
        assert t.execute("bank_a", "SELECT encode($1, 'hex')", [data]) == [(data.hex(),)]


def test_bytes_never_become_text_in_postgresql(client):
    with pytest.raises(assent.StatementError, match="parameter 1 is binary"), client.transaction() as t:
        t.execute("bank_a", "SELECT length($1)", [b"abc"])


def test_oversized_bytes_are_refused_before_they_are_encoded(client):
    with pytest.raises(assent.TooBig, match="parameters"), client.transaction() as t:
        t.execute("bank_a", "SELECT $1::bytea, $2::bytea", [bytes(5 << 20)] * 2)


@pytest.mark.parametrize("resource, statement, parameters, error", [
    ("bank_a", "SELECT $1", ["a\0b"], assent.UsageError),
    ("bank_a", "DELETE FROM accounts\0 WHERE false", [], assent.UsageError),
    ("bank_a", "SELECT $1", "a", TypeError),
    ("bank_a", "SELECT $1", {"a": 1}, TypeError),
    ("bank_a", "SELECT $1", [{"a"}], TypeError),
    (None, "SELECT 1", [], TypeError),
    ("bank_a", "COMMIT", [], assent.Refused),
    ("nowhere", "SELECT 1", [], assent.NotFound),
])
def test_bad_statements(client, resource, statement, parameters, error):
    with pytest.raises(error), client.transaction() as t:
        t.execute(resource, statement, parameters)


def test_a_failed_statement_prevents_the_commit(client):
    with pytest.raises(assent.RolledBack), client.transaction() as t:
        with pytest.raises(assent.StatementError, match="22012") as caught:
            t.execute_all({"bank_a": ("UPDATE accounts SET balance = 0", []), "bank_b": ("SELECT 1 / 0", [])})
    assert (caught.value.transaction_id, balances()) == (t.id, UNCHANGED)


def test_a_refused_branch_prevents_the_commit(client, a, b):
    with pytest.raises(assent.RolledBack, match="at most 64 branches"), client.transaction() as t:
        move(t, a, b)
        with pytest.raises(assent.Refused):
            t.execute_all({f"bank_{i}": ("SELECT 1", []) for i in range(63)})
    assert balances() == UNCHANGED


@pytest.mark.parametrize("resource, caught, outcome", [("bank_m", assent.Hazard, assent.Hazard),
                                                       ("bank_a", assent.Timeout, assent.RolledBack)])
def test_a_procedure_without_an_answer(client, resource, caught, outcome):
    for timeout_ms in growing_timeouts_ms():
        failure = None
        with assent.Client(transaction_timeout_ms=timeout_ms) as hasty, contextlib.ExitStack() as stack:
            with pytest.raises(assent.Error) as ending, hasty.transaction() as t:
                t.execute(resource, "SELECT 1")
                stack.enter_context(stopped("AGENT"))
                with pytest.raises(assent.Error) as failure:
                    t.execute(resource, "CALL anything()")
        if failure:
            break
    assert (failure.type, ending.type) == (caught, outcome)


def test_postgresql_mariadb_and_a_service_commit_together(client, a, b):
    bolts = int(ask_stock("count bolt").split()[1])
    with client.transaction() as t:
        move(t, a, b)
        assert t.execute("bank_m", "INSERT INTO accounts VALUES (?, 7)", [bolts]).affected == 1
        assert ask_stock(f"take {t.export('stock')} bolt 3") == "ok"
    with client.transaction() as t:
        assert t.execute("bank_m", "SELECT balance FROM accounts WHERE id = ?", [bolts]) == [("7",)]
    assert (balances(), ask_stock("count bolt")) == (MOVED, f"ok {bolts - 3}")


def test_a_lost_request_to_a_service_rolls_back(client, a, b):
    with pytest.raises(assent.RolledBack, match="stock"), client.transaction() as t:
        move(t, a, b)
        t.export("stock")
    assert balances() == UNCHANGED
