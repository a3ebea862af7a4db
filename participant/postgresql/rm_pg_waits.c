/* rm_pg_waits: says which sessions of a PostgreSQL database wait for which; see rm_waits.h. Any role may run
 * the query. Only the statements' texts need pg_read_all_stats. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/db/pg_backend.h"
#include "participant/postgresql/rm_pg.h"
#include "participant/postgresql/rm_pg_decode.h"
#include "participant/rm/report.h"

enum { RESULT_SERVER = 3, RESULT_WAITS };

/* pg_blocking_pids() returns 0 for every prepared transaction. So the query finds those itself: they hold the
 * same lock in a conflicting mode (PostgreSQL 15 manual, "Conflicting Lock Modes").
 *
 * Reading pg_locks stops the lock manager and copies every lock, so the query does it only if a session waits.
 * Without pg_read_all_stats it cannot see that (backend_type is null), and reads anyway. It omits lock types
 * that are held only briefly: two samples can show such a wait although the statement makes progress.
 *
 * A parallel worker waits under its own pid, so the query joins its waits with those of its session.
 * pg_blocking_pids() does the same for holders. But a worker's locks end with the statement, so a session with
 * workers counts as a holder only if it has the lock itself, or waits too.
 *
 * A row without holders gives a session's stamp. */
static const char pg_waits_sql[] = PG_OWN_NAMES PG_STORED_BYTES
    "SET LOCAL jit = off;"
    " SELECT extract(epoch FROM pg_postmaster_start_time());"
    " WITH modes(mode, mask, conflicts) AS (VALUES ('AccessShareLock', 1, 128), ('RowShareLock', 2, 192),"
    "   ('RowExclusiveLock', 4, 240), ('ShareUpdateExclusiveLock', 8, 248), ('ShareLock', 16, 236),"
    "   ('ShareRowExclusiveLock', 32, 252), ('ExclusiveLock', 64, 254), ('AccessExclusiveLock', 128, 255)),"
    " activity AS MATERIALIZED (SELECT pid, coalesce(leader_pid, pid) AS session, wait_event_type,"
    "   backend_type, backend_start, xact_start, query_start, query"
    "   FROM pg_stat_activity WHERE datname = current_database()),"
    " parallel AS MATERIALIZED (SELECT session AS pid FROM activity WHERE session <> pid),"
    " locks AS MATERIALIZED (SELECT pid, granted, virtualtransaction, transactionid, mask, conflicts,"
    "   (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text"
    "   AS tag FROM pg_locks JOIN modes USING (mode)"
    "   WHERE (pid IS NULL OR NOT granted OR pid IN (TABLE parallel))"
    "   AND locktype NOT IN ('extend', 'page', 'frozenid', 'spectoken')"
    "   AND EXISTS (SELECT FROM activity WHERE wait_event_type = 'Lock' OR backend_type IS NULL)),"
    " held AS MATERIALIZED (SELECT p.gid, l.tag, l.mask FROM pg_prepared_xacts p"
    "   JOIN locks x ON x.transactionid = p.transaction AND x.granted"
    "   JOIN locks l ON l.virtualtransaction = x.virtualtransaction AND l.granted"
    "   WHERE p.gid ~ '^" GID_PREFIX "[0-9a-f-]+$'),"
    " wanted AS MATERIALIZED (SELECT session, pid, virtualtransaction, tag, conflicts, xact_start"
    "   FROM locks JOIN activity USING (pid) WHERE NOT granted),"
    " waits AS MATERIALIZED (SELECT w.*,"
    "   ARRAY(SELECT gid FROM held h JOIN wanted x USING (tag)"
    "     WHERE x.session = w.pid AND h.mask & x.conflicts <> 0) AS gids,"
    "   ARRAY(SELECT b FROM unnest(pg_blocking_pids(w.pid)) b WHERE b <> 0 AND CASE"
    "     WHEN b NOT IN (TABLE parallel) OR b IN (SELECT session FROM wanted) THEN true"
    "     ELSE EXISTS (SELECT FROM locks h JOIN wanted x USING (tag)"
    "       WHERE h.pid = b AND x.session = w.pid AND h.mask & x.conflicts <> 0) END"
    "     LIMIT " RM_HOLDERS_LIMIT ") AS pids"
    "   FROM (SELECT session AS pid, string_agg(virtualtransaction || tag, '' ORDER BY pid) AS what,"
    "     min(xact_start) AS since FROM wanted GROUP BY session ORDER BY since LIMIT " RM_WAITS_LIMIT ") w)"
    " (SELECT pid, abs(hashtext(concat(what, query_start))::bigint), left(query, " RM_QUERY_LIMIT "),"
    "   array_to_string((gids || pids::text[])[1:" RM_HOLDERS_LIMIT "], ' ')"
    "   FROM waits JOIN activity USING (pid) ORDER BY since)"
    " UNION ALL SELECT pid, " PG_BACKEND_START ", NULL, NULL FROM activity"
    "   WHERE pid IN (SELECT unnest(pid || pids) FROM waits)";

static void pg_waits_add_branches(cJSON *answer, const struct rm_pool *pool)
{
    for (const struct rm_conn *conn = pool->conns; conn != NULL; conn = conn->next) {
        const struct pg_conn *c = (const struct pg_conn *)conn;

        if (conn->job != NULL && conn->job->gid != NULL)
            rm_waits_add_branch(answer, c->pid, c->stamp, conn->job->gid);
    }
}

static void pg_waits_add_row(cJSON *answer, const struct pg_conn *c, const PGresult *r, int i)
{
    const char *row[RM_WAIT_COLUMNS];
    char *query;

    for (int k = 0; k < RM_WAIT_COLUMNS; k++)
        row[k] = PQgetvalue(r, i, k);
    if (PQgetisnull(r, i, RM_WAIT_HOLDERS)) {
        rm_waits_add_stamp(answer, strtoull(row[0], NULL, 10), strtoull(row[1], NULL, 10));
        return;
    }
    row[RM_WAIT_QUERY] = query = rm_pg_decode(c->pg, row[RM_WAIT_QUERY]);
    rm_waits_add(answer, row);
    free(query);
}

/* Builds the JSON report of lock waits. Copies of a server share its system identifier, so the report names the
 * server by its start time too. */
static cJSON *pg_waits_read(const struct pg_conn *c, const char *started, const PGresult *r)
{
    char server[IDENTITY_LIMIT + 1];
    cJSON *answer;

    snprintf(server, sizeof server, "%s %s", c->system, started);
    answer = rm_waits_new(server);
    pg_waits_add_branches(answer, c->base.pool);
    for (int i = 0; i < PQntuples(r); i++)
        pg_waits_add_row(answer, c, r, i);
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
