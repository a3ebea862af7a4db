/* rm_pg_waits: says which sessions of a PostgreSQL database wait for which; see rm_waits.h. Any role may run
 * the query. Only the statements' texts need pg_read_all_stats. */
#include <stdio.h>

#include "participant/postgresql/connection/rm_pg.h"
#include "participant/rm/rm_waits.h"

enum { RESULT_SERVER = 2, RESULT_WAITS };

/* pg_blocking_pids() returns 0 for every prepared transaction. So the query finds those itself: they hold the
 * same lock in a conflicting mode (PostgreSQL 15 manual, "Conflicting Lock Modes").
 *
 * Reading pg_locks stops the lock manager and copies every lock, so the query does it only if a session waits.
 * Without pg_read_all_stats it cannot see that (backend_type is null), and reads anyway. It omits lock types
 * that are held only briefly: two samples can show such a wait although the statement makes progress. */
static const char pg_waits_sql[] = PG_OWN_NAMES
    "SET LOCAL jit = off;"
    " SELECT extract(epoch FROM pg_postmaster_start_time());"
    " WITH modes(mode, mask, conflicts) AS (VALUES ('AccessShareLock', 1, 128), ('RowShareLock', 2, 192),"
    "   ('RowExclusiveLock', 4, 240), ('ShareUpdateExclusiveLock', 8, 248), ('ShareLock', 16, 236),"
    "   ('ShareRowExclusiveLock', 32, 252), ('ExclusiveLock', 64, 254), ('AccessExclusiveLock', 128, 255)),"
    " locks AS MATERIALIZED (SELECT pid, granted, virtualtransaction, transactionid, mask, conflicts,"
    "   (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text"
    "   AS tag FROM pg_locks JOIN modes USING (mode) WHERE (pid IS NULL OR NOT granted)"
    "   AND locktype NOT IN ('extend', 'page', 'frozenid', 'spectoken')"
    "   AND EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()"
    "     AND (wait_event_type = 'Lock' OR backend_type IS NULL))),"
    " held AS MATERIALIZED (SELECT p.gid, l.tag, l.mask FROM pg_prepared_xacts p"
    "   JOIN locks x ON x.transactionid = p.transaction AND x.granted"
    "   JOIN locks l ON l.virtualtransaction = x.virtualtransaction AND l.granted"
    "   WHERE p.gid ~ '^" GID_PREFIX "[0-9a-f-]+$')"
    " SELECT w.pid, abs(hashtext(concat(w.virtualtransaction, w.tag, a.query_start))::bigint),"
    "   left(a.query, " RM_QUERY_LIMIT "), array_to_string(("
    "     ARRAY(SELECT gid FROM held h WHERE h.tag = w.tag AND h.mask & w.conflicts <> 0)"
    "     || array_remove(pg_blocking_pids(w.pid), 0)::text[])[1:" RM_HOLDERS_LIMIT "], ' ')"
    " FROM locks w JOIN pg_stat_activity a USING (pid) WHERE a.datname = current_database()"
    " ORDER BY a.xact_start LIMIT " RM_WAITS_LIMIT;

static void pg_waits_add_branches(cJSON *answer, const struct rm_pool *pool)
{
    for (const struct rm_conn *conn = pool->conns; conn != NULL; conn = conn->next) {
        if (conn->job != NULL && conn->job->gid != NULL)
            rm_waits_add_branch(answer, ((const struct pg_conn *)conn)->pid, conn->job->gid);
    }
}

/* Builds the JSON report of lock waits. Copies of a server share its system identifier, so the report names the
 * server by its start time too. */
static cJSON *pg_waits_read(const struct pg_conn *c, const char *started, const PGresult *r)
{
    const char *row[RM_WAIT_COLUMNS];
    char server[IDENTITY_LIMIT + 1];
    cJSON *answer;

    snprintf(server, sizeof server, "%s %s", c->system, started);
    answer = rm_waits_new(server);
    pg_waits_add_branches(answer, c->base.pool);
    for (int i = 0; i < PQntuples(r); i++) {
        for (int k = 0; k < RM_WAIT_COLUMNS; k++)
            row[k] = PQgetvalue(r, i, k);
        rm_waits_add(answer, row);
    }
    return answer;
}

static bool pg_waits_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_json_cb done, void *arg)
{
    const char *started = rm_pg_value(rm_pg_result(reply, RESULT_SERVER), 0);
    const PGresult *r = rm_pg_result(reply, RESULT_WAITS);

    if (started == NULL || PQnfields(r) != RM_WAIT_COLUMNS)
        return false;
    rm_report_send(pg_waits_read(c, started, r), "out of memory", done, arg);
    return true;
}

void rm_pg_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    static const struct pg_question question = {pg_waits_sql, pg_waits_answer};

    rm_pg_ask(rm, &question, done, arg);
}
