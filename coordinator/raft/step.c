/* step: feeds events to libraft and carries out its updates: stores entries, sends messages, applies commits
 * and takes snapshots. */
#include "coordinator/raft/step.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/raft/install_snapshot.h"
#include "coordinator/raft/membership.h"
#include "coordinator/raft/send.h"
#include "libtx/shared/util/log.h"

enum {
    /* Limits on the unacknowledged data sent to a node, in bytes and in entries. The bytes must fit into the
     * connection's queue (PEER_BUFFER) with room to spare. */
    WINDOW_BYTES = 4 << 20,
    WINDOW_MIN = 8,
    WINDOW_MAX = 4096,
    NOOP_BYTES = 8,
    TRAILING = 64, /* smallest number of entries to keep before a snapshot */
};

/* Callbacks to the program */

/* Returns 0 if the leader is unknown, and while this node leads but may not act yet. */
static uint64_t known_leader(struct replog *r)
{
    const char *address;
    raft_id leader;

    if (r->role == REPLOG_LEADER)
        return r->raft.id;
    raft_leader(&r->raft, &leader, &address);
    return leader == r->raft.id ? 0 : leader;
}

static void announce_role(struct replog *r, enum replog_role role)
{
    uint64_t leader;

    r->role = role;
    r->leader_id = leader = known_leader(r);
    log_line(LOG_INFO, "role", "state=%s term=%llu leader=%" PRIu64,
             role == REPLOG_LEADER ? "leader" : "follower", raft_current_term(&r->raft), leader);
    r->cb.role(r->cb.ctx, role, raft_current_term(&r->raft), leader);
}

static void announce_members(struct replog *r)
{
    const struct raft *raft = &r->raft;
    struct replog_member members[REPLOG_MESSAGE_NODES];

    if (r->announced_committed == raft->configuration_committed_index &&
        r->announced_uncommitted == raft->configuration_uncommitted_index)
        return;
    r->announced_committed = raft->configuration_committed_index;
    r->announced_uncommitted = raft->configuration_uncommitted_index;
    watermarks_note_members(r);
    if (r->cb.members != NULL)
        r->cb.members(r->cb.ctx, members, replog_list_members(r, members, REPLOG_MESSAGE_NODES));
}

/* Leading */

int step_submit(struct replog *r, enum raft_entry_type type, void *data, size_t len)
{
    struct raft_entry entry = {.term = raft_current_term(&r->raft), .type = type};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = &entry, .n = 1}};
    int rv;

    entry.buf.len = len;
    entry.buf.base = entry.batch = data;
    rv = r->fatal ? RAFT_NOTLEADER : step_event(r, &event);
    if (rv != 0)
        free(data);
    return rv;
}

/* Appends the first entry of this term. When it is committed, all entries before it are, too. */
static void submit_noop(struct replog *r)
{
    void *data = calloc(1, NOOP_BYTES);

    if (data == NULL) {
        replog_die_no_memory(r);
        return;
    }
    r->noop_index = raft_last_index(&r->raft) + 1;
    step_submit(r, RAFT_BARRIER, data, NOOP_BYTES);
}

/* Makes sure that the new term has a first entry. In a group of several voters, libraft appends one itself, in
 * the same update, if its log may have uncommitted entries. */
static void begin_leading(struct replog *r, const struct raft_update *u)
{
    r->leading_term = raft_current_term(&r->raft);
    if (u->flags & RAFT_UPDATE_ENTRIES)
        r->noop_index = u->entries.index;
    else
        submit_noop(r);
}

static void end_leading(struct replog *r)
{
    r->leading_term = r->noop_index = 0;
    install_snapshot_stop(r);
    replog_give_up(r);
}

/* If this node has lost its leadership, ends its proposals and reports the new role. */
static void check_step_down(struct replog *r)
{
    bool leads = raft_state(&r->raft) == RAFT_LEADER;

    if (r->leading_term != 0 && (!leads || r->leading_term != raft_current_term(&r->raft)))
        end_leading(r);
    if (r->leading_term == 0 && r->role == REPLOG_LEADER)
        announce_role(r, REPLOG_FOLLOWER);
}

static void handle_state(struct replog *r, const struct raft_update *u)
{
    if (raft_state(&r->raft) == RAFT_LEADER && r->leading_term == 0)
        begin_leading(r, u);
}

