"""The database's codes in the exceptions of drivers and frameworks."""

from ._libtx import libtx
from .errors import LibraryError

_MARIADB_DRIVERS = {"pymysql", "MySQLdb"}  # aiomysql raises PyMySQL's exceptions
_POSTGRESQL_DRIVERS = {"psycopg", "psycopg2", "asyncpg"}
_FRAMEWORKS = {"django", "sqlalchemy"}
MAX_WRAPPERS = 8


def read_codes(exception: BaseException) -> tuple[str | None, int | None]:
    """Return PostgreSQL's SQLSTATE and MariaDB's number. The program's own exceptions have neither."""
    cause: object = exception
    for _ in range(MAX_WRAPPERS):
        packages = {kind.__module__.partition(".")[0] for kind in type(cause).__mro__}
        if packages & _POSTGRESQL_DRIVERS:
            return getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None), None
        if packages & _MARIADB_DRIVERS:
            number = next(iter(getattr(cause, "args")), None)
            return None, number if isinstance(number, int) and number > 0 else None
        if not packages & _FRAMEWORKS:
            break
        cause = getattr(cause, "orig", None) or getattr(cause, "__cause__")
    return None, None


def is_temporary(sqlstate: str | None, number: int | None) -> bool:
    if not (sqlstate or number):
        return False
    try:
        return bool(libtx().tx_is_temporary(sqlstate and sqlstate.encode(), number or 0))
    except LibraryError:  # assent.testing works without libtx
        return False
