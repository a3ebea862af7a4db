/* old_copy: supplies and takes the watermarks of messages, and keeps a node that is behind out of Raft. */
#include "coordinator/raft/old_copy.h"

#include <inttypes.h>

#include "coordinator/raft/replog_internal.h"
#include "coordinator/raft/send.h"
#include "libtx/shared/util/log.h"

enum { LINGER_MS = 1500 /* enough to connect to the other nodes, and to save the watermarks */ };

bool old_copy_is_behind(const struct replog *r)
{
    return watermarks_log_lacks(r, watermarks_find(r, r->raft.id));
}

/* Stopping */

static void explain_behind(const struct replog *r, struct tx_error *e)
{
    err_set(e, TX_EREFUSED,
            "this data directory is an old copy: it lacks entry %" PRIu64 ", which node %llu once had. Move it "
            "away. Then replace this node, unless the original runs. If most nodes are copies, follow "
            "operations/recover.md",
            watermarks_find(r, r->raft.id).index, r->raft.id);
}

static void report_behind(const struct replog *r)
{
    struct tx_error e;

    explain_behind(r, &e);
    log_line(LOG_ERROR, "old_copy", "node=%llu address=%s text=\"%s\"", r->raft.id, r->raft.address, e.msg);
}

static void on_lingered(uv_timer_t *timer)
{
    struct replog *r = timer->data;
    struct tx_error e;

    explain_behind(r, &e);
    r->cb.fatal(r->cb.ctx, &e);
}

void old_copy_stop(struct replog *r)
{
    if (r->fatal)
        return;
    r->fatal = r->copy.is_stopping = true;
    report_behind(r);
    uv_idle_stop(&r->turn);
    uv_timer_start(&r->timer, on_lingered, LINGER_MS, 0);
    install_snapshot_stop(r);
    replog_give_up(r);
    r->role = REPLOG_FOLLOWER;
    r->leading_term = r->leader_id = 0;
    r->cb.role(r->cb.ctx, REPLOG_FOLLOWER, raft_current_term(&r->raft), 0);
}

void old_copy_check(struct replog *r)
{
    if ((r->watermarks.has_had_vote || !r->guest) && old_copy_is_behind(r))
        old_copy_stop(r);
}

/* Watermarks in messages */

static void raise_watermark(struct replog *r, struct watermark w)
{
    struct watermark known = watermarks_find(r, w.node);

    if (w.index > known.index && w.term >= known.term)
        watermarks_set(r, w);
}

void replog_save_watermarks(struct replog *r)
{
    if (!r->fatal && !r->closing && uv_now(r->loop) >= r->watermarks.save_ms)
        watermarks_save(r);
}

void replog_get_watermarks(struct replog *r, uint64_t to, bool wants_all, struct watermark_list *out)
{
    const struct watermark_list *all = &r->watermarks.list;
    /* ◆ Let the receiver check this node first. A copy that has led could overwrite the evidence against it. */
    bool sends_own = watermarks_is_checked_by(r, to);

    out->log = r->identity.log;
    out->n = 0;
    /* Send none from a copy. If it has led, it knows entries that the group never had. */
    if (!r->started || r->fatal || r->closing)
        return;
    if (!old_copy_is_behind(r))
        raise_watermark(r, watermarks_measure(r));
    if (r->leading_term != 0)
        watermarks_note_vote(r);
    for (const struct watermark *w = all->items; w < all->items + all->n; w++) {
        if (w->index != 0 && (w->node == r->raft.id ? sends_own : wants_all || w->node == to))
            out->items[out->n++] = *w;
    }
}

/* Keeps a missing entry even if it is below the known watermark, which a copy raises with entries of its own.
 * Saves it at once, because after a restart this node might meet only nodes that know no better. */
static void take_own_watermark(struct replog *r, struct watermark w)
{
    if (old_copy_is_behind(r) || !watermarks_log_lacks(r, w)) {
        raise_watermark(r, w);
        return;
    }
    watermarks_set(r, w);
    watermarks_save(r);
    if (r->leading_term != 0)
        old_copy_stop(r);
    else
        old_copy_check(r);
}

/* Ignores a removed node. It may know a history that the group has given up, and would stop every member. An
 * unknown node may have joined after this directory was copied, so its watermark for this node counts. */
void replog_take_watermarks(struct replog *r, uint64_t from, const struct watermark_list *list)
{
    bool is_member = replog_find_server(r, from) != NULL;

    if (r->identity.group == 0)
        r->copy.offered = *list;
    if (r->closing || r->identity.group == 0 || list->log != r->identity.log || watermarks_is_removed(r, from))
        return;
    watermarks_note_check(r, from);
    for (const struct watermark *w = list->items; w < list->items + list->n && !r->fatal; w++) {
        if (w->node == r->raft.id)
            take_own_watermark(r, *w);
        else if (is_member)
            raise_watermark(r, *w);
    }
}

/* Raft's messages */

static bool is_from_leader(const struct replog_message *m)
{
    return m->type == RAFT_APPEND_ENTRIES || m->type == REPLOG_MESSAGE_PIECE;
}

static bool is_from_present_leader(const struct replog *r, const struct replog_message *m)
{
    return is_from_leader(m) &&
           (m->type == REPLOG_MESSAGE_PIECE ? m->piece.term : m->raft.append_entries.term) >=
               raft_current_term(&r->raft);
}

/* Lets only a leader that adds this node go on. A late message, or a peer with an old configuration, may still
 * address a joining node as a voter. */
static bool admit_while_behind(struct replog *r, const struct replog_message *m)
{
    if (!m->to_voter) {
        r->copy.is_joining = r->copy.is_joining || is_from_present_leader(r, m);
        /* Take no entry before the watermark is saved. The first ones may name this node as the only voter. */
        return (is_from_leader(m) && !wal_is_saving_watermarks(r->wal)) || m->type == REPLOG_MESSAGE_REMOVED;
    }
    if (r->copy.is_joining)
        return false;
    if (is_from_present_leader(r, m))
        old_copy_stop(r);
    else if (replog_may_warn(r, r->raft.id))
        report_behind(r);
    return false;
}

bool old_copy_admit(struct replog *r, const struct replog_message *m)
{
    if (old_copy_is_behind(r))
        return admit_while_behind(r, m);
    if (m->to_voter && is_from_present_leader(r, m))
        watermarks_note_vote(r);
    return true;
}
