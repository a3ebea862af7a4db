/* list: lists the branches that are prepared in a MariaDB server, a page at a time; see driver.h.
 *
 * XA RECOVER lists all branches of the server, without order or age. Their uncommitted receipts show since when
 * a branch is prepared and by which session. If a branch has no receipt and is still listed afterwards, Assent
 * did not prepare it, and it counts as old. If the table is locked, the branches are listed without their
 * receipts, because the lock's owner may be waiting for one of them.
 *
 * MySQL also lists a branch during its XA COMMIT … ONE PHASE, which may wait long for a replica. That branch is
 * not in doubt. If the first and the second XA RECOVER both list it, the process list, which is read between
 * them, shows its statement.
 *
 * The agent looks up the receipts for one page plus LIST_SPARE, in case branches finish meanwhile. The totals
 * count all further branches as in doubt, without reading their age. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

enum { LIST_OLD_MS = 3600000, LIST_SPARE = 1000 };

struct list_entry {
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    uint64_t age_ms;
    /* `written`: the branch's receipt exists. `listed`: a second XA RECOVER still shows the branch. */
    bool written, listed;
    bool is_committing; /* the branch is in its XA COMMIT … ONE PHASE */
};

struct listing {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_mariadb_conn *conn;
    rm_list_cb done;
    void *arg;
    unsigned limit;
    char prefix[GID_SIZE], after[GID_SIZE];
    struct list_entry *entries;
    size_t n, n_read; /* receipts are read for the first `n_read` of the `n` entries */
    bool receipts;    /* the query for the receipts has been sent */
    bool is_locked;   /* that query has given up on a lock */
};

static bool list_has_one_phase(const struct listing *l)
{
    return l->conn->rm->dialect->lists_one_phase;
}

static void list_count(struct rm_list *list, uint64_t age_ms)
{
    list->total++;
    list->in_doubt += age_ms >= RM_YOUNG_MS;
    if (age_ms > list->oldest_ms)
        list->oldest_ms = age_ms;
}

/* Fills in the page and the totals. `found` has room for the page. */
static void list_fill(const struct listing *l, struct rm_found *found, struct rm_list *list)
{
    for (size_t i = 0; i < l->n_read; i++) {
        const struct list_entry *entry = &l->entries[i];

        if (entry->is_committing || (!entry->listed && (!entry->written || list_has_one_phase(l))))
            continue;
        list_count(list, entry->age_ms);
        if (list->n < (int)l->limit)
            found[list->n++] =
                (struct rm_found){entry->gid, entry->age_ms, entry->written ? entry->evidence : NULL};
    }
    list->total += (uint32_t)(l->n - l->n_read);
    list->in_doubt += (uint32_t)(l->n - l->n_read);
}

static void list_end(struct listing *l, bool good)
{
    struct rm_found *found = good ? calloc(l->n_read + 1, sizeof *found) : NULL;
    struct rm_list list = {.found = found, .n = found == NULL ? -1 : 0};

    if (found != NULL)
        list_fill(l, found, &list);
    if (l->conn != NULL)
        rm_mariadb_conn_release(l->conn, true);
    l->done(l->arg, &list);
    free(found);
    free(l->entries);
    free(l);
}

static void list_dropped(struct rm_operation *op, int code, const char *text)
{
    struct listing *l = (struct listing *)op;

    (void)code;
    (void)text;
    l->conn = NULL;
    list_end(l, false);
}

static void list_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct listing *l = (struct listing *)op;
    const char *const sql[] = {"XA RECOVER"};

    l->conn = c;
    rm_mariadb_send(c, sql, 1, false);
}

static int list_compare(const void *a, const void *b)
{
    return strcmp(((const struct list_entry *)a)->gid, ((const struct list_entry *)b)->gid);
}

/* Keeps the requested branches from XA RECOVER, sorts them, and decides how many receipts to read. */
static bool list_take(struct listing *l, MYSQL_RES *rows)
{
    char gid[GID_SIZE];

    l->entries = calloc((size_t)mysql_num_rows(rows) + 1, sizeof *l->entries);
    if (l->entries == NULL)
        return false;
    while (rm_mariadb_next_gid(rows, gid)) {
        if (strncmp(gid, l->prefix, strlen(l->prefix)) == 0 && strcmp(gid, l->after) > 0)
            memcpy(l->entries[l->n++].gid, gid, sizeof gid);
    }
    qsort(l->entries, l->n, sizeof *l->entries, list_compare);
    l->n_read = l->n < l->limit + LIST_SPARE ? l->n : l->limit + LIST_SPARE;
    return true;
}

