/* replog_arrival: see replog_arrival.h. */
#include "coordinator/raft/replog_arrival.h"

#include <inttypes.h>

#include "coordinator/raft/replog_core.h"
#include "coordinator/raft/replog_send.h"
#include "libtx/shared/util/log.h"

enum { FILE_LIMIT = 1 << 30 };

void replog_arrival_forget(struct replog *r)
{
    buf_release(&r->arrival.file);
    snapshot_release(&r->arrival.snapshot);
    r->arrival.from = 0;
}

static void arrival_acknowledge(struct replog *r, const struct replog_message *m, uint64_t received)
{
    struct replog_message a = {.type = REPLOG_MESSAGE_PIECE_ACK, .to = m->from};

    a.ack = (struct replog_piece_ack){m->piece.term, m->piece.index, received};
    replog_send(r, &a, m->address);
}

static bool same_arrival(const struct replog_arrival *a, const struct replog_message *m)
{
    return a->from == m->from && a->index == m->piece.index && a->total == m->piece.total;
}

/* Passes the complete snapshot to libraft, as if it had come in one message. */
static void arrival_deliver(struct replog *r, const struct replog_message *m)
{
    struct snapshot *s = &r->arrival.snapshot;
    struct raft_message message = {
        .type = RAFT_INSTALL_SNAPSHOT, .server_id = m->from, .server_address = m->address};
    struct raft_install_snapshot *i = &message.install_snapshot;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &message}};

    i->term = m->piece.term;
    i->last_index = s->index;
    i->last_term = s->term;
    i->conf_index = s->config_index;
    /* libraft needs a buffer to free or hand back, so it gets a dummy. The state stays in `arrival`. */
    i->data.base = raft_malloc(1);
    if (i->data.base == NULL || replog_decode_config(&s->config, &i->conf) != 0)
        replog_die_raft(r, RAFT_NOMEM, "snapshot from the leader");
    else
        replog_core_step(r, &event);
}

static bool is_usable(const struct replog *r, const struct replog_message *m)
{
    const struct snapshot *s = &r->arrival.snapshot;

    return s->index == m->piece.index && s->term > 0 && s->term <= m->piece.term &&
           s->config_index <= s->index && s->index > r->applied &&
           replog_message_check_config(s->config.data, s->config.len);
}

static void arrival_complete(struct replog *r, const struct replog_message *m)
{
    struct replog_arrival *a = &r->arrival;
    int rc = snapshot_decode(a->file.data, a->file.len, r->identity.group, &a->snapshot);

    if (rc != 0 || !is_usable(r, m))
        log_line(LOG_WARN, "snapshot_unusable", "node=%" PRIu64 " index=%" PRIu64 " damaged=%d", m->from,
                 m->piece.index, rc != 0);
    else
        arrival_deliver(r, m);
    if (!r->installing)
        replog_arrival_forget(r);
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
static bool arrival_begin(struct replog *r, const struct replog_message *m)
{
    struct replog_arrival *a = &r->arrival;

    if (m->piece.total > FILE_LIMIT)
        report_too_large(r, m);
    if (m->piece.offset != 0 || m->piece.total > FILE_LIMIT)
        return false;
    if (a->from != 0 && a->from != m->from && a->term >= m->piece.term)
        return false;
    replog_arrival_forget(r);
    a->from = m->from;
    a->term = m->piece.term;
    a->index = m->piece.index;
    a->total = m->piece.total;
    return true;
}

void replog_arrival_take(struct replog *r, const struct replog_message *m)
{
    const struct replog_piece *p = &m->piece;
    struct replog_arrival *a = &r->arrival;

    if (p->term < raft_current_term(&r->raft) || r->installing || r->leading_term != 0)
        return;
    if (p->index <= r->applied) {
        arrival_acknowledge(r, m, p->total); /* this node is past the snapshot, so end the transfer */
        return;
    }
    if (!same_arrival(a, m) && !arrival_begin(r, m)) {
        arrival_acknowledge(r, m, 0);
        return;
    }
    if (p->offset == a->file.len)
        buf_put_bytes(&a->file, p->data, p->len);
    if (a->file.failed) {
        log_line(LOG_WARN, "snapshot_memory", "bytes=%" PRIu64, p->total);
        replog_arrival_forget(r);
        return;
    }
    arrival_acknowledge(r, m, a->file.len);
    if (a->file.len == p->total)
        arrival_complete(r, m);
}
