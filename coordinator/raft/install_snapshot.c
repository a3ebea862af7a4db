/* install_snapshot: sends a snapshot to a follower in acknowledged pieces, and reassembles it on the
 * follower. */
#include "coordinator/raft/install_snapshot.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/raft/replog_internal.h"
#include "coordinator/raft/send.h"
#include "coordinator/raft/step.h"
#include "libtx/shared/util/log.h"

enum {
    WINDOW = 4 * REPLOG_MESSAGE_CHUNK, /* bytes in flight to a node */
    TICK_MS = 50,
    SNAPSHOT_RESEND_MS = 200, /* resend after this time without an acknowledgement */
    GIVE_UP_MS = 10000,       /* abandon a stalled transfer; libraft restarts it when the node is back */
    FILE_LIMIT = 1 << 30,     /* largest snapshot that a follower accepts, in bytes */
};

struct replog_snapshot_image {
    unsigned refs;
    uint64_t index;
    uint8_t *data;
    size_t len;
};

/* The leader sends */

static void release_snapshot_image(struct replog_snapshot_image *c)
{
    if (c == NULL || --c->refs > 0)
        return;
    free(c->data);
    free(c);
}

static void drop_sender(struct replog *r, struct snapshot_sender *s)
{
    release_snapshot_image(s->image);
    *s = r->senders.items[--r->senders.n];
    if (r->senders.n == 0)
        uv_timer_stop(&r->senders.timer);
}

static struct snapshot_sender *find_sender(struct replog *r, uint64_t to)
{
    for (size_t i = 0; i < r->senders.n; i++) {
        if (r->senders.items[i].to == to)
            return &r->senders.items[i];
    }
    return NULL;
}

