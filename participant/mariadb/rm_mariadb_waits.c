/* rm_mariadb_waits: says which sessions of a MariaDB server wait for which in InnoDB; see rm_waits.h. It needs
 * the PROCESS privilege. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb_server.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_fresh.h"
#include "participant/mariadb/rm_mariadb_impl.h"
#include "participant/rm/report.h"

struct maria_waits {
    struct maria_job job; /* must be first, because it is cast to this struct */
    rm_json_cb done;
    void *arg;
};

enum { LOOK_BEGIN, LOOK_SERVER, LOOK_END, LOOK_WAITS, LOOK_STATEMENTS };
enum { SEEN_NAME, SEEN_STAMP, SEEN_IS_FRESH };

/* Identifies the server. Servers in containers can share names and paths, so the query adds the end of a UUID:
 * a random number chosen at the server's start, and its hardware address.
 *
 * If InnoDB's tables are stale, the answer has no waits. Of several agents that read one server at once, the
 * first reports them for all. */
#define MARIA_SERVER_SQL \
    "SELECT CONCAT_WS(' ', " MARIADB_LOCATION ", RIGHT(UUID(), 17)), " MARIADB_STAMP ", " MARIA_IS_FRESH

/* Three conditions keep false waits out:
 * - The process list must confirm the wait.
 * - All transactions that have not written have the id 0. Such a holder counts only if it is the only one with
 *   locks.
 * - An AUTO-INC lock ends with its statement. So a holder counts only if it is idle or waits itself.
 * A queue of n sessions has n * n / 2 rows in INNODB_LOCK_WAITS. The server indexes only grouped subqueries, so
 * without GROUP BY the query would take seconds. Holders that don't wait themselves come first. */
static const char maria_waits_sql[] =
    "SET STATEMENT time_zone = 'SYSTEM' FOR"
    " WITH h AS (SELECT trx_id, MIN(trx_mysql_thread_id) AS thread, MIN(trx_wait_started) AS since"
    "   FROM information_schema.INNODB_TRX WHERE trx_lock_structs > 0 GROUP BY trx_id"
    "   HAVING COUNT(*) = 1 AND (COUNT(trx_query) = 0 OR since IS NOT NULL)),"
    " w AS (SELECT requested_lock_id,"
    "     GROUP_CONCAT(thread ORDER BY since, thread SEPARATOR ' ' LIMIT " RM_HOLDERS_LIMIT ") AS holders"
    "   FROM information_schema.INNODB_LOCK_WAITS STRAIGHT_JOIN h ON trx_id = blocking_trx_id"
    "   GROUP BY requested_lock_id)"
    " SELECT p.ID, p.QUERY_ID, COALESCE(LEFT(p.INFO, " RM_QUERY_LIMIT "), ''), COALESCE(w.holders, '')"
    " FROM information_schema.INNODB_TRX t"
    " STRAIGHT_JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id"
    " STRAIGHT_JOIN w ON w.requested_lock_id = t.trx_requested_lock_id"
    " WHERE " MARIA_STILL_WAITS " ORDER BY t.trx_started LIMIT " RM_WAITS_LIMIT;

static void maria_waits_add_branches(cJSON *answer, const struct rm_pool *pool)
{
    for (const struct rm_conn *conn = pool->conns; conn != NULL; conn = conn->next) {
        const struct maria_conn *c = (const struct maria_conn *)conn;

        if (conn->state == RM_CONN_PARKED)
            rm_waits_add_branch(answer, c->thread, c->stamp, c->gid);
        else if (conn->job != NULL && conn->job->gid != NULL)
            rm_waits_add_branch(answer, c->thread, c->stamp, conn->job->gid);
    }
}

static cJSON *maria_waits_read(const struct maria_conn *c, const struct maria_reply *reply)
{
    cJSON *answer = rm_waits_new(rm_mariadb_text(reply, LOOK_SERVER, SEEN_NAME));
    bool is_fresh = rm_mariadb_is_true(reply, LOOK_SERVER, SEEN_IS_FRESH);
    MYSQL_ROW row;

    rm_waits_add_stamp(answer, 0, strtoull(rm_mariadb_text(reply, LOOK_SERVER, SEEN_STAMP), NULL, 10));
    maria_waits_add_branches(answer, c->base.pool);
    while (is_fresh && (row = mysql_fetch_row(reply->results[LOOK_WAITS].rows)) != NULL)
        rm_waits_add(answer, (const char *const *)row);
    return answer;
}

static void maria_waits_start(struct maria_job *job, struct maria_conn *c)
{
    char server[sizeof MARIA_SERVER_SQL + 20];
    const char *const sql[LOOK_STATEMENTS] = {[LOOK_BEGIN] = MARIA_LOOK_BEGIN,
                                              [LOOK_SERVER] = server,
                                              [LOOK_END] = MARIA_LOOK_END,
                                              [LOOK_WAITS] = maria_waits_sql};

    (void)job;
    snprintf(server, sizeof server, MARIA_SERVER_SQL, uv_hrtime());
    rm_mariadb_send(c, sql, LOOK_STATEMENTS, true);
}

static void maria_waits_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_waits *w = (struct maria_waits *)job;
    bool is_done = rm_mariadb_all_done(reply, LOOK_STATEMENTS);
    char error[TEXT_LIMIT + 1] = "out of memory";
    cJSON *answer = is_done ? maria_waits_read(c, reply) : NULL;

    if (!is_done)
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
    rm_mariadb_conn_release(c, is_done);
    rm_report_send(answer, error, w->done, w->arg);
    free(w);
}

static void maria_waits_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_waits *w = (struct maria_waits *)job;

    (void)code;
    w->done(w->arg, NULL, text);
    free(w);
}

void rm_mariadb_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    struct maria_waits *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct maria_waits){{.start = maria_waits_start, .replied = maria_waits_replied}, done, arg};
    w->job.base = (struct rm_job){.first = true, .dropped = maria_waits_dropped};
    rm_pool_submit(&maria_rm_of(rm)->pool, &w->job.base);
}
