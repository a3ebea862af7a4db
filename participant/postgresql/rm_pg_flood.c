/* rm_pg_flood: notices rows that are too large, or too many at once; see rm_pg.h.
 *
 * libpq reads a whole row into memory before it hands it out, and keeps that memory until the connection is
 * closed. As soon as it knows the size of a row, it allocates memory for all of it. The functions here notice
 * that before the memory is filled. After a large row within the limit, the connection is not reused. */
#include <string.h>
#include <sys/ioctl.h>

#include "libtx/shared/daemon/silence.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/rm_pg.h"

enum {
    PG_ROW_MAX_BYTES = ROWS_LIMIT + (1 << 20), /* bytes that may arrive without a complete result */
    ROW_LARGE = 1 << 20,
    PG_STATEMENT_LARGE_BYTES = 1 << 20,
    ROW_BEGUN = 4096, /* memory use is measured only after this many bytes of a row */
    PG_GROWTH_MAX_BYTES =
        24 << 20, /* libpq's buffer takes 16 MiB for the largest valid row, and then doubles */
};

/* Returns the bytes received so far. On a Unix socket, it adds up the bytes that were unread at each call. */
static uint64_t received(struct pg_conn *c)
{
    struct silence s;
    int waiting = 0;

    if (silence_of(c->base.fd, &s))
        return s.bytes;
    (void)ioctl(c->base.fd, FIONREAD, &waiting);
    c->waited += (uint64_t)waiting;
    return c->waited;
}

static bool brings_rows(const struct pg_conn *c)
{
    return c->in_flight && c->job->row != NULL;
}

bool rm_pg_flood_row_too_large(struct pg_conn *c)
{
    uint64_t bytes = brings_rows(c) ? received(c) - c->result_at : 0;

    if (bytes > ROW_LARGE) {
        c->has_large_buffer = true;
        memory_note_large();
    }
    c->blocks = bytes >= ROW_BEGUN ? memory_large_blocks() + 1 : 0;
    return bytes > PG_ROW_MAX_BYTES;
}

bool rm_pg_flood_fills_memory(struct pg_conn *c)
{
    size_t now = c->blocks != 0 && brings_rows(c) ? memory_large_blocks() : 0;
    bool is_large =
        c->has_large_buffer || now > c->blocks + ROW_LARGE || c->result_at - c->statement_at > ROW_LARGE;

    return now > c->blocks + PG_GROWTH_MAX_BYTES || !rm_conn_claim_memory(&c->base, now, is_large);
}

void rm_pg_flood_reset(struct pg_conn *c)
{
    c->blocks = 0; /* a complete result must not count towards the next row */
    if (c->job->row != NULL)
        c->result_at = received(c);
}

void rm_pg_flood_note_statement(struct pg_conn *c, const struct rm_statement *s)
{
    size_t bytes = strlen(s->text);

    for (int i = 0; i < s->n_values; i++)
        bytes += s->values[i] == NULL ? 0 : strlen(s->values[i]);
    if (bytes > PG_STATEMENT_LARGE_BYTES)
        c->sent_large = true;
}
