/* test_mariadb_direct: transactions over PostgreSQL and MariaDB on the application's own connections. See
 * test_mariadb_direct_lost for lost connections and servers, test_mariadb_direct_ended for branches that the
 * application ends, and test_crash for the client's crash points. */
#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/mariadb_direct_kit.h"
#include "tests/lib/kits/step_kit.h"

KIT(.mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* Commit and rollback */

TEST(test_commit)
{
    long long before = evidence_texts();

    for (int i = 0; i < 3; i++) { /* later rounds skip the read-only check */
        char receipt[32];

        snprintf(receipt, sizeof receipt, "both %d", i);
        assert_committed(begin_both(receipt));
        assert_int_equal(kit_receipts(&kit, receipt), 2);
        assert_usable();
    }
    assert_int_equal(evidence_texts(), before + 3);
    kit_assert_usable(pg);
    kit_assert_sound(&kit);
}

TEST(test_decision_logged)
{
    txn *t = begin_both("logged");
    struct tx_error e;

    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_OK);
    txn_free(t);
    assert_usable(); /* libtx has finished the branch on this connection */
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "logged"), 2);
}

TEST(test_rollback)
{
    txn *t = begin_both("none");

    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    txn_free(t);
    assert_usable();
    assert_nothing_happened("none");
}

/* PostgreSQL votes no while the MariaDB branch is prepared. */
TEST(test_other_refuses)
{
    txn *t = begin_both("refused");

    kit_exec(pg, "INSERT INTO checked VALUES (1), (1)");
    assert_rolled_back(t, "23505");
    assert_usable();
    assert_nothing_happened("refused");
}

/* A session may have autocommit off, as long as it has no open transaction. */
TEST(test_autocommit_off)
{
    query(my, "SET autocommit = 0");
    assert_committed(begin_both("off"));
    assert_int_equal(kit_receipts(&kit, "off"), 2);
    kit_assert_sound(&kit);
}

TEST(test_read_only)
{
    long long before = evidence_texts();
    struct tx_error e;

    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_enlist_pg(t, "bank_a", pg, &e), TX_OK);
        enlist(t, "bank_b", my);
        kit_exec(pg, "UPDATE accounts SET balance = balance WHERE id = 1");
        query(my, "SELECT * FROM accounts LOCK IN SHARE MODE");
        assert_committed(t);
        assert_usable();
    }
    assert_int_equal(evidence_texts(), before);
    kit_assert_sound(&kit);
}

/* An asynchronous driver can still have a statement in its queue when the commit begins. The branch was found
 * to be read-only, so it would commit before the decision. */
TEST(test_stray_write_after_the_question)
{
    struct step_conn conn;
    struct tx_request r;
    struct tx_error e;

    for (int strays = 0; strays <= 1; strays++) {
        txn *t = kit_begin(client);

        step_open_mariadb(&conn, kit_connect_mariadb(world_server_port(kit.bank[1])), true);
        assert_int_equal(txn_enlist(t, "bank_b", conn.conn, 0, &e), TX_OK);
        assert_int_equal(step_run(t, &e), TX_OK);
        query(conn.mariadb, "SELECT * FROM accounts");
        assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
        for (int i = world_is_mysql() ? 2 : 1; i > 0; i--) { /* the question's requests */
            assert_int_equal(txn_step(t, &r), TX_QUERY);
            step_serve(t, &r);
        }
        if (strays)
            query(conn.mariadb, "INSERT INTO receipts VALUES ('stray')");
        assert_int_equal(step_run(t, &e), strays ? TX_EROLLBACK : TX_OK);
        assert_non_null(conn.mariadb);
        txn_free(t);
        step_close(&conn);
    }
    assert_non_null(strstr(e.msg, "used during the commit"));
    assert_nothing_happened("stray");
}

/* libtx expects the branch to write as the previous one did, so it prepares the branch although it only read.
 */
TEST(test_read_only_against_expectation)
{
    txn *t;
    struct tx_error e;

    assert_committed(begin_both("expected"));
    t = kit_begin(client);
    assert_int_equal(txn_enlist_pg(t, "bank_a", pg, &e), TX_OK);
    enlist(t, "bank_b", my);
    kit_exec(pg, "UPDATE accounts SET balance = balance WHERE id = 1");
    query(my, "SELECT * FROM accounts");
    assert_committed(t);
    assert_usable();
    kit_assert_sound(&kit);
}

