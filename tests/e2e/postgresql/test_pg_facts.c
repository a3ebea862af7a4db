/* test_pg_facts: the behavior of PostgreSQL that Assent relies on (docs/operations/postgresql.md), in plain
 * SQL. If a new server version behaves differently, the failing test names the assumption that no longer holds.
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/kits/kit.h"

#define WRITE "BEGIN; UPDATE accounts SET balance = balance + 1 WHERE id = 1"

static struct world *world;
static struct world_server *bank;
static PGconn *app;

/* `expected` is the SQLSTATE if the statement fails, and its command tag otherwise. */
static void assert_answer(PGconn *conn, const char *sql, const char *expected)
{
    PGresult *result = PQexec(conn, sql);
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

    assert_string_equal(sqlstate != NULL ? sqlstate : PQcmdStatus(result), expected);
    PQclear(result);
}

/* Returns the xid of the new prepared transaction 'g'. */
static long long prepare_write(void)
{
    assert_answer(app, WRITE "; PREPARE TRANSACTION 'g'", "PREPARE TRANSACTION");
    return world_sql_number(bank, "SELECT transaction FROM pg_prepared_xacts");
}

static void assert_xid_status(long long xid, const char *expected)
{
    char *status = world_sql_text(bank, "SELECT pg_xact_status('%lld')", xid);

    assert_string_equal(status, expected);
    free(status);
}

static PGconn *connect_to_other_database(void)
{
    char conninfo[WORLD_PATH_SIZE], other[WORLD_PATH_SIZE + 32];
    PGconn *conn;

    snprintf(other, sizeof other, "%s dbname=postgres", world_server_conninfo(bank, "app", conninfo));
    conn = PQconnectdb(other);
    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    return conn;
}

static void crash_and_reconnect(void)
{
    world_server_kill(bank);
    world_server_start(bank);
    PQreset(app);
}

FIXTURE(close_group)
{
    PQfinish(app);
}

TEST(test_prepare_can_succeed_as_a_rollback)
{
    assert_answer(app, "PREPARE TRANSACTION 'g'", "ROLLBACK");
    assert_answer(app, WRITE "; SELECT 1 / 0", "22012");
    assert_answer(app, "PREPARE TRANSACTION 'g'", "ROLLBACK");
    assert_int_equal(world_prepared_count(bank), 0);
}

TEST(test_a_gid_is_unique_in_the_server)
{
    PGconn *other = connect_to_other_database();
    long long before = world_sum_balances(world);

    kit_exec(other, "BEGIN; PREPARE TRANSACTION 'g'");
    assert_answer(app, WRITE "; PREPARE TRANSACTION 'g'", "42710");
    assert_int_equal(PQtransactionStatus(app), PQTRANS_IDLE);
    assert_int_equal(world_sum_balances(world), before);
    kit_exec(other, "ROLLBACK PREPARED 'g'");
    PQfinish(other);
}

TEST(test_prepared_survives_a_crash)
{
    long long before = world_sum_balances(world);

    kit_exec(app, "SET synchronous_commit = off");
    prepare_write();
    crash_and_reconnect();
    assert_answer(app, "SELECT FROM accounts FOR UPDATE NOWAIT", "55P03");
    assert_answer(app, "SELECT FROM pg_locks WHERE locktype = 'transactionid' AND pid IS NULL", "SELECT 1");
    kit_exec(app, "COMMIT PREPARED 'g'");
    assert_int_equal(world_sum_balances(world), before + 1);
}

TEST(test_who_may_finish)
{
    PGconn *member = world_server_connect(bank, "assent_agent"), *other = connect_to_other_database();

    prepare_write();
    assert_answer(other, "COMMIT PREPARED 'g'", "0A000");
    assert_answer(member, "COMMIT PREPARED 'g'", "42501");
    kit_exec(member, "SET ROLE app");
    assert_answer(member, "COMMIT PREPARED 'g'", "COMMIT PREPARED");
    PQfinish(member);
    PQfinish(other);
}

TEST(test_finishing_stands_alone)
{
    prepare_write();
    assert_answer(app, "SELECT 1; COMMIT PREPARED 'g'", "25001");
    assert_answer(app, "COMMIT PREPARED 'g'", "COMMIT PREPARED");
}

TEST(test_only_the_xid_proves_the_outcome)
{
    long long committed, aborted;

    assert_answer(app, "COMMIT PREPARED 'never'", "42704");
    committed = prepare_write();
    assert_xid_status(committed, "in progress");
    kit_exec(app, "COMMIT PREPARED 'g'");
    assert_answer(app, "COMMIT PREPARED 'g'", "42704");
    aborted = prepare_write();
    kit_exec(app, "ROLLBACK PREPARED 'g'");
    assert_answer(app, "COMMIT PREPARED 'g'", "42704");
    crash_and_reconnect();
    assert_xid_status(committed, "committed");
    assert_xid_status(aborted, "aborted");
}

TEST(test_no_xid_does_not_mean_read_only)
{
    world_sql(bank,
              "CREATE EXTENSION postgres_fdw; CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw"
              " OPTIONS (host '127.0.0.1', port '%u', dbname 'bank');"
              "CREATE USER MAPPING FOR app SERVER self OPTIONS (user 'app', password_required 'false');"
              "CREATE FOREIGN TABLE far (balance bigint) SERVER self OPTIONS (table_name 'accounts');"
              "GRANT ALL ON far TO app",
              world_server_port(bank));
    assert_answer(app, "BEGIN; SELECT pg_advisory_xact_lock(7); UPDATE far SET balance = 0", "UPDATE 1");
    assert_answer(app, "SELECT WHERE pg_current_xact_id_if_assigned() IS NULL", "SELECT 1");
    kit_exec(app, "ROLLBACK");
}

static void fail_fact(const char *text)
{
    fail_msg("%s", text);
}

FIXTURE(open_bank)
{
    world = world_new(&(struct world_options){.name = "pg-facts", .fail = fail_fact});
    bank = world_server_new(world, "bank", NULL);
    world_accounts(bank, 1, 100);
    app = world_server_connect(bank, "app");
}

SUITE(.open = open_bank, .close = close_group);
