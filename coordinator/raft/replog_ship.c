/* replog_ship: see replog_ship.h. */
#include "coordinator/raft/replog_ship.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/raft/replog_send.h"
#include "libtx/shared/util/log.h"

enum {
    WINDOW = 4 * REPLOG_MESSAGE_CHUNK, /* bytes in flight to a node */
    TICK_MS = 50,
    SHIP_RESEND_MS = 200, /* resend after this time without an acknowledgement */
    GIVE_UP_MS = 10000,   /* abandon a stalled transfer; libraft restarts it when the node is back */
};

struct replog_snapshot_image {
    unsigned refs;
    uint64_t index;
    uint8_t *data;
    size_t len;
};

static void release_snapshot_image(struct replog_snapshot_image *c)
{
    if (c == NULL || --c->refs > 0)
        return;
    free(c->data);
    free(c);
}

static void drop_ship(struct replog *r, struct replog_ship *s)
{
    release_snapshot_image(s->image);
    *s = r->ships.items[--r->ships.n];
    if (r->ships.n == 0)
        uv_timer_stop(&r->ships.timer);
}

static struct replog_ship *find_ship(struct replog *r, uint64_t to)
{
    for (size_t i = 0; i < r->ships.n; i++) {
        if (r->ships.items[i].to == to)
            return &r->ships.items[i];
    }
    return NULL;
}

/* Sends pieces until `window` bytes are unacknowledged. */
static void send_pieces(struct replog *r, struct replog_ship *s, size_t window)
{
    struct replog_message m = {.type = REPLOG_MESSAGE_PIECE, .to = s->to};
    const struct replog_snapshot_image *c = s->image;
    size_t len;

    while (s->next < c->len && s->next < s->acked + window) {
        len = c->len - s->next < REPLOG_MESSAGE_CHUNK ? c->len - s->next : REPLOG_MESSAGE_CHUNK;
        m.piece = (struct replog_piece){.term = r->ships.term,
                                        .index = c->index,
                                        .total = c->len,
                                        .offset = s->next,
                                        .data = c->data + s->next,
                                        .len = len};
        s->next += len;
        replog_send(r, &m, s->address);
    }
    s->sent_ms = uv_now(r->loop);
}

static void on_ship_tick(uv_timer_t *timer)
{
    struct replog *r = timer->data;
    uint64_t now = uv_now(r->loop);
    struct replog_ship *s;

    for (size_t i = r->ships.n; i-- > 0;) {
        s = &r->ships.items[i];
        if (now - s->progress_ms > GIVE_UP_MS) {
            log_line(LOG_WARN, "snapshot_stalled", "node=%" PRIu64, s->to);
            drop_ship(r, s);
        } else if (s->image == NULL) {
            wal_read_snapshot(r->wal);
        } else if (now - s->sent_ms >= SHIP_RESEND_MS) {
            s->next = s->acked;
            send_pieces(r, s, REPLOG_MESSAGE_CHUNK);
        }
    }
}

void replog_ship_send(struct replog *r, uint64_t to, const char *address)
{
    struct replog_ship *s;

    if (r->ships.term != raft_current_term(&r->raft))
        replog_ship_stop(r);
    if (find_ship(r, to) != NULL || r->ships.n == REPLOG_MESSAGE_NODES || r->closing)
        return;
    r->ships.term = raft_current_term(&r->raft);
    s = &r->ships.items[r->ships.n++];
    *s = (struct replog_ship){.to = to, .progress_ms = uv_now(r->loop)};
    snprintf(s->address, sizeof s->address, "%s", address);
    /* The wal refuses this read if it is already reading a snapshot. Then on_ship_tick() asks again. */
    wal_read_snapshot(r->wal);
    if (r->ships.n == 1)
        uv_timer_start(&r->ships.timer, on_ship_tick, TICK_MS, TICK_MS);
}

void replog_ship_read(void *ctx, uint64_t index, uint8_t *data, size_t len)
{
    struct replog_snapshot_image *c = data == NULL ? NULL : calloc(1, sizeof *c);
    struct replog *r = ctx;

    /* The file could not be read, or memory has run out. on_ship_tick() tries again. */
    if (c == NULL) {
        free(data);
        return;
    }
    *c = (struct replog_snapshot_image){.refs = 1, .index = index, .data = data, .len = len};
    for (size_t i = 0; i < r->ships.n; i++) {
        struct replog_ship *s = &r->ships.items[i];

        if (s->image != NULL)
            continue;
        s->image = c;
        c->refs++;
        log_line(LOG_INFO, "snapshot_send", "node=%" PRIu64 " index=%" PRIu64 " bytes=%zu", s->to, index, len);
        send_pieces(r, s, WINDOW);
    }
    release_snapshot_image(c);
}

void replog_ship_acked(struct replog *r, const struct replog_message *m)
{
    struct replog_ship *s = find_ship(r, m->from);

    if (s == NULL || s->image == NULL || m->ack.term != r->ships.term || m->ack.index != s->image->index)
        return;
    if (m->ack.received > s->acked && m->ack.received <= s->image->len) {
        s->acked = m->ack.received;
        s->progress_ms = uv_now(r->loop);
        if (s->next < s->acked)
            s->next = s->acked;
        if (s->acked == s->image->len)
            drop_ship(r, s);
        else
            send_pieces(r, s, WINDOW);
    } else if (m->ack.received == 0 && s->acked > 0) {
        /* The follower has restarted and lost what it had received. */
        s->acked = s->next = 0;
    }
}

void replog_ship_stop(struct replog *r)
{
    while (r->ships.n > 0)
        drop_ship(r, &r->ships.items[0]);
}
