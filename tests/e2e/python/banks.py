"""What the tests share. stage.c has started the servers."""

import contextlib
import functools
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time

import psycopg
import pymysql
from assent._native.libtx import libtx

ROOT = pathlib.Path(__file__).parents[3]
BUILD = pathlib.Path(os.environ["ASSENT_BUILD"])
BANKS = BANK_A, BANK_B = os.environ["STAGE_BANK_A"], os.environ["STAGE_BANK_B"]
# Arguments for the connect() of PyMySQL and mysqlclient.
BANK_M = dict(host="127.0.0.1", port=int(os.environ["STAGE_BANK_M_PORT"]), user="app", database="bank")
IS_MYSQL = os.environ["STAGE_BANK_M_KIND"] == "mysql"
ISOLATION = "@@transaction_isolation" if IS_MYSQL else "@@tx_isolation"
XA_RECOVER = "XA RECOVER CONVERT XID" if IS_MYSQL else "XA RECOVER"  # MySQL sends a binary xid as text.
UNCHANGED, MOVED = [1000, 1000], [990, 1010]


def admin(bank):
    """Return the administrator's connection, which commits each statement. All tests share it."""
    return mariadb_admin() if bank == BANK_M else postgresql_admin(bank)


@functools.cache
def postgresql_admin(bank):
    return psycopg.connect(bank, user="postgres", autocommit=True, options="-c lock_timeout=60s")


@functools.cache
def mariadb_admin():
    conn = pymysql.connect(**BANK_M | {"user": "root"}, autocommit=True,
                           init_command="SET innodb_lock_wait_timeout = 60")
    sql(conn, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
    return conn


def sql(conn, statement, *parameters):
    """Return the first value of the result, if there is one."""
    with conn.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return cursor.fetchone()[0] if cursor.description else None


def unseen_sql(conn, statement):
    """Execute it on PostgreSQL in a way that the package cannot refuse."""
    if hasattr(conn, "pgconn"):
        conn.pgconn.exec_(statement.encode())
    else:
        sys.modules["psycopg2.extensions"].cursor(conn).execute(statement)


def balances(account=1, banks=BANKS):
    """Waits for branches that still lock the account."""
    return [sql(admin(b), "SELECT balance FROM accounts WHERE id = %s FOR UPDATE", account) for b in banks]


@contextlib.contextmanager
def missing_account(bank):
    """Give account 1 another id meanwhile."""
    sql(admin(bank), "UPDATE accounts SET id = -1 WHERE id = 1")
    try:
        yield
    finally:
        sql(admin(bank), "UPDATE accounts SET id = 1 WHERE id = -1")


def count_prepared(bank):
    with admin(bank).cursor() as cursor:
        cursor.execute(XA_RECOVER if bank == BANK_M else "SELECT gid FROM pg_prepared_xacts")
        return len(cursor.fetchall())


def move(t, a, b, account=1):
    for resource, conn, amount in ("bank_a", a, -10), ("bank_b", b, 10):
        t.enlist(resource, conn)
        sql(conn, "UPDATE accounts SET balance = balance + %s WHERE id = %s", amount, account)


def assert_usable(conn):
    """Check that the driver can begin and end its own transactions again."""
    assert conn.info.transaction_status == 0
    sql(conn, "UPDATE accounts SET balance = 0 WHERE id = 2")
    conn.rollback()
    assert sql(conn, "SELECT balance FROM accounts WHERE id = 2") == 1000
    conn.commit()
    assert not getattr(conn, "notices", []), conn.notices


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def growing_timeouts_ms():
    """For a test whose timeout must not expire during its preparations. If it does, the test takes the next."""
    yield from (500, 2000, 8000, 32000)
    raise AssertionError("every timeout has expired too early")


def kill_session(bank, session):
    """Return when the session is gone."""
    if bank == BANK_M:
        sql(admin(bank), "KILL %s", session)
        is_alive = "SELECT count(*) FROM information_schema.processlist WHERE id = %s"
        wait_until(lambda: not sql(admin(bank), is_alive, session))
    else:
        assert sql(admin(bank), "SELECT pg_terminate_backend(%s, 120000)", session)


def ask_stock(request):
    with socket.create_connection(("127.0.0.1", int(os.environ["STAGE_STOCK_PORT"]))) as service:
        service.sendall(f"{request}\n".encode())
        return service.makefile().readline().strip()


@contextlib.contextmanager
def stopped(daemon):
    pid = int(os.environ[f"STAGE_{daemon}_PID"])
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: "(stopped)" in pathlib.Path(f"/proc/{pid}/status").read_text())
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def before_next(monkeypatch, name, action):
    """Run an action just before the next call of one of libtx's functions."""
    def wrapper(*arguments, function=getattr(libtx(), name)):
        monkeypatch.setattr(libtx(), name, function)
        action()
        return function(*arguments)

    monkeypatch.setattr(libtx(), name, wrapper)


def run(*command, cwd=ROOT, status=0, **environment):
    """Return a command's output."""
    result = subprocess.run(command, cwd=cwd, env=os.environ | environment, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert result.returncode == status, result.stdout
    return result.stdout


python = functools.partial(run, sys.executable)
txadmin = functools.partial(run, BUILD / "txadmin", ASSENT_IDENTITY=os.environ["STAGE_OPERATOR_KEY"])