/* This node's own snapshots */

/* Returns the first entry to keep after taking a snapshot at `index`. A group of several nodes keeps one
 * snapshot interval of log, so that a slow or restarted node can catch up without a snapshot. */
static uint64_t keep_from(const struct replog *r, uint64_t index)
{
    uint64_t keep = index < TRAILING ? 1 : index - TRAILING + 1;
    size_t bytes = 0;

    if (r->raft.configuration.n > 1) {
        for (uint64_t i = index; i >= r->log.first && bytes <= r->snapshot_bytes; i--) {
            bytes += wal_format_entry_size(log_cache_at(&r->log, i)->len);
            keep = i < keep ? i : keep;
        }
    }
    return keep < r->log.first ? r->log.first : keep;
}

static int encode_config(struct replog *r, struct buf *out)
{
    struct raft_buffer b;
    int rv = raft_configuration_encode(&r->raft.configuration_committed, &b);

    if (rv != 0)
        return TX_ENOMEM;
    buf_put_bytes(out, b.base, b.len);
    raft_free(b.base);
    return out->failed ? TX_ENOMEM : 0;
}

/* Takes a snapshot if the log has grown enough since the last one. */
static void snapshot_if_due(struct replog *r)
{
    struct snapshot s;
    struct tx_error e;

    if (r->bytes_since_snapshot < r->snapshot_bytes || r->applied == r->snapshot_index)
        return;
    if (r->snapshotting || r->installing || r->fatal || r->closing)
        return;
    /* A majority may have stored an entry that is not on this node's disk yet. A snapshot is valid only if the
     * log on disk reaches its index, and if it covers its own configuration entry. So wait for both. */
    if (r->applied > r->raft.last_stored || r->applied < r->raft.configuration_committed_index)
        return;
    snapshot_init(&s);
    s.index = r->applied;
    s.term = log_cache_at(&r->log, r->applied)->term;
    s.config_index = r->raft.configuration_committed_index;
    r->cb.snapshot(r->cb.ctx, &s.data);
    if (s.data.failed || encode_config(r, &s.config) != 0) {
        err_set(&e, TX_ENOMEM, "no memory for a snapshot");
        replog_die(r, &e);
    } else {
        r->snapshot_keep = keep_from(r, s.index);
        r->snapshotting = wal_snapshot(r->wal, &s, r->snapshot_keep);
        r->bytes_since_snapshot = 0;
    }
    snapshot_release(&s);
}

/* Applying */

static void apply_config(struct replog *r, uint64_t index, const struct replog_entry *entry)
{
    struct raft_buffer b = {.base = entry->data, .len = entry->len};
    struct raft_event event = {.type = RAFT_CONFIGURATION};
    int rv = raft_configuration_decode(&b, &event.configuration.conf);

    if (rv != 0) {
        replog_die_raft(r, rv, "configuration entry");
        return;
    }
    event.configuration.index = index;
    /* If this node leads and the new configuration does not contain it, it stops leading in this step.
     * `advancing` keeps the lost leadership from failing the membership change, which
     * membership_committed() must first report as done. */
    r->advancing = true;
    step_event(r, &event);
    r->advancing = false;
    if (!r->fatal)
        membership_committed(r, index);
}

static void apply_one(struct replog *r, uint64_t index)
{
    const struct replog_entry entry = *log_cache_at(&r->log, index);
    struct tx_error e;
    int rc;

    log_cache_at(&r->log, index)->cb = NULL;
    if (entry.type == RAFT_COMMAND) {
        rc = r->cb.apply(r->cb.ctx, index, entry.data, entry.len, &e);
        if (rc != 0) {
            err_wrap(&e, rc, "log entry %" PRIu64, index);
            replog_die(r, &e);
        }
    } else if (entry.type == RAFT_CHANGE) {
        apply_config(r, index, &entry);
    }
    if (r->fatal)
        return;
    r->applied = index;
    if (entry.cb != NULL)
        entry.cb(entry.arg, REPLOG_COMMITTED, index);
    if (index == r->noop_index && r->leading_term != 0)
        announce_role(r, REPLOG_LEADER);
}

/* Applying an entry may call libraft, which may commit more entries and so re-enter this function. The inner
 * call returns at once, and the outer loop applies those entries. */
