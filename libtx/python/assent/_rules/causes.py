"""The database's codes in the exceptions of drivers and frameworks."""

from typing import NamedTuple

from ..errors import Error, RolledBack
from .facts import POOLER_LOSSES, TEMPORARY_NUMBERS, TEMPORARY_SQLSTATES

_MARIADB_DRIVERS = {"pymysql", "MySQLdb"}  # aiomysql raises PyMySQL's exceptions
_POSTGRESQL_DRIVERS = {"psycopg", "psycopg2", "asyncpg"}
_FRAMEWORKS = {"django", "sqlalchemy"}
_LOSSES = "OperationalError", "ConnectionTimeout"
_POOL_TIMEOUTS = ("sqlalchemy.exc", "TimeoutError"), ("psycopg_pool", "PoolTimeout")
_BREAKS = ("httpx", "TransportError"), ("httpx", "DecodingError"), ("urllib3", "HTTPError")
CONNECTION_FAILURE = "08006"
MAX_WRAPPERS = 8
TEMPORARY_CODES = TEMPORARY_SQLSTATES | TEMPORARY_NUMBERS


class Cause(NamedTuple):
    """What an `Error` says besides its text."""

    resource: str | None = None
    sqlstate: str | None = None
    number: int | None = None
    retryable: bool = False

    def mark(self, error: Error) -> Error:
        error.resource, error.sqlstate, error.number, error.retryable = self
        return error


def _find_packages(exception: object) -> set[str]:
    return {kind.__module__.partition(".")[0] for kind in type(exception).__mro__}


def _unwrap(cause: object) -> object:
    for _ in range(MAX_WRAPPERS):
        packages = _find_packages(cause)
        if packages & (_POSTGRESQL_DRIVERS | _MARIADB_DRIVERS) or not packages & _FRAMEWORKS:
            break
        cause = getattr(cause, "orig", None) or getattr(cause, "__cause__")
    return cause


def read_codes(exception: BaseException) -> tuple[str | None, int | None]:
    """Return PostgreSQL's SQLSTATE and MariaDB's or MySQL's number. Other exceptions have neither."""
    packages = _find_packages(cause := _unwrap(exception))
    if packages & _POSTGRESQL_DRIVERS:
        return getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None), None
    if packages & _MARIADB_DRIVERS:
        number = next(iter(getattr(cause, "args")), None)
        return None, number if isinstance(number, int) and number > 0 else None
    return None, None


def is_temporary_exception(exception: BaseException) -> bool:
    sqlstate, number = read_codes(exception)
    cause = _unwrap(exception)
    if any((type(each).__module__, type(each).__name__) in _POOL_TIMEOUTS for each in (exception, cause)):
        return True
    # Count a broken or failed connection as 08006, because the drivers give it no SQLSTATE. SQLAlchemy's flag
    # distinguishes asyncpg's closed connection from its other InterfaceErrors.
    is_lost = type(cause).__name__ in _LOSSES or getattr(exception, "connection_invalidated", False)
    if not sqlstate and _find_packages(cause) & _POSTGRESQL_DRIVERS and is_lost:
        sqlstate = CONNECTION_FAILURE
    if sqlstate == "08P01" and str(cause).removeprefix("FATAL:").lstrip().startswith(tuple(POOLER_LOSSES)):
        sqlstate = CONNECTION_FAILURE
    return is_temporary(sqlstate, number)


def is_transport_error(exception: BaseException) -> bool:
    """True for a network error. Sockets, urllib, requests and asyncio's timeouts raise an `OSError`."""
    return isinstance(exception, OSError) or any((kind.__module__.partition(".")[0], kind.__name__) in _BREAKS
                                                 for kind in type(exception).__mro__)


def read_cause(exception: BaseException) -> Cause:
    if isinstance(exception, Error):
        return Cause(exception.resource, exception.sqlstate, exception.number, exception.retryable)
    return Cause(None, *read_codes(exception), is_temporary_exception(exception))


def describe(exception: BaseException) -> str:
    """Return the exception's type and first line, because further lines often quote a statement or a row."""
    if isinstance(exception, Error):
        return exception.text
    try:
        line = str(exception).partition("\n")[0]
    except Exception:
        line = ""
    return f"{type(exception).__name__}: {line}" if line else type(exception).__name__


def is_temporary(sqlstate: str | None, number: int | None) -> bool:
    return (number or sqlstate) in TEMPORARY_CODES


def blame(error: Error, resource: str, sqlstate: str | None, number: int | None) -> Error:
    """Give an error of `assent.testing` the attributes that libtx would."""
    error.resource, error.sqlstate, error.number = resource, sqlstate, number
    error.retryable = isinstance(error, RolledBack) and is_temporary(sqlstate, number)
    return error
