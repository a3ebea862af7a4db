"""Fixtures. Every test starts with 1000 in each account, and must leave nothing prepared."""

import contextlib
import os
import subprocess
import tempfile
import types

import assent
import psycopg
import psycopg2
import pytest
import redis
import sqlalchemy
from banks import BANK_A, BANK_B, BANK_M, BANKS, admin, ask_stock, count_prepared, sql, txadmin, wait_until
from jobs_site import connect_redis, list_keys
from meddler import Meddler
from parts import pytest_collection_modifyitems, pytest_runtestloop  # noqa: F401 (hooks)
from sqlalchemy.orm import declarative_base

# A row in this table makes PREPARE TRANSACTION wait for advisory lock 1.
GATE = """
CREATE TABLE gate (n int);
ALTER TABLE gate OWNER TO app;
CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER gate AFTER INSERT ON gate INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass()
"""


@pytest.fixture(scope="session")
def client():
    for bank in BANKS:  # A duplicate in this table makes PREPARE TRANSACTION fail.
        sql(admin(bank), "CREATE TABLE once (n int UNIQUE INITIALLY DEFERRED); ALTER TABLE once OWNER TO app")
    sql(admin(BANK_B), GATE)
    wait_until(lambda: txadmin("resources").split().count("up") == 5)
    ask_stock("put bolt 1000")
    with assent.Client() as client:
        yield client


@pytest.fixture(autouse=True)
def books(client):
    yield
    for bank in *BANKS, BANK_M:
        wait_until(lambda: count_prepared(bank) == 0)
        sql(admin(bank), "UPDATE accounts SET balance = 1000 WHERE balance <> 1000")


@pytest.fixture
def r():
    """A client of Redis. The test starts without any keys but Assent's."""
    client = connect_redis()
    for key in list_keys(client):
        client.delete(key)
    yield client
    client.connection_pool.disconnect()


@pytest.fixture
def stranger():
    """A client of a Redis server that is not the resource's."""
    with tempfile.TemporaryDirectory() as folder:
        path = f"{folder}/socket"
        command = ["redis-server", "--port", "0", "--unixsocket", path, "--save", ""]
        with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as server:
            try:
                wait_until(lambda: os.path.exists(path))
                with redis.Redis(unix_socket_path=path) as client:
                    client.url = f"unix://{path}"
                    yield client
            finally:
                server.kill()


@pytest.fixture
def meddler(monkeypatch):
    yield (meddler := Meddler(monkeypatch))
    meddler.check()


@pytest.fixture(params=[psycopg, psycopg2], ids=lambda module: module.__name__)
def driver(request):
    return request.param


@pytest.fixture
def connect(driver):
    with contextlib.ExitStack() as stack:
        yield lambda bank: stack.enter_context(contextlib.closing(driver.connect(bank)))


@pytest.fixture
def a(connect):
    return connect(BANK_A)


@pytest.fixture
def b(connect):
    return connect(BANK_B)


def map_accounts():
    class Account(declarative_base()):
        __tablename__ = "accounts"
        id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
        balance = sqlalchemy.Column(sqlalchemy.BigInteger)
    return Account


@pytest.fixture(scope="session", params=["psycopg2", "psycopg"])
def orm(request):
    a, b = (sqlalchemy.create_engine(f"postgresql+{request.param}://", pool_pre_ping=True,
                                     connect_args=psycopg.conninfo.conninfo_to_dict(bank)) for bank in BANKS)
    return types.SimpleNamespace(engine_a=a, engine_b=b, AccountA=map_accounts(), AccountB=map_accounts())
