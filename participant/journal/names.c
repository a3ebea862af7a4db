/* names: searches and merges the rows of committed branches. */
#include "participant/journal/names.h"

#include <errno.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/memory.h"

#define uthash_fatal(text) memory_exhausted("the journal's committed branches")
#include <uthash.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

enum { ROW_BITS = 256, CHUNK_ROWS = 128 };

/* A row as it is stored. Numbers are little-endian, and memcmp() of the keys gives the order. */
struct row {
    uint8_t key[34]; /* group, session, nonce, sequence / ROW_BITS, and the branch's number in two bytes */
    uint8_t bits[ROW_BITS / 8];
    uint8_t saved_s[6]; /* seconds since 1970; not before the row's last commit */
    uint8_t checksum[8];
};

struct recent_row {
    UT_hash_handle hh;
    struct row row;
};

/* Sets the row's key, and returns the branch's bit. -1: the text is no branch's name. */
static int row_locate(struct row *r, const char *branch)
{
    struct txid id;
    unsigned number;

    *r = (struct row){0};
    if (!gid_parse(branch, &id, &number))
        return -1;
    le_put(r->key, id.group, 8);
    le_put(r->key + 8, id.session, 8);
    le_put(r->key + 16, id.nonce, 8);
    le_put(r->key + 24, id.sequence / ROW_BITS, 8);
    le_put(r->key + 32, number, 2);
    return (int)(id.sequence % ROW_BITS);
}

static bool row_has(const struct row *r, int bit)
{
    return (r->bits[bit / 8] & 1U << bit % 8) != 0;
}

static int row_compare(const struct row *a, const struct row *b)
{
    return memcmp(a->key, b->key, sizeof a->key);
}

static uint64_t row_checksum(const struct name_table *t, const struct row *r, uint64_t index)
{
    return XXH3_64bits_withSeed(r, offsetof(struct row, checksum), t->salt + index);
}

/* Reads and checks `n` rows, or as many as are left. */
static int table_read(const struct name_table *t, uint64_t first, struct row *rows, size_t n,
                      struct tx_error *e)
{
    uint64_t offset = t->offset + first * sizeof *rows;
    size_t count = t->n_rows - first < n ? (size_t)(t->n_rows - first) : n;
    int rc = t->disk->read(t->fd, rows, count * sizeof *rows, offset);

    for (size_t i = 0; rc == 0 && i < count; i++) {
        if (le_get(rows[i].checksum, 8) != row_checksum(t, &rows[i], first + i))
            return journal_disk_explain_read(-EBADMSG, offset + i * sizeof *rows, e);
    }
    return rc == 0 ? TX_OK : journal_disk_explain_read(rc, offset, e);
}

static struct recent_row *recent_find(const struct journal_names *n, const struct row *wanted)
{
    struct recent_row *r;

    HASH_FIND(hh, n->recent, wanted->key, sizeof wanted->key, r);
    return r;
}

void journal_names_add(struct journal_names *n, const char *branch)
{
    struct row row;
    int bit = row_locate(&row, branch);
    struct recent_row *r = recent_find(n, &row);

    if (bit < 0)
        return;
    if (r == NULL) {
        r = memory_require(1, sizeof *r, "the journal's committed branches");
        r->row = row;
        HASH_ADD(hh, n->recent, row.key, sizeof row.key, r);
    }
    r->row.bits[bit / 8] |= (uint8_t)(1U << bit % 8);
}

int journal_names_find(const struct journal_names *n, const char *branch, struct tx_error *e)
{
    struct row wanted, row;
    int bit = row_locate(&wanted, branch);
    const struct recent_row *r = recent_find(n, &wanted);

    if (bit < 0)
        return TX_ENOTFOUND;
    if (r != NULL && row_has(&r->row, bit))
        return TX_OK;
    for (uint64_t low = 0, high = n->table.n_rows; low < high;) {
        uint64_t middle = low + (high - low) / 2;
        int rc = table_read(&n->table, middle, &row, 1, e), order;

        if (rc != TX_OK)
            return rc;
        order = row_compare(&row, &wanted);
        if (order == 0)
            return row_has(&row, bit) ? TX_OK : TX_ENOTFOUND;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return TX_ENOTFOUND;
}

int journal_names_verify(const struct journal_names *n, struct tx_error *e)
{
    struct row rows[CHUNK_ROWS];
    int rc = TX_OK;

    for (uint64_t i = 0; rc == TX_OK && i < n->table.n_rows; i += CHUNK_ROWS)
        rc = table_read(&n->table, i, rows, CHUNK_ROWS, e);
    return rc;
}

/* Saving */

struct table_writer {
    struct name_table *table;
    struct row rows[CHUNK_ROWS];
    size_t n;
    int rc; /* the first failure, as a negated errno */
};

static void writer_flush(struct table_writer *w)
{
    struct name_table *t = w->table;

    if (w->rc == 0 && w->n > 0)
        w->rc = t->disk->write(t->fd, w->rows, w->n * sizeof *w->rows, t->offset + t->n_rows * sizeof *w->rows);
    t->n_rows += w->n;
    w->n = 0;
}

static void writer_put(struct table_writer *w, struct row row, uint64_t saved_s)
{
    le_put(row.saved_s, saved_s, sizeof row.saved_s);
    le_put(row.checksum, row_checksum(w->table, &row, w->table->n_rows + w->n), 8);
    w->rows[w->n++] = row;
    if (w->n == CHUNK_ROWS)
        writer_flush(w);
}

static int recent_compare(const struct recent_row *a, const struct recent_row *b)
{
    return row_compare(&a->row, &b->row);
}

int journal_names_save(struct journal_names *n, struct name_table *to, uint64_t now_s, uint64_t retention_s,
                       struct tx_error *e)
{
    struct table_writer w = {.table = to};
    struct row rows[CHUNK_ROWS] = {0};
    struct recent_row *r;

    HASH_SORT(n->recent, recent_compare);
    r = n->recent;
    for (uint64_t i = 0; i < n->table.n_rows; i++) {
        const struct row *old = &rows[i % CHUNK_ROWS];
        int rc = old == rows ? table_read(&n->table, i, rows, CHUNK_ROWS, e) : TX_OK;
        uint64_t saved_s;

        if (rc != TX_OK)
            return rc;
        saved_s = le_get(old->saved_s, sizeof old->saved_s);
        for (; r != NULL && row_compare(&r->row, old) < 0; r = r->hh.next)
            writer_put(&w, r->row, now_s);
        if (r != NULL && row_compare(&r->row, old) == 0) {
            for (size_t k = 0; k < sizeof old->bits; k++)
                r->row.bits[k] |= old->bits[k];
        } else if (saved_s > now_s || now_s - saved_s <= retention_s) {
            writer_put(&w, *old, saved_s);
        }
    }
    for (; r != NULL; r = r->hh.next)
        writer_put(&w, r->row, now_s);
    writer_flush(&w);
    return journal_disk_explain_write(w.rc, e);
}

void journal_names_release(struct journal_names *n)
{
    struct recent_row *r, *next;

    HASH_ITER(hh, n->recent, r, next)
    {
        HASH_DEL(n->recent, r);
        free(r);
    }
}
