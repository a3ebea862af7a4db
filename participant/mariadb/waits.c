/* waits: reads which sessions wait for which in InnoDB, for the deadlock detector; see driver.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/dialect_views.h"
#include "participant/rm/report.h"

enum { WAITS_DETACHED_LIMIT = 1024 }; /* most prepared branches among which a detached holder is sought */

struct waits {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    rm_json_cb done;
    void *arg;
    cJSON *answer;
};

enum { WAITS_BEGIN, WAITS_SERVER, WAITS_END, WAITS_ROWS, WAITS_SHOWS_LOCKS, WAITS_STATEMENTS };
enum { SEEN_NAME, SEEN_STAMP, SEEN_IS_FRESH };

/* Identifies the server. Servers in containers can share names and paths, so the query adds the end of a UUID:
 * a random number chosen at the server's start, and its hardware address.
 *
 * If InnoDB's tables are stale, the answer has no waits. Of several agents that read one server at once, the
 * first reports them for all. */
#define SERVER_SQL \
    "SELECT CONCAT_WS(' ', " MARIADB_LOCATION ", RIGHT(UUID(), 17)), " MARIADB_STAMP ", " RM_MARIADB_IS_FRESH

static void waits_add_branches(cJSON *answer, const struct rm_pool *pool)
{
    for (const struct rm_conn *conn = pool->conns; conn != NULL; conn = conn->next) {
        const struct rm_mariadb_conn *c = (const struct rm_mariadb_conn *)conn;

        if (conn->state == RM_CONN_PARKED)
            rm_waits_add_branch(answer, c->thread, c->stamp, c->gid);
        else if (conn->op != NULL && conn->op->gid != NULL)
            rm_waits_add_branch(answer, c->thread, c->stamp, conn->op->gid);
    }
}

static cJSON *waits_read(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply)
{
    cJSON *answer = rm_waits_new(rm_mariadb_text(reply, WAITS_SERVER, SEEN_NAME));
    bool is_fresh = rm_mariadb_is_true(reply, WAITS_SERVER, SEEN_IS_FRESH);
    MYSQL_ROW row;

    rm_waits_add_stamp(answer, 0, strtoull(rm_mariadb_text(reply, WAITS_SERVER, SEEN_STAMP), NULL, 10));
    waits_add_branches(answer, c->base.pool);
    while (is_fresh && (row = mysql_fetch_row(reply->results[WAITS_ROWS].rows)) != NULL)
        rm_waits_add(answer, (const char *const *)row);
    return answer;
}

/* Sends the answer, or `error` if that is not NULL. `c` may be NULL. */
static void waits_end(struct waits *w, struct rm_mariadb_conn *c, const char *error)
{
    if (c != NULL)
        rm_mariadb_conn_release(c, error == NULL);
    if (error != NULL) {
        cJSON_Delete(w->answer);
        w->answer = NULL;
    }
    rm_report_send(w->answer, error != NULL ? error : "out of memory", w->done, w->arg);
    free(w);
}

/* Replacing detached holders with their gids; dialect_views.h explains how. */

enum { OWNERS_ISOLATION, OWNERS_REVEAL, OWNERS_ROWS, OWNERS_STATEMENTS };

static void put_text(struct buf *b, const char *text)
{
    buf_put_bytes(b, text, strlen(text));
}

static bool has_detached_holders(const cJSON *answer)
{
    const cJSON *wait;

    cJSON_ArrayForEach(wait, json_member(answer, "waits"))
    {
        if (strstr(json_text(wait, "holders"), RM_MARIADB_DETACHED) != NULL)
            return true;
    }
    return false;
}

/* `gids` maps detached holders to gids. A holder that it lacks belongs to another program, or has just been
 * finished. */
static void name_holders(cJSON *wait, const cJSON *gids)
{
    char *words = cJSON_GetStringValue(cJSON_GetObjectItem(wait, "holders")), *word;
    struct buf named;

    buf_init(&named);
    while ((word = strsep(&words, " ")) != NULL) {
        const char *name = *word == *RM_MARIADB_DETACHED ? json_text(gids, word) : word;

        if (named.len > 0 && *name != '\0')
            put_text(&named, " ");
        put_text(&named, name);
    }
    buf_put_u8(&named, 0);
    cJSON_DeleteItemFromObject(wait, "holders");
    cJSON_AddStringToObject(wait, "holders", named.failed ? "" : (const char *)named.data);
    buf_release(&named);
}

