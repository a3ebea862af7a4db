/* inspect: answers questions about a MariaDB resource: one prepared branch with its locks, the resource's
 * problems, its identity, and which sessions wait for which; see driver.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"
#include "participant/mariadb/driver.h"
#include "participant/mariadb/restore_point.h"
#include "participant/rm/report.h"

enum { INSPECT_BRANCHES = 256, INSPECT_NAMED = 10, INSPECT_LIST_SIZE = 2048, INSPECT_OLD_MS = 3600000 };

/* SQL that finds out whether InnoDB's tables of transactions and waits are up to date.
 *
 * InnoDB refreshes them only if nobody has read them for 100 ms. In stale tables a holder may be long gone, and
 * its session in another transaction. So a query runs in a transaction, contains a new number, and looks for
 * its own text in those tables. */
#define MARIA_FRESH_BEGIN "START TRANSACTION WITH CONSISTENT SNAPSHOT"
/* An expression for a query between the other two statements. It is a printf format that takes the number. */
#define MARIA_IS_FRESH                                                                                \
    "EXISTS (SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = CONNECTION_ID()" \
    " AND LOCATE('look %" PRIu64 "', trx_query) > 0)"
#define MARIA_FRESH_END "COMMIT AND NO CHAIN NO RELEASE"

/* A condition for a row t of INNODB_TRX and its row p in the process list, which is never stale: the wait began
 * during the session's present statement. The server rounds the wait's start down to a second, and gives it in
 * the system's time zone. */
#define MARIA_STILL_WAITS "p.COMMAND <> 'Sleep' AND t.trx_wait_started >= NOW() - INTERVAL (p.TIME + 2) SECOND"

struct maria_inspect {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct rm *rm;
    struct maria_conn *conn;
    rm_json_cb done;
    void *arg;
    cJSON *answer;
    bool traces_known;
    char name[GID_SIZE]; /* the gid to inspect, or the group's gid prefix for diagnose() */
};

static void inspect_end(struct maria_inspect *i, const char *error)
{
    char *json = error == NULL ? cJSON_PrintUnformatted(i->answer) : NULL;

    if (json != NULL)
        utf8_repair(json);
    if (i->conn != NULL)
        rm_mariadb_conn_release(i->conn, true);
    i->done(i->arg, json, error);
    cJSON_Delete(i->answer);
    free(json);
    free(i);
}

static struct maria_inspect *inspect_new(struct rm *rm, const char *name, rm_json_cb done, void *arg)
{
    struct maria_inspect *i = memory_require(1, sizeof *i, "an inquiry");

    i->rm = rm;
    i->done = done;
    i->arg = arg;
    i->answer = cJSON_CreateObject();
    snprintf(i->name, sizeof i->name, "%s", name);
    i->job.base.first = true;
    return i;
}

/* Inspecting one branch
 *
 * The server doesn't show which InnoDB transaction belongs to which xid. It only shows to which session a
 * transaction is attached, or 0 if that session is gone (the branch is detached). So for such a branch, the
 * answer lists the sessions that wait for any detached branch. INNODB_LOCKS has locks only while somebody waits
 * for them. */

static void branch_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_inspect *i = (struct maria_inspect *)job;

    (void)code;
    i->conn = NULL;
    inspect_end(i, text);
}

static void branch_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_inspect *i = (struct maria_inspect *)job;
    const char *sql[MARIA_TRACES + 2];
    char key[XA_KEY_SQL_SIZE], since[256];
    struct maria_traces_sql q;

    i->conn = c;
    rm_mariadb_key(i->name, key);
    rm_mariadb_traces_sql(&q, key);
    memcpy(sql, q.sql, sizeof q.sql);
    snprintf(
        since, sizeof since,
        "SELECT DATE_FORMAT(CONVERT_TZ(at, @@time_zone, '+00:00'), '%%Y-%%m-%%dT%%T.%%fZ') FROM assent.receipt"
        " WHERE gid = %s",
        key);
    sql[MARIA_TRACES] = sql[1]; /* repeats the statement that selects READ UNCOMMITTED */
    sql[MARIA_TRACES + 1] = since;
    rm_mariadb_send(c, sql, MARIA_TRACES + 2, false);
}

enum { WAITING_BEGIN, WAITING_IS_FRESH, WAITING_END, WAITING_ROWS, WAITING_STATEMENTS };

