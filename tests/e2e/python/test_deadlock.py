"""Two transactions lock the same accounts in opposite orders."""

import concurrent.futures
import threading

import assent
from assent.sqlalchemy import atomic
from banks import BANKS, balances, sql
from sqlalchemy import text
from sqlalchemy.orm import Session

ADD = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"
NAMES = "bank_a", "bank_b"


def collide(transaction):
    """Deadlock two calls of `transaction`, which updates the given resources in order. Return the victim's
    exception.
    """
    halfway = threading.Barrier(2, timeout=60)

    def order(first, second):
        yield first
        halfway.wait()
        yield second

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        runs = [pool.submit(transaction, order(*names)) for names in (NAMES, NAMES[::-1])]
    [error] = [run.exception() for run in runs if run.exception()]
    assert isinstance(error, assent.Deadlock) and isinstance(error, assent.RolledBack)
    assert (error.code, bool(error.transaction_id), balances()) == (-21, True, [1001, 1001])
    return error


def test_on_connections(client, driver, connect):
    def transaction(resources):
        with client.transaction() as t:
            for resource in resources:
                t.enlist(resource, conn := connect(BANKS[NAMES.index(resource)]))
                sql(conn, ADD)

    assert isinstance(collide(transaction).__cause__, driver.errors.QueryCanceled)


def test_through_agents(client):
    def transaction(resources):
        with client.transaction() as t:
            for resource in resources:
                t.execute(resource, ADD)

    assert collide(transaction).__cause__ is None


def test_in_sessions(client, orm):
    def transaction(resources):
        with Session() as session, atomic(client, session, engines):
            for resource in resources:
                session.execute(text(ADD), bind_arguments={"bind": engines[resource]})

    engines = {"bank_a": orm.engine_a, "bank_b": orm.engine_b}
    assert "canceling statement" in str(collide(transaction).__cause__)


def test_of_a_named_lock_and_a_row(client):
    def transaction(steps):
        with client.transaction() as t:
            for step in steps:
                if step == "bank_a":
                    t.lock("stock")
                else:
                    t.execute_all({name: (ADD, ()) for name in NAMES})

    assert 'lock "stock"' in str(collide(transaction))
