/* rm_mariadb_committed: finds out from the receipts which branches of a transaction are committed in a MariaDB
 * server; see rm_mariadb_impl.h. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

struct maria_committed {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct maria_conn *conn;
    struct txid id;
    rm_list_cb done;
    void *arg;
};

/* Reports the branches that have a receipt, and frees the job. `rows` is NULL if the query failed. */
static void committed_end(struct maria_committed *q, MYSQL_RES *rows)
{
    char gids[BRANCH_LIMIT][GID_SIZE];
    struct rm_found found[BRANCH_LIMIT];
    struct rm_list list = {.found = found, .n = rows == NULL ? -1 : 0};
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;

    while (rows != NULL && list.n < BRANCH_LIMIT && (row = mysql_fetch_row(rows)) != NULL) {
        if (!xa_xid_parse_key(row[0], mysql_fetch_lengths(rows)[0], &id, &branch))
            continue;
        gid_format(&id, branch, gids[list.n]);
        found[list.n] = (struct rm_found){.gid = gids[list.n]};
        list.n++;
    }
    if (q->conn != NULL)
        rm_mariadb_conn_release(q->conn, true);
    q->done(q->arg, &list);
    free(q);
}

static void committed_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_committed *q = (struct maria_committed *)job;

    (void)code;
    (void)text;
    q->conn = NULL;
    committed_end(q, NULL);
}

/* A receipt's key is the transaction's id followed by the branch's number, so one range covers all branches. */
static void committed_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_committed *q = (struct maria_committed *)job;
    char first[XA_KEY_SQL_SIZE], last[XA_KEY_SQL_SIZE], sql[2 * XA_KEY_SQL_SIZE + 80];
    const char *const batch[] = {"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", sql};

    q->conn = c;
    xa_xid_key(&q->id, 0, first);
    xa_xid_key(&q->id, UINT16_MAX, last);
    snprintf(sql, sizeof sql, "SELECT gid FROM assent.receipt WHERE gid BETWEEN %s AND %s", first, last);
    rm_mariadb_send(c, batch, 2, false);
}

static void committed_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    (void)c;
    committed_end((struct maria_committed *)job, rm_mariadb_all_done(reply, 2) ? reply->results[1].rows : NULL);
}

void rm_mariadb_committed(struct rm *rm, const struct txid *id, rm_list_cb done, void *arg)
{
    struct maria_committed *q = memory_require(1, sizeof *q, "an inquiry");

    q->id = *id;
    q->done = done;
    q->arg = arg;
    q->job.base.first = true;
    q->job.start = committed_start;
    q->job.replied = committed_replied;
    q->job.base.dropped = committed_dropped;
    rm_pool_submit(&maria_rm_of(rm)->pool, &q->job.base);
}