/* Asks who waits for the branch, and for which locks. */
static void branch_ask_waiting(struct maria_inspect *i, uint64_t thread)
{
    char fresh[sizeof MARIA_IS_FRESH + 32], sql[1024];
    const char *const batch[WAITING_STATEMENTS] = {MARIA_FRESH_BEGIN, fresh, MARIA_FRESH_END, sql};

    snprintf(fresh, sizeof fresh, "SELECT " MARIA_IS_FRESH, uv_hrtime());
    snprintf(
        sql, sizeof sql,
        "SET STATEMENT time_zone = 'SYSTEM' FOR SELECT t.trx_mysql_thread_id, p.USER, LEFT(t.trx_query, 200),"
        " TIMESTAMPDIFF(MICROSECOND, t.trx_wait_started, NOW(6)) DIV 1000,"
        " l.lock_mode, l.lock_type, l.lock_table"
        " FROM information_schema.INNODB_LOCK_WAITS w"
        " JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id"
        " JOIN information_schema.INNODB_TRX t ON t.trx_id = w.requesting_trx_id"
        " JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.blocking_lock_id"
        " JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id"
        " WHERE " MARIA_STILL_WAITS " AND b.trx_mysql_thread_id = %" PRIu64 " LIMIT 50",
        thread);
    rm_mariadb_send(i->conn, batch, WAITING_STATEMENTS, false);
}

static void branch_known(struct maria_inspect *i, const struct maria_reply *reply)
{
    const char *at = rm_mariadb_value(reply, MARIA_TRACES + 1, 0);
    struct maria_traces v;
    char error[TEXT_LIMIT + 1];

    if (!rm_mariadb_traces(i->conn, reply, MARIA_TRACES - 1, i->name, &v)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        inspect_end(i, error);
        return;
    }
    i->traces_known = true;
    cJSON_AddBoolToObject(i->answer, "prepared", v.listed);
    cJSON_AddBoolToObject(i->answer, "committed", v.committed);
    if (v.listed && at != NULL)
        cJSON_AddStringToObject(i->answer, "prepared_at", at);
    if (v.thread != 0)
        json_add_number(i->answer, "thread", v.thread);
    cJSON_AddBoolToObject(i->answer, "connected", v.connected);
    if (v.listed || (v.written && !v.committed)) {
        branch_ask_waiting(i, v.connected ? v.thread : 0);
        return;
    }
    /* The branch is finished or not prepared yet, so the query would only find the waiters of other branches.
     */
    cJSON_AddArrayToObject(i->answer, "locks");
    cJSON_AddArrayToObject(i->answer, "blocked");
    inspect_end(i, NULL);
}

static const char *text_or_empty(const char *value)
{
    return value == NULL ? "" : value;
}

static void branch_waiting_known(struct maria_inspect *i, const struct maria_reply *reply)
{
    cJSON *locks = cJSON_AddArrayToObject(i->answer, "locks");
    cJSON *blocked = cJSON_AddArrayToObject(i->answer, "blocked"), *o;
    MYSQL_RES *rows = reply->n == WAITING_STATEMENTS ? reply->results[WAITING_ROWS].rows : NULL;
    MYSQL_ROW row;

    if (!rm_mariadb_is_true(reply, WAITING_IS_FRESH, 0))
        cJSON_AddBoolToObject(i->answer, "stale", true);
    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        o = cJSON_CreateObject();
        json_add_number(o, "pid", strtoull(text_or_empty(row[0]), NULL, 10));
        cJSON_AddStringToObject(o, "user", text_or_empty(row[1]));
        cJSON_AddStringToObject(o, "application", "");
        cJSON_AddStringToObject(o, "query", text_or_empty(row[2]));
        cJSON_AddNumberToObject(o, "waiting_ms", strtod(text_or_empty(row[3]), NULL));
        cJSON_AddItemToArray(blocked, o);
        o = cJSON_CreateObject();
        cJSON_AddStringToObject(o, "mode", text_or_empty(row[4]));
        cJSON_AddStringToObject(o, "type", text_or_empty(row[5]));
        cJSON_AddStringToObject(o, "relation", text_or_empty(row[6]));
        cJSON_AddBoolToObject(o, "granted", true);
        cJSON_AddItemToArray(locks, o);
    }
    inspect_end(i, NULL);
}

static void branch_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_inspect *i = (struct maria_inspect *)job;

    (void)c;
    if (i->traces_known)
        branch_waiting_known(i, reply);
    else
        branch_known(i, reply);
}

