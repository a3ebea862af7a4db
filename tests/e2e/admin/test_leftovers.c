/* test_leftovers: doctor reports what endangers a database although Assent works, and its advice helps. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/test.h"

enum { PG_A, MARIA_B };
enum { FINE = 0, FINDINGS = 3 };

KIT(.mariadb = true);

static char *doctor(int code)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("doctor", "--json"));
    char *text = strdup(o.text);

    assert_int_equal(o.code, code);
    world_output_release(&o);
    return text;
}

static void assert_doctor(int code, const char *text, bool is_there)
{
    char *all = doctor(code);

    if ((strstr(all, text) != NULL) != is_there)
        fail_msg("%s %s in %s", is_there ? "no" : "unexpected", text, all);
    free(all);
}

static PGconn *connect_as(const char *user, const char *database)
{
    char text[WORLD_PATH_SIZE], conninfo[2 * WORLD_PATH_SIZE];
    PGconn *conn;

    snprintf(conninfo, sizeof conninfo, "%s dbname=%s", world_server_conninfo(kit.bank[PG_A], user, text),
             database);
    conn = PQconnectdb(conninfo);
    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    return conn;
}

/* The other database has another encoding, so its gid is no valid text in the resource's. */
TEST(test_another_programs_transaction_in_postgresql)
{
    PGconn *here = connect_as("postgres", "bank"), *there;

    kit_exec(here, "CREATE DATABASE legacy ENCODING latin1 LOCALE 'C' TEMPLATE template0");
    there = connect_as("postgres", "legacy");
    kit_exec(here, "BEGIN; PREPARE TRANSACTION 'jta-7'");
    kit_exec(there, "BEGIN; PREPARE TRANSACTION E'caf\\xe9'");
    assert_doctor(FINE, "another program", false);

    /* Two minutes pass. */
    kit_exec(here,
             "ALTER FUNCTION clock_timestamp RENAME TO true_clock; CREATE FUNCTION"
             " pg_catalog.clock_timestamp() RETURNS timestamptz RETURN true_clock() + interval '2 minutes'");
    assert_doctor(FINE, "left prepared by another program: jta-7 (00:02:", true);
    assert_doctor(FINE, "caf\\\\351 (database legacy, 00:02:", true);
    kit_exec(here, "ROLLBACK PREPARED 'jta-7'");
    kit_exec(there, "ROLLBACK PREPARED E'caf\\xe9'");
    assert_doctor(FINE, "another program", false);
    kit_exec(here, "DROP FUNCTION clock_timestamp; ALTER FUNCTION true_clock RENAME TO clock_timestamp");
    PQfinish(here);
    PQfinish(there);
}

TEST(test_another_programs_xa_transaction)
{
    static const char *const xids[] = {"'jta-7','b',1", "X'27ff','',77"};
    char sql[64];

    for (int i = 0; i < 2; i++) {
        MYSQL *my = kit_connect_mariadb(world_server_port(kit.bank[MARIA_B]));

        for (const char *const *step = WORLD_ARGS("START", "END", "PREPARE"); *step != NULL; step++) {
            snprintf(sql, sizeof sql, "XA %s %s", *step, xids[i]);
            assert_int_equal(mysql_query(my, sql), 0);
        }
        assert_doctor(FINE, xids[i], true);
        snprintf(sql, sizeof sql, "XA ROLLBACK %s", xids[i]);
        assert_int_equal(mysql_query(my, sql), 0);
        mysql_close(my);
    }
    assert_doctor(FINE, "another program", false);
}

static void age_database(long transactions)
{
    world_sql(
        kit.bank[PG_A],
        "UPDATE pg_database SET datfrozenxid = ((txid_current() + 4294967296 - %ld) %% 4294967296)::text::xid"
        " WHERE datname = 'postgres'",
        transactions);
}

TEST(test_wraparound)
{
    PGconn *conn = connect_as("postgres", "postgres");

    kit_exec(conn, "ALTER SYSTEM SET autovacuum = off");
    kit_exec(conn, "SELECT pg_reload_conf()");
    age_database(1500000000);
    assert_doctor(FINE, "wraparound", false);
    age_database(1700000000);
    assert_doctor(FINE, "will refuse writes after 44448", true);
    age_database(2145000000);
    assert_doctor(FINDINGS, "the server refuses writes", true);
    kit_exec(conn, "VACUUM");
    assert_doctor(FINE, "wraparound", false);
    PQfinish(conn);
}
