/* restore_point: creates restore points, and holds snapshots open. The server writes most answers as JSON.
 *
 * A snapshot is an operation that keeps its connection from POINT_RESERVE on. Its lease is the operation's
 * deadline, so the pool closes the connection of a snapshot that nobody renews.
 */
#include "participant/postgresql/restore_point.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/postgresql_snapshot.h"
#include "libtx/shared/util/memory.h"
#include "participant/rm/report.h"

struct pg_point {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    enum point_step step;
    char target[NAME_LIMIT + 1];
    rm_json_cb done; /* NULL while a snapshot waits for its next step */
    void *arg;
};

static const char check_sql[] = PG_OWN_NAMES
    "SELECT json_strip_nulls(json_build_object('error', CASE"
    " WHEN pg_is_in_recovery() THEN 'the server is a standby; name the primary in the settings'"
    " WHEN NOT " PG_LOGS_FOR_POINTS " THEN 'wal_level is minimal; set it to replica and restart the server'"
    " WHEN NOT " PG_MAY_CREATE_POINTS " THEN $$" PG_POINTS_TEXT "; " PG_POINTS_REMEDY "$$ END))";
static const char hidden_wal_sql[] =
    PG_OWN_NAMES "SELECT json_build_object('error', '" PG_HIDDEN_WAL_TEXT "; leave this resource out')";

/* pg_create_restore_point() does not flush its record. So the query takes an xid, which makes its commit flush
 * the WAL and wait for a synchronous standby. */
#define RESTORE_POINT_SQL                                                                                \
    PG_OWN_NAMES "SET LOCAL synchronous_commit = on;"                                                    \
                 " SELECT json_build_object('lsn', lsn, 'wal_file', pg_walfile_name(lsn), 'timeline',"   \
                 " ('x' || left(pg_walfile_name(lsn), 8))::bit(32)::bigint::text), pg_current_xact_id()" \
                 " FROM pg_create_restore_point('%s') lsn"

/* ◆ No query may follow the second BEGIN, because a transaction's first query takes its snapshot. The two
 * timeouts are switched off through pg_settings, because not every version has both. */
static const char reserve_sql[] =
    "BEGIN; " PG_OWN_NAMES "SELECT set_config(name, '0', false) FROM pg_settings"
    " WHERE name IN ('idle_in_transaction_session_timeout', 'transaction_timeout');"
    " COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

static const char export_sql[] = PG_OWN_NAMES "SELECT json_build_object('snapshot', pg_export_snapshot())";

static const char *const step_sql[POINT_STEP_COUNT] = {
    [POINT_CHECK] = check_sql,
    [POINT_RESERVE] = reserve_sql,
    [POINT_EXPORT] = export_sql,
    [POINT_KEEP] = "SELECT '{}'",
    [POINT_VERIFY] = PG_CHANGED_ANYWHERE_SQL,
    [POINT_CLOSE] = "ROLLBACK",
};

static void pg_point_send(struct pg_operation *op, struct pg_conn *c)
{
    const struct pg_point *p = (const struct pg_point *)op;
    char point_sql[sizeof RESTORE_POINT_SQL + NAME_LIMIT];

    snprintf(point_sql, sizeof point_sql, RESTORE_POINT_SQL, p->target);
    op->base.deadline_ms = rm_pool_now(&c->rm->pool) + POINT_LEASE_MS;
    (void)rm_pg_standby_gave_up(c);
    if (p->step == POINT_CHECK && c->hides_wal)
        rm_pg_send(c, hidden_wal_sql);
    else
        rm_pg_send(c, p->step == POINT_CREATE ? point_sql : step_sql[p->step]);
}

static void pg_point_answer(const struct pg_point *p, const struct pg_conn *c, const char *value)
{
    cJSON *o = cJSON_Parse(value != NULL && p->step != POINT_VERIFY ? value : "{}");

    if (p->step == POINT_VERIFY)
        cJSON_AddStringToObject(o, "changed", value);
    if (p->step == POINT_EXPORT) {
        cJSON_AddStringToObject(o, "host", PQhost(c->pg));
        cJSON_AddStringToObject(o, "port", PQport(c->pg));
        cJSON_AddStringToObject(o, "database", PQdb(c->pg));
    }
    rm_report_send(o, "the agent is out of memory", p->done, p->arg);
}