static void apply_committed(struct replog *r)
{
    /* A snapshot that is being installed already contains every entry that is committed meanwhile. */
    if (r->applying || r->installing)
        return;
    r->applying = true;
    while (r->applied < r->commit && !r->fatal)
        apply_one(r, r->applied + 1);
    r->applying = false;
    snapshot_if_due(r);
}

/* Steps */

/* Converts the i-th entry of an update to `out`, which then owns its data. If `submitted` is not empty, it
 * holds the proposal for each entry. Entries from the leader are copied, since their data belongs to its
 * message. */
static int own_entry(struct replog *r, const struct raft_entry *from, size_t i, struct replog_entry *out)
{
    *out = (struct replog_entry){
        .term = from->term, .type = from->type, .data = from->buf.base, .len = (uint32_t)from->buf.len};
    if (r->submitted.n > 0) {
        out->cb = r->submitted.items[i].cb;
        out->arg = r->submitted.items[i].arg;
    }
    if (!r->receiving)
        return 0;
    out->data = malloc(from->buf.len + 1);
    if (out->data == NULL)
        return TX_ENOMEM;
    memcpy(out->data, from->buf.base, from->buf.len);
    return 0;
}

static int add_entries(struct replog *r, const struct raft_entry *entries, size_t n)
{
    struct replog_entry entry;
    int rc = replog_reserve(r, n);
    size_t i = 0;

    for (; i < n && rc == 0; i++) {
        rc = own_entry(r, &entries[i], i, &entry);
        if (rc == 0) {
            r->wal_batch[i] = (struct wal_entry){entry.term, entry.type, entry.len, entry.data};
            r->bytes_since_snapshot += wal_format_entry_size(entry.len);
            rc = log_cache_add(&r->log, &entry);
        }
    }
    for (; i < n && !r->receiving; i++)
        free(entries[i].buf.base); /* memory ran out before the log took the entry */
    return rc;
}

/* Adds entries to the log. A follower's new entries may replace some that were never committed. No proposal
 * waits for those: they ended when this node stopped leading. */
static void handle_entries(struct replog *r, uint64_t index, const struct raft_entry *entries, size_t n)
{
    struct tx_error e;
    int rc = 0;

    assert(index > r->applied && index <= log_cache_last(&r->log) + 1);
    assert(r->submitted.n == 0 || n == r->submitted.n);
    if (index <= log_cache_last(&r->log)) {
        log_line(LOG_INFO, "log_replaced", "from=%" PRIu64 " to=%" PRIu64, index, log_cache_last(&r->log));
        rc = log_cache_truncate(&r->log, index);
    }
    if (rc == 0)
        rc = add_entries(r, entries, n);
    r->submitted.n = 0;
    r->appends += n;
    if (r->receiving)
        raft_free(entries[0].batch);
    rc = rc != 0 ? err_set(&e, rc, "no memory for the log") : wal_append(r->wal, index, r->wal_batch, n, &e);
    if (rc != 0)
        replog_die(r, &e);
}

static void send_messages(struct replog *r, const struct raft_message *messages, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct replog_message m = {
            .type = (int)messages[i].type, .to = messages[i].server_id, .raft = messages[i]};

        /* libraft (0.22.1) refuses a pre-vote in the candidate's own term. Name this node's, or a candidate
         * with an old term and the only complete log would never win. */
        if (m.type == RAFT_REQUEST_VOTE_RESULT && !m.raft.request_vote_result.vote_granted)
            m.raft.request_vote_result.term = MAX(m.raft.request_vote_result.term, raft_current_term(&r->raft));
        if (m.type == RAFT_INSTALL_SNAPSHOT) {
            install_snapshot_send(r, m.to, messages[i].server_address);
        } else if (m.type == RAFT_APPEND_ENTRIES) {
            replog_send_entries(r, &m, messages[i].server_address);
        } else {
            replog_send(r, &m, messages[i].server_address);
        }
    }
}

static void arm_timer(struct replog *r);

/* Carries out an update in the order that libraft requires. Term and vote are on the disk before any message
 * leaves that depends on them; committed entries are applied last. A leader sends entries to its followers
 * while it still writes them, but counts its own copy only when it is on the disk. A follower acknowledges
 * entries when they are on its disk (RAFT_PERSISTED_ENTRIES). */
