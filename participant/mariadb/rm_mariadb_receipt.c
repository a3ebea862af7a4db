/* rm_mariadb_receipt: writes the receipt of a commit in one phase, and deletes old receipts in small batches;
 * see rm_mariadb_impl.h.
 *
 * The row with the empty key holds a cutoff time: all newer receipts still exist. The cutoff advances before a
 * batch is deleted. So if a receipt is missing, the agent knows whether it may have been deleted or was never
 * committed. A deleted receipt leads to a hazard, never to a wrong answer.
 *
 * Only committed receipts are deleted, each by its key. So the locks of branches in doubt hold
 * nothing up. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "libtx/shared/db/mariadb_server.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

void rm_mariadb_receipt_one_phase(char key[MARIA_RECEIPT_SIZE], char *sql, size_t size)
{
    unsigned char token[MARIA_TOKEN_SIZE];
    char *tail = key + strlen(key) - 1; /* points to the key's closing quote */

    if (getrandom(token, sizeof token, 0) != (ssize_t)sizeof token)
        abort();
    for (size_t i = 0; i < sizeof token; i++)
        tail += sprintf(tail, "%02x", token[i]);
    strcpy(tail, "'");
    snprintf(sql, size, XA_RECEIPT_INSERT " RETURNING UNIX_TIMESTAMP(at), " MARIADB_FORCES_ONE_PHASE, key);
}

/* For an invalid proof the key is the SQL value NULL, which matches no row. An empty key would match the row
 * that records up to when receipts were deleted. */
void rm_mariadb_receipt_parse(const char *proof, char key[PROOF_LIMIT], uint64_t *at)
{
    char hex[97];

    if (sscanf(proof, "receipt=%96[0-9a-f] at=%20" SCNu64, hex, at) == 2 && strlen(hex) % 2 == 0) {
        snprintf(key, PROOF_LIMIT, "X'%s'", hex);
        return;
    }
    strcpy(key, "NULL");
    *at = 0;
}

void rm_mariadb_receipt_xid(const char *key, char xid[XA_XID_SQL_SIZE])
{
    unsigned char bytes[XA_KEY_SIZE];
    struct txid id;
    unsigned branch;

    xid[0] = '\0';
    if (strlen(key) != MARIA_RECEIPT_SIZE - 1)
        return;
    for (size_t i = 0; i < sizeof bytes; i++) {
        if (sscanf(key + 2 + 2 * i, "%2hhx", &bytes[i]) != 1)
            return;
    }
    if (xa_xid_parse_key(bytes, sizeof bytes, &id, &branch))
        xa_xid_format(&id, branch, xid);
}

struct maria_prune {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct maria_rm *rm;
    struct maria_conn *conn;
    bool deleting, more;
};

static void prune_end(struct maria_prune *p)
{
    struct maria_rm *rm = p->rm;

    rm->pruning = false;
    rm->prune_at_ms = rm_pool_now(&rm->pool) + (p->more ? 0 : MARIA_PRUNE_MS);
    /* After a DELETE the session needs a reset, or its counters would make the next branch look like a writer.
     */
    if (p->conn != NULL)
        rm_mariadb_conn_release(p->conn, !p->deleting);
    free(p);
}

static void prune_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_prune *p = (struct maria_prune *)job;

    (void)code;
    (void)text;
    p->conn = NULL;
    p->more = false;
    prune_end(p);
}

static void prune_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_prune *p = (struct maria_prune *)job;
    char sql[256];
    const char *const batch[] = {"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", sql};

    p->conn = c;
    snprintf(sql, sizeof sql,
             "SELECT HEX(gid), at FROM assent.receipt WHERE gid <> '' AND at < NOW(3) - INTERVAL %u SECOND"
             " ORDER BY at LIMIT %d",
             p->rm->settings.receipts_ms / 1000, MARIA_PRUNE_BATCH);
    rm_mariadb_send(c, batch, 2, false);
}

/* The fixed join order forces the server to look up each row by its key. A table scan would wait
 * for the receipts of branches in doubt. */
static const char delete[] = "DELETE r FROM (SELECT NULL AS gid";
static const char delete_end[] = ") k STRAIGHT_JOIN assent.receipt r ON r.gid = k.gid";

static void prune_delete(struct maria_prune *p, MYSQL_RES *rows)
{
    char cutoff_sql[192] = "";
    const char *batch[3];
    struct buf sql;
    MYSQL_ROW row;

    buf_init(&sql);
    buf_put_bytes(&sql, delete, sizeof delete - 1);
    while ((row = mysql_fetch_row(rows)) != NULL) {
        buf_put_bytes(&sql, " UNION ALL SELECT X'", 20);
        buf_put_bytes(&sql, row[0], strlen(row[0]));
        buf_put_bytes(&sql, "'", 1);
        snprintf(cutoff_sql, sizeof cutoff_sql,
                 "INSERT INTO assent.receipt (gid, thread, at) VALUES ('', 0, '%.30s')"
                 " ON DUPLICATE KEY UPDATE at = GREATEST(at, VALUES(at))",
                 row[1]);
    }
    buf_put_bytes(&sql, delete_end, sizeof delete_end);
    if (sql.failed)
        memory_exhausted("a statement");
    p->deleting = true;
    p->more = mysql_num_rows(rows) == MARIA_PRUNE_BATCH;
    batch[0] = cutoff_sql;
    /* At READ COMMITTED a server with binlog_format=STATEMENT refuses the DELETE (1665). REPEATABLE READ takes
     * no gap locks here, because each row is found by its key. */
    batch[1] = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ";
    batch[2] = (const char *)sql.data;
    rm_mariadb_send(p->conn, batch, 3, false);
    buf_release(&sql);
}

static void prune_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_prune *p = (struct maria_prune *)job;

    (void)c;
    p->more = p->more && rm_mariadb_failure(reply) == NULL;
    if (!p->deleting && rm_mariadb_all_done(reply, 2) && mysql_num_rows(reply->results[1].rows) > 0)
        prune_delete(p, reply->results[1].rows);
    else
        prune_end(p);
}

void rm_mariadb_prune(struct rm_pool *pool)
{
    struct maria_rm *rm = (struct maria_rm *)pool;
    bool is_due = pool->up && !rm->pruning && rm->prune_at_ms <= rm_pool_now(pool);
    struct maria_prune *p = is_due ? calloc(1, sizeof *p) : NULL;

    if (p == NULL)
        return;
    rm->pruning = true;
    p->rm = rm;
    p->job.start = prune_start;
    p->job.replied = prune_replied;
    p->job.base.dropped = prune_dropped;
    rm_pool_submit(&rm->pool, &p->job.base);
}