TEST(test_one_phase)
{
    long long before = evidence_texts();

    assert_committed(begin_single());
    assert_usable();
    assert_int_equal(evidence_texts(), before + 1);
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
}

/* Runs examples/mariadb.c. */
TEST(test_example)
{
    char program[WORLD_PATH_SIZE], conninfo[WORLD_PATH_SIZE], port[16];
    struct world_output o;

    snprintf(port, sizeof port, "%u", world_server_port(kit.bank[1]));
    world_server_conninfo(kit.bank[0], "app", conninfo);
    o = world_run(kit.world, WORLD_ARGS(world_program(kit.world, "examples/mariadb", program), conninfo,
                                        "127.0.0.1", port, "app", "", "bank"));
    assert_string_equal(o.text, "committed: moved 10\n");
    assert_int_equal(o.code, 0);
    world_output_release(&o);
    kit_assert_sound(&kit);
}

/* Votes */

/* A failed statement rolls the transaction back, although MariaDB itself would let it commit. */
TEST(test_failed_statement)
{
    for (int i = 0; i < 2; i++) {
        txn *t = begin_both("failed");

        assert_int_not_equal(mysql_query(my, "INSERT INTO receipts VALUES ('failed')"), 0);
        if (i == 0)
            query(my, "SELECT 1");
        assert_rolled_back(t, i == 0 ? "a statement on its connection had failed" : "1062 Duplicate entry");
        assert_usable();
        assert_nothing_happened("failed");
        assert_committed(begin_both("so that it is prepared without being asked"));
        kit_settle(&kit);
    }
}

/* A documented limit: a statement on a missing table does not prevent the commit if another follows. */
TEST(test_what_does_not_poison)
{
    txn *t = begin_both("refused");

    assert_int_not_equal(mysql_query(my, "UPDATE nothing_of_that_name SET id = 1"), 0);
    query(my, "DO 1");
    assert_committed(t);
    assert_int_equal(kit_receipts(&kit, "refused"), 2);
}

TEST(test_deadlock)
{
    txn *t = kit_begin(client);
    MYSQL *other = kit_connect_mariadb(world_server_port(kit.bank[1]));

    enlist(t, "bank_b", my);
    query(my, "UPDATE accounts SET balance = balance WHERE id = 1");
    query(other, "BEGIN");
    for (int i = 10; i < 60; i++) { /* `other` changes more rows, so it is not the victim */
        char sql[96];

        snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", i);
        query(other, sql);
    }
    assert_int_equal(mysql_send_query(other, "UPDATE accounts SET balance = 0 WHERE id = 1", 44), 0);
    while (mysql_query(my, "UPDATE accounts SET balance = balance + 1 WHERE id = 10") == 0)
        fail_msg("no deadlock");
    assert_int_equal(mysql_errno(my), 1213);
    assert_rolled_back(t, "1213 Deadlock");
    mysql_close(other);
    assert_usable();
    assert_nothing_happened("deadlock");
}

TEST(test_busy_at_commit)
{
    txn *t = begin_both("busy");

    assert_int_equal(mysql_query(my, "SELECT * FROM accounts"), 0);
    assert_rolled_back(t, "busy");
    assert_nothing_happened("busy");
}

/* Without the right to write receipts, even a one-phase commit fails. The error names the remedy. */
TEST(test_no_grant)
{
    world_sql(kit.bank[1], "REVOKE INSERT ON assent.receipt FROM app@'127.0.0.1'");
    assert_rolled_back(begin_both("no grant"), "setup-mariadb.sql");
    assert_usable();
    assert_rolled_back(begin_single(), "setup-mariadb.sql");
    assert_usable();
    world_sql(kit.bank[1], "GRANT INSERT ON assent.receipt TO app@'127.0.0.1'");
    assert_nothing_happened("no grant");
    assert_int_equal(kit_receipts(&kit, "alone"), 0);
}

/* Each connection is enlisted under the other's name, so an agent would look for its branch in the wrong
 * server. */
TEST(test_swapped_names)
{
    static const enum txn_return when[] = {TXN_COMPLETED, TXN_DECISION_LOGGED};

    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(client);
        struct tx_error e;

        enlist(t, "bank_a", my);
        kit_enlist(t, "bank_b", pg);
        kit_move(pg, "swapped", -1);
        move(my, "swapped", 1);
        assert_int_equal(txn_commit(t, when[i], &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "bank_a: its connection leads to "));
        txn_free(t);
        assert_usable();
        assert_nothing_happened("swapped");
    }
}