static void handle_update(struct replog *r, const struct raft_update *u)
{
    struct tx_error e;
    raft_index commit;

    if (u->flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) {
        if (wal_set_vote(r->wal, raft_current_term(&r->raft), raft_voted_for(&r->raft), &e) != 0) {
            replog_die(r, &e);
            return;
        }
    }
    /* The message that ends this node's leadership may also replace the entries of waiting proposals, and carry
     * decisions of the next leader. So the program must learn first that this node no longer leads. */
    check_step_down(r);
    if (u->flags & RAFT_UPDATE_ENTRIES)
        handle_entries(r, u->entries.index, u->entries.batch, u->entries.n);
    if ((u->flags & RAFT_UPDATE_SNAPSHOT) && !r->fatal)
        install_snapshot_store(r, u);
    if ((u->flags & RAFT_UPDATE_MESSAGES) && !r->fatal)
        send_messages(r, u->messages.batch, u->messages.n);
    if (r->fatal)
        return;
    commit = raft_commit_index(&r->raft);
    /* libraft's commit index can go back, but applied entries stay applied. */
    if ((u->flags & RAFT_UPDATE_COMMIT_INDEX) && commit > r->commit)
        r->commit = commit;
    apply_committed(r);
    if ((u->flags & RAFT_UPDATE_STATE) && !r->fatal)
        handle_state(r, u);
}

void step_advance(struct replog *r)
{
    if (r->fatal)
        return;
    if (r->leading_term == 0 && r->leader_id != known_leader(r))
        announce_role(r, REPLOG_FOLLOWER);
    announce_members(r);
    arm_timer(r);
    if (r->advancing)
        return;
    r->advancing = true;
    membership_advance(r);
    r->advancing = false;
}

static bool is_refusal(const struct raft_event *event, int rv)
{
    if (event->type == RAFT_SUBMIT)
        return rv == RAFT_NOTLEADER || rv == RAFT_CANTCHANGE;
    return event->type == RAFT_TRANSFER && (rv == RAFT_NOTLEADER || rv == RAFT_NOTFOUND || rv == RAFT_BADID);
}

/* Returns how many entries may be in flight to one node. libraft counts entries, but their sizes differ up to a
 * hundredfold with the load. Messages that do not fit into the connection's buffer are lost, and libraft
 * repeats everything from the first lost one on. */
static unsigned inflight_limit(const struct replog *r)
{
    size_t each = r->log.n > 0 ? r->log.bytes / r->log.n + 1 : 1, n = WINDOW_BYTES / each;

    return n < WINDOW_MIN ? WINDOW_MIN : n > WINDOW_MAX ? WINDOW_MAX : (unsigned)n;
}

static struct raft_server *self_without_vote(const struct replog *r)
{
    const struct raft_configuration *c = &r->raft.configuration;

    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].id == r->raft.id)
            return c->servers[i].role == RAFT_SPARE ? &c->servers[i] : NULL;
    }
    return NULL;
}

static bool leader_is_silent(const struct replog *r, uint64_t candidate)
{
    return r->leader_id == candidate || uv_now(r->loop) - r->raft.election_timer_start >= r->election_ms;
}

/* Passes an event to libraft, and lets a non-voter answer RequestVote.
 *
 * libraft refuses such a request if the node's own configuration gives it no vote, and such a node never
 * considers its leader gone. But the candidate's configuration says whose votes count, and a new member may not
 * have received the entry that gives it a vote. If the group had only one voter before, that voter could then
 * never be elected again after a restart. (Raft dissertation, 4.1: a server answers requests whatever its own
 * configuration says.)
 *
 * This is safe even if this node has voted before and has lost that vote with its data. That vote was for a
 * term before the entry that added the node again, and no candidate of that term has a log as new as this
 * node's. */
static int step_libraft(struct replog *r, struct raft_event *event, struct raft_update *update)
{
    bool asked = event->type == RAFT_RECEIVE && event->receive.message->type == RAFT_REQUEST_VOTE;
    struct raft_server *self = asked ? self_without_vote(r) : NULL;
    int rv;

    if (self == NULL || !leader_is_silent(r, event->receive.message->request_vote.candidate_id))
        return raft_step(&r->raft, event, update);
    event->receive.message->request_vote.disrupt_leader = true;
    self->role = RAFT_VOTER;
    rv = raft_step(&r->raft, event, update);
    self->role = RAFT_SPARE;
    return rv;
}

