/* inspect: answers questions about one prepared branch with its locks, and about the server's identity; see
 * driver.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"
#include "participant/mariadb/dialect_views.h"
#include "participant/mariadb/metadata_locks.h"

struct inspection {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_mariadb_conn *conn;
    rm_json_cb done;
    void *arg;
    cJSON *answer;
    uint64_t thread;  /* the branch's session; 0: it has none */
    unsigned n_asked; /* statements in the request for the blocked sessions */
    unsigned at_rows; /* the one among them that lists those sessions */
    char gid[GID_SIZE];
};

static void inspect_end(struct inspection *i, const char *error)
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

static void branch_dropped(struct rm_operation *op, int code, const char *text)
{
    struct inspection *i = (struct inspection *)op;

    (void)code;
    i->conn = NULL;
    inspect_end(i, text);
}

/* A column for a query of the receipt. It waits for InnoDB's tables to be refreshed: if the receipt's session
 * id is in use, the query for MariaDB's traces has just read them, so they stay stale for 100 ms. */
#define INSPECT_AWAIT_REFRESH ", SLEEP(IF(thread IN (SELECT ID FROM information_schema.PROCESSLIST), 0.11, 0))"

static void branch_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct inspection *i = (struct inspection *)op;
    const char *sql[RM_MARIADB_TRACES + 2];
    char key[XA_KEY_SQL_SIZE], since[384];
    struct rm_mariadb_traces_sql q;

    i->conn = c;
    rm_mariadb_key(i->gid, key);
    rm_mariadb_traces_build(c, &q, key);
    memcpy(sql, q.sql, sizeof q.sql);
    snprintf(since, sizeof since,
             "SELECT DATE_FORMAT(CONVERT_TZ(at, @@time_zone, '+00:00'), '%%Y-%%m-%%dT%%T.%%fZ')%s FROM "
             "assent.receipt"
             " WHERE gid = %s",
             c->rm->dialect->shared->detaches ? "" : INSPECT_AWAIT_REFRESH, key);
    sql[RM_MARIADB_TRACES] = sql[1]; /* repeats the statement that selects READ UNCOMMITTED */
    sql[RM_MARIADB_TRACES + 1] = since;
    rm_mariadb_send(c, sql, RM_MARIADB_TRACES + 2, false);
}

enum { WAITING_BEGIN, WAITING_IS_FRESH, WAITING_END, WAITING_MORE };

/* Asks who waits for the branch, and for which locks. */
static void branch_ask_waiting(struct inspection *i, uint64_t thread)
{
    const struct rm_mariadb_views *views = rm_mariadb_views_of(i->conn->rm);
    char fresh[sizeof RM_MARIADB_IS_FRESH + sizeof RM_METADATA_IS_AWAITED + 32], key[XA_KEY_SQL_SIZE],
        blocked[RM_MARIADB_BLOCKED_SQL_SIZE];
    char reveal[sizeof RM_MARIADB_REVEAL_BEGIN + sizeof key + sizeof RM_MARIADB_REVEAL_END];
    const char *sql[RM_MARIADB_RESULTS] = {RM_MARIADB_FRESH_BEGIN, fresh, RM_MARIADB_FRESH_END};
    unsigned n = WAITING_MORE;

    snprintf(fresh, sizeof fresh, "SELECT " RM_MARIADB_IS_FRESH ", " RM_METADATA_IS_AWAITED, uv_hrtime());
    rm_mariadb_key(i->gid, key);
    if (i->conn->rm->dialect->shared->detaches) {
        snprintf(reveal, sizeof reveal, RM_MARIADB_REVEAL_BEGIN "%s" RM_MARIADB_REVEAL_END, key);
        sql[n++] = RM_MARIADB_READ_COMMITTED;
        sql[n++] = reveal;
    }
    views->format_blocked(thread, key, blocked);
    i->thread = thread;
    i->at_rows = n;
    sql[n++] = blocked;
    if (views->shows_locks_sql != NULL)
        sql[n++] = views->shows_locks_sql;
    i->n_asked = n;
    rm_mariadb_send(i->conn, sql, n, false);
}

