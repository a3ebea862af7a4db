/* receive: decides which messages of other nodes are accepted, and adapts them to what libraft can handle. */
#include "coordinator/raft/receive.h"

#include <inttypes.h>

#include "coordinator/raft/install_snapshot.h"
#include "coordinator/raft/membership.h"
#include "coordinator/raft/replog.h"
#include "coordinator/raft/send.h"
#include "coordinator/raft/step.h"
#include "libtx/shared/protocol/node_number.h"
#include "libtx/shared/util/log.h"

enum {
    /* A node refuses to create a group for this long after it was addressed as a voter. */
    CLAIM_MS = 10000,
    UNKNOWN_SENDER = 0, /* node ids start at 1 */
};

/* Nodes without data, and nodes of another log */

static void die_emptied(struct replog *r, const struct replog_message *m)
{
    struct tx_error e;

    err_set(&e, TX_EREFUSED,
            "this node's data directory is empty, but it is already a member of a group (node %" PRIu64
            " says so): remove this node from the group and add it again. " NEW_NUMBER_ADVICE,
            m->from);
    replog_die(r, &e);
}

int receive_check_bootstrap(const struct replog *r, struct tx_error *e)
{
    const struct replog_claim *c = &r->claim;

    if (c->heard_ms == 0 || uv_now(r->loop) - c->heard_ms > CLAIM_MS)
        return 0;
    return err_set(
        e, TX_EREFUSED,
        "node %" PRIu64 " counts this node as a member of its group %016" PRIx64 ": has this node "
        "lost its data? Then remove it from that group and add it again with a new node_id. To give that group "
        "up instead, stop its nodes first",
        c->by, c->group);
}

/* Decides whether a node without data accepts a message. It learns its group only from a leader's messages. */
static bool admit_to_empty(struct replog *r, const struct replog_message *m)
{
    struct tx_error e;

    if (m->to_voter)
        r->claim = (struct replog_claim){m->from, m->group, uv_now(r->loop)};
    if (m->type != RAFT_APPEND_ENTRIES && m->type != REPLOG_MESSAGE_PIECE)
        return false;
    if (m->to_voter) {
        die_emptied(r, m);
        return false;
    }
    if (r->identity.group != 0)
        return true;
    r->guest = true;
    r->term = 1;
    r->identity = (struct wal_identity){m->group, m->log};
    if (wal_create(r->wal, &r->identity, r->guest, &e) != 0) {
        replog_die(r, &e);
        return false;
    }
    log_line(LOG_INFO, "joining", "group=%016" PRIx64 " log=%016" PRIx64 " leader=%" PRIu64, m->group, m->log,
             m->from);
    step_start(r);
    replog_take_watermarks(r, m->from, &r->copy.offered);
    return !r->fatal;
}

/* Reports the ids of both conflicting logs. Only an operator can know which one to keep. */
static void report_foreign_log(const struct replog *r, const struct replog_message *m)
{
    bool restored = m->group == r->identity.group;

    log_line(LOG_ERROR, "refused",
             "node=%" PRIu64 " address=%s group=%016" PRIx64 " log=%016" PRIx64 " here_group=%016" PRIx64
             " here_log=%016" PRIx64 " error=\"%s\"",
             m->from, m->address, m->group, m->log, r->identity.group, r->identity.log,
             restored
                 ? "that node and this one have different logs of one group, which was restored from a backup: "
                   "stop whichever is from before the restore, empty its data directory, and add it again"
                 : "that node and this one belong to different groups: check which of them has the wrong "
                   "address or data directory");
}

/* Handles a message that belongs to another log: reports it, and notifies the sender. */
static void refuse_foreign(struct replog *r, const struct replog_message *m)
{
    struct replog_message answer = {.type = REPLOG_MESSAGE_OTHER_LOG, .to = m->from};

    r->other_log_messages++;
    if (replog_may_warn(r, m->from))
        report_foreign_log(r, m);
    membership_foreign(r, m->from);
    if (m->type != REPLOG_MESSAGE_OTHER_LOG)
        replog_send(r, &answer, m->address);
}

/* Always true if this node has no log yet. */
static bool is_same_log(const struct replog *r, const struct replog_message *m)
{
    return r->identity.group == 0 || (m->group == r->identity.group && m->log == r->identity.log);
}

/* Returns whether this node may act on a message of its own log. A node without data may join the sender's
 * group here, or stop with a fatal error. */
static bool admit(struct replog *r, const struct replog_message *m)
{
    bool empty = r->guest && raft_last_index(&r->raft) == 0 && !r->installing;

    if ((r->identity.group == 0 || empty) && !admit_to_empty(r, m))
        return false;
    return old_copy_admit(r, m);
}

/* Messages that libraft cannot handle */

/* Returns false if this node itself leads in `term`: a term has only one leader. */
static bool from_possible_leader(const struct replog *r, uint64_t term)
{
    return r->leading_term == 0 || term != r->leading_term;
}

