/* bench_modes: the transfer in each mode. It runs in a client's thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_pg.h"
#include "libtx/txbench/bench.h"
#include "libtx/txbench/bench_journal.h"
#include "libtx/txn/commit/commit.h"

#define TRANSFER_SQL "UPDATE accounts SET balance = balance + $1 WHERE id = $2"

const char *const bench_mode_names[BENCH_MODES] = {"floor", "plain",  "journal",  "direct", "remote",
                                                   "clear", "logged", "parallel", "apart",  "large",
                                                   "eager", "alone",  "step",     "peer"};

static void enter(struct bench_client *c, enum bench_step step)
{
    double now = bench_now();

    c->steps[c->step] += now - c->since;
    c->since = now;
    c->step = step;
}

/* The client that is transferring in this thread. libtx's phase callback has no argument for it. */
static _Thread_local struct bench_client *transferring;

static void observe(enum commit_phase phase)
{
    static const enum bench_step steps[] = {
        [PHASE_VOTE] = BENCH_PREPARE,   [PHASE_STAGE] = BENCH_PREPARE, [PHASE_CONFIRM] = BENCH_DECIDE,
        [PHASE_UNSTAGE] = BENCH_DECIDE, [PHASE_SINGLE] = BENCH_COMMIT, [PHASE_DECIDE] = BENCH_DECIDE,
        [PHASE_COMMIT] = BENCH_COMMIT,  [PHASE_AWAIT] = BENCH_COMMIT,
    };

    if (transferring != NULL && phase <= PHASE_AWAIT)
        enter(transferring, steps[phase]);
}

static bool open_own(struct bench_client *c)
{
    struct tx_error e;

    if (tx_client_open(&c->own, c->setup->apart, &e) == TX_OK)
        return true;
    snprintf(c->error, sizeof c->error, "%s\n", e.msg);
    return false;
}

bool bench_client_open(struct bench_client *c, const struct bench_setup *setup, unsigned id)
{
    commit_observe(observe);
    memset(c, 0, sizeof *c);
    c->setup = setup;
    c->id = id;
    c->seed = id * 7919 + 1;
    for (size_t i = 0; i < setup->databases && (id == 0 || !setup->through_agents); i++) {
        c->conn[i] = PQconnectdb(setup->conninfo[i]);
        if (PQstatus(c->conn[i]) != CONNECTION_OK) {
            snprintf(c->error, sizeof c->error, "%s", PQerrorMessage(c->conn[i]));
            return false;
        }
    }
    return setup->apart == NULL || open_own(c);
}

void bench_client_close(struct bench_client *c)
{
    tx_client_close(c->own);
    for (size_t i = 0; i < BENCH_DATABASES; i++) {
        tx_conn_free(c->session[i]);
        PQfinish(c->conn[i]);
    }
}

static bool fail(struct bench_client *c, const char *what, const char *why)
{
    snprintf(c->error, sizeof c->error, "%s: %s", what, why);
    return false;
}

/* Statements */

/* Sends each database its statement at once, then waits for all. */
static bool send_all(struct bench_client *c, bench_statement *sql)
{
    bool ok = true;

    for (unsigned i = 0; i < c->setup->branches; i++) {
        if (!PQsendQuery(c->conn[i], sql[i]))
            return fail(c, sql[i], PQerrorMessage(c->conn[i]));
    }
    for (unsigned i = 0; i < c->setup->branches; i++) {
        PGresult *r;

        while ((r = PQgetResult(c->conn[i])) != NULL) {
            if (PQresultStatus(r) != PGRES_COMMAND_OK && PQresultStatus(r) != PGRES_TUPLES_OK)
                ok = fail(c, sql[i], PQresultErrorMessage(r));
            PQclear(r);
        }
    }
    return ok;
}

static bool send_same(struct bench_client *c, const char *text)
{
    bench_statement sql[BENCH_DATABASES];

    for (unsigned i = 0; i < c->setup->branches; i++)
        snprintf(sql[i], BENCH_SQL_SIZE, "%s", text);
    return send_all(c, sql);
}