static void branch_known(struct inspection *i, const struct rm_mariadb_reply *reply)
{
    const char *at = rm_mariadb_value(reply, RM_MARIADB_TRACES + 1, 0);
    struct rm_mariadb_traces v;
    char error[TEXT_LIMIT + 1];

    if (!rm_mariadb_traces_read(i->conn, reply, RM_MARIADB_TRACES - 1, i->gid, &v)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        inspect_end(i, error);
        return;
    }
    cJSON_AddBoolToObject(i->answer, "prepared", v.listed);
    cJSON_AddBoolToObject(i->answer, "committed", v.committed);
    if (v.listed && at != NULL)
        cJSON_AddStringToObject(i->answer, "prepared_at", at);
    /* The session that wrote a detached branch's receipt has nothing to do with it any more. */
    if (!i->conn->rm->dialect->shared->detaches) {
        if (v.thread != 0)
            json_add_number(i->answer, "thread", v.thread);
        cJSON_AddBoolToObject(i->answer, "connected", v.connected);
    }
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

/* Adds a session with the columns BLOCKED_…, and the lock for which it waits. */
static void branch_add_blocked(void *arg, const char *const *row)
{
    struct inspection *i = arg;
    cJSON *o = cJSON_CreateObject();

    json_add_number(o, "pid", strtoull(text_or_empty(row[BLOCKED_SESSION]), NULL, 10));
    cJSON_AddStringToObject(o, "user", text_or_empty(row[BLOCKED_USER]));
    cJSON_AddStringToObject(o, "application", "");
    cJSON_AddStringToObject(o, "query", text_or_empty(row[BLOCKED_QUERY]));
    cJSON_AddNumberToObject(o, "waiting_ms", strtod(text_or_empty(row[BLOCKED_MS]), NULL));
    cJSON_AddItemToArray(cJSON_GetObjectItem(i->answer, "blocked"), o);
    o = cJSON_CreateObject();
    cJSON_AddStringToObject(o, "mode", text_or_empty(row[BLOCKED_MODE]));
    cJSON_AddStringToObject(o, "type", text_or_empty(row[BLOCKED_TYPE]));
    cJSON_AddStringToObject(o, "relation", text_or_empty(row[BLOCKED_TABLE]));
    cJSON_AddBoolToObject(o, "granted", true);
    cJSON_AddItemToArray(cJSON_GetObjectItem(i->answer, "locks"), o);
}

/* If the agent may not read the metadata locks, it still reports InnoDB's waits. */
static void branch_metadata_known(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                                  const struct rm_mariadb_reply *reply)
{
    struct inspection *i = (struct inspection *)op;

    (void)c;
    if (rm_mariadb_all_done(reply, 2))
        rm_metadata_find_blocked(reply->results[1].rows, rm_mariadb_text(reply, 0, 0), branch_add_blocked, i);
    inspect_end(i, NULL);
}

/* Asks for the branch's name among the owners of metadata locks, and for those locks. */
static void branch_ask_metadata(struct inspection *i)
{
    const struct rm_mariadb *rm = i->conn->rm;
    char key[XA_KEY_SQL_SIZE], owner[RM_MARIADB_BLOCKED_SQL_SIZE];

    rm_mariadb_key(i->gid, key);
    if (rm->dialect->shared->detaches)
        snprintf(owner, sizeof owner,
                 "SELECT CONCAT('" RM_MARIADB_DETACHED "', ENGINE_TRANSACTION_ID)" RM_MARIADB_RECEIPT_LOCKS
                 " AND " RM_MARIADB_LOCKED_KEY " = %s",
                 key);
    else
        snprintf(owner, sizeof owner, "SELECT %" PRIu64, i->thread);
    i->op.replied = branch_metadata_known;
    rm_mariadb_send(i->conn, (const char *const[]){owner, rm_metadata_locks_sql(rm)}, 2, false);
}

static void branch_waiting_known(struct inspection *i, const struct rm_mariadb_reply *reply)
{
    MYSQL_RES *rows = reply->n > i->at_rows ? reply->results[i->at_rows].rows : NULL;
    char error[TEXT_LIMIT + 1];
    MYSQL_ROW row;

    if (!rm_mariadb_has_read_locks(i->conn, reply, i->n_asked, error)) {
        rm_mariadb_conn_release(i->conn, false);
        i->conn = NULL;
        inspect_end(i, error);
        return;
    }
    cJSON_AddArrayToObject(i->answer, "locks");
    cJSON_AddArrayToObject(i->answer, "blocked");
    if (!rm_mariadb_is_true(reply, WAITING_IS_FRESH, 0))
        cJSON_AddBoolToObject(i->answer, "stale", true);
    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL)
        branch_add_blocked(i, (const char *const *)row);
    if (rm_mariadb_is_true(reply, WAITING_IS_FRESH, 1))
        branch_ask_metadata(i);
    else
        inspect_end(i, NULL);
}

static void branch_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    struct inspection *i = (struct inspection *)op;

    (void)c;
    if (i->n_asked > 0)
        branch_waiting_known(i, reply);
    else
        branch_known(i, reply);
}

void rm_mariadb_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct inspection *i = memory_require(1, sizeof *i, "an inquiry");

    i->done = done;
    i->arg = arg;
    i->answer = cJSON_CreateObject();
    snprintf(i->gid, sizeof i->gid, "%s", gid);
    i->op.base.first = true;
    i->op.start = branch_start;
    i->op.replied = branch_replied;
    i->op.base.dropped = branch_dropped;
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &i->op.base);
}

/* The server's identity, for applications that enlist their own connections */

static bool identify_answer(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply,
                            rm_text_cb done, void *arg)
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
    static const struct rm_mariadb_question question = {
        .n_sql = 1, .sql = {"SELECT " MARIADB_LOCATION}, .answer = identify_answer};

    rm_mariadb_ask(rm, &question, done, arg);
}