/* Sends pieces until `window` bytes are unacknowledged. */
static void send_pieces(struct replog *r, struct snapshot_sender *s, size_t window)
{
    struct replog_message m = {.type = REPLOG_MESSAGE_PIECE, .to = s->to};
    const struct replog_snapshot_image *c = s->image;
    size_t len;

    while (s->next < c->len && s->next < s->acked + window) {
        len = c->len - s->next < REPLOG_MESSAGE_CHUNK ? c->len - s->next : REPLOG_MESSAGE_CHUNK;
        m.piece = (struct replog_piece){.term = r->senders.term,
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

static void on_sender_tick(uv_timer_t *timer)
{
    struct replog *r = timer->data;
    uint64_t now = uv_now(r->loop);
    struct snapshot_sender *s;

    for (size_t i = r->senders.n; i-- > 0;) {
        s = &r->senders.items[i];
        if (now - s->progress_ms > GIVE_UP_MS) {
            log_line(LOG_WARN, "snapshot_stalled", "node=%" PRIu64, s->to);
            drop_sender(r, s);
        } else if (s->image == NULL) {
            wal_read_snapshot(r->wal);
        } else if (now - s->sent_ms >= SNAPSHOT_RESEND_MS) {
            s->next = s->acked;
            send_pieces(r, s, REPLOG_MESSAGE_CHUNK);
        }
    }
}

void install_snapshot_send(struct replog *r, uint64_t to, const char *address)
{
    struct snapshot_sender *s;

    if (r->senders.term != raft_current_term(&r->raft))
        install_snapshot_stop(r);
    if (find_sender(r, to) != NULL || r->senders.n == REPLOG_MESSAGE_NODES || r->closing)
        return;
    r->senders.term = raft_current_term(&r->raft);
    s = &r->senders.items[r->senders.n++];
    *s = (struct snapshot_sender){.to = to, .progress_ms = uv_now(r->loop)};
    snprintf(s->address, sizeof s->address, "%s", address);
    /* The wal refuses this read if it is already reading a snapshot. Then on_sender_tick() asks again. */
    wal_read_snapshot(r->wal);
    if (r->senders.n == 1)
        uv_timer_start(&r->senders.timer, on_sender_tick, TICK_MS, TICK_MS);
}

void install_snapshot_read(void *ctx, uint64_t index, uint8_t *data, size_t len)
{
    struct replog_snapshot_image *c = data == NULL ? NULL : calloc(1, sizeof *c);
    struct replog *r = ctx;

    /* The file could not be read, or memory has run out. on_sender_tick() tries again. */
    if (c == NULL) {
        free(data);
        return;
    }
    *c = (struct replog_snapshot_image){.refs = 1, .index = index, .data = data, .len = len};
    for (size_t i = 0; i < r->senders.n; i++) {
        struct snapshot_sender *s = &r->senders.items[i];

        if (s->image != NULL)
            continue;
        s->image = c;
        c->refs++;
        log_line(LOG_INFO, "snapshot_send", "node=%" PRIu64 " index=%" PRIu64 " bytes=%zu", s->to, index, len);
        send_pieces(r, s, WINDOW);
    }
    release_snapshot_image(c);
}

void install_snapshot_acked(struct replog *r, const struct replog_message *m)
{
    struct snapshot_sender *s = find_sender(r, m->from);

    if (s == NULL || s->image == NULL || m->ack.term != r->senders.term || m->ack.index != s->image->index)
        return;
    if (m->ack.received > s->acked && m->ack.received <= s->image->len) {
        s->acked = m->ack.received;
        s->progress_ms = uv_now(r->loop);
        if (s->next < s->acked)
            s->next = s->acked;
        if (s->acked == s->image->len)
            drop_sender(r, s);
        else
            send_pieces(r, s, WINDOW);
    } else if (m->ack.received == 0 && s->acked > 0) {
        /* The follower has restarted and lost what it had received. */
        s->acked = s->next = 0;
    }
}

void install_snapshot_stop(struct replog *r)
{
    while (r->senders.n > 0)
        drop_sender(r, &r->senders.items[0]);
}

/* The follower receives */

void install_snapshot_discard(struct replog *r)
{
    buf_release(&r->receiver.file);
    snapshot_release(&r->receiver.snapshot);
    r->receiver.from = 0;
}

static void receiver_acknowledge(struct replog *r, const struct replog_message *m, uint64_t received)
{
    struct replog_message a = {.type = REPLOG_MESSAGE_PIECE_ACK, .to = m->from};

    a.ack = (struct replog_piece_ack){m->piece.term, m->piece.index, received};
    replog_send(r, &a, m->address);
}

static bool same_snapshot(const struct snapshot_receiver *a, const struct replog_message *m)
{
    return a->from == m->from && a->index == m->piece.index && a->total == m->piece.total;
}

/* Passes the complete snapshot to libraft, as if it had come in one message. */
static void receiver_deliver(struct replog *r, const struct replog_message *m)
{
    struct snapshot *s = &r->receiver.snapshot;
    struct raft_message message = {
        .type = RAFT_INSTALL_SNAPSHOT, .server_id = m->from, .server_address = m->address};
    struct raft_install_snapshot *i = &message.install_snapshot;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &message}};

    i->term = m->piece.term;
    i->last_index = s->index;
    i->last_term = s->term;
    i->conf_index = s->config_index;
    /* libraft needs a buffer to free or hand back, so it gets a dummy. The state stays in `receiver`. */
    i->data.base = raft_malloc(1);
    if (i->data.base == NULL || replog_decode_config(&s->config, &i->conf) != 0)
        replog_die_raft(r, RAFT_NOMEM, "snapshot from the leader");
    else
        step_event(r, &event);
}

static bool is_usable(const struct replog *r, const struct replog_message *m)
{
    const struct snapshot *s = &r->receiver.snapshot;

    return s->index == m->piece.index && s->term > 0 && s->term <= m->piece.term &&
           s->config_index <= s->index && s->index > r->applied &&
           replog_message_check_config(s->config.data, s->config.len);
}

static void receiver_complete(struct replog *r, const struct replog_message *m)
{
    struct snapshot_receiver *a = &r->receiver;
    int rc = snapshot_decode(a->file.data, a->file.len, r->identity.group, &a->snapshot);

    if (rc != 0 || !is_usable(r, m))
        log_line(LOG_WARN, "snapshot_unusable", "node=%" PRIu64 " index=%" PRIu64 " damaged=%d", m->from,
                 m->piece.index, rc != 0);
    else
        receiver_deliver(r, m);
    if (!r->installing)
        install_snapshot_discard(r);
}

static void report_too_large(struct replog *r, const struct replog_message *m)
{
    if (replog_may_warn(r, m->from))
        log_line(LOG_ERROR, "snapshot_too_large",
                 "node=%" PRIu64 " bytes=%" PRIu64 " limit=%d text=\"this node cannot catch up: the ledger "
                 "exceeds the size limit for sending a snapshot\"",
                 m->from, m->piece.total, FILE_LIMIT);
}

/* Starts to receive a snapshot, with the first piece of its file. It replaces an unfinished one if that is from
 * the same node, or from a node with an older term. Returns false if the piece cannot start one. */
static bool receiver_begin(struct replog *r, const struct replog_message *m)
{
    struct snapshot_receiver *a = &r->receiver;

    if (m->piece.total > FILE_LIMIT)
        report_too_large(r, m);
    if (m->piece.offset != 0 || m->piece.total > FILE_LIMIT)
        return false;
    if (a->from != 0 && a->from != m->from && a->term >= m->piece.term)
        return false;
    install_snapshot_discard(r);
    a->from = m->from;
    a->term = m->piece.term;
    a->index = m->piece.index;
    a->total = m->piece.total;
    return true;
}

void install_snapshot_receive(struct replog *r, const struct replog_message *m)
{
    const struct replog_piece *p = &m->piece;
    struct snapshot_receiver *a = &r->receiver;

    if (p->term < raft_current_term(&r->raft) || r->installing || r->leading_term != 0)
        return;
    if (p->index <= r->applied) {
        receiver_acknowledge(r, m, p->total); /* this node is past the snapshot, so end the transfer */
        return;
    }
    if (!same_snapshot(a, m) && !receiver_begin(r, m)) {
        receiver_acknowledge(r, m, 0);
        return;
    }
    if (p->offset == a->file.len)
        buf_put_bytes(&a->file, p->data, p->len);
    if (a->file.failed) {
        log_line(LOG_WARN, "snapshot_memory", "bytes=%" PRIu64, p->total);
        install_snapshot_discard(r);
        return;
    }
    receiver_acknowledge(r, m, a->file.len);
    if (a->file.len == p->total)
        receiver_complete(r, m);
}

void install_snapshot_store(struct replog *r, const struct raft_update *u)
{
    r->installing = true;
    r->installing_metadata = u->snapshot.metadata;
    raft_free(u->snapshot.chunk.base);
    log_line(LOG_INFO, "snapshot_install", "index=%llu bytes=%zu", u->snapshot.metadata.index,
             r->receiver.file.len);
    if (log_cache_restart(&r->log, u->snapshot.metadata.index + 1) != 0) {
        replog_die_no_memory(r);
        return;
    }
    wal_install(r->wal, u->snapshot.metadata.index, &r->receiver.file);
}