static void pg_point_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_point *p = (struct pg_point *)op;
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    bool ok = PQresultStatus(r) == PGRES_TUPLES_OK || PQresultStatus(r) == PGRES_COMMAND_OK;
    char error[TEXT_LIMIT + 1] = PG_STANDBY_LACKS_TEXT;

    if (!ok)
        rm_pg_error_text(r, error, sizeof error);
    if (!ok || rm_pg_standby_gave_up(c))
        p->done(p->arg, NULL, error);
    else
        pg_point_answer(p, c,
                        rm_pg_value(p->step == POINT_VERIFY ? rm_pg_result(reply, PG_CHANGED_RESULT) : r, 0));
    p->done = NULL;
    if (ok && op->base.is_long_running && p->step != POINT_CLOSE)
        return;
    rm_pg_conn_release(c, !op->base.is_long_running);
    free(p);
}

static void pg_point_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_point *p = (struct pg_point *)op;

    (void)code;
    if (p->done != NULL)
        p->done(p->arg, NULL, text);
    free(p);
}

static bool is_snapshot(const struct rm_operation *op, const char *target)
{
    return op != NULL && op->is_long_running && op->dropped == pg_point_dropped &&
           strcmp(((const struct pg_point *)op)->target, target) == 0;
}

/* Closes the snapshot named `target`, even if it is still busy with an earlier step or waits for a
 * connection. */
static void snapshot_close(struct pg_rm *rm, const char *target)
{
    for (struct rm_operation *op = rm->pool.queue.waiting, *next; op != NULL; op = next) {
        next = op->next;
        if (is_snapshot(op, target))
            rm_pool_withdraw(&rm->pool, op);
    }
    for (struct rm_conn *c = rm->pool.conns; c != NULL; c = c->next) {
        if (is_snapshot(c->op, target))
            rm_conn_break(c);
    }
}

static struct pg_conn *snapshot_find(struct pg_rm *rm, const char *target)
{
    struct rm_conn *c = rm->pool.conns;

    while (c != NULL && (c->broken || !is_snapshot(c->op, target)))
        c = c->next;
    return (struct pg_conn *)c;
}

static struct pg_point *pg_point_submit(struct pg_rm *rm, const char *target, bool is_long_running)
{
    struct pg_point *p = memory_require(1, sizeof *p, "an inquiry");

    p->op = (struct pg_operation){
        .base = {.is_long_running = is_long_running, .first = !is_long_running, .dropped = pg_point_dropped},
        .start = pg_point_send,
        .replied = pg_point_replied};
    snprintf(p->target, sizeof p->target, "%s", target);
    rm_pool_submit(&rm->pool, &p->op.base);
    return p;
}

void rm_pg_restore_point(struct rm *rm, enum point_step step, const char *target, rm_json_cb done, void *arg)
{
    struct pg_conn *c = snapshot_find(pg_rm_of(rm), target);

    if (step == POINT_CLOSE && (c == NULL || c->in_flight)) {
        snapshot_close(pg_rm_of(rm), target);
        done(arg, "{}", NULL);
    } else if (c == NULL && (step == POINT_EXPORT || step == POINT_KEEP || step == POINT_VERIFY)) {
        done(arg, NULL, "the snapshot is gone: its connection or its lease has ended");
    } else if (c != NULL && step == POINT_RESERVE) {
        done(arg, "{}", NULL);
    } else if (c != NULL && c->in_flight) {
        done(arg, NULL, "the server has not answered the previous step");
    } else {
        struct pg_point *p = c != NULL ? (struct pg_point *)c->base.op
                                       : pg_point_submit(pg_rm_of(rm), target, step == POINT_RESERVE);

        p->step = step;
        p->done = done;
        p->arg = arg;
        if (c != NULL)
            pg_point_send(&p->op, c);
    }
}
