/* mariadb_direct_kit: the fixture for tests of direct MariaDB branches. Each test gets a new client and a new
 * connection to each bank. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_MARIADB_DIRECT_KIT_H
#define ASSENT_TESTS_MARIADB_DIRECT_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/commit_kit.h"
#include "tests/lib/kits/step_kit.h"

static tx_client *client;
static PGconn *pg;
static MYSQL *my;

static inline void connect_mariadb(void)
{
    my = kit_connect_mariadb(world_server_port(kit.bank[1]));
    assert_non_null(my);
}

FIXTURE(set_up)
{
    client = kit_client(&kit);
    pg = kit_connect(&kit, 0);
    connect_mariadb();
}

FIXTURE(tear_down)
{
    mysql_close(my);
    PQfinish(pg);
    tx_client_close(client);
}

/* helpers */

static inline void query(MYSQL *conn, const char *sql)
{
    if (mysql_query(conn, sql) != 0)
        fail_msg("%s: %s", sql, mysql_error(conn));
    mysql_free_result(mysql_store_result(conn));
}

static inline void move(MYSQL *conn, const char *receipt, int amount)
{
    char sql[128];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + (%d) WHERE id = 1", amount);
    query(conn, sql);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    query(conn, sql);
}

static inline void enlist(txn *t, const char *resource, MYSQL *conn)
{
    struct tx_error e;

    if (txn_enlist_mariadb(t, resource, conn, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

/* Begins a transaction and makes a transfer in it, without committing. */
static inline txn *begin_both(const char *receipt)
{
    txn *t = kit_begin(client);
    struct tx_error e;

    assert_int_equal(txn_enlist_pg(t, "bank_a", pg, &e), TX_OK);
    enlist(t, "bank_b", my);
    kit_move(pg, receipt, -1);
    move(my, receipt, 1);
    return t;
}

static inline int commit(txn *t, struct tx_error *e)
{
    int rc = txn_commit(t, TXN_COMPLETED, e);

    txn_free(t);
    return rc;
}

static inline void assert_committed(txn *t)
{
    struct tx_error e;

    if (commit(t, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
}

/* Asserts that the commit ends in a rollback, with a message that contains `reason`. */
static inline void assert_rolled_back(txn *t, const char *reason)
{
    struct tx_error e;

    assert_int_equal(commit(t, &e), TX_EROLLBACK);
    if (strstr(e.msg, reason) == NULL)
        fail_msg("\"%s\" does not tell of \"%s\"", e.msg, reason);
}

/* Asserts that the MariaDB connection answers and is outside any transaction. */
static inline void assert_usable(void)
{
    query(my, "SELECT 1 FROM accounts");
    assert_false((my->server_status & SERVER_STATUS_IN_TRANS) != 0);
    query(my, "BEGIN");
    query(my, "COMMIT");
}

static inline void assert_nothing_happened(const char *receipt)
{
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, receipt), 0);
}

/* The result for work that the application has committed outside the branch. MySQL's counters cannot prove a
 * commit. */
static inline int result_of_own_commit(void)
{
    return world_is_mysql() ? TX_EHAZARD : TX_EHEURISTIC;
}

static inline long long evidence_texts(void)
{
    return world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM assent.receipt");
}

static inline txn *begin_single(void)
{
    txn *t = kit_begin(client);

    enlist(t, "bank_b", my);
    query(my, "INSERT INTO receipts VALUES ('alone')");
    return t;
}

static inline txn *begin_steps(struct step_conn *c)
{
    txn *t = kit_begin(client);
    struct tx_error e;

    if (txn_enlist(t, "bank_b", c->conn, c->flags, &e) != TX_OK || step_run(t, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return t;
}

/* Makes libtx expect a writer on a connection with TX_ANNOUNCES. */
static inline void expect_writer(struct step_conn *c)
{
    for (int i = 0; i < 2; i++) {
        txn *t = begin_steps(c);

        assert_null(tx_conn_announce(c->conn, "DELETE"));
        assert_int_equal(txn_start_rollback(t, NULL), TX_OK);
        assert_int_equal(step_run(t, NULL), TX_OK);
        txn_free(t);
    }
}

/* Connects as root, who may take locks that block other sessions. */
static inline MYSQL *connect_root(void)
{
    MYSQL *root = mysql_init(NULL);

    if (mysql_real_connect(root, "127.0.0.1", "root", "", "bank", world_server_port(kit.bank[1]), NULL, 0) ==
        NULL)
        fail_msg("%s", mysql_error(root));
    return root;
}

#endif
