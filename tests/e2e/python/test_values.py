"""Parameters reach the database unchanged, or the statement fails."""

import datetime
from decimal import Decimal

import assent
import pytest
from banks import IS_MYSQL, MOVED, UNCHANGED, balances

EAST = datetime.timezone(datetime.timedelta(hours=2))
MOMENT = datetime.datetime(2026, 1, 2, 3, 4, 5, tzinfo=EAST)
CLOCK = MOMENT.timetz()


class Seasonal(datetime.tzinfo):
    """Like a ZoneInfo with daylight saving time, it has no offset without a date."""

    def utcoffset(self, moment):
        return moment and datetime.timedelta(hours=2)


def select(client, resource, statement, *values):
    with client.transaction() as t:
        [(result,)] = t.execute(resource, statement, values)
    return result


@pytest.mark.parametrize("expression, value, result", [
    ("9007199254740993 + ?", 10, "9007199254741003"),
    ("9007199254740993 + ?", True, "9007199254740994"),
    ("12345678901234.5678 + ?", Decimal("0.0001"), "12345678901234.5679"),
    ("1000.000000000000000001 + ?", Decimal("1E-18"), "1000.000000000000000002"),
    ("9007199254740993 + ?", Decimal("1E+3"), "9007199254741993"),
    ("0.10 + ? <= 0.30", Decimal("0.20"), "1"),
    ("? + 1", -2**63, str(1 - 2**63)),
    ("? - 1", -2**63 - 1, str(-2**63 - 2)),
    ("? - 1", 2**64 - 1, str(2**64 - 2)),
    ("? + 1", 10**64, str(10**64 + 1)),
    ("?", Decimal("-1.50"), "-1.50"),
    ("?", Decimal("1E-38"), "0." + "0" * 37 + "1"),
    ("? > 0.1", Decimal(0.1), "1"),
    ("? > 0", Decimal("1E-65"), "1"),
    ("CAST(12345678901234.5678 + ? AS DECIMAL(19,4))", Decimal(1234.56), "12345678902469.1278"),
    ("?", 0.1 + 0.2, "0.30000000000000004"),
    ("?", -1.7976931348623157e308, "-1.7976931348623157e308"),
    ("?", 5e-324, "5e-324"),
    ("? < '9'", 10.0, "0"),
    ("? < '9'", "10", "1"),
    ("CAST(? AS DATETIME(6))", datetime.datetime(2026, 1, 2, 3, 4, 5, 6), "2026-01-02 03:04:05.000006"),
    ("CONCAT(?, '')", MOMENT, "2026-01-02 03:04:05+02:00"),
])
def test_mariadb_gets_exact_values(client, expression, value, result):
    given = select(client, "bank_m", f"SELECT {expression}", value)
    if IS_MYSQL and isinstance(value, (int, Decimal)):  # It pads a decimal result with zeros.
        given, result = Decimal(given), Decimal(result)
    assert given == result


@pytest.mark.parametrize("value", [
    10**65, Decimal("1E+999999"), Decimal("1E-66"), Decimal("NaN"), Decimal("-Infinity"),
    float("nan"), float("inf")], ids=str)
def test_mariadb_refuses_what_it_cannot_hold(client, value):
    with pytest.raises(assent.StatementError, match="parameter 2 is not a"):
        select(client, "bank_m", "SELECT ? + ?", 1, value)


@pytest.mark.parametrize("cast, value, result", [
    ("numeric", 10**100, str(10**100)),
    ("numeric", Decimal("NaN"), "NaN"),
    ("numeric", Decimal("1E+3"), "1000"),
    ("float8", 0.1 + 0.2, "0.30000000000000004"),
    ("text", 10, "10"),
    ("text", MOMENT, "2026-01-02 03:04:05+02:00"),
    ("timestamptz AT TIME ZONE 'UTC'", MOMENT, "2026-01-02 01:04:05"),
    ("timestamp", MOMENT.astimezone(datetime.UTC), "2026-01-02 01:04:05"),
    ("timetz", CLOCK, "03:04:05+02"),
])
def test_postgresql_infers_types(client, cast, value, result):
    assert select(client, "bank_a", f"SELECT $1::{cast}", value) == result


