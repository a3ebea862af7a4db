"""Parameters and results of the statements that agents execute."""

import ctypes
import datetime
import decimal
import enum
import uuid
from collections.abc import Sequence

from ..errors import UsageError
from .libtx import (TXN_BYTES, TXN_FLOAT, TXN_NUMBER, TXN_TEXT, TXN_ZONED_TIME, TxnStatement, TxnValue, encode,
                    libtx)

Parameter = (str | bytes | bytearray | memoryview | int | float | decimal.Decimal | uuid.UUID | datetime.date
             | datetime.time | None)


class Rows(list[tuple[str | None, ...]]):
    """A list of tuples. Each value is the server's text, or None for NULL.

    `columns` has the names of the columns. `affected` counts the rows that the statement changed.

    >>> with client.transaction() as t:
    ...     rows = t.execute("bank_a", "UPDATE accounts SET balance = 5 WHERE id = 1 RETURNING *")
    >>> rows, rows.columns, rows.affected
    ([('1', '5')], ('id', 'balance'), 1)
    """

    columns: tuple[str, ...] = ()
    affected: int = 0


def _choose_type(number: int, value: object) -> int:
    if isinstance(value, (int, decimal.Decimal)):
        return TXN_NUMBER
    if isinstance(value, float):
        return TXN_FLOAT
    if isinstance(value, (datetime.datetime, datetime.time)) and value.tzinfo is not None:
        if value.utcoffset() is None:
            raise UsageError(f"parameter {number}: the zone {value.tzinfo} gives it no offset from UTC; "
                             "pass a datetime, or use a fixed datetime.timezone")
        return TXN_ZONED_TIME
    if isinstance(value, (str, uuid.UUID, datetime.date, datetime.time)):
        return TXN_TEXT
    raise TypeError(f"parameter {number}: cannot send {type(value).__name__}; convert it to text or bytes")


def _encode_parameter(number: int, value: object) -> tuple[int, bytes | None]:
    if isinstance(value, enum.Enum):
        value = value.value
    if value is None:
        return TXN_TEXT, None
    if isinstance(value, (bytes, bytearray, memoryview)):
        return TXN_BYTES, bytes(value)
    if isinstance(value, bool):
        value = int(value)  # Send 0 or 1, the only spelling that all databases accept.
    return _choose_type(number, value), encode(f"parameter {number}", str(value))


def encode_parameters(parameters: Sequence[Parameter]) -> list[tuple[int, bytes | None]]:
    """Return the type and data of each."""
    if isinstance(parameters, (str, bytes, bytearray)) or not isinstance(parameters, Sequence):
        raise TypeError(f"parameters must be a list or tuple, not {type(parameters).__name__}")
    return [_encode_parameter(number, value) for number, value in enumerate(parameters, 1)]


def make_statement(resource: str, text: str, parameters: Sequence[Parameter]) -> TxnStatement:
    """Return a statement with room for its result. The caller frees `rows[0]`."""
    values = [TxnValue(kind, data, len(data or b"")) for kind, data in encode_parameters(parameters)]
    return TxnStatement(encode("the resource", resource), encode("the statement", text), len(values),
                        (TxnValue * len(values))(*values), ctypes.pointer(ctypes.c_void_p()))


def _read_value(handle: int, row: int, column: int) -> str | None:
    lib = libtx()
    start = lib.txn_rows_value(handle, row, column)
    if start is None:
        return None
    return ctypes.string_at(start, lib.txn_rows_length(handle, row, column)).decode(errors="surrogateescape")


def read_rows(handle: int) -> Rows:
    """Copy a `txn_rows`."""
    lib = libtx()
    columns = range(lib.txn_rows_columns(handle))
    rows = Rows(tuple(_read_value(handle, r, c) for c in columns) for r in range(lib.txn_rows_count(handle)))
    rows.columns = tuple(lib.txn_rows_name(handle, c).decode(errors="surrogateescape") for c in columns)
    rows.affected = lib.txn_rows_affected(handle)
    return rows
