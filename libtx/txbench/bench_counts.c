/* bench_counts: collects the counters from txadmin status and from PostgreSQL's statistics. */
#include "libtx/txbench/bench_counts.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { STATUS_LIMIT = 1 << 20 };

static double member(const cJSON *status, const char *object, const char *name)
{
    return cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, object), name));
}

static void add_node(struct bench_counts *c, const cJSON *status)
{
    const char *role = cJSON_GetStringValue(cJSON_GetObjectItem(status, "role"));
    double agent = member(status, "counters", "agent_requests") + member(status, "counters", "agent_answers");

    c->nodes++;
    c->client_messages +=
        member(status, "counters", "requests") + member(status, "counters", "answers") - agent;
    c->agent_messages += agent;
    c->peer_messages += member(status, "peers", "sent_messages");
    c->forced += member(status, "log", "forced_writes");
    if (role != NULL && strcmp(role, "leader") == 0)
        c->leader_forced_ms += member(status, "log", "forced_us") / 1e3;
}

static bool add_nodes(struct bench_counts *c, const char *command)
{
    char *text = calloc(1, STATUS_LIMIT + 1);
    FILE *f = popen(command, "r");
    const char *at = text;
    cJSON *status;

    if (f == NULL || text == NULL || fread(text, 1, STATUS_LIMIT, f) == 0)
        fprintf(stderr, "txbench: \"%s\" prints nothing\n", command);
    while (at != NULL && (status = cJSON_ParseWithOpts(at, &at, false)) != NULL) {
        add_node(c, status);
        cJSON_Delete(status);
    }
    free(text);
    if (f != NULL && pclose(f) == 0 && c->nodes > 0)
        return true;
    fprintf(stderr, "txbench: status: the command \"%s\" did not print the coordinators' status as JSON\n",
            command);
    return false;
}

/* Databases on the same server share its WAL, so each server must be counted only once. */
static bool is_first_of_server(PGconn *const *conn, size_t i)
{
    for (size_t k = 0; k < i; k++) {
        if (strcmp(PQhost(conn[k]), PQhost(conn[i])) == 0 && strcmp(PQport(conn[k]), PQport(conn[i])) == 0)
            return false;
    }
    return true;
}

/* PostgreSQL 18 moved the count of WAL syncs to pg_stat_io. */
static bool add_server(struct bench_counts *c, PGconn *conn)
{
    PGresult *r = PQexec(conn, PQserverVersion(conn) < 180000
                                   ? "SELECT wal_sync FROM pg_stat_wal"
                                   : "SELECT sum(fsyncs) FROM pg_stat_io WHERE object = 'wal'");
    bool ok = PQresultStatus(r) == PGRES_TUPLES_OK && PQntuples(r) == 1;

    if (ok)
        c->database_syncs += strtod(PQgetvalue(r, 0, 0), NULL);
    else
        fprintf(stderr, "txbench: the servers' forced writes: %s", PQerrorMessage(conn));
    PQclear(r);
    return ok;
}

bool bench_counts_take(const struct bench_setup *setup, const char *status, struct bench_counts *out)
{
    struct bench_client c;
    bool ok = bench_client_open(&c, setup, 0);

    memset(out, 0, sizeof *out);
    out->at = bench_now();
    if (!ok)
        fprintf(stderr, "txbench: %s", c.error);
    for (size_t i = 0; ok && i < setup->databases; i++)
        ok = !is_first_of_server(c.conn, i) || add_server(out, c.conn[i]);
    bench_client_close(&c);
    return ok && (status == NULL || add_nodes(out, status));
}
