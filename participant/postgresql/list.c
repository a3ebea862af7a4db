/* list: lists the branches that are prepared in a PostgreSQL database, a page at a time; see driver.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"
#include "participant/postgresql/encoding.h"

struct pg_list {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    rm_list_cb done;
    void *arg;
    unsigned limit;
    char prefix[GID_SIZE], after[GID_SIZE];
};

static void list_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_list *l = (struct pg_list *)op;

    const struct rm_list unknown = {.n = -1};

    (void)code;
    (void)text;
    l->done(l->arg, &unknown);
    free(l);
}

/* Queries pg_prepared_xacts. It omits the empty branches that agents prepare in order to wait for a standby,
 * because those need no recovery.
 *
 * The view also has the gids of other databases, in their encodings. starts_with() fails if they are invalid in
 * this one, but LIKE compares a prefix as bytes. OFFSET 0 makes the server drop them before it escapes gids. */
static void list_start(struct pg_operation *op, struct pg_conn *c)
{
    struct pg_list *l = (struct pg_list *)op;
    char limit[16], young[16], wait[2 * GID_SIZE];
    const char *values[] = {l->prefix, l->after, limit, young, wait};
    const struct rm_statement s = {
        .text = "SELECT gid, age, transaction,"
                " (SELECT pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())),"
                " pg_catalog.count(*) OVER (),"
                " pg_catalog.count(*) FILTER (WHERE age OPERATOR(pg_catalog.>=) $4::bigint) OVER (),"
                " pg_catalog.max(age) OVER ()"
                " FROM (SELECT " PG_ESCAPED_GID " AS gid, transaction,"
                "   greatest(0, extract(epoch FROM pg_catalog.clock_timestamp()"
                "   OPERATOR(pg_catalog.-) prepared) OPERATOR(pg_catalog.*) 1000)::bigint AS age"
                "  FROM pg_catalog.pg_prepared_xacts"
                "  WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()"
                "   AND gid OPERATOR(pg_catalog.~~) pg_catalog.textcat($1, '%')"
                "   AND NOT (gid OPERATOR(pg_catalog.~~) pg_catalog.textcat($5, '%')"
                "    AND prepared OPERATOR(pg_catalog.>)"
                "    (pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) '1 minute'::interval)) OFFSET 0) p"
                " WHERE gid COLLATE pg_catalog.\"C\" OPERATOR(pg_catalog.>) $2"
                " ORDER BY gid COLLATE pg_catalog.\"C\" LIMIT $3::int",
        .n_values = 5,
        .values = values};

    snprintf(young, sizeof young, "%d", RM_YOUNG_MS);
    snprintf(limit, sizeof limit, "%u", l->limit);
    snprintf(wait, sizeof wait, "%s" PG_WAIT_NAME, l->prefix, TXID_TRIAL);
    rm_pg_send_routine(c, PG_ROUTINE_SCAN, &s);
}

static void list_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_list *l = (struct pg_list *)op;
    const PGresult *r = rm_pg_result(reply, 0);
    bool good = PQresultStatus(r) == PGRES_TUPLES_OK;
    int n = good ? PQntuples(r) : 0;
    struct rm_found *found = calloc((size_t)n + 1, sizeof *found);
    char(*evidence_texts)[EVIDENCE_LIMIT + 1] = calloc((size_t)n + 1, sizeof *evidence_texts);
    struct rm_list list = {.found = found, .n = good && found != NULL && evidence_texts != NULL ? n : -1};

    if (n > 0) {
        list.total = (uint32_t)strtoul(PQgetvalue(r, 0, 4), NULL, 10);
        list.in_doubt = (uint32_t)strtoul(PQgetvalue(r, 0, 5), NULL, 10);
        list.oldest_ms = strtoull(PQgetvalue(r, 0, 6), NULL, 10);
    }
    for (int i = 0; i < list.n; i++) {
        rm_pg_evidence_of_prepared(c, PQgetvalue(r, i, 2), PQgetvalue(r, i, 3), evidence_texts[i]);
        found[i].gid = PQgetvalue(r, i, 0);
        found[i].age_ms = strtoull(PQgetvalue(r, i, 1), NULL, 10);
        found[i].evidence = evidence_texts[i];
    }
    rm_pg_conn_release(c, true);
    l->done(l->arg, &list);
    free(found);
    free(evidence_texts);
    free(l);
}

void rm_pg_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                void *arg)
{
    struct pg_list *l = memory_require(1, sizeof *l, "a list");

    l->done = done;
    l->arg = arg;
    l->limit = limit;
    l->op.base.first = true;
    l->op.start = list_start;
    l->op.replied = list_replied;
    l->op.base.dropped = list_dropped;
    snprintf(l->prefix, sizeof l->prefix, "%s", prefix);
    snprintf(pg_rm_of(rm)->prefix, sizeof pg_rm_of(rm)->prefix, "%s", prefix);
    snprintf(l->after, sizeof l->after, "%s", after);
    rm_pool_submit(&pg_rm_of(rm)->pool, &l->op.base);
}
