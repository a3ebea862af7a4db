/* fleet_load: keeps a connection to each database, and uses direct branches. */
#include "tests/bench/fleet_load.h"

#include <stdlib.h>
#include <unistd.h>

#include "libtx/libtx_pg.h"
#include "libtx/shared/util/clock.h"

enum { NODES = 3, SERVERS = 3, SERVER_CONNECTIONS = 500, BUSY_PACE_MS = 1000 };

void load_open_fleet(struct fleet *f)
{
    struct world *w = world_new(&(struct world_options){.name = "fleet"});

    world_node_begin(w, world_node_new(w, 1, true, NULL), 1);
    for (unsigned id = 2; id <= NODES; id++)
        world_node_add(w, world_node_new(w, id, true, NULL), id);
    f->world = w;
    f->n_servers = SERVERS;
    f->max_connections = SERVER_CONNECTIONS;
    fleet_open(f);
}

/* Returns the statement's first value as a number, or 0 if it has none. */
static long long run_in_postgresql(struct world *w, PGconn *conn, const char *sql)
{
    PGresult *r = PQexec(conn, sql);
    long long value = PQntuples(r) > 0 ? strtoll(PQgetvalue(r, 0, 0), NULL, 10) : 0;

    if (PQresultStatus(r) != PGRES_COMMAND_OK && PQresultStatus(r) != PGRES_TUPLES_OK)
        world_fail(w, "%s: %s", sql, PQresultErrorMessage(r));
    PQclear(r);
    return value;
}

static long long run_in_mariadb(struct world *w, MYSQL *conn, const char *sql)
{
    MYSQL_RES *rows;
    MYSQL_ROW row;
    long long value;

    if (mysql_query(conn, sql) != 0)
        world_fail(w, "%s: %s", sql, mysql_error(conn));
    rows = mysql_store_result(conn);
    row = rows != NULL ? mysql_fetch_row(rows) : NULL;
    value = row != NULL ? strtoll(row[0], NULL, 10) : 0;
    mysql_free_result(rows);
    return value;
}

static long long run_sql(const struct load *l, unsigned database, const char *sql)
{
    if (l->fleet->dialect != NULL)
        return run_in_mariadb(l->fleet->world, l->my[database], sql);
    return run_in_postgresql(l->fleet->world, l->pg[database], sql);
}

void load_open(struct load *l)
{
    const struct fleet *f = l->fleet;
    const struct tx_client_options options = {.coordinators = world_coordinators(f->world)};
    struct tx_error e;

    if (tx_client_open(&l->client, &options, &e) != TX_OK)
        world_fail(f->world, "%s", e.msg);
    for (unsigned i = 0; i < f->n_databases; i++) {
        if (f->dialect != NULL)
            l->my[i] = fleet_connect_mariadb(f, i);
        else
            l->pg[i] = fleet_connect(f, i);
    }
}

void load_close(struct load *l)
{
    tx_client_close(l->client);
    for (unsigned i = 0; i < l->fleet->n_databases; i++) {
        if (run_sql(l, i, "SELECT balance FROM accounts") != l->balances[i])
            world_fail(l->fleet->world, "database %u does not have the balance %lld", i, l->balances[i]);
        if (l->fleet->dialect != NULL)
            mysql_close(l->my[i]);
        else
            PQfinish(l->pg[i]);
    }
}

/* Only adds, so that lost transfers cannot cancel each other out in load_close(). */
static void change_balance(struct load *l, unsigned database)
{
    run_sql(l, database, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    l->balances[database]++;
}

void load_transfer_separately(struct load *l, const unsigned pair[2])
{
    for (int i = 0; i < 2; i++) {
        run_sql(l, pair[i], "BEGIN");
        change_balance(l, pair[i]);
        run_sql(l, pair[i], "COMMIT");
    }
}

static int enlist(const struct load *l, txn *t, unsigned database, struct tx_error *e)
{
    char name[FLEET_NAME_SIZE];

    fleet_name(database, name);
    if (l->fleet->dialect != NULL)
        return txn_enlist_mariadb(t, name, l->my[database], e);
    return txn_enlist_pg(t, name, l->pg[database], e);
}

void load_transfer_atomically(struct load *l, const unsigned pair[2])
{
    struct tx_error e;
    txn *t;

    if (txn_begin(l->client, &t, &e) != TX_OK)
        world_fail(l->fleet->world, "%s", e.msg);
    for (int i = 0; i < 2; i++) {
        if (enlist(l, t, pair[i], &e) != TX_OK)
            world_fail(l->fleet->world, "%s", e.msg);
        change_balance(l, pair[i]);
    }
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        world_fail(l->fleet->world, "%s", e.msg);
    txn_free(t);
}

/* Commits once a second in each database, or only waits if there is no load. */
static void pass_time(struct load *l, unsigned duration_ms)
{
    if (l == NULL) {
        world_sleep_ms(duration_ms);
        return;
    }
    for (unsigned ms = 0; ms < duration_ms; ms += BUSY_PACE_MS) {
        unsigned all = l->fleet->n_databases;
        uint64_t began_ms = clock_now_ms(), took_ms;

        for (unsigned i = 0; i < all; i += 2)
            load_transfer_atomically(l, (const unsigned[]){i, (i + 1) % all});
        took_ms = clock_now_ms() - began_ms;
        if (took_ms < BUSY_PACE_MS)
            world_sleep_ms(BUSY_PACE_MS - (unsigned)took_ms);
    }
}

struct bench_cpu load_measure_busy(struct load *l, struct load_period period)
{
    struct bench_cpu before;
    uint64_t began_ms;

    pass_time(l, period.settle_ms);
    began_ms = clock_now_ms();
    before = bench_cpu_read(getpid());
    pass_time(l, period.count_ms);
    return bench_cpu_since(getpid(), &before, (double)(clock_now_ms() - began_ms));
}

struct bench_cpu load_measure_idle(struct load_period period)
{
    return load_measure_busy(NULL, period);
}