/* Returns whether the sender has lost its data, that is, its log ends before an entry that it has
 * acknowledged. */
static bool is_from_emptied(struct replog *r, const struct replog_message *m)
{
    const struct raft_append_entries_result *a = &m->raft.append_entries_result;
    raft_index match;

    return m->type == RAFT_APPEND_ENTRIES_RESULT && raft_state(&r->raft) == RAFT_LEADER &&
           a->term == raft_current_term(&r->raft) && a->rejected != 0 &&
           raft_match_index(&r->raft, m->from, &match) == 0 && a->rejected >= match &&
           a->last_log_index < match;
}

/* Returns whether libraft can handle this AppendEntries result. libraft aborts the process if a follower
 * reports a shorter log than it has already acknowledged. */
static bool is_possible_result(struct replog *r, const struct replog_message *m)
{
    const struct raft_append_entries_result *a = &m->raft.append_entries_result;
    raft_index match;

    if (raft_state(&r->raft) != RAFT_LEADER || a->term != raft_current_term(&r->raft) || a->rejected == 0 ||
        raft_match_index(&r->raft, m->from, &match) != 0)
        return true;
    /* A result that rejects acknowledged entries is either late, or from a follower that has lost its data. */
    return a->rejected > match && a->last_log_index >= match;
}

/* Returns false for a vote in a term for which this node has not asked for votes, and for the late result of
 * a pre-vote. libraft (0.22.1) reads `in_pre_vote` in every state, but only a candidate has that member of the
 * union. So a follower could adopt the term that it had only proposed, and depose a healthy leader with it. */
static bool is_possible_vote(struct replog *r, const struct replog_message *m)
{
    const struct raft_request_vote_result *v = &m->raft.request_vote_result;

    if (v->pre_vote && raft_state(&r->raft) != RAFT_CANDIDATE)
        return false;
    return !v->vote_granted || v->term <= raft_current_term(&r->raft) + (v->pre_vote ? 1 : 0);
}

static bool is_possible(struct replog *r, const struct replog_message *m)
{
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        return from_possible_leader(r, m->raft.append_entries.term);
    case RAFT_APPEND_ENTRIES_RESULT:
        return is_possible_result(r, m);
    case RAFT_REQUEST_VOTE_RESULT:
        return is_possible_vote(r, m);
    default:
        return true;
    }
}

/* Passing messages on */

/* Passes the entries [from, to) of a message to libraft, as a message of their own. */
static void step_entries(struct replog *r, const struct raft_message *whole, unsigned from, unsigned to)
{
    struct raft_message part = *whole;
    struct raft_append_entries *a = &part.append_entries;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &part}};
    void *batch = NULL;

    if (from > 0) {
        a->prev_log_index += from;
        a->prev_log_term = whole->append_entries.entries[from - 1].term;
    }
    a->entries = whole->append_entries.entries + from;
    a->n_entries = to - from;
    if (a->n_entries > 0) {
        batch = raft_malloc(1);
        if (batch == NULL)
            return;
    }
    /* `batch` is a dummy allocation. If libraft accepts the entries, handle_entries() frees it and copies their
     * data out of the message. Otherwise libraft frees it. */
    for (unsigned i = 0; i < a->n_entries; i++)
        a->entries[i].batch = batch;
    r->receiving = true;
    step_event(r, &event);
    r->receiving = false;
}

/* Strips from a message the entries that this node knows to be committed. Every leader's log contains them
 * (Raft paper, 5.4.3), so the rest of a late message is still valid. This is necessary because libraft does not
 * compare entries that are only in its snapshot: if nothing precedes the message's first entry, it would append
 * entries that were applied long ago. */
static void skip_committed(const struct replog *r, struct raft_append_entries *a)
{
    uint64_t skip;

    if (a->prev_log_index >= r->commit || r->installing)
        return;
    skip = r->commit - a->prev_log_index;
    skip = skip < a->n_entries ? skip : a->n_entries;
    a->entries += skip;
    a->n_entries -= (unsigned)skip;
    a->prev_log_index = r->commit;
    a->prev_log_term =
        r->commit < r->log.first ? r->raft.trail.snapshot.term : log_cache_at(&r->log, r->commit)->term;
}

/* Passes each configuration entry to libraft in a message of its own, for two reasons. libraft assumes that a
 * configuration is the first new entry of its message. And the committed entries before it must be applied
 * first: otherwise a rollback of the configuration would go back too far. */
static void receive_entries(struct replog *r, const struct raft_message *whole)
{
    struct raft_message m = *whole;
    const struct raft_append_entries *a = &m.append_entries;
    unsigned from = 0, i;

    skip_committed(r, &m.append_entries);
    for (i = 0; i < a->n_entries && !r->fatal; i++) {
        if (a->entries[i].type != RAFT_CHANGE)
            continue;
        if (i > from)
            step_entries(r, &m, from, i);
        if (!r->fatal)
            step_entries(r, &m, i, i + 1);
        from = i + 1;
    }
    if (!r->fatal && (from < i || a->n_entries == 0))
        step_entries(r, &m, from, i);
}

