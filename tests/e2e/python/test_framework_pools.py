"""A framework's pools: a connection that can never commit is replaced, and no block waits for one in vain."""

import concurrent.futures
import contextlib
import os
import threading
from unittest import mock

import assent
import django.db
import django_site
import pytest
import sqlalchemy
from assent.django import atomic
from banks import BANK_A, BANK_B, BANK_M, admin, sql, wait_until
from django.db import connections
from django_site import ALL, BANKS, add, add_everywhere, gains
from engines import DRIVERS, POSTGRESQL, Payee, Payer, open_banks, transfer
from scene import CREDIT, port_of

site = django_site.site
FAILURES = assent.Error, django.db.Error, sqlalchemy.exc.DBAPIError
each_wrong = pytest.mark.parametrize("wrong", [os.environ["STAGE_STANDBY"], BANK_A], ids=["standby", "other"])
each_alias = pytest.mark.parametrize("alias", ["bank_b", "bank_m"])


def ask_session(bank):
    return "SELECT connection_id()" if bank == BANK_M else "SELECT pg_backend_pid()"


def refused_write():
    return pytest.raises(FAILURES, match="(?i)read.only")


@contextlib.contextmanager
def demoted(bank):
    def switch(value):
        if bank == BANK_M:
            return sql(admin(bank), f"SET GLOBAL read_only = {value}")
        sql(admin(bank), f"ALTER SYSTEM SET default_transaction_read_only = {value}")
        sql(admin(bank), "SELECT pg_reload_conf()")
        wait_until(lambda: sql(admin(bank), "SHOW default_transaction_read_only") == value)

    try:
        switch("on")
        yield
    finally:
        switch("off")
        wait_until(lambda: takes_remote_writes("bank_m" if bank == BANK_M else "bank_b"))


def takes_remote_writes(resource):
    """The agent leaves a read-only server for a while."""
    with contextlib.suppress(assent.Error), assent.Client() as client:
        with client.transaction() as t:
            t.execute(resource, "UPDATE accounts SET balance = 1000 WHERE id = 3")
        return True


@each_wrong
@pytest.mark.parametrize("driver", POSTGRESQL)
def test_sqlalchemy_leaves_a_wrong_server(client, driver, wrong):
    def resolve(dialect, record, arguments, options):
        options["port"] = int(port_of(next(servers, BANK_B)))

    def write(session):
        session.get(Payer, 1).balance -= 10
        session.get(Payee, 3).balance += 10

    servers = iter([wrong])
    with open_banks(driver, client) as banks:
        sqlalchemy.event.listen(banks.sync_b, "do_connect", resolve)
        with pytest.raises(FAILURES, match="read-only|another server"):
            banks.run(write)
        banks.run(write)
        assert (banks.balances(), banks.balances(3)) == ([990, 1000], [1000, 1010])


@pytest.mark.parametrize("is_warm", [False, True], ids=["new", "warm"])
@pytest.mark.parametrize("driver", DRIVERS)
def test_sqlalchemy_leaves_a_demoted_server(client, driver, is_warm):
    with open_banks(driver, client) as banks:
        old = find_session(banks)
        for _ in range(2 * is_warm):
            banks.run(lambda session: banks.execute(session, CREDIT))
        with demoted(banks.bank), refused_write():
            banks.run(transfer)
        assert find_session(banks) != old


@pytest.mark.parametrize("driver", POSTGRESQL)
def test_sqlalchemy_commits_the_rest_after_a_refused_write(client, driver):
    def write(session):
        with refused_write(), session.begin_nested():
            banks.execute(session, CREDIT)
        session.get(Payer, 1).balance -= 10

    with open_banks(driver, client) as banks:
        old = find_session(banks)
        with demoted(banks.bank):
            banks.run(write)
        assert banks.balances() == [990, 1000] and find_session(banks) != old


def find_session(banks):
    return banks.run(lambda session: banks.execute(session, ask_session(banks.bank)).scalar())


@pytest.mark.parametrize("driver", POSTGRESQL)
def test_sqlalchemy_keeps_the_connection_of_a_read_only_transaction(client, driver):
    with open_banks(driver, client) as banks:
        old = find_session(banks)
        with refused_write():
            banks.run(lambda session: [banks.execute(session, "SET TRANSACTION READ ONLY"), transfer(session)])
        assert find_session(banks) == old


