"""The drivers' other features on an enlisted connection."""

import contextlib
import io

import assent
import psycopg
import psycopg2
import psycopg_pool
import pytest
from banks import BANK_A, BANK_B, MOVED, UNCHANGED, admin, assert_usable, balances, move, sql

only_psycopg = pytest.mark.parametrize("driver", [psycopg])
only_psycopg2 = pytest.mark.parametrize("driver", [psycopg2])


@pytest.fixture(scope="module", autouse=True)
def chatty(client):
    """A row in this table makes the commit send a message of that level."""
    sql(admin(BANK_B), """
        CREATE TABLE chatty (level text);
        ALTER TABLE chatty OWNER TO app;
        CREATE FUNCTION chat() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
            EXECUTE 'DO ''BEGIN RAISE ' || NEW.level || ' ''''Grüße''''; END'''; RETURN NULL; END$$;
        CREATE CONSTRAINT TRIGGER chatty AFTER INSERT ON chatty INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION chat()""")
    yield
    sql(admin(BANK_B), "DROP TABLE chatty; DROP FUNCTION chat")


@only_psycopg
def test_a_pipeline_inside_the_block(client, a, b):
    with client.transaction() as t:
        move(t, a, b, account=2)
        with a.pipeline(), b.pipeline():
            a.execute("UPDATE accounts SET balance = 990 WHERE id = 1")
            b.execute("UPDATE accounts SET balance = 1010 WHERE id = 1")
    assert balances() == MOVED


@only_psycopg
@pytest.mark.parametrize("is_synced", [False, True])
def test_a_pipeline_that_outlasts_the_block_rolls_back(client, a, b, is_synced):
    with contextlib.suppress(psycopg.Error), contextlib.ExitStack() as outer:
        with pytest.raises(assent.RolledBack, match="bank_b"), client.transaction() as t:
            move(t, a, b)
            pipeline = outer.enter_context(b.pipeline())
            b.execute("SELECT 1")
            if is_synced:
                pipeline.sync()
    assert balances() == UNCHANGED
    assert_usable(a)
    assert b.closed


def test_copy_and_a_cursor_on_the_server(client, driver, a, b):
    with client.transaction() as t:
        move(t, a, b)
        if driver is psycopg:
            with a.cursor().copy("COPY once FROM STDIN") as copy:
                copy.write("\\N\n")
        else:
            a.cursor().copy_from(io.StringIO("\\N\n"), "once")
        (cursor := b.cursor("unfinished")).execute("SELECT id FROM accounts ORDER BY id")
        assert cursor.fetchone() == (1,)
    assert balances() == MOVED
    if driver is psycopg:
        cursor.close()
    assert_usable(b)


@only_psycopg
def test_an_unfinished_copy_rolls_back(client, a, b):
    with contextlib.suppress(psycopg.Error), contextlib.ExitStack() as outer:
        with pytest.raises(assent.RolledBack, match="bank_b.*busy"), client.transaction() as t:
            move(t, a, b)
            outer.enter_context(b.cursor().copy("COPY once FROM STDIN"))
    assert (balances(), b.closed) == (UNCHANGED, True)


@pytest.mark.parametrize("level", ["NOTICE", "WARNING"])
def test_the_program_gets_the_notices_of_the_commit(client, driver, a, b, level):
    sql(b, "SET client_encoding = LATIN1") if driver is psycopg else b.set_client_encoding("LATIN1")
    b.commit()
    notices = [] if driver is psycopg else b.notices
    if driver is psycopg:
        b.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    with client.transaction() as t:
        move(t, a, b)
        sql(b, "INSERT INTO chatty VALUES (%s)", level)
    assert (balances(), ["Grüße" in notice for notice in notices]) == (MOVED, [True])


def test_an_error_in_another_encoding(client, driver, a, b):
    sql(b, "SET client_encoding = LATIN1") if driver is psycopg else b.set_client_encoding("LATIN1")
    b.commit()
    with pytest.raises(assent.RolledBack, match="Grüße") as caught, client.transaction() as t:
        move(t, a, b)
        sql(b, "INSERT INTO chatty VALUES ('EXCEPTION')")
    assert (caught.value.sqlstate, balances()) == ("P0001", UNCHANGED)


def test_a_notification_arrives_with_the_commit(client, driver, a):
    notifications = [] if driver is psycopg else a.notifies
    if driver is psycopg:
        a.add_notify_handler(notifications.append)
    sql(a, "LISTEN news")
    a.commit()
    with client.transaction() as t:
        t.enlist("bank_a", a)
        sql(a, "UPDATE accounts SET balance = 1 WHERE id = 1; NOTIFY news, 'paid'")
    assert [each.payload for each in notifications] == ["paid"]


@only_psycopg2
def test_a_typecaster_for_text_does_not_apply_to_libtx(client, a, b):
    names = psycopg2.extensions
    names.register_type(names.new_type((25,), "LENGTH", lambda value, _: len(value or "")), b)
    with client.transaction() as t:
        move(t, a, b)
    assert balances() == MOVED


def test_a_pool_with_other_factories(client):
    options = dict(cursor_factory=psycopg.ClientCursor, row_factory=psycopg.rows.namedtuple_row)
    with (psycopg_pool.ConnectionPool(BANK_A, kwargs=options, min_size=1, open=True) as pool_a,
          psycopg_pool.ConnectionPool(BANK_B, kwargs=options, min_size=1, open=True) as pool_b):
        with pool_a.connection() as a, pool_b.connection() as b, client.transaction() as t:
            move(t, a, b)
        with pytest.raises(KeyError), pool_a.connection() as again, client.transaction() as t:
            t.enlist("bank_a", again)
            sql(again, "UPDATE accounts SET balance = 0")
            raise KeyError
    assert again is a and balances() == MOVED
