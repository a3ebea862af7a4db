/* run_kit: what the tests of txn_run() share. bank_a is on PostgreSQL, and bank_b on MariaDB or MySQL. */
#ifndef ASSENT_TESTS_RUN_KIT_H
#define ASSENT_TESTS_RUN_KIT_H

#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

KIT(.mariadb = true);

enum { A, B, SHORT_MS = 500 };

#define WRITE "INSERT INTO receipts VALUES ('run')"
#define LOCK_ROW "UPDATE accounts SET balance = balance WHERE id = 1"
#define RAISE(sqlstate) "DO $$ BEGIN RAISE 'planned' USING ERRCODE = '" sqlstate "'; END $$"
#define SIGNAL(number) "SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = " #number ", MESSAGE_TEXT = 'planned'"

static tx_client *client;
static PGconn *pg;
static MYSQL *my;
static struct tx_error e;
static char id[TXN_ID_SIZE];
static unsigned n_calls, n_writes, timeout_ms;

FIXTURE(set_up)
{
    setenv("ASSENT_RECONNECT", "always", 1);
    client = kit_default_client(&kit);
    pg = kit_connect(&kit, A);
    my = kit_connect_mariadb(world_server_port(kit.bank[B]));
    n_calls = n_writes = timeout_ms = 0;
}

FIXTURE(tear_down)
{
    mysql_close(my);
    PQfinish(pg);
    tx_client_close(client);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Returns 1 after an error. */
static inline int query(int bank, const char *sql)
{
    PGresult *res;
    int has_failed;

    if (bank == B) {
        has_failed = mysql_query(my, sql) != 0;
        if (!has_failed)
            mysql_free_result(mysql_store_result(my));
        return has_failed;
    }
    res = PQexec(pg, sql);
    has_failed = PQresultStatus(res) != PGRES_COMMAND_OK && PQresultStatus(res) != PGRES_TUPLES_OK;
    PQclear(res);
    return has_failed;
}

static int write_both(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    n_calls++;
    assert_int_equal(txn_set_timeout(t, timeout_ms), TX_OK);
    if (txn_enlist_pg(t, "bank_a", pg, error) || txn_enlist_mariadb(t, "bank_b", my, error))
        return -1;
    n_writes++;
    return query(A, WRITE) || query(B, WRITE);
}

/* Checks the result, and that the receipts agree with it. */
static inline void assert_run(txn_work *work, const void *arg, unsigned attempts, int code, const char *part)
{
    int rc = txn_run(client, work, (void *)(uintptr_t)arg, attempts, id, &e);

    if (rc != code || (rc != TX_OK && (e.code != rc || strstr(e.msg, part) == NULL)))
        fail_msg("got %d \"%s\", expected %d \"%s\"", rc, rc != TX_OK ? e.msg : "", code, part);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "run"), code == TX_OK ? 2 : 0);
}

static inline void forget_receipts(void)
{
    world_sql(kit.bank[A], "DELETE FROM receipts");
    world_sql(kit.bank[B], "DELETE FROM receipts");
    n_calls = n_writes = 0;
}

static inline void open_anew(void)
{
    tear_down(NULL);
    set_up(NULL);
    forget_receipts();
}

static inline void run_once(void)
{
    assert_run(write_both, NULL, 0, TX_OK, "");
    forget_receipts();
}

#endif
