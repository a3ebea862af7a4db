/* foreign: finds the XA transactions that other programs have left prepared; see driver.h.
 *
 * The server does not show since when a transaction is prepared. A working program finishes it within
 * milliseconds, so one counts as left behind if two lists, a second apart, both have it. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

enum { XID_PART_LIMIT = 64, XID_TEXT_SIZE = 4 * XID_PART_LIMIT + 32, FOREIGN_NAMED = 3 };
enum { RECOVER_FORMAT, RECOVER_GTRID_LENGTH, RECOVER_BQUAL_LENGTH, RECOVER_DATA };

struct search {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    rm_text_cb done;
    void *arg;
    bool includes_assent; /* branches of Assent count too, whatever their group */
};

static char *format_part(char *out, const char *bytes, size_t n)
{
    bool is_plain = true;

    for (size_t i = 0; i < n; i++)
        is_plain &= isalnum((unsigned char)bytes[i]) || bytes[i] == '-' || bytes[i] == '_' || bytes[i] == '.';
    out = stpcpy(out, is_plain ? "'" : "X'");
    for (size_t i = 0; i < n; i++)
        out += snprintf(out, 3, is_plain ? "%c" : "%02x", (unsigned char)bytes[i]);
    return stpcpy(out, "',");
}

/* Writes the next xid that the search is for, as XA COMMIT takes it. */
static bool next_foreign(const struct search *s, MYSQL_RES *rows, char xid[XID_TEXT_SIZE])
{
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;

    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        size_t length = mysql_fetch_lengths(rows)[RECOVER_DATA];
        size_t gtrid = strtoull(row[RECOVER_GTRID_LENGTH], NULL, 10);
        size_t bqual = strtoull(row[RECOVER_BQUAL_LENGTH], NULL, 10);
        const char *data = row[RECOVER_DATA];

        if (gtrid > XID_PART_LIMIT || bqual > XID_PART_LIMIT || gtrid + bqual != length ||
            (!s->includes_assent &&
             xa_xid_parse(strtoull(row[RECOVER_FORMAT], NULL, 10), gtrid, bqual, data, length, &id, &branch)))
            continue;
        snprintf(format_part(format_part(xid, data, gtrid), data + gtrid, bqual), 21, "%s",
                 row[RECOVER_FORMAT]);
        return true;
    }
    return false;
}

static void search_end(struct search *s, struct rm_mariadb_conn *c, const char *xids)
{
    if (c != NULL)
        rm_mariadb_conn_release(c, true);
    s->done(s->arg, xids, xids == NULL ? "XA RECOVER cannot be read" : NULL);
    free(s);
}

static int compare_xids(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void both_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    struct search *s = (struct search *)op;
    char(*earlier)[XID_TEXT_SIZE], xid[XID_TEXT_SIZE], text[FOREIGN_NAMED * (XID_TEXT_SIZE + 5) + 32] = "";
    size_t n_earlier = 0, n = 0, at = 0;

    if (!rm_mariadb_all_done(reply, 3) || reply->results[0].rows == NULL) {
        search_end(s, c, NULL);
        return;
    }
    earlier = memory_require(mysql_num_rows(reply->results[0].rows) + 1, sizeof *earlier, "an inquiry");
    while (next_foreign(s, reply->results[0].rows, earlier[n_earlier]))
        n_earlier++;
    qsort(earlier, n_earlier, sizeof *earlier, compare_xids);
    while (next_foreign(s, reply->results[2].rows, xid)) {
        if (bsearch(xid, earlier, n_earlier, sizeof *earlier, compare_xids) != NULL && n++ < FOREIGN_NAMED)
            at += (size_t)snprintf(text + at, sizeof text - at, "%s%s", at > 0 ? " and " : "", xid);
    }
    if (n > FOREIGN_NAMED)
        snprintf(text + at, sizeof text - at, " and %zu more", n - FOREIGN_NAMED);
    free(earlier);
    search_end(s, c, text);
}

/* Waits for the second only if there is a candidate. */
static void first_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    struct search *s = (struct search *)op;
    char xid[XID_TEXT_SIZE];

    op->replied = both_replied;
    if (!rm_mariadb_all_done(reply, 1))
        search_end(s, c, NULL);
    else if (next_foreign(s, reply->results[0].rows, xid))
        rm_mariadb_send(c, (const char *const[]){"XA RECOVER", "DO SLEEP(1)", "XA RECOVER"}, 3, false);
    else
        search_end(s, c, "");
}

static void search_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    (void)op;
    rm_mariadb_send(c, (const char *const[]){"XA RECOVER"}, 1, false);
}

static void search_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    (void)text;
    search_end((struct search *)op, NULL, NULL);
}

static void search_submit(struct rm *rm, bool includes_assent, rm_text_cb done, void *arg)
{
    struct search *s = memory_require(1, sizeof *s, "an inquiry");

    *s = (struct search){{.start = search_start, .replied = first_replied}, done, arg, includes_assent};
    s->op.base = (struct rm_operation){.first = true, .dropped = search_dropped};
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &s->op.base);
}

void rm_mariadb_find_foreign(struct rm *rm, rm_text_cb done, void *arg)
{
    search_submit(rm, false, done, arg);
}

void rm_mariadb_name_prepared(struct rm *rm, rm_text_cb done, void *arg)
{
    search_submit(rm, true, done, arg);
}
