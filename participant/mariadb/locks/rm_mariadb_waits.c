/* rm_mariadb_waits: says which sessions of a MariaDB server wait for which in InnoDB; see rm_waits.h. It needs
 * the PROCESS privilege. */

#include "libtx/shared/databases/identity.h"
#include "participant/mariadb/connection/rm_mariadb_impl.h"
#include "participant/rm/rm_waits.h"

/* Identifies the server. Servers in containers can share names and paths, so the query adds the end of a UUID:
 * a random number chosen at the server's start, and its hardware address. */
static const char maria_server_sql[] = "SELECT CONCAT_WS(' ', " MARIADB_LOCATION ", RIGHT(UUID(), 17))";

/* Three conditions keep false waits out:
 * - InnoDB refreshes these tables only if nobody has read them for 100 ms. So a wait counts only if it began
 *   during the session's present statement. The server rounds the wait's start down to a second.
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
    " WHERE p.COMMAND <> 'Sleep' AND t.trx_wait_started >= NOW() - INTERVAL (p.TIME + 2) SECOND"
    " ORDER BY t.trx_started LIMIT " RM_WAITS_LIMIT;

static void maria_waits_add_branches(cJSON *answer, const struct rm_pool *pool)
{
    for (const struct rm_conn *conn = pool->conns; conn != NULL; conn = conn->next) {
        const struct maria_conn *c = (const struct maria_conn *)conn;

        if (conn->state == RM_CONN_PARKED)
            rm_waits_add_branch(answer, c->thread, c->gid);
        else if (conn->job != NULL && conn->job->gid != NULL)
            rm_waits_add_branch(answer, c->thread, conn->job->gid);
    }
}

static cJSON *maria_waits_read(const struct maria_conn *c, const struct maria_reply *reply)
{
    cJSON *answer = rm_waits_new(rm_mariadb_value(reply, 0, 0));
    MYSQL_ROW row;

    maria_waits_add_branches(answer, c->base.pool);
    while ((row = mysql_fetch_row(reply->results[1].rows)) != NULL)
        rm_waits_add(answer, (const char *const *)row);
    return answer;
}

static bool maria_waits_answer(const struct maria_conn *c, const struct maria_reply *reply, rm_json_cb done,
                               void *arg)
{
    if (!rm_mariadb_all_done(reply, 2))
        return false;
    rm_report_send(maria_waits_read(c, reply), "out of memory", done, arg);
    return true;
}

void rm_mariadb_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    static const struct maria_question question = {2, {maria_server_sql, maria_waits_sql}, maria_waits_answer};

    rm_mariadb_ask(rm, &question, done, arg);
}