/* Sends `verb` to each database, followed by the gid of its branch. */
static bool send_named(struct bench_client *c, const char *verb)
{
    bench_statement sql[BENCH_DATABASES];

    for (unsigned i = 0; i < c->setup->branches; i++)
        snprintf(sql[i], BENCH_SQL_SIZE, "%s 'floor_%u_%llu_%u'", verb, c->id, c->count, i);
    return send_all(c, sql);
}

struct transfer {
    int amount[BENCH_DATABASES]; /* added to the balance */
    unsigned account[BENCH_DATABASES];
};

/* Chooses a random transfer in which the first database pays each of the others. */
static struct transfer choose(struct bench_client *c)
{
    struct transfer t = {{0}, {0}};
    int amount = rand_r(&c->seed) % 100;

    for (unsigned i = 0; i < c->setup->branches; i++) {
        t.amount[i] = i > 0 ? amount : -amount * (int)(c->setup->branches - 1);
        t.account[i] = (unsigned)rand_r(&c->seed) % c->setup->accounts + 1;
    }
    return t;
}

void bench_choose_work(struct bench_client *c, const char *prefix, bench_statement *sql)
{
    struct transfer t = choose(c);

    for (unsigned i = 0; i < c->setup->branches; i++) {
        if (c->setup->prepared)
            snprintf(sql[i], BENCH_SQL_SIZE, "%s%sEXECUTE transfer(%d, %u)", prefix,
                     i < c->n_prepared ? "" : "PREPARE transfer AS " TRANSFER_SQL "; ", t.amount[i],
                     t.account[i]);
        else
            snprintf(sql[i], BENCH_SQL_SIZE, "%sUPDATE accounts SET balance = balance + %d WHERE id = %u",
                     prefix, t.amount[i], t.account[i]);
    }
    c->n_prepared = c->setup->branches;
}

static bool work(struct bench_client *c)
{
    bench_statement sql[BENCH_DATABASES];

    bench_choose_work(c, c->setup->prepared ? "BEGIN; " : "", sql);
    return (c->setup->prepared || send_same(c, "BEGIN")) && send_all(c, sql);
}

/* Modes */

static bool floor_transfer(struct bench_client *c)
{
    bool ok = work(c);

    enter(c, BENCH_PREPARE);
    ok = ok && send_named(c, "PREPARE TRANSACTION");
    enter(c, BENCH_COMMIT);
    return ok && send_named(c, "COMMIT PREPARED");
}

static bool journal_transfer(struct bench_client *c)
{
    bool ok = work(c);

    enter(c, BENCH_PREPARE);
    ok = ok && send_named(c, "SELECT pg_catalog.pg_current_xact_id_if_assigned(),"
                             " pg_catalog.pg_current_xact_id(), pg_catalog.pg_current_wal_insert_lsn();"
                             " PREPARE TRANSACTION");
    enter(c, BENCH_DECIDE);
    if (ok && !bench_journal_force())
        ok = fail(c, "journal", "cannot be written");
    enter(c, BENCH_COMMIT);
    return ok && send_named(c, "COMMIT PREPARED");
}

static bool plain_transfer(struct bench_client *c)
{
    bool ok = work(c);

    enter(c, BENCH_COMMIT);
    return ok && send_same(c, "COMMIT");
}

static bool commit(struct bench_client *c, txn *t, enum txn_return when)
{
    struct tx_error e = {0, ""};

    enter(c, BENCH_PREPARE);
    return txn_commit(t, when, &e) == TX_OK || fail(c, "txn_commit", e.msg);
}

