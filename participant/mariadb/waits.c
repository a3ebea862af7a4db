/* waits: reads which sessions wait for which, for the deadlock detector; see driver.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/detached.h"
#include "participant/mariadb/metadata_locks.h"
#include "participant/rm/report.h"

struct waits {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    rm_json_cb done;
    void *arg;
    cJSON *answer;
    uint64_t stamp; /* the server's MARIADB_STAMP */
};

enum { WAITS_BEGIN, WAITS_SERVER, WAITS_END, WAITS_ROWS, WAITS_SHOWS_LOCKS, WAITS_STATEMENTS };
enum { SEEN_NAME, SEEN_STAMP, SEEN_IS_FRESH, SEEN_AWAITS_METADATA };

/* Identifies the server. Servers in containers can share names and paths, so the query adds the end of a UUID:
 * a random number chosen at the server's start, and its hardware address.
 *
 * If InnoDB's tables are stale, the answer has no waits. Of several agents that read one server at once, the
 * first reports them for all. */
#define SERVER_SQL                                                                                            \
    "SELECT CONCAT_WS(' ', " MARIADB_LOCATION ", RIGHT(UUID(), 17)), " MARIADB_STAMP ", " RM_MARIADB_IS_FRESH \
    ", " RM_METADATA_IS_AWAITED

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

static void waits_read(struct waits *w, const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply)
{
    bool is_fresh = rm_mariadb_is_true(reply, WAITS_SERVER, SEEN_IS_FRESH);
    MYSQL_ROW row;

    w->answer = rm_waits_new(rm_mariadb_text(reply, WAITS_SERVER, SEEN_NAME));
    w->stamp = strtoull(rm_mariadb_text(reply, WAITS_SERVER, SEEN_STAMP), NULL, 10);
    rm_waits_add_stamp(w->answer, 0, w->stamp);
    waits_add_branches(w->answer, c->base.pool);
    while (is_fresh && (row = mysql_fetch_row(reply->results[WAITS_ROWS].rows)) != NULL)
        rm_waits_add(w->answer, (const char *const *)row);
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

/* Replacing detached holders with their gids; detached.h and dialect_views.h explain how. */

static void put_text(struct buf *b, const char *text)
{
    buf_put_bytes(b, text, strlen(text));
}

/* `gids` maps detached holders to gids, or is NULL. */
static bool has_unnamed_holders(const cJSON *answer, const cJSON *gids)
{
    const cJSON *wait;
    char holder[GID_SIZE];

    cJSON_ArrayForEach(wait, json_member(answer, "waits"))
    {
        for (const char *at = json_text(wait, "holders"); (at = strstr(at, RM_MARIADB_DETACHED)) != NULL;
             at++) {
            snprintf(holder, sizeof holder, "%.*s", (int)strcspn(at, " "), at);
            if (!cJSON_HasObjectItem(gids, holder))
                return true;
        }
    }
    return false;
}

/* A holder that `gids` lacks belongs to another program, has just been finished, or has not been probed yet. */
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

/* Returns a map from holders to gids. `owners` has a holder and a receipt's key in each row, or is NULL. */
static cJSON *owners_read(struct rm_mariadb *rm, MYSQL_RES *owners)
{
    cJSON *gids = cJSON_CreateObject();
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
    rm_detached_merge(rm, gids);
    return gids;
}

static void name_all_holders(cJSON *answer, struct rm_mariadb *rm, MYSQL_RES *owners)
{
    cJSON *gids = owners_read(rm, owners), *wait;

    cJSON_ArrayForEach(wait, cJSON_GetObjectItem(answer, "waits"))
    {
        name_holders(wait, gids);
    }
    cJSON_Delete(gids);
}

/* The last result has the owners. If the request has failed, the other waits are still worth reporting. */
static void owners_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    struct waits *w = (struct waits *)op;
    bool is_done = reply->n > 0 && rm_mariadb_failure(reply) == NULL;

    name_all_holders(w->answer, c->rm, is_done ? reply->results[reply->n - 1].rows : NULL);
    rm_mariadb_conn_release(c, is_done);
    waits_end(w, NULL, NULL);
}