void rm_mariadb_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct maria_inspect *i = inspect_new(rm, gid, done, arg);

    i->job.start = branch_start;
    i->job.replied = branch_replied;
    i->job.base.dropped = branch_dropped;
    rm_pool_submit(&maria_rm_of(rm)->pool, &i->job.base);
}

/* Diagnosing the resource */

/* Lists the first few branches of other groups if `foreign` is set, and otherwise this group's old ones. */
static const char *format_branches(const struct rm_list *list, const char *prefix, bool foreign,
                                   char text[INSPECT_LIST_SIZE])
{
    int n = 0;

    text[0] = '\0';
    for (int k = 0; k < list->n; k++) {
        const struct rm_found *found = &list->found[k];
        bool ours = strncmp(found->gid, prefix, strlen(prefix)) == 0;
        size_t at = strlen(text);

        if (foreign ? ours : !ours || found->age_ms < INSPECT_OLD_MS)
            continue;
        if (n < INSPECT_NAMED)
            snprintf(text + at, INSPECT_LIST_SIZE - at, "%s%s (%" PRIu64 " s)", n > 0 ? ", " : "", found->gid,
                     found->age_ms / 1000);
        n++;
    }
    if (n > INSPECT_NAMED)
        snprintf(text + strlen(text), INSPECT_LIST_SIZE - strlen(text), " and %d more", n - INSPECT_NAMED);
    return text;
}

static void diagnose_unexamined(struct maria_inspect *i, const struct rm_list *list)
{
    char text[128];

    if (list->total <= INSPECT_BRANCHES)
        return;
    snprintf(text, sizeof text, "only %d of %" PRIu32 " prepared branches were checked for their age and group",
             list->n, list->total);
    rm_report_finding(i->answer, "warning", "in doubt", text, "sql/in-doubt-mariadb.sql lists all of them");
}

static void diagnose_branches(void *arg, const struct rm_list *list)
{
    struct maria_inspect *i = arg;
    char gids[INSPECT_LIST_SIZE];

    if (list->n < 0) {
        rm_report_finding(i->answer, "error", "in doubt", "XA RECOVER cannot be read", "see the agent's log");
    } else {
        rm_report_old_branches(i->answer, format_branches(list, i->name, false, gids), "purge");
        rm_report_orphans(i->answer, format_branches(list, i->name, true, gids), "sql/in-doubt-mariadb.sql");
        diagnose_unexamined(i, list);
    }
    inspect_end(i, NULL);
}

static void diagnose_forced_logs(struct maria_inspect *i, const struct maria_reply *reply)
{
    if (rm_mariadb_is_true(reply, 0, 3))
        rm_report_finding(i->answer, "ok", "innodb_flush_log_at_trx_commit",
                          "every commit is forced to the disk", NULL);
    else
        rm_report_finding(i->answer, "error", "innodb_flush_log_at_trx_commit",
                          "prepared branches can be lost in a crash",
                          "SET GLOBAL innodb_flush_log_at_trx_commit = 1, and in the server's configuration");
    if (!rm_mariadb_is_true(reply, 0, 4))
        rm_report_finding(i->answer, "error", "sync_binlog", "the binary log is on and not forced to the disk",
                          "SET GLOBAL sync_binlog = 1, and in the server's configuration");
    else if (rm_mariadb_is_true(reply, 0, 5))
        rm_report_finding(i->answer, "ok", "sync_binlog", "the binary log is on, and forced to the disk", NULL);
    else
        rm_report_finding(i->answer, "ok", "sync_binlog", "the binary log is off", NULL);
}

/* Checks for a risk to replicas. The server writes an XA statement to the binary log before its engine executes
 * it. After a crash in between, a replica has executed a statement that this server has not. The branch then
 * stays prepared on the replica, or the statement arrives there twice (MDEV-21469, MDEV-33168). */
static void diagnose_replicas(struct maria_inspect *i, const struct maria_reply *reply)
{
    const char *n = rm_mariadb_text(reply, 0, 6);
    char text[256];

    if (strcmp(n, "0") == 0) {
        rm_report_finding(i->answer, "ok", "replicas", "none is connected", NULL);
        return;
    }
    snprintf(
        text, sizeof text,
        "%.20s connected: after a crash of this server a replica can stop with error 1397, or keep a branch "
        "prepared that is finished here",
        n);
    rm_report_finding(i->answer, "warning", "replicas", text,
                      "after a crash, check SHOW REPLICA STATUS and XA RECOVER on each replica, and rebuild "
                      "any that differs");
}

