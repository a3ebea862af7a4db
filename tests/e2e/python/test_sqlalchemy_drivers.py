"""The same sessions on every driver, synchronous or not."""

import assent
import pytest
from banks import IS_MYSQL, ISOLATION, MOVED, UNCHANGED
from engines import (DRIVERS, MARIADB, POSTGRESQL, Payee, Payer, execute_raw, fail_after, open_banks,
                     prepare_to_cut, transfer)
from sqlalchemy import event, exc, select, text
from sqlalchemy.engine import Engine
from sqlalchemy.orm import Session


@pytest.fixture(params=DRIVERS)
def banks(request, client):
    with open_banks(request.param, client) as banks:
        yield banks


@pytest.mark.parametrize("url", DRIVERS + ["mariadb+pymysql", "mysql+mysqldb"] * (not IS_MYSQL))
def test_it_commits_and_rolls_back_without_a_warning(client, url, caplog):
    with open_banks(url, client, pool_pre_ping=True) as banks:
        n_warnings = banks.count_warnings()
        for _ in range(2):
            banks.run(transfer)
            assert banks.t.is_completed
            with pytest.raises(LookupError):
                banks.run(fail_after(transfer))
            banks.run(lambda session: session.get(Payee, 1))
        assert banks.balances() == [980, 1020]
    assert banks.count_warnings() == n_warnings and not caplog.records


def test_a_refused_prepare_rolls_back(banks):
    def work(session):
        transfer(session)
        session.execute(text("INSERT INTO once VALUES (1), (1)"), bind_arguments={"mapper": Payer})

    with pytest.raises(assent.RolledBack, match="duplicate key"):
        banks.run(work)
    assert banks.balances() == UNCHANGED


def test_savepoints_and_a_handled_integrity_error(banks):
    def work(session):
        with pytest.raises(exc.IntegrityError), session.begin_nested():
            session.add(Payee(id=3, balance=0))
        with session.begin_nested():
            transfer(session)

    banks.run(work)
    assert banks.balances() == MOVED


@pytest.mark.parametrize("error", [assent.RolledBack, LookupError, exc.DBAPIError])
def test_a_lost_connection(banks, error, caplog):
    def work(session):
        transfer(session)
        session.flush()
        prepare_to_cut(banks, session)()
        if error is LookupError:
            raise error
        if error is exc.DBAPIError:
            banks.execute(session, "SELECT 1")

    with pytest.raises(error):
        banks.run(work)
    assert banks.balances() == UNCHANGED
    # asyncpg drops a future if a COPY begins between the server's last message and the end of the connection.
    assert not [record for record in caplog.records if not (
        banks.b.dialect.driver == "asyncpg" and record.message.startswith("Future exception was never"))]


def test_a_connection_that_is_lost_after_its_prepare(banks, meddler, caplog):
    def work(session):
        transfer(session)
        session.flush()
        meddler.before_phase_two(prepare_to_cut(banks, session))

    commits = []
    event.listen(banks.maker, "after_commit", commits.append)
    banks.run(work)
    assert (banks.balances(), len(commits)) == (MOVED, 1)
    assert not [record for record in caplog.records if record.name.startswith("sqlalchemy")]


def test_a_name_and_no_wait(banks, caplog):
    commits = []
    event.listen(banks.maker, "after_commit", commits.append)
    banks.run(transfer, wait=False)
    assert (banks.t.is_committed, banks.t.is_completed, len(commits)) == (True, False, 1)
    assert (banks.balances(), caplog.records) == (MOVED, [])
    names = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(assent._native.libtx.libtx(), "txn_set_name", lambda _, name: names.append(name))
        banks.run(transfer, name="order 4711")
    assert names == [b"order 4711"]


@pytest.mark.parametrize("url", DRIVERS)
@pytest.mark.parametrize("where", ["engine", "copy", "connection"])
def test_the_isolation_level_applies(client, url, where):
    def work(session):
        if where == "connection":
            session.connection(bind_arguments={"mapper": Payee}, execution_options=level)
        transfer(session)
        return banks.execute(session, f"SELECT {setting}").scalar().upper()

    level = {"isolation_level": "SERIALIZABLE"}
    with open_banks(url, client, **level if where == "engine" else {}) as banks:
        event.listen(banks.sync_b, "begin", lambda connection: None)
        setting = ISOLATION if banks.is_mariadb else "current_setting('transaction_isolation')"
        if where == "copy":
            banks.session = banks.make_session(banks.b.execution_options(**level))
        assert [banks.run(work), banks.run(work)] == ["SERIALIZABLE"] * 2
        assert banks.balances() == [980, 1020]