/* These two ask for the owners of the receipts. They return false if there is nothing to ask. */

static bool owners_ask_mysql(struct rm_mariadb_conn *c, MYSQL_RES *prepared)
{
    static const char owners[] = "SELECT CONCAT('" RM_MARIADB_DETACHED
                                 "', ENGINE_TRANSACTION_ID), " RM_MARIADB_LOCKED_KEY RM_MARIADB_RECEIPT_LOCKS;
    char gid[GID_SIZE], key[XA_KEY_SQL_SIZE];
    struct buf reveal;
    unsigned n = 0;
    bool asks;

    buf_init(&reveal);
    for (; n < RM_MARIADB_DETACHED_LIMIT && rm_mariadb_next_gid(prepared, gid); n++) {
        rm_mariadb_key(gid, key);
        put_text(&reveal, n == 0 ? RM_MARIADB_REVEAL_BEGIN : ",");
        put_text(&reveal, key);
    }
    buf_put_bytes(&reveal, RM_MARIADB_REVEAL_END, sizeof RM_MARIADB_REVEAL_END);
    asks = n > 0 && !reveal.failed;
    if (asks)
        rm_mariadb_send(c, (const char *const[]){RM_MARIADB_READ_COMMITTED, (const char *)reveal.data, owners},
                        3, false);
    buf_release(&reveal);
    return asks;
}

static bool owners_ask_mariadb(const struct waits *w, struct rm_mariadb_conn *c, MYSQL_RES *prepared)
{
    cJSON *known;
    bool asks;

    rm_detached_list(c->rm, w->stamp, prepared);
    known = owners_read(c->rm, NULL);
    asks = has_unnamed_holders(w->answer, known) && rm_detached_probe(c->rm);
    cJSON_Delete(known);
    if (asks)
        rm_mariadb_send(c, (const char *const[]){RM_DETACHED_PAUSE_SQL, RM_DETACHED_OWNERS_SQL}, 2, false);
    return asks;
}

static void prepared_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                             const struct rm_mariadb_reply *reply)
{
    MYSQL_RES *rows = rm_mariadb_all_done(reply, 1) ? reply->results[0].rows : NULL;
    struct waits *w = (struct waits *)op;

    op->replied = owners_replied;
    if (rows == NULL)
        rm_detached_clear(c->rm); /* the server may be another one */
    else if (c->rm->dialect == &rm_mysql_dialect ? owners_ask_mysql(c, rows) : owners_ask_mariadb(w, c, rows))
        return;
    name_all_holders(w->answer, c->rm, NULL);
    waits_end(w, c, NULL);
}

static void waits_name_holders(struct waits *w, struct rm_mariadb_conn *c)
{
    if (!has_unnamed_holders(w->answer, NULL)) {
        waits_end(w, c, NULL);
        return;
    }
    w->op.replied = prepared_replied;
    rm_mariadb_send(c, (const char *const[]){"XA RECOVER"}, 1, false);
}

/* The first requests */

/* If the agent may not read the metadata locks, it still reports InnoDB's waits. */
static void metadata_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                             const struct rm_mariadb_reply *reply)
{
    struct waits *w = (struct waits *)op;

    if (rm_mariadb_all_done(reply, 1))
        rm_metadata_add_waits(w->answer, reply->results[0].rows);
    waits_name_holders(w, c);
}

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
    waits_read(w, c, reply);
    op->replied = metadata_replied;
    if (rm_mariadb_is_true(reply, WAITS_SERVER, SEEN_IS_FRESH) &&
        rm_mariadb_is_true(reply, WAITS_SERVER, SEEN_AWAITS_METADATA))
        rm_mariadb_send(c, (const char *const[]){rm_metadata_locks_sql(c->rm)}, 1, false);
    else
        waits_name_holders(w, c);
}

static void waits_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    waits_end((struct waits *)op, NULL, text);
}

void rm_mariadb_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    struct waits *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct waits){{.start = waits_start, .replied = waits_replied}, done, arg, NULL, 0};
    w->op.base = (struct rm_operation){.first = true, .dropped = waits_dropped};
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &w->op.base);
}
