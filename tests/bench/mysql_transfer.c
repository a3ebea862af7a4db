/* mysql_transfer: see mysql_transfer.h.
 *
 * On its own connections, a client sends what the JDBC drivers send: BEGIN together with a prepared UPDATE to
 * PostgreSQL, and then the UPDATE as text to MySQL.
 */
#include "tests/bench/mysql_transfer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/txbench/bench_journal.h"

enum { SQL_SIZE = 256 };

struct payment {
    int amount, payer, payee;
};

static struct payment choose_payment(struct teller *c)
{
    struct payment p;

    p.amount = rand_r(&c->seed) % 100 + 1;
    p.payer = rand_r(&c->seed) % TELLER_ACCOUNTS + 1;
    p.payee = rand_r(&c->seed) % TELLER_ACCOUNTS + 1;
    return p;
}

static bool fail(struct teller *c, const char *who, const char *why)
{
    snprintf(c->error, sizeof c->error, "%s: %s", who, why);
    return false;
}

/* Statements */

static bool send_pg(struct teller *c, const char *sql)
{
    return PQsendQuery(c->pg, sql) || fail(c, "PostgreSQL", PQerrorMessage(c->pg));
}

static bool await_pg(struct teller *c)
{
    bool ok = true;

    for (PGresult *r; (r = PQgetResult(c->pg)) != NULL; PQclear(r)) {
        if (PQresultStatus(r) == PGRES_FATAL_ERROR)
            ok = fail(c, "PostgreSQL", PQresultErrorMessage(r));
    }
    return ok;
}

/* Runs statements that return no rows. */
static bool run_mysql(struct teller *c, MYSQL *conn, const char *sql)
{
    int rc = mysql_query(conn, sql);

    while (rc == 0)
        rc = mysql_next_result(conn);
    return rc < 0 || fail(c, "MySQL", mysql_error(conn));
}

static bool run_both(struct teller *c, const char *pg_sql, const char *mysql_sql)
{
    return send_pg(c, pg_sql) && run_mysql(c, c->multi, mysql_sql) && await_pg(c);
}

static bool debit(struct teller *c, const struct payment *p)
{
    char sql[SQL_SIZE];

    snprintf(sql, sizeof sql, "BEGIN; EXECUTE debit(%d, %d)", p->amount, p->payer);
    return send_pg(c, sql) && await_pg(c);
}

static bool credit(struct teller *c, MYSQL *conn, const char *prefix, const struct payment *p)
{
    char sql[SQL_SIZE];

    snprintf(sql, sizeof sql, "%sUPDATE accounts SET balance = balance + %d WHERE id = %d", prefix, p->amount,
             p->payee);
    return run_mysql(c, conn, sql);
}

/* Connections */

static bool connect_mysql(struct teller *c, MYSQL **conn, unsigned port, unsigned long flags)
{
    if ((*conn = mysql_init(NULL)) == NULL)
        return fail(c, "MySQL", "out of memory");
    return mysql_real_connect(*conn, "127.0.0.1", "app", "", "bank", port, NULL, flags) != NULL ||
           fail(c, "MySQL", mysql_error(*conn));
}

bool teller_open(struct teller *c, unsigned id, tx_client *client, struct world_server *const bank[2])
{
    unsigned port = world_server_port(bank[1]);

    *c = (struct teller){.client = client, .id = id, .seed = id * 7919 + 1};
    if ((c->pg = world_server_connect(bank[0], "app")) == NULL)
        return fail(c, "PostgreSQL", "cannot connect");
    return send_pg(c, "PREPARE debit AS UPDATE accounts SET balance = balance - $1 WHERE id = $2") &&
           await_pg(c) && connect_mysql(c, &c->multi, port, CLIENT_MULTI_STATEMENTS) &&
           connect_mysql(c, &c->single, port, 0);
}

void teller_close(struct teller *c)
{
    mysql_close(c->single);
    mysql_close(c->multi);
    PQfinish(c->pg);
}

/* Modes */

bool teller_by_journal(struct teller *c)
{
    struct payment p = choose_payment(c);
    char xid[48], pg_sql[SQL_SIZE], mysql_sql[SQL_SIZE], start[64];

    snprintf(xid, sizeof xid, "'journal_%u_%llu'", c->id, ++c->count);
    snprintf(start, sizeof start, "XA START %s; ", xid);
    if (!debit(c, &p) || !credit(c, c->multi, start, &p))
        return false;

    snprintf(pg_sql, sizeof pg_sql, "PREPARE TRANSACTION %s", xid);
    snprintf(mysql_sql, sizeof mysql_sql, "XA END %s; XA PREPARE %s", xid, xid);
    if (!run_both(c, pg_sql, mysql_sql))
        return false;
    if (!bench_journal_force())
        return fail(c, "journal", "cannot be written");

    snprintf(pg_sql, sizeof pg_sql, "COMMIT PREPARED %s", xid);
    snprintf(mysql_sql, sizeof mysql_sql, "XA COMMIT %s", xid);
    return run_both(c, pg_sql, mysql_sql);
}

bool teller_direct(struct teller *c)
{
    struct payment p = choose_payment(c);
    struct tx_error e = {0, ""};
    txn *t = NULL;
    bool ok = txn_begin(c->client, &t, &e) == TX_OK && debit(c, &p) &&
              txn_enlist_pg(t, "bank_a", c->pg, &e) == TX_OK &&
              txn_enlist_mariadb_with(t, "bank_b", c->single, TXN_CHECKS_ERRORS | TXN_WRITES, &e) == TX_OK &&
              credit(c, c->single, "", &p) && txn_commit(t, TXN_COMPLETED, &e) == TX_OK;

    txn_free(t);
    return ok || (e.code != TX_OK && fail(c, "libtx", e.msg));
}

bool teller_remote(struct teller *c)
{
    struct payment p = choose_payment(c);
    char amount[16], payer[16], payee[16];
    const struct txn_statement statements[] = {
        {"bank_a", "UPDATE accounts SET balance = balance - $1 WHERE id = $2", 2, WORLD_ARGS(amount, payer),
         NULL},
        {"bank_b", "UPDATE accounts SET balance = balance + ? WHERE id = ?", 2, WORLD_ARGS(amount, payee),
         NULL},
    };
    struct tx_error e;
    txn *t = NULL;
    bool ok;

    snprintf(amount, sizeof amount, "%d", p.amount);
    snprintf(payer, sizeof payer, "%d", p.payer);
    snprintf(payee, sizeof payee, "%d", p.payee);
    ok = txn_begin(c->client, &t, &e) == TX_OK && txn_exec_all(t, statements, 2, 1, &e) == TX_OK &&
         txn_commit(t, TXN_COMPLETED, &e) == TX_OK;
    txn_free(t);
    return ok || fail(c, "libtx", e.msg);
}