/* Tells a removed node that it is no longer a member. It cannot learn this from the log, because libraft stops
 * sending to it at once. */
static void answer_removed_node(struct replog *r, const struct replog_message *m)
{
    struct replog_message answer = {.type = REPLOG_MESSAGE_REMOVED, .to = m->from};

    if (r->role != REPLOG_LEADER || replog_find_server(r, m->from) != NULL ||
        r->raft.configuration_uncommitted_index != 0)
        return;
    answer.removed_index = r->raft.configuration_committed_index;
    replog_send(r, &answer, m->address);
}

static void receive_removed(struct replog *r, const struct replog_message *m)
{
    const struct raft *raft = &r->raft;

    if (r->removed || r->leading_term != 0 || m->removed_index <= raft->configuration_committed_index ||
        m->removed_index <= raft->configuration_uncommitted_index)
        return;
    r->removed = true;
    log_line(LOG_WARN, "removed", "by=%" PRIu64 " index=%" PRIu64 " hint=\"%s\"", m->from, m->removed_index,
             "this node is not a member of its group any more: stop it");
}

/* Refuses entries from a leader of an older term. libraft (0.22.1) would leave `last_log_index` unset in its
 * own answer. For a message with the log's first entries, that would acknowledge them all to a sender that may
 * lead again by now. Our answer acknowledges nothing, and never reports a log that ends before an acknowledged
 * entry. */
static void refuse_older(struct replog *r, const struct replog_message *m)
{
    struct replog_message answer = {.type = RAFT_APPEND_ENTRIES_RESULT, .to = m->from};
    struct raft_append_entries_result *a = &answer.raft.append_entries_result;

    a->term = raft_current_term(&r->raft);
    a->rejected = m->raft.append_entries.prev_log_index;
    a->last_log_index = a->rejected == 0 ? 0 : raft_last_index(&r->raft);
    replog_send(r, &answer, m->address);
}

static void receive_raft(struct replog *r, struct replog_message *m)
{
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &m->raft}};

    if (m->type == RAFT_APPEND_ENTRIES && m->raft.append_entries.term < raft_current_term(&r->raft)) {
        refuse_older(r, m);
        return;
    }
    if (m->type == RAFT_APPEND_ENTRIES) {
        receive_entries(r, &m->raft);
        return;
    }
    if (m->type == RAFT_REQUEST_VOTE)
        answer_removed_node(r, m);
    step_event(r, &event);
}

static void dispatch(struct replog *r, struct replog_message *m)
{
    if (m->type == RAFT_APPEND_ENTRIES || m->type == REPLOG_MESSAGE_PIECE)
        r->removed = false;
    switch (m->type) {
    case REPLOG_MESSAGE_PIECE:
        install_snapshot_receive(r, m);
        break;
    case REPLOG_MESSAGE_PIECE_ACK:
        install_snapshot_acked(r, m);
        break;
    case REPLOG_MESSAGE_REMOVED:
        receive_removed(r, m);
        break;
    default:
        receive_raft(r, m);
        break;
    }
}

static bool receive_decoded(struct replog *r, struct replog_message *m)
{
    if (!is_same_log(r, m)) {
        refuse_foreign(r, m);
        return false;
    }
    if (m->to != r->raft.id || m->from == r->raft.id) {
        if (replog_may_warn(r, m->from))
            log_line(LOG_WARN, "message_misdirected",
                     "node=%" PRIu64 " address=%s to=%" PRIu64
                     " text=\"check node_id and the peer addresses; if a host name has moved and this lasts, "
                     "restart the sender\"",
                     m->from, m->address, m->to);
        return false;
    }
    if (m->type != REPLOG_MESSAGE_OTHER_LOG && is_possible(r, m) && admit(r, m)) {
        /* Ignore the address in a pre-vote, because an old copy sends one before it learns what it is. */
        if (m->type != RAFT_REQUEST_VOTE || !m->raft.request_vote.pre_vote)
            membership_heard(r, m->from, m->address);
        dispatch(r, m);
    } else if (is_from_emptied(r, m)) {
        membership_emptied(r, m->from);
    }
    return true;
}

bool replog_receive(struct replog *r, const void *data, size_t len)
{
    struct replog_message m;
    bool taken;

    if (r->fatal || r->closing || (!r->started && r->identity.group != 0))
        return false;
    if (!replog_message_decode(data, len, &m)) {
        if (replog_may_warn(r, UNKNOWN_SENDER))
            log_line(LOG_WARN, "message_malformed", "bytes=%zu", len);
        return false;
    }
    taken = receive_decoded(r, &m);
    replog_message_release(&m);
    return taken;
}