@pytest.mark.parametrize("resource, statement, value", [
    ("bank_a", "SELECT $1::timestamp", MOMENT),
    ("bank_a", "SELECT $1::time", CLOCK),
    ("bank_m", "SELECT CAST(? AS TIME)", CLOCK),
] + (not IS_MYSQL) * [
    ("bank_m", "SELECT CAST(? AS DATETIME)", MOMENT),
    ("bank_m", "SELECT ? + INTERVAL 1 DAY", MOMENT),
    ("bank_m", "SELECT UNIX_TIMESTAMP(?)", MOMENT),
    ("bank_m", "SELECT COUNT(*) FROM accounts WHERE NOW() > ?", MOMENT),
    ("bank_m", "BEGIN NOT ATOMIC DO CAST(? AS DATETIME); SELECT id FROM accounts LIMIT 1; END", MOMENT),
])
def test_no_offset_is_lost(client, resource, statement, value):
    with pytest.raises(assent.StatementError, match="parameter 1 .* its offset"), client.transaction() as t:
        t.execute(resource, statement, [value])


if IS_MYSQL:
    @pytest.mark.parametrize("expression, result", [
        ("CAST(? AS DATETIME) = FROM_UNIXTIME(1767315845)", 1),
        ("UNIX_TIMESTAMP(? + INTERVAL 1 SECOND)", 1767315846),
        ("UNIX_TIMESTAMP(?)", 1767315845),
    ])
    def test_mysql_converts_an_offset_to_the_sessions_zone(client, expression, result):
        assert Decimal(select(client, "bank_m", f"SELECT {expression}", MOMENT)) == result


def test_a_last_statement_with_an_offset(client):
    add = "UPDATE accounts SET balance = balance + $1 WHERE id = 1 AND $2::{} IS NOT NULL"
    with pytest.raises(assent.StatementError, match="parameter 2 would lose"), client.transaction() as t:
        t.execute("bank_a", "SELECT 1")
        t.execute_all({"bank_a": (add.format("timestamp"), [-10, MOMENT]),
                       "bank_b": (add.format("timestamptz"), [10, MOMENT])}, last=True)
    assert balances() == UNCHANGED


def test_an_offset_is_stored(client):
    add = "UPDATE accounts SET balance = balance + $1 WHERE id = 1 AND $2 = timestamptz '2026-01-02 01:04:05Z'"
    with client.transaction() as t:
        t.execute_all({"bank_a": (add, [-10, MOMENT]), "bank_b": (add, [10, MOMENT])}, last=True)
    assert balances() == MOVED


def test_a_time_whose_zone_has_no_offset(client):
    with pytest.raises(assent.UsageError, match="no offset"):
        select(client, "bank_a", "SELECT $1::timetz", datetime.time(3, tzinfo=Seasonal()))


@pytest.mark.parametrize("expression", [
    "18446744073709551615", "-9223372036854775808", "9" * 35 + "." + "9" * 30, "1e0 / 3", "1e15", "1e300",
    "ROUND(1e300, 2)", "ROUND(1e0 / 3, 5)", "CAST(1.1 AS FLOAT)", "CAST(16777216 AS FLOAT)",
    "TIME'-838:59:58.000001'", "TIME'-00:00:00.5'", "TIMESTAMP'0001-01-01 00:00:00.120'",
    "b'100000000'", "REPEAT('x', 127)", "REPEAT('x', 128)",
] + (not IS_MYSQL) * ["DATE'0000-00-00'"])
def test_mariadb_returns_the_same_with_and_without_parameters(client, expression):
    statement = f"SELECT {expression} FROM DUAL"
    assert select(client, "bank_m", f"{statement} WHERE ?", 1) == select(client, "bank_m", statement)
