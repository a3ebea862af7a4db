"""One interface to every driver, and to both clients. It is asynchronous; blocking drivers simply block."""

import contextlib
import dataclasses
import importlib
import inspect

import assent


async def done(result):
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def entered(manager):
    """Act as `with` or `async with`."""
    async with contextlib.AsyncExitStack() as stack:
        enter = stack.enter_async_context if hasattr(manager, "__aenter__") else stack.enter_context
        yield await done(enter(manager))


@dataclasses.dataclass
class Driver:
    name: str
    package: str
    is_mariadb: bool = False
    is_async: bool = False

    @property
    def module(self):
        return importlib.import_module(self.package)

    @property
    def errors(self):
        """What a failed statement raises."""
        module = self.module
        return (module.PostgresError, module.InterfaceError) if self.name == "asyncpg" else module.Error

    def make_client(self, package=assent, **options):
        return (package.AsyncClient if self.is_async else package.Client)(**options)

    async def connect(self, port, **options):
        options |= dict(host="127.0.0.1", port=int(port), user="app")
        if self.name == "asyncpg":
            return await self.module.connect(database="bank", ssl=False, **options)
        if self.is_mariadb:
            options["db" if self.is_async else "database"] = "bank"
            return await done(self.module.connect(**options))
        connect = self.module.AsyncConnection.connect if self.is_async else self.module.connect
        return await done(connect(dbname="bank", sslmode="disable", gssencmode="disable", **options))

    async def sql(self, conn, statement):
        """Return the first value of the result, if there is one."""
        if self.name == "asyncpg":
            return await conn.fetchval(statement)
        cursor = await done(conn.cursor())
        await done(cursor.execute(statement))
        row = await done(cursor.fetchone()) if cursor.description else None
        await done(cursor.close())
        return row and row[0]

    async def close(self, conn):
        await done(conn.terminate() if self.name == "asyncpg" else conn.close())


DRIVERS = {driver.name: driver for driver in [
    Driver("psycopg", "psycopg"),
    Driver("psycopg_async", "psycopg", is_async=True),
    Driver("psycopg2", "psycopg2"),
    Driver("asyncpg", "asyncpg", is_async=True),
    Driver("pymysql", "pymysql", is_mariadb=True),
    Driver("mysqlclient", "MySQLdb", is_mariadb=True),
    Driver("aiomysql", "aiomysql", is_mariadb=True, is_async=True),
]}


def split_adapter(name):
    """Return the driver, and how the adapter uses it: "", "testing", "threaded" or "unwatched"."""
    driver, way = (name, "") if name in DRIVERS else name.rsplit("_", 1)
    return DRIVERS[driver], way