/* Refusals */

static void assert_refused(txn *t, const char *resource, MYSQL *conn, const char *reason)
{
    struct tx_error e;

    assert_int_equal(txn_enlist_mariadb(t, resource, conn, &e), TX_EINVAL);
    if (strstr(e.msg, reason) == NULL)
        fail_msg("\"%s\" does not tell of \"%s\"", e.msg, reason);
}

TEST(test_refusals)
{
    MYSQL *fresh = mysql_init(NULL);
    my_bool yes = 1, no = 0;
    txn *t = kit_begin(client);

    assert_refused(t, "bank_b", NULL, "closed");
    assert_refused(t, "bank_b", fresh, "closed");
    mysql_close(fresh);
    assert_int_equal(mysql_query(my, "SELECT * FROM accounts"), 0);
    assert_refused(t, "bank_b", my, "busy");
    mysql_free_result(mysql_store_result(my));
    query(my, "BEGIN");
    assert_refused(t, "bank_b", my, "in a transaction");
    query(my, "ROLLBACK");
    mysql_options(my, MYSQL_OPT_RECONNECT, &yes);
    assert_refused(t, "bank_b", my, "MYSQL_OPT_RECONNECT");
    mysql_options(my, MYSQL_OPT_RECONNECT, &no);
    assert_refused(t, "no name!", my, "resource");
    enlist(t, "bank_b", my);
    assert_refused(t, "bank_c", my, "enlisted already");
    txn_free(t);
    assert_usable();
}

/* Another session uses the XID. Enlisting fails, and changes neither the connection nor the transaction. */
TEST(test_refused_by_the_server)
{
    MYSQL *other = kit_connect_mariadb(world_server_port(kit.bank[1]));
    char xid[XA_XID_SQL_SIZE], sql[XA_XID_SQL_SIZE + 32];
    struct txid id;
    txn *t = kit_begin(client);

    assert_true(txid_parse(txn_id(t), &id));
    xa_xid_format(&id, 1, xid);
    snprintf(sql, sizeof sql, "XA START %s", xid);
    query(other, sql);
    assert_refused(t, "bank_b", my, "1440");
    assert_usable();
    mysql_close(other);
    txn_free(t);
}

TEST(test_server_that_forgets)
{
    txn *t = kit_begin(client);

    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    assert_refused(t, "bank_b", my, "innodb_flush_log_at_trx_commit");
    assert_usable();
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    enlist(t, "bank_b", my);
    txn_free(t);
    assert_usable();
}

/* A receipt must not take its time from the session's clock, or it could look old and be deleted early. */
TEST(test_clock_of_the_application)
{
    static const char past[] = "SET timestamp = UNIX_TIMESTAMP() - 8 * 86400, time_zone = '-05:00'";
    txn *t = begin_both("past");

    query(my, past);
    assert_committed(t);
    t = begin_single();
    query(my, past);
    assert_committed(t);
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM assent.receipt"
                                                   " WHERE ABS(TIMESTAMPDIFF(SECOND, at, NOW())) > 600"),
                     0);
}

/* In a switchover, the application may reach the new primary before the agent does. */
TEST(test_another_server_is_refused_for_now)
{
    struct world_server *heir =
        world_server_new(kit.world, "heir", &(struct world_server_options){.mariadb = true});
    struct tx_cause cause;
    struct tx_error e;
    tx_snapshot *s;
    txn *t;

    world_sql(heir, "CREATE TABLE receipts (id varchar(64))");
    mysql_close(my);
    my = kit_connect_mariadb(world_server_port(heir));
    t = begin_both("early");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "try again after a switchover"));
    txn_cause(t, &cause, sizeof cause);
    assert_true(cause.is_temporary);
    txn_free(t);
    assert_int_equal(world_prepared_count(heir), 0);
    assert_nothing_happened("early");

    assert_int_equal(tx_snapshot_new(client, &s, NULL), TX_OK);
    assert_int_equal(tx_snapshot_add_mariadb(s, "bank_b", my, NULL), TX_EBUSY);
    tx_snapshot_free(s);
}
