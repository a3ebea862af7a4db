/* test_pg_txn_state: how a direct PostgreSQL branch ends depends only on what it holds, not on earlier branches
 * of the resource. Covers writes without a transaction id, locks, reads that cannot be prepared, and a hot
 * standby. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

#define WRITES "INSERT INTO held VALUES ('holds')"
#define COUNT "SELECT count(*) FROM held WHERE name = 'holds'"

/* bank_b has a foreign table in bank_a. */
FIXTURE(open_group)
{
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "CREATE TABLE held (name text); GRANT ALL ON held TO app");
    world_sql(kit.bank[1], "ALTER SYSTEM SET log_statement = 'all'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    world_sql(kit.bank[1], "CREATE EXTENSION postgres_fdw");
    world_sql(kit.bank[1],
              "CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '%u', "
              "dbname 'bank')",
              world_server_port(kit.bank[0]));
    world_sql(kit.bank[1],
              "CREATE USER MAPPING FOR app SERVER far OPTIONS (user 'app', password_required 'false')");
    world_sql(kit.bank[1],
              "CREATE FOREIGN TABLE far (name text) SERVER far OPTIONS (table_name 'held');"
              " GRANT ALL ON far TO app;"
              " CREATE FUNCTION writes() RETURNS void LANGUAGE sql SECURITY DEFINER AS $$" WRITES "$$");
}

FIXTURE(set_up)
{
    client = kit_client(&kit);
    kit_connect_both(&kit, conn);
    kit_exec(conn[1], "CREATE TEMP TABLE scratch (x int)");
}

/* Writes to bank_a, runs `sql` in bank_b, and returns the result of txn_commit(). */
static int commit_beside_a_writer(const char *sql, struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc;

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[0], WRITES);
    kit_exec(conn[1], sql);
    rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    kit_assert_usable(conn[1]);
    return rc;
}

static int commit_alone(const char *sql, struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc;

    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[1], sql);
    rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    return rc;
}

KIT();
SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down_connections);

/* Work that cannot commit atomically with another branch is refused before anything commits. Alone, it commits.
 */
TEST(test_holds_decide)
{
    static const struct {
        const char *sql;
        int rc;
        const char *says;
    } rows[] = {
        {"SELECT * FROM accounts", TX_OK, NULL},
        {"SELECT * FROM scratch", TX_OK, NULL},
        {"SELECT * FROM far", TX_OK, NULL},
        {"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT * FROM accounts; SELECT * FROM scratch", TX_OK,
         NULL},
        {"UPDATE accounts SET balance = balance WHERE false", TX_OK, NULL},
        {"SELECT writes()", TX_OK, NULL},
        {"SELECT pg_advisory_xact_lock(7)", TX_OK, NULL},
        {"LOCK TABLE accounts IN SHARE MODE", TX_OK, NULL},
        {"INSERT INTO far VALUES ('far')", TX_EROLLBACK, "the foreign table's own server"},
        {"INSERT INTO scratch VALUES (1)", TX_EROLLBACK, "temporary"},
        {"NOTIFY news", TX_OK, NULL},
        {"SELECT writes(); NOTIFY news", TX_EROLLBACK, "NOTIFY"},
    };
    struct tx_error e;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        long long before = world_sql_number(kit.bank[0], COUNT);
        int rc = commit_beside_a_writer(rows[i].sql, &e);

        if (rc != rows[i].rc)
            fail_msg("%s: told %d %s", rows[i].sql, rc, e.msg);
        if (rc != TX_OK && strstr(e.msg, rows[i].says) == NULL)
            fail_msg("%s: %s", rows[i].sql, e.msg);
        assert_int_equal(world_sql_number(kit.bank[0], COUNT), before + (rc == TX_OK));
        if (commit_alone(rows[i].sql, &e) != TX_OK)
            fail_msg("%s alone: %s", rows[i].sql, e.msg);
        /* Makes the next case follow a writing branch on the same resource. */
        assert_int_equal(commit_beside_a_writer(WRITES, &e), TX_OK);
    }
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM held WHERE name = 'far'"), 1);
}

/* The lock must be held until the transaction is decided. */
TEST(test_a_lock_is_prepared_with_the_others)
{
    txn *t = kit_begin(client);
    char prepare[128];
    struct tx_error e;

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    snprintf(prepare, sizeof prepare, "PREPARE TRANSACTION 'assent-%s", txn_id(t));
    kit_exec(conn[0], WRITES);
    kit_exec(conn[1], "SELECT pg_advisory_xact_lock(7)");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    txn_free(t);
    assert_true(world_server_logged(kit.bank[1], prepare));
}

TEST(test_hot_standby)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    PGconn *reader = world_server_connect(standby, "app"), *primary = conn[1];
    struct tx_error e;
    txn *t;

    assert_non_null(reader);
    conn[1] = reader;
    if (commit_beside_a_writer("SELECT * FROM accounts", &e) != TX_OK)
        fail_msg("a reader: %s", e.msg);
    if (commit_alone("SELECT * FROM accounts", &e) != TX_OK)
        fail_msg("a reader alone: %s", e.msg);
    if (commit_alone("SELECT pg_advisory_xact_lock(7)", &e) != TX_OK)
        fail_msg("a reader with a lock: %s", e.msg);
    t = kit_begin(client);
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", reader);
    kit_exec(conn[0], WRITES);
    PQclear(PQexec(reader, WRITES));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    if (strstr(e.msg, "connection to the primary") == NULL)
        fail_msg("a writer: %s", e.msg);
    txn_free(t);
    conn[1] = primary;
    PQfinish(reader);
    world_server_stop(standby);
}