@pytest.mark.parametrize("url", POSTGRESQL)
def test_the_first_statement_can_set_the_isolation_level(client, url):
    def work(session):
        banks.execute(session, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        return banks.execute(session, "SHOW transaction_isolation").scalar()

    with open_banks(url, client) as banks:
        assert banks.run(work) == "serializable"


@pytest.mark.parametrize("url", DRIVERS)
def test_an_autocommit_engine_takes_part(client, url):
    def count(connection):
        execute_raw(connection.connection, "UPDATE accounts SET balance = balance + 1 WHERE id = 5")

    with open_banks(url, client, isolation_level="AUTOCOMMIT") as banks:
        for has_listener in False, True:
            if has_listener:
                event.listen(banks.sync_b, "begin", count)
            with pytest.raises(LookupError):
                banks.run(fail_after(transfer))
            banks.run(transfer)
        assert (banks.balances(), banks.balances(5)) == ([980, 1020], [1000, 1001])


@pytest.mark.parametrize("url", DRIVERS[:1])
def test_an_autocommit_engine_without_a_name_writes_nothing(client, url):
    def work(session):
        with pytest.raises(assent.UsageError, match="without a resource name"):
            session.get(Payee, 1)
        banks.execute(session, "UPDATE accounts SET balance = 0")

    with open_banks(url, client, isolation_level="AUTOCOMMIT") as banks:
        del banks.engines[banks.name]
        with pytest.raises(assent.RolledBack):
            banks.run(work)
        assert banks.balances() == UNCHANGED


# Listeners

@pytest.fixture
def listen(banks):
    """Let a listener execute statements on the payees' database."""
    def add(place, statements):
        def run(connection):
            for statement in statements:
                calls.append(statement)
                execute_raw(connection, statement)

        def after_begin(session, transaction, connection):
            if connection.engine.pool is banks.sync_b.pool:
                for statement in statements:
                    calls.append(statement)
                    connection.execute(text(statement))

        def begin(connection):
            if connection.engine.pool is banks.sync_b.pool:
                run(connection.connection)

        added.append({
            "class": (Session, "after_begin", after_begin),
            "sessionmaker": (banks.maker, "after_begin", after_begin),
            "instance": (getattr(banks.session, "sync_session", banks.session), "after_begin", after_begin),
            "engine class": (Engine, "begin", begin), "engine": (banks.sync_b, "begin", begin),
            "pool": (banks.sync_b.pool, "checkout", lambda connection, *_: run(connection))}[place])
        event.listen(*added[-1])
        return calls

    added, calls = [], []
    yield add
    for each in added:
        event.remove(*each)


COUNT = "UPDATE accounts SET balance = balance + 1 WHERE id = 5"


@pytest.mark.parametrize("place", ["class", "sessionmaker", "instance", "engine class", "engine", "pool"])
def test_a_listeners_sql_belongs_to_the_branch(banks, listen, place):
    def work(session):
        transfer(session)
        tenant = "@tenant" if banks.is_mariadb else "current_setting('app.a') || current_setting('app.b')"
        assert banks.execute(session, f"SELECT {tenant}").scalar() == "47"

    statements = (["SET @tenant = '47'"] if banks.is_mariadb
                  else ["SET LOCAL app.a = '4'", "SELECT set_config('app.b', '7', true)"])
    uses_tables = not (banks.is_mariadb and place == "pool")
    statements += ["SELECT count(*) FROM accounts", COUNT] * uses_tables
    calls = listen(place, statements)
    with pytest.raises(LookupError):
        banks.run(fail_after(work))
    banks.run(work)
    assert (banks.balances(), banks.balances(5), calls) == (MOVED, [1000, 1000 + uses_tables], statements * 2)


@pytest.mark.parametrize("banks", MARIADB, indirect=True)
@pytest.mark.parametrize("statement", [COUNT, "SELECT count(*) FROM accounts"])
def test_mariadb_refuses_a_checkout_listener_that_uses_a_table(banks, listen, statement):
    listen("pool", statements := [statement])
    with pytest.raises(assent.UsageError, match="bank_m: a listener for `checkout`.*Move the SQL"):
        banks.run(transfer)
    assert banks.balances() == banks.balances(5) == UNCHANGED
    statements.append("COMMIT")
    banks.run(transfer)
    assert banks.balances() == MOVED


@pytest.mark.parametrize("place", ["sessionmaker", "engine"])
def test_a_listener_that_fails_commits_nothing_alone(banks, listen, place, caplog):
    def work(session):
        session.get(Payer, 1).balance = 0
        with pytest.raises(Exception, match="nowhere"):
            session.get(Payee, 1)
        raise LookupError

    listen(place, [COUNT, "SELECT * FROM nowhere"])
    with pytest.raises(LookupError):
        banks.run(work)
    assert (banks.balances(), banks.balances(5), caplog.records) == (UNCHANGED, UNCHANGED, [])


def test_the_programs_other_connection_stays_outside(banks, listen):
    def work(session):
        with assent.outside(), session.get_bind(Payee).begin() as other:
            other.execute(text("UPDATE accounts SET balance = 6 WHERE id = 6"))
        transfer(session)

    listen("engine", ["SELECT count(*) FROM accounts"])
    with pytest.raises(LookupError):
        banks.run(fail_after(work))
    assert (banks.balances(), banks.balances(6)) == (UNCHANGED, [1000, 6])


# Copies

@pytest.mark.parametrize("side", ["session", "mapping", "both"])
def test_a_copy_of_an_engine_even_after_dispose(banks, side):
    if side != "mapping":
        banks.session = banks.make_session(banks.b.execution_options(color="red"))
    if side != "session":
        banks.engines[banks.name] = banks.b.execution_options(color="blue")
    banks.run(transfer)
    banks.finish(banks.b.dispose())
    banks.run(lambda session: (banks.sync_b.dispose(), transfer(session)))
    assert banks.balances() == [980, 1020]


@pytest.mark.parametrize("options", [{}, {"color": "red", "logging_token": "red"}], ids=["equal", "different"])
def test_two_copies_share_the_branch(banks, options):
    def work(session):
        with session.begin_nested():
            transfer(session)
            session.flush()
            banks.execute(session, add, copy)
        with pytest.raises(exc.IntegrityError), session.begin_nested():
            banks.execute(session, add, copy)
            banks.execute(session, "INSERT INTO accounts VALUES (3, 0)", copy)
        with (connection := session.connection(bind_arguments={"bind": copy})).begin_nested() as savepoint:
            connection.execute(text(add))
            savepoint.rollback()
        assert connection.get_execution_options().get("color") == options.get("color")
        assert "color" not in session.connection(bind_arguments={"mapper": Payee}).get_execution_options()

    add = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"
    copy = banks.sync_b.execution_options(**options)
    with pytest.raises(LookupError):
        banks.run(fail_after(work))
    banks.run(work)
    assert banks.balances() == [990, 1011]


@pytest.mark.parametrize("banks", POSTGRESQL, indirect=True)
def test_a_second_copy_keeps_its_schema(banks):
    def work(session):
        query = select(Payee.balance).where(Payee.id == 1)
        transfer(session)
        with pytest.raises(exc.ProgrammingError, match="elsewhere"), session.begin_nested():
            session.execute(query, bind_arguments={"bind": copy})
        return session.scalar(query)

    copy = banks.sync_b.execution_options(schema_translate_map={None: "elsewhere"})
    assert (banks.run(work), banks.balances()) == (1010, MOVED)


def test_a_second_copy_loses_the_connection(banks):
    def work(session):
        transfer(session)
        prepare_to_cut(banks, session)()
        banks.execute(session, "SELECT 1", banks.sync_b.execution_options(color="red"))

    with pytest.raises(exc.DBAPIError):
        banks.run(work)
    assert banks.balances() == UNCHANGED


@pytest.mark.parametrize("banks", DRIVERS[:1], indirect=True)
@pytest.mark.parametrize("options, why", [
    ({"isolation_level": "SERIALIZABLE"}, "sets isolation_level"), ({"tenant": 2}, "listeners")])
def test_two_copies_that_cannot_share(banks, listen, options, why):
    def work(session):
        transfer(session)
        banks.execute(session, "SELECT 1", banks.sync_b.execution_options(**options))

    if "tenant" in options:
        listen("sessionmaker", ["SET LOCAL app.tenant = 1"])
    with pytest.raises(assent.UsageError, match=f"two copies.*{why}"):
        banks.run(work)
    assert banks.balances() == UNCHANGED