static void diagnose_server(struct maria_inspect *i, const struct maria_reply *reply)
{
    char text[256];

    snprintf(text, sizeof text, "MariaDB %.60s, database %.60s, as %.100s", rm_mariadb_text(reply, 0, 0),
             rm_mariadb_text(reply, 0, 1), rm_mariadb_text(reply, 0, 2));
    rm_report_finding(i->answer, "ok", "connection", text, NULL);
    diagnose_forced_logs(i, reply);
    diagnose_replicas(i, reply);
    if (strcmp(rm_mariadb_text(reply, 0, 7), "0") == 0)
        rm_report_finding(i->answer, "warning", "deadlocks", MARIA_CANCEL_TEXT, MARIA_CANCEL_REMEDY);
    snprintf(text, sizeof text, "receipts reach back to %.40s",
             rm_mariadb_value(reply, 1, 0) == NULL ? "now" : rm_mariadb_value(reply, 1, 0));
    rm_report_finding(i->answer, "ok", "receipts", text, NULL);
}

static void diagnose_list(struct maria_inspect *i)
{
    rm_mariadb_list(i->rm, GID_PREFIX, "", INSPECT_BRANCHES, diagnose_branches, i);
}

/* Takes the answer to POINT_CHECK. Its texts end with the remedy, after the last semicolon. */
static void diagnose_binlog(void *arg, const char *json, const char *error)
{
    struct maria_inspect *i = arg;
    cJSON *answer = json != NULL ? json_parse(json) : NULL;
    char text[2 * TEXT_LIMIT], *remedy;

    snprintf(text, sizeof text, "%s", error != NULL ? error : json_text(answer, "warning"));
    cJSON_Delete(answer);
    remedy = strrchr(text, ';');
    if (remedy != NULL)
        *remedy++ = '\0';
    if (*text == '\0')
        rm_report_finding(i->answer, "ok", "restore points", "can be created", NULL);
    else
        rm_report_finding(i->answer, "warning", "restore points", text,
                          remedy != NULL ? remedy + strspn(remedy, " ") : "see the server's log");
    diagnose_list(i);
}

/* Finds the non-transactional tables in the resource's database. If the binary log is on, the last column has
 * the tables without a primary key. */
static const char engines_sql[] =
    "SELECT COUNT(*), SUBSTRING_INDEX(GROUP_CONCAT(TABLE_NAME ORDER BY TABLE_NAME), ',', 5),"
    " IF(@@log_bin, (SELECT SUBSTRING_INDEX(GROUP_CONCAT(TABLE_NAME ORDER BY TABLE_NAME), ',', 5)"
    " FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND ENGINE = 'InnoDB' AND TABLE_NAME NOT "
    "IN"
    " (SELECT TABLE_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND COLUMN_KEY = "
    "'PRI')),"
    " NULL)"
    " FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE = 'BASE TABLE' AND ENGINE"
    " NOT IN (SELECT ENGINE FROM information_schema.ENGINES WHERE TRANSACTIONS = 'YES')";

static void diagnose_engines(struct maria_inspect *i, const struct maria_reply *reply)
{
    const char *n = rm_mariadb_text(reply, 2, 0);
    char text[512];

    if (strcmp(n, "0") == 0) {
        rm_report_finding(i->answer, "ok", "engines", "all tables here are transactional", NULL);
        return;
    }
    snprintf(text, sizeof text,
             "%.20s tables without transactions, which keep what a branch wrote when it is rolled"
             " back: %.400s",
             n, rm_mariadb_text(reply, 2, 1));
    rm_report_finding(i->answer, "warning", "engines", text,
                      "ALTER TABLE ... ENGINE = InnoDB, or leave them alone in transactions");
}

/* The log has XA PREPARE and XA COMMIT apart. A replay that scans a table in between waits for the prepared
 * branch's row, although the original statement did not. */
static void diagnose_keys(struct maria_inspect *i, const struct maria_reply *reply)
{
    const char *tables = rm_mariadb_value(reply, 2, 2);
    char text[512];

    if (tables == NULL)
        return;
    snprintf(
        text, sizeof text,
        "a restore or a replica can get stuck at UPDATE or DELETE in tables without a primary key, such as "
        "%.330s",
        tables);
    rm_report_finding(i->answer, "warning", "primary keys", text, "add a primary key, then take a new backup");
}

