/* test_failed_calls: a program ignores the error of a call that adds work to its transaction, and commits. The
 * table says after which errors the commit must refuse. */
#include <mysql.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_lock.h"
#include "libtx/libtx_mariadb.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/lib/kits/client_kit.h"

static MYSQL *maria;
static struct tx_error e;

static int run(txn *t, const char *resource, const char *sql)
{
    return txn_exec(t, resource, sql, 0, NULL, NULL, &e);
}

static int export_to(txn *t, const char *resource)
{
    char context[TXN_CONTEXT_SIZE];

    return txn_export(t, resource, context, &e);
}

/* Gives the transaction, which has one branch, all the branches that it may have. */
static txn *fill(txn *t)
{
    char name[16];

    for (int i = 1; i < BRANCH_LIMIT; i++) {
        snprintf(name, sizeof name, "service_%d", i);
        assert_int_equal(export_to(t, name), TX_OK);
    }
    return t;
}

/* The failing calls */

static int exec_without_text(txn *t)
{
    return run(t, "bank_b", NULL);
}

static int exec_with_bad_name(txn *t)
{
    return run(t, "bank b", "SELECT 1");
}

static int exec_bad_sql(txn *t)
{
    return run(t, "bank_b", "SELEKT 1");
}

static int exec_commit(txn *t)
{
    return run(t, "bank_b", "COMMIT");
}

static int exec_without_agent(txn *t)
{
    return run(t, "nowhere", "SELECT 1");
}

static int exec_too_much(txn *t)
{
    char *sql = calloc(1, ROWS_LIMIT + 2);
    int rc;

    assert_non_null(sql);
    rc = run(t, "bank_b", memset(sql, ' ', ROWS_LIMIT + 1));
    free(sql);
    return rc;
}

static int exec_beyond_limit(txn *t)
{
    return run(fill(t), "bank_b", "SELECT 1");
}

static int exec_all_twice(txn *t)
{
    const struct txn_statement s[] = {{"bank_b", "SELECT 1", 0, NULL, NULL},
                                      {"bank_b", "SELECT 2", 0, NULL, NULL}};

    return txn_exec_all(t, s, 2, 0, &e);
}

/* The call removes the 63 branches that it had added, so nothing but its error forbids the commit. */
static int exec_all_beyond_limit(txn *t)
{
    struct txn_statement s[BRANCH_LIMIT];
    char names[BRANCH_LIMIT][16];

    for (int i = 0; i < BRANCH_LIMIT; i++) {
        snprintf(names[i], sizeof names[i], "bank_%d", i);
        s[i] = (struct txn_statement){names[i], "SELECT 1", 0, NULL, NULL};
    }
    return txn_exec_all(t, s, BRANCH_LIMIT, 0, &e);
}

static int export_with_bad_name(txn *t)
{
    return export_to(t, "");
}

static int export_beyond_limit(txn *t)
{
    return export_to(fill(t), "stock");
}

static int enlist_pg_closed(txn *t)
{
    return txn_enlist_pg(t, "bank_c", NULL, &e);
}

static int enlist_pg_beyond_limit(txn *t)
{
    return txn_enlist_pg(fill(t), "bank_c", conn[0], &e);
}

static int enlist_mariadb_twice(txn *t)
{
    return txn_enlist_mariadb(t, "bank_a", maria, &e);
}

static int enlist_mariadb_beyond_limit(txn *t)
{
    return txn_enlist_mariadb(fill(t), "bank_b", maria, &e);
}

static int lock_with_bad_name(txn *t)
{
    return txn_lock(t, "", TX_LOCK_SHARED, 0, &e);
}

static int lock_of_another(txn *t)
{
    tx_client *other = kit_client(&kit);
    tx_lock *lock;
    int rc;

    assert_int_equal(tx_lock_acquire(other, "taken", TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &lock, &e), TX_OK);
    rc = txn_lock(t, "taken", TX_LOCK_SHARED, 0, &e);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    tx_client_close(other);
    return rc;
}

static int require_no_lock(txn *t)
{
    return txn_require_lock(t, NULL, &e);
}

static int name_too_long(txn *t)
{
    char name[NAME_LIMIT + 2] = "";

    return txn_set_name(t, memset(name, 'x', NAME_LIMIT + 1));
}

#define ROW(call, code, is_usable)   \
    {                                \
#call, call, code, is_usable \
    }

static const struct {
    const char *name;
    int (*call)(txn *t);
    int code;
    bool is_usable;
} rows[] = {
    ROW(exec_without_text, TX_EINVAL, false),
    ROW(exec_with_bad_name, TX_EINVAL, false),
    ROW(exec_bad_sql, TX_ESTATEMENT, false),
    ROW(exec_commit, TX_EREFUSED, false),
    ROW(exec_without_agent, TX_ENOTFOUND, false),
    ROW(exec_too_much, TX_ETOOBIG, false),
    ROW(exec_all_twice, TX_EINVAL, false),
    ROW(exec_all_beyond_limit, TX_EREFUSED, false),
    ROW(exec_beyond_limit, TX_EREFUSED, false),
    ROW(export_with_bad_name, TX_EINVAL, false),
    ROW(export_beyond_limit, TX_EREFUSED, false),
    ROW(enlist_pg_closed, TX_EINVAL, false),
    ROW(enlist_pg_beyond_limit, TX_EREFUSED, false),
    ROW(enlist_mariadb_twice, TX_EINVAL, false),
    ROW(enlist_mariadb_beyond_limit, TX_EREFUSED, false),
    ROW(lock_with_bad_name, TX_EINVAL, false),
    ROW(lock_of_another, TX_ELOCKED, true),
    ROW(require_no_lock, TX_EINVAL, false),
    ROW(name_too_long, TX_ETOOBIG, true),
};

FIXTURE(set_up)
{
    set_up_client(state);
    conn[0] = kit_connect(&kit, 0);
}

FIXTURE(tear_down)
{
    PQfinish(conn[0]);
    tear_down_client(state);
}

KIT(.mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_commit_after_each_error)
{
    maria = mysql_init(NULL);
    assert_non_null(
        mysql_real_connect(maria, "127.0.0.1", "app", "", "bank", world_server_port(kit.bank[1]), NULL, 0));
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        txn *t = kit_begin(client);
        bool may_enlist_again = rows[i].call == enlist_pg_closed;
        char sql[96], cause[64];
        int rc;

        snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", rows[i].name);
        assert_int_equal(run(t, "bank_a", sql), TX_OK);
        rc = rows[i].call(t);
        if (rc != rows[i].code)
            fail_msg("%s returns %d: %s", rows[i].name, rc, e.msg);
        snprintf(cause, sizeof cause, "%.60s", e.msg);
        rc = run(t, "bank_a", "SELECT 1");
        /* Until the commit, another connection may make up for a refused one. */
        if (rc != (rows[i].is_usable || may_enlist_again ? TX_OK : rows[i].code))
            fail_msg("after %s, a statement returns %d", rows[i].name, rc);
        rc = txn_commit(t, TXN_COMPLETED, &e);
        if (rc != (rows[i].is_usable ? TX_OK : TX_EROLLBACK) || (rc != TX_OK && strstr(e.msg, cause) == NULL))
            fail_msg("after %s, the commit returns %d: %s", rows[i].name, rc, e.msg);
        txn_free(t);
        assert_int_equal(kit_receipts(&kit, rows[i].name), rows[i].is_usable);
    }
    mysql_close(maria);
}