/* `owners` has a holder and a receipt's key in each row, or is NULL. */
static void name_all_holders(cJSON *answer, MYSQL_RES *owners)
{
    cJSON *gids = cJSON_CreateObject(), *wait;
    char gid[GID_SIZE];
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;

    while (owners != NULL && (row = mysql_fetch_row(owners)) != NULL) {
        if (row[0] == NULL || !xa_xid_parse_key(row[1], mysql_fetch_lengths(owners)[1], &id, &branch))
            continue;
        gid_format(&id, branch, gid);
        cJSON_AddStringToObject(gids, row[0], gid);
    }
    cJSON_ArrayForEach(wait, cJSON_GetObjectItem(answer, "waits"))
    {
        name_holders(wait, gids);
    }
    cJSON_Delete(gids);
}

/* If the request has failed, the other waits are still worth reporting. */
static void owners_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    struct waits *w = (struct waits *)op;
    bool is_done = rm_mariadb_all_done(reply, OWNERS_STATEMENTS);

    name_all_holders(w->answer, is_done ? reply->results[OWNERS_ROWS].rows : NULL);
    rm_mariadb_conn_release(c, is_done);
    waits_end(w, NULL, NULL);
}

static void prepared_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                             const struct rm_mariadb_reply *reply)
{
    MYSQL_RES *rows = rm_mariadb_all_done(reply, 1) ? reply->results[0].rows : NULL;
    const char *sql[OWNERS_STATEMENTS] = {
        [OWNERS_ISOLATION] = RM_MARIADB_READ_COMMITTED,
        [OWNERS_ROWS] = "SELECT CONCAT('" RM_MARIADB_DETACHED
                        "', ENGINE_TRANSACTION_ID), " RM_MARIADB_LOCKED_KEY RM_MARIADB_RECEIPT_LOCKS};
    char gid[GID_SIZE], key[XA_KEY_SQL_SIZE];
    struct buf reveal;
    unsigned n = 0;

    buf_init(&reveal);
    for (; rows != NULL && n < WAITS_DETACHED_LIMIT && rm_mariadb_next_gid(rows, gid); n++) {
        rm_mariadb_key(gid, key);
        put_text(&reveal, n == 0 ? RM_MARIADB_REVEAL_BEGIN : ",");
        put_text(&reveal, key);
    }
    buf_put_bytes(&reveal, RM_MARIADB_REVEAL_END, sizeof RM_MARIADB_REVEAL_END);
    if (n == 0 || reveal.failed) {
        name_all_holders(((struct waits *)op)->answer, NULL);
        waits_end((struct waits *)op, c, NULL);
    } else {
        sql[OWNERS_REVEAL] = (const char *)reveal.data;
        op->replied = owners_replied;
        rm_mariadb_send(c, sql, OWNERS_STATEMENTS, false);
    }
    buf_release(&reveal);
}

/* The first request */

static unsigned waits_count(const struct rm_mariadb_conn *c)
{
    return rm_mariadb_views_of(c->rm)->shows_locks_sql != NULL ? WAITS_STATEMENTS : WAITS_SHOWS_LOCKS;
}

static void waits_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    const struct rm_mariadb_views *views = rm_mariadb_views_of(c->rm);
    char server[sizeof SERVER_SQL + 20];
    const char *const sql[WAITS_STATEMENTS] = {[WAITS_BEGIN] = RM_MARIADB_FRESH_BEGIN,
                                               [WAITS_SERVER] = server,
                                               [WAITS_END] = RM_MARIADB_FRESH_END,
                                               [WAITS_ROWS] = views->waits_sql,
                                               [WAITS_SHOWS_LOCKS] = views->shows_locks_sql};

    (void)op;
    snprintf(server, sizeof server, SERVER_SQL, uv_hrtime());
    rm_mariadb_send(c, sql, waits_count(c), true);
}

static void waits_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    struct waits *w = (struct waits *)op;
    char error[TEXT_LIMIT + 1];

    if (!rm_mariadb_has_read_locks(c, reply, waits_count(c), error)) {
        waits_end(w, c, error);
        return;
    }
    w->answer = waits_read(c, reply);
    if (!has_detached_holders(w->answer)) {
        waits_end(w, c, NULL);
        return;
    }
    op->replied = prepared_replied;
    rm_mariadb_send(c, (const char *const[]){"XA RECOVER"}, 1, false);
}

static void waits_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    waits_end((struct waits *)op, NULL, text);
}

void rm_mariadb_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    struct waits *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct waits){{.start = waits_start, .replied = waits_replied}, done, arg, NULL};
    w->op.base = (struct rm_operation){.first = true, .dropped = waits_dropped};
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &w->op.base);
}