/* Hides this node's number during the start, because libraft would let a lone voter lead at once. */
static int start_as_follower(struct replog *r, struct raft_event *event, struct raft_update *update)
{
    raft_id id = r->raft.id;
    int rv;

    r->raft.id = 0;
    rv = raft_step(&r->raft, event, update);
    r->raft.id = id;
    return rv;
}

int step_event(struct replog *r, struct raft_event *event)
{
    struct raft_update update;
    int rv;

    if (r->fatal)
        return 0;
    event->time = uv_now(r->loop);
    event->capacity = UINT16_MAX;
    raft_set_max_inflight_entries(&r->raft, inflight_limit(r));
    early_election_adapt_event(r, event);
    if (event->type == RAFT_START && old_copy_is_behind(r))
        rv = start_as_follower(r, event, &update);
    else
        rv = step_libraft(r, event, &update);
    if (rv == 0) {
        handle_update(r, &update);
        step_advance(r);
    } else if (!is_refusal(event, rv)) {
        replog_die_raft(r, rv, "raft");
    }
    return rv;
}

static void on_raft_timeout(uv_timer_t *timer)
{
    struct raft_event event = {.type = RAFT_TIMEOUT};
    struct replog *r = timer->data;

    /* A node that is removed or behind stays a follower and never asks for votes. */
    if (!r->removed && !old_copy_is_behind(r))
        step_event(r, &event);
}

static void arm_timer(struct replog *r)
{
    uint64_t now = uv_now(r->loop), due = early_election_next_timeout(r);

    if (!r->fatal && !r->closing)
        uv_timer_start(&r->timer, on_raft_timeout, due > now ? due - now : 1, 0);
}

/* Events from the disk: at the start, and whenever the wal has stored more */

/* Describes the recovered snapshot and log for libraft's first event. */
static int fill_start(struct replog *r, struct raft_event *event, struct raft_snapshot_metadata *m)
{
    int rv;

    if (r->recovered.index > 0) {
        m->index = r->recovered.index;
        m->term = r->recovered.term;
        m->configuration_index = r->recovered.config_index;
        rv = replog_decode_config(&r->recovered.config, &m->configuration);
        if (rv != 0)
            return rv;
        event->start.metadata = m;
    }
    event->start.entries = calloc(r->log.n + 1, sizeof *event->start.entries);
    if (event->start.entries == NULL)
        return RAFT_NOMEM;
    event->start.start_index = r->log.first;
    event->start.n_entries = (unsigned)r->log.n;
    for (size_t i = 0; i < r->log.n; i++) {
        const struct replog_entry *e = &r->log.entries[i];

        event->start.entries[i] =
            (struct raft_entry){.term = e->term, .type = e->type, .buf = {e->data, e->len}, .batch = e->data};
    }
    return 0;
}

/* Finds out whether the newest recovered configuration gives only this node a vote. */
static int find_lone_voter(const struct replog *r, bool *is_lone)
{
    struct buf config = r->recovered.config;
    struct raft_configuration c;
    int rv;

    for (const struct replog_entry *e = r->log.entries; r->log.n > 0 && e < r->log.entries + r->log.n; e++) {
        if (e->type == RAFT_CHANGE)
            config = (struct buf){.data = e->data, .len = e->len};
    }
    *is_lone = false;
    if (config.len == 0)
        return 0;
    rv = replog_decode_config(&config, &c);
    if (rv != 0)
        return rv;
    for (unsigned i = 0; i < c.n; i++) {
        if (c.servers[i].role != RAFT_VOTER)
            continue;
        *is_lone = c.servers[i].id == r->raft.id;
        if (!*is_lone)
            break;
    }
    raft_configuration_close(&c);
    return 0;
}

/* libraft lets a lone voter lead in its old term. But a leader sends entries while it still writes them, so a
 * node that was being added may have entries of that term that a crash took from this log. Other entries with
 * the same index and term would make the two logs differ for good. */
static void begin_lone_term(struct replog *r)
{
    struct tx_error e;

    r->term++;
    r->vote = r->raft.id;
    if (wal_set_vote(r->wal, r->term, r->vote, &e) != 0)
        replog_die(r, &e);
}