static void list_ask_receipts(struct listing *l)
{
    char key[XA_KEY_SQL_SIZE];
    const char *batch[4];
    unsigned n = 2;
    struct buf sql;

    buf_init(&sql);
    static const char select[] = RM_MARIADB_NO_WAIT(
        "SELECT") "gid, thread, CAST((UNIX_TIMESTAMP(NOW(3)) - UNIX_TIMESTAMP(at)) * 1000 AS "
                  "SIGNED) FROM assent.receipt WHERE gid IN (''";
    buf_put_bytes(&sql, select, sizeof select - 1);
    for (size_t i = 0; i < l->n_read; i++) {
        rm_mariadb_key(l->entries[i].gid, key);
        buf_put_bytes(&sql, ",", 1);
        buf_put_bytes(&sql, key, strlen(key));
    }
    buf_put_bytes(&sql, ")", 2);
    if (sql.failed)
        memory_exhausted("a statement");
    l->receipts = true;
    batch[0] = "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED";
    batch[1] = (const char *)sql.data;
    if (list_has_one_phase(l))
        batch[n++] = "SELECT INFO FROM information_schema.PROCESSLIST WHERE INFO LIKE '%XA COMMIT % ONE PHASE'";
    batch[n++] = "XA RECOVER";
    rm_mariadb_send(l->conn, batch, n, true);
    buf_release(&sql);
}

static struct list_entry *list_find(struct listing *l, const char *gid)
{
    struct list_entry key;

    snprintf(key.gid, sizeof key.gid, "%s", gid);
    return bsearch(&key, l->entries, l->n_read, sizeof key, list_compare);
}

static void list_take_receipts(struct listing *l, MYSQL_RES *rows)
{
    struct list_entry *entry;
    char gid[GID_SIZE];
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;

    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        if (!xa_xid_parse_key(row[0], mysql_fetch_lengths(rows)[0], &id, &branch))
            continue;
        gid_format(&id, branch, gid);
        entry = list_find(l, gid);
        if (entry == NULL)
            continue;
        entry->written = true;
        entry->age_ms = *row[2] == '-' ? 0 : strtoull(row[2], NULL, 10);
        snprintf(entry->evidence, sizeof entry->evidence, "thread=%.20s", row[1]);
    }
}

static void list_take_again(struct listing *l, MYSQL_RES *rows)
{
    struct list_entry *entry;
    char gid[GID_SIZE];

    while (rm_mariadb_next_gid(rows, gid)) {
        entry = list_find(l, gid);
        if (entry == NULL)
            continue;
        entry->listed = true;
        if (!entry->written)
            entry->age_ms = l->is_locked ? RM_YOUNG_MS : LIST_OLD_MS;
    }
}

static void list_take_committing(struct listing *l, MYSQL_RES *rows)
{
    char xid[XA_XID_SQL_SIZE];
    MYSQL_ROW row;

    for (size_t i = 0; rows != NULL && mysql_num_rows(rows) > 0 && i < l->n_read; i++) {
        rm_mariadb_xid(l->entries[i].gid, xid);
        mysql_data_seek(rows, 0);
        while ((row = mysql_fetch_row(rows)) != NULL)
            l->entries[i].is_committing |= strstr(row[0], xid) != NULL;
    }
}

static void list_receipts_known(struct listing *l, const struct rm_mariadb_reply *reply)
{
    unsigned n = list_has_one_phase(l) ? 4 : 3;
    bool good = reply->n == n;

    l->is_locked = good && reply->results[1].error == MARIADB_LOCK_TIMEOUT;
    for (unsigned i = 0; good && i < n; i++)
        good = reply->results[i].error == 0 || (i == 1 && l->is_locked);
    if (good) {
        list_take_receipts(l, reply->results[1].rows);
        if (list_has_one_phase(l))
            list_take_committing(l, reply->results[2].rows);
        list_take_again(l, reply->results[n - 1].rows);
    }
    list_end(l, good);
}

static void list_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    struct listing *l = (struct listing *)op;

    (void)c;
    if (l->receipts)
        list_receipts_known(l, reply);
    else if (!rm_mariadb_all_done(reply, 1) || !list_take(l, reply->results[0].rows))
        list_end(l, false);
    else if (l->n == 0)
        list_end(l, true);
    else
        list_ask_receipts(l);
}

void rm_mariadb_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                     void *arg)
{
    struct listing *l = memory_require(1, sizeof *l, "a list");

    l->done = done;
    l->arg = arg;
    l->limit = limit;
    l->op.base.first = true;
    l->op.start = list_start;
    l->op.replied = list_replied;
    l->op.base.dropped = list_dropped;
    snprintf(l->prefix, sizeof l->prefix, "%s", prefix);
    snprintf(l->after, sizeof l->after, "%s", after);
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &l->op.base);
}