static void resource_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_inspect *i = (struct maria_inspect *)job;
    bool has_binlog = rm_mariadb_is_true(reply, 0, 5);
    char error[TEXT_LIMIT + 1];

    if (!rm_mariadb_all_done(reply, 3)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        inspect_end(i, error);
        return;
    }
    diagnose_server(i, reply);
    diagnose_engines(i, reply);
    diagnose_keys(i, reply);
    i->conn = NULL;
    rm_mariadb_conn_release(c, true);
    if (has_binlog) {
        rm_mariadb_restore_point(i->rm, POINT_CHECK, "", diagnose_binlog, i);
        return;
    }
    rm_report_finding(i->answer, "ok", "restore points", "not possible, because the binary log is off", NULL);
    diagnose_list(i);
}

static void resource_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_inspect *i = (struct maria_inspect *)job;
    const char *const sql[] = {"SELECT VERSION(), DATABASE(), CURRENT_USER(), " MARIADB_FORCES_LOG
                               ", " MARIADB_FORCES_BINLOG ", @@log_bin,"
                               " (SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog "
                               "Dump'), " MARIA_MAY_CANCEL,
                               "SELECT MIN(at) FROM assent.receipt WHERE gid <> ''", engines_sql};

    i->conn = c;
    rm_mariadb_send(c, sql, 3, false);
}

static void resource_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_inspect *i = (struct maria_inspect *)job;

    (void)code;
    i->conn = NULL;
    rm_report_unreachable(i->answer, text);
    inspect_end(i, NULL);
}

void rm_mariadb_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg)
{
    struct maria_inspect *i = inspect_new(rm, prefix, done, arg);

    i->job.start = resource_start;
    i->job.replied = resource_replied;
    i->job.base.dropped = resource_dropped;
    rm_pool_submit(&maria_rm_of(rm)->pool, &i->job.base);
}

/* The server's identity, for applications that enlist their own connections */

static bool maria_identify_answer(const struct maria_conn *c, const struct maria_reply *reply, rm_text_cb done,
                                  void *arg)
{
    const char *columns[MARIADB_LOCATION_COLUMNS];
    char text[MARIADB_IDENTITY_SIZE];

    (void)c;
    if (!rm_mariadb_all_done(reply, 1))
        return false;
    for (unsigned k = 0; k < MARIADB_LOCATION_COLUMNS; k++)
        columns[k] = rm_mariadb_value(reply, 0, k);
    identity_format_mariadb(columns, text);
    done(arg, text, NULL);
    return true;
}

void rm_mariadb_identify(struct rm *rm, rm_text_cb done, void *arg)
{
    static const struct maria_question question = {
        .n_sql = 1, .sql = {"SELECT " MARIADB_LOCATION}, .answer = maria_identify_answer};

    rm_mariadb_ask(rm, &question, done, arg);
}

/* Lock waits in InnoDB; reading them needs the PROCESS privilege */

struct maria_waits {
    struct maria_job job; /* must be first, because it is cast to this struct */
    rm_json_cb done;
    void *arg;
};

enum { WAITS_BEGIN, WAITS_SERVER, WAITS_END, WAITS_ROWS, WAITS_STATEMENTS };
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
    cJSON *answer = rm_waits_new(rm_mariadb_text(reply, WAITS_SERVER, SEEN_NAME));
    bool is_fresh = rm_mariadb_is_true(reply, WAITS_SERVER, SEEN_IS_FRESH);
    MYSQL_ROW row;

    rm_waits_add_stamp(answer, 0, strtoull(rm_mariadb_text(reply, WAITS_SERVER, SEEN_STAMP), NULL, 10));
    maria_waits_add_branches(answer, c->base.pool);
    while (is_fresh && (row = mysql_fetch_row(reply->results[WAITS_ROWS].rows)) != NULL)
        rm_waits_add(answer, (const char *const *)row);
    return answer;
}

static void maria_waits_start(struct maria_job *job, struct maria_conn *c)
{
    char server[sizeof MARIA_SERVER_SQL + 20];
    const char *const sql[WAITS_STATEMENTS] = {[WAITS_BEGIN] = MARIA_FRESH_BEGIN,
                                               [WAITS_SERVER] = server,
                                               [WAITS_END] = MARIA_FRESH_END,
                                               [WAITS_ROWS] = maria_waits_sql};

    (void)job;
    snprintf(server, sizeof server, MARIA_SERVER_SQL, uv_hrtime());
    rm_mariadb_send(c, sql, WAITS_STATEMENTS, true);
}

static void maria_waits_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_waits *w = (struct maria_waits *)job;
    bool is_done = rm_mariadb_all_done(reply, WAITS_STATEMENTS);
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