static bool transfer_by(struct bench_client *c, tx_client *client, enum txn_return when)
{
    struct tx_error e = {0, ""};
    txn *t;
    bool ok;

    if (txn_begin(client, &t, &e) != TX_OK)
        return fail(c, "txn_begin", e.msg);
    ok = work(c);
    for (unsigned i = 0; ok && i < c->setup->branches; i++) {
        if (txn_enlist_pg(t, c->setup->resource[i], c->conn[i], &e) != TX_OK)
            ok = fail(c, "txn_enlist_pg", e.msg);
    }
    ok = ok && commit(c, t, when);
    txn_free(t);
    return ok;
}

static bool direct_transfer(struct bench_client *c)
{
    return transfer_by(c, c->setup->client, c->setup->when);
}

static bool clear_transfer(struct bench_client *c)
{
    return transfer_by(c, c->setup->clear, c->setup->when);
}

static bool eager_transfer(struct bench_client *c)
{
    return transfer_by(c, c->setup->eager, c->setup->when);
}

static bool logged_transfer(struct bench_client *c)
{
    return transfer_by(c, c->setup->client, TXN_DECISION_LOGGED);
}

static bool parallel_transfer(struct bench_client *c)
{
    return transfer_by(c, c->setup->parallel, TXN_DECISION_LOGGED);
}

/* Reads the account in each database through its agent, one statement at a time. */
static bool read_accounts(struct bench_client *c, txn *t, const char *values[BENCH_DATABASES][2])
{
    struct tx_error e = {0, ""};

    for (unsigned i = 0; i < c->setup->branches; i++) {
        if (txn_exec(t, c->setup->resource[i], "SELECT balance FROM accounts WHERE id = $1", 1, &values[i][1],
                     NULL, &e) != TX_OK)
            return fail(c, "txn_exec", e.msg);
    }
    return true;
}

static bool remote_transfer_by(struct bench_client *c, tx_client *client)
{
    struct txn_statement statements[BENCH_DATABASES];
    char amounts[BENCH_DATABASES][16], accounts[BENCH_DATABASES][16];
    const char *values[BENCH_DATABASES][2];
    struct tx_error e = {0, ""};
    struct transfer x = choose(c);
    txn *t;
    bool ok = true;

    for (unsigned i = 0; i < c->setup->branches; i++) {
        snprintf(amounts[i], sizeof *amounts, "%d", x.amount[i]);
        snprintf(accounts[i], sizeof *accounts, "%u", x.account[i]);
        values[i][0] = amounts[i];
        values[i][1] = accounts[i];
        statements[i] = (struct txn_statement){c->setup->resource[i], TRANSFER_SQL, 2, values[i], NULL};
    }
    if (txn_begin(client, &t, &e) != TX_OK)
        return fail(c, "txn_begin", e.msg);
    for (unsigned i = 1; ok && i < c->setup->statements; i++)
        ok = read_accounts(c, t, values);
    if (ok && txn_exec_all(t, statements, c->setup->branches, 1, &e) != TX_OK)
        ok = fail(c, "txn_exec_all", e.msg);
    ok = ok && commit(c, t, c->setup->when);
    txn_free(t);
    return ok;
}

static bool remote_transfer(struct bench_client *c)
{
    return remote_transfer_by(c, c->setup->client);
}

static bool apart_transfer(struct bench_client *c)
{
    return remote_transfer_by(c, c->own);
}

static bool alone_transfer(struct bench_client *c)
{
    return remote_transfer_by(c, c->setup->eager);
}

bool bench_transfer(struct bench_client *c, enum bench_mode mode)
{
    static bool (*const ways[BENCH_STEPWISE])(struct bench_client *) = {
        floor_transfer,  plain_transfer,    journal_transfer, direct_transfer, remote_transfer, clear_transfer,
        logged_transfer, parallel_transfer, apart_transfer,   remote_transfer, eager_transfer,  alone_transfer};
    bool ok;

    memset(c->steps, 0, sizeof c->steps);
    c->count++;
    c->step = BENCH_WORK;
    c->since = bench_now();
    transferring = c;
    ok = ways[mode](c);
    transferring = NULL;
    enter(c, BENCH_WORK);
    return ok;
}