@pytest.mark.parametrize("scope", ["GLOBAL", "SESSION"])
def test_a_read_only_session_of_mariadb_stays_only_if_the_program_has_chosen_it(client, scope):
    with open_banks("mysql+pymysql", client) as banks, contextlib.ExitStack() as undo:
        if scope == "GLOBAL":
            undo.callback(wait_until, lambda: takes_remote_writes("bank_m"))
            undo.callback(sql, admin(BANK_M), "SET GLOBAL TRANSACTION READ WRITE")
            sql(admin(BANK_M), "SET GLOBAL TRANSACTION READ ONLY")
        else:
            banks.outside(lambda session: (banks.execute(session, "SET SESSION TRANSACTION READ ONLY"),
                                           session.commit()))
        old = find_session(banks)
        with refused_write():
            banks.run(transfer)
        assert (find_session(banks) == old) == (scope == "SESSION")
        banks.b.dispose()


@each_wrong
def test_django_leaves_a_wrong_server(site, wrong):
    (wrapper := connections["bank_b"]).close()
    with mock.patch.dict(wrapper.settings_dict["OPTIONS"], port=port_of(wrong)):
        if site == "pooled":
            wrapper.pool.open(wait=True)
            wrapper.pool.kwargs["port"] = port_of(BANK_B)
        wrapper.ensure_connection()
    for outcome in pytest.raises(FAILURES, match="read-only|another server"), contextlib.nullcontext():
        with outcome, atomic(*ALL):
            add("default", 1)
            add("bank_b", 1, account=3)
    assert (gains(), gains(3)) == ([1, 0, 0], [0, 1, 0])


@pytest.mark.parametrize("way", ["new", "warm", "caught"])
@each_alias
def test_django_leaves_a_demoted_server(site, alias, way):
    old = sql(connections[alias], ask_session(BANKS[alias]))
    for _ in range(2 * (way == "warm")):
        with atomic(alias):
            add(alias, 1)
    with demoted(BANKS[alias]), contextlib.suppress(assent.RolledBack):
        with atomic(alias) if way == "caught" else contextlib.nullcontext(), refused_write(), atomic(alias):
            add(alias, 1)
    assert sql(connections[alias], ask_session(BANKS[alias])) != old


@each_alias
def test_django_keeps_a_session_that_the_program_has_made_read_only(site, alias):
    sql(connections[alias], f"SET SESSION {'CHARACTERISTICS AS' * (alias == 'bank_b')} TRANSACTION READ ONLY")
    for _ in range(2):
        with refused_write(), atomic(*ALL):
            add_everywhere(1)


def add_at_once(blocks):
    """Each block has its aliases, and those that it uses. Only the block's thread has their connections."""
    def run(account, named, used):
        try:
            with atomic(*named):
                for alias in used:
                    add(alias, 1, account)
                    meet()
        finally:
            connections.close_all()

    def meet():
        """Go on when each thread has a connection, or waits for one."""
        arrived.add(threading.current_thread())
        pools = [connections[alias].pool for alias in ALL[:2]]
        wait_until(lambda: len(arrived) + sum(p.get_stats()["requests_waiting"] for p in pools) >= len(blocks))

    arrived = set()
    for alias in ALL[:2]:  # A wait for a new connection must not count.
        connections[alias].settings_dict["OPTIONS"]["pool"]["min_size"] = 2
        connections[alias].pool.open(wait=True)
    with concurrent.futures.ThreadPoolExecutor(len(blocks)) as threads:
        futures = [threads.submit(run, account, *block) for account, block in enumerate(blocks, 1)]
    return [future.exception() for future in futures]


if django_site.HAS_PSYCOPG:
    pooled, FORWARD, BACKWARD = pytest.mark.parametrize("site", ["pooled"], indirect=True), ALL[:2], ALL[1::-1]

    @pooled
    def test_djangos_pools_serve_blocks_that_use_their_aliases_in_any_order(site):
        assert add_at_once([(FORWARD, FORWARD), (FORWARD, BACKWARD)] * 4) == [None] * 8
        assert [gains(account) for account in range(1, 9)] == [[1, 1, 0]] * 8

    @pooled
    def test_djangos_pools_break_a_wait_of_blocks_that_name_their_aliases_in_another_order(site):
        errors = add_at_once([(FORWARD, FORWARD), (BACKWARD, BACKWARD)] * 2)
        assert {type(error) for error in errors} == {type(None), assent.Deadlock}
        assert [gains(account) for account in range(1, 5)] == [[0 if each else 1] * 2 + [0] for each in errors]


def test_django_keeps_its_connection_after_a_caught_error(site):
    old = sql(connections["bank_b"], ask_session(BANK_B))
    with pytest.raises(assent.RolledBack), atomic(*ALL), pytest.raises(django.db.DataError):
        add_everywhere(1)
        sql(connections["bank_b"], "SELECT 1 / 0")
    assert sql(connections["bank_b"], ask_session(BANK_B)) == old