static void start_libraft(struct replog *r)
{
    struct raft_event event = {.type = RAFT_START, .start = {.term = r->term, .voted_for = r->vote}};
    struct raft_snapshot_metadata m;
    int rv = fill_start(r, &event, &m);

    if (rv != 0) {
        if (event.start.metadata != NULL)
            raft_configuration_close(&m.configuration);
        replog_die_raft(r, rv, "start");
        return;
    }
    /* After an error it is unknown whether libraft has freed the entries. Leak them, since the process is about
     * to exit. */
    if (step_event(r, &event) == 0)
        free(event.start.entries);
    else
        r->log.n = 0;
}

static void on_listened(uv_timer_t *timer)
{
    struct replog *r = timer->data;

    r->listen_ms = 0;
    step_start(r);
}

void step_start(struct replog *r)
{
    bool has_history = log_cache_last(&r->log) > 1; /* a log of one entry has never had a second node */
    bool is_lone = false;
    int rv = find_lone_voter(r, &is_lone);
    bool leads_again = is_lone && has_history && !old_copy_is_behind(r);

    if (rv != 0)
        replog_die_raft(r, rv, "start");
    if (r->fatal)
        return;
    if (leads_again && r->listen_ms > 0) {
        uv_timer_start(&r->timer, on_listened, r->listen_ms, 0);
        if (r->cb.members != NULL)
            r->cb.members(r->cb.ctx, &(struct replog_member){r->raft.id, r->raft.address, true, 0}, 1);
        return;
    }
    r->started = true;
    if (leads_again)
        begin_lone_term(r);
    if (!r->fatal)
        start_libraft(r);
    old_copy_check(r);
}

void step_on_persisted(void *ctx, uint64_t index)
{
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES, .persisted_entries = {.index = index}};
    struct replog *r = ctx;

    log_cache_free_replaced(&r->log);
    /* Skip libraft if all written entries were replaced meanwhile, or if a snapshot is about to replace the
     * whole log. */
    if (!r->installing && index > r->raft.last_stored)
        step_event(r, &event);
}

/* The wal has stored the snapshot. Now libraft and the log cache can drop the entries that it contains. */
void step_on_snapshotted(void *ctx, struct snapshot *s)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    struct replog *r = ctx;
    int rv;

    /* A newer snapshot from the leader may have arrived meanwhile. */
    if (r->fatal || r->installing || s->index <= r->snapshot_index) {
        r->snapshotting = false;
        return;
    }
    event.snapshot.trailing = (unsigned)(s->index - r->snapshot_keep + 1);
    event.snapshot.metadata.index = s->index;
    event.snapshot.metadata.term = s->term;
    event.snapshot.metadata.configuration_index = s->config_index;
    rv = replog_decode_config(&s->config, &event.snapshot.metadata.configuration);
    if (rv != 0) {
        replog_die_raft(r, rv, "snapshot");
        return;
    }
    step_event(r, &event);
    /* Clear `snapshotting` only now. Otherwise step_event() could have started the next snapshot. */
    r->snapshotting = false;
    r->snapshot_index = s->index;
    r->snapshots++;
    log_cache_drop_before(&r->log, r->snapshot_keep);
    log_line(LOG_INFO, "snapshot", "index=%" PRIu64 " bytes=%zu", s->index, s->data.len);
}

void step_on_installed(void *ctx, uint64_t index)
{
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT, .persisted_snapshot = {.last = true}};
    struct replog *r = ctx;
    struct snapshot *s = &r->receiver.snapshot;
    struct tx_error e;
    int rc;

    if (r->fatal || r->closing)
        return;
    rc = r->cb.restore(r->cb.ctx, s->data.data, s->data.len, &e);
    if (rc != 0) {
        err_wrap(&e, rc, "snapshot %" PRIu64 " from the leader", index);
        replog_die(r, &e);
        return;
    }
    install_snapshot_discard(r);
    r->installing = false;
    r->commit = r->applied = r->snapshot_index = index;
    r->bytes_since_snapshot = 0;
    r->installs++;
    event.persisted_snapshot.metadata = r->installing_metadata;
    memset(&r->installing_metadata, 0, sizeof r->installing_metadata);
    step_event(r, &event);
}

void step_on_failed(void *ctx, const struct tx_error *e)
{
    replog_die(ctx, e);
}
