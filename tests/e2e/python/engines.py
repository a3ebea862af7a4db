"""SQLAlchemy on every driver, behind one synchronous face."""

import asyncio
import contextlib
import functools

import assent
import psycopg
import sqlalchemy
from assent.sqlalchemy import atomic
from banks import BANK_A, BANK_B, BANK_M, IS_MYSQL, admin, balances, kill_session, sql
from sqlalchemy import event, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, declarative_base, sessionmaker

DIALECT = "mysql" if IS_MYSQL else "mariadb"  # SQLAlchemy's dialect `mariadb` refuses MySQL.
SYNC = ["postgresql+psycopg2", "postgresql+psycopg", "mysql+pymysql", f"{DIALECT}+mysqldb"]
ASYNC = ["postgresql+asyncpg", "postgresql+psycopg_async", "mysql+aiomysql"]
DRIVERS = SYNC + ASYNC
POSTGRESQL = [driver for driver in DRIVERS if driver.startswith("postgresql")]
MARIADB = [driver for driver in DRIVERS if driver not in POSTGRESQL]


class Account:
    __tablename__ = "accounts"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True, autoincrement=False)
    balance = sqlalchemy.Column(sqlalchemy.BigInteger)


class Payer(Account, declarative_base()):
    pass


class Payee(Account, declarative_base()):
    pass


def make_url(driver, bank):
    if bank == BANK_M:
        return f"{driver}://app@127.0.0.1:{BANK_M['port']}/bank"
    parts = psycopg.conninfo.conninfo_to_dict(bank)
    return f"{driver}://app@{parts['host']}:{parts['port']}/{parts['dbname']}"


def transfer(session):
    session.get(Payer, 1).balance -= 10
    session.get(Payee, 1).balance += 10


def fail_after(work):
    def both(session):
        work(session)
        session.flush()
        raise LookupError
    return both


def prepare_to_cut(banks, session):
    """Return a function that ends the session's connection to the payees' database."""
    ask = "SELECT connection_id()" if banks.is_mariadb else "SELECT pg_backend_pid()"
    return functools.partial(kill_session, banks.bank, banks.execute(session, ask).scalar())


def execute_raw(connection, statement):
    cursor = connection.cursor()
    cursor.execute(statement)
    cursor.close()


class Banks:
    """Payers are in bank_a. Payees are in bank_b, or in bank_m if the driver is for MariaDB.

    `is_tight`: each pool has one connection.
    """

    def __init__(self, driver, client, is_tight=False, **options):
        self.is_async, self.is_mariadb = driver in ASYNC, not driver.startswith("postgresql")
        self.runner = asyncio.Runner()
        self.client = assent.AsyncClient() if self.is_async else client
        self.name, self.bank = ("bank_m", BANK_M) if self.is_mariadb else ("bank_b", BANK_B)
        first = (ASYNC if self.is_async else SYNC)[0] if self.is_mariadb else driver
        create = create_async_engine if self.is_async else sqlalchemy.create_engine
        if is_tight:
            create = functools.partial(create, pool_size=1, max_overflow=0)
        self.a, self.b = create(make_url(first, BANK_A)), create(make_url(driver, self.bank), **options)
        self.engines = {"bank_a": self.a, self.name: self.b}
        self.sync_b = getattr(self.b, "sync_engine", self.b)
        self.session_class = type("OwnSession", (Session,), {})
        self.maker = sessionmaker(class_=self.session_class)
        self.session = self.make_session()
        self.returned_in_branch = []
        for engine in self.a, self.b:
            event.listen(getattr(engine, "sync_engine", engine), "checkin", self._check_idle)

    def _check_idle(self, connection, record):
        is_real = type(connection) is connection.__class__  # A joined request reports a stand-in.
        if connection is not None and is_real and is_in_transaction(record.driver_connection):
            self.returned_in_branch.append(connection)

    def make_session(self, b=None):
        binds = {Payer: self.a, Payee: b or self.b}
        if self.is_async:
            return AsyncSession(binds=binds, sync_session_class=self.maker.class_)
        return self.maker(binds=binds)

    def finish(self, result):
        return self.runner.run(result) if self.is_async else result

    def outside(self, work):
        return self.finish(self.session.run_sync(work)) if self.is_async else work(self.session)

    def run(self, work, **options):
        """Call the function inside atomic(), with the synchronous session."""
        async def run_async():
            async with atomic(self.client, self.session, self.engines, **options) as self.t:
                return await self.session.run_sync(work)

        if self.is_async:
            return self.runner.run(run_async())
        with atomic(self.client, self.session, self.engines, **options) as self.t:
            return work(self.session)

    def execute(self, session, statement, bind=None):
        return session.execute(text(statement), bind_arguments={"bind": bind} if bind else {"mapper": Payee})

    def balances(self, account=1):
        return balances(account, [BANK_A, self.bank])

    def count_warnings(self):
        logs = (sql(admin(bank), "SELECT pg_read_file('/proc/self/fd/2')") for bank in (BANK_A, BANK_B))
        return sum(log.count("WARNING") for log in logs)

    def check_pools(self):
        assert (self.a.pool.checkedout(), self.b.pool.checkedout(), self.returned_in_branch) == (0, 0, [])

    def close(self):
        self.finish(self.session.close())
        for engine in self.a, self.b:
            self.finish(engine.dispose())
        if self.is_async:
            self.finish(self.client.close())
        self.runner.close()


def is_in_transaction(conn):
    if hasattr(conn, "is_in_transaction"):
        return not conn.is_closed() and conn.is_in_transaction()
    if hasattr(conn, "pgconn") or hasattr(conn, "notices"):
        return not conn.closed and conn.info.transaction_status != 0
    return not getattr(conn, "closed", False) and getattr(conn, "server_status", 0) & 1


@contextlib.contextmanager
def open_banks(driver, client, **options):
    """Afterwards the session and its pools must work as always."""
    def use(session):
        session.get(Payer, 2).balance = session.get(Payee, 2).balance = 7
        session.commit()

    with contextlib.closing(Banks(driver, client, **options)) as banks:
        yield banks
        banks.check_pools()
        banks.outside(use)
        assert banks.balances(2) == [7, 7]
