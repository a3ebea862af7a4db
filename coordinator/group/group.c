/* group: tracks the members and which of them are up, exchanges greetings and key lists with them, and explains
 * why there is no leader. */
#include "coordinator/group/group.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/auth/authenticate.h"
#include "coordinator/group/backup_watch.h"
#include "coordinator/group/handover.h"
#include "coordinator/ledger/record.h"
#include "libtx/shared/net/server/listener.h"
#include "libtx/shared/util/log.h"

enum {
    GROUP_GREETINGS = 4,     /* a node sends its key lists (enum group_note) with every fourth greeting */
    GROUP_SILENCE_MS = 2000, /* a node counts as down after this silence; Raft does not use this value */
    GROUP_TLS_GREETINGS = 4, /* after this many greetings without NOTE_TLS, a node counts as having TLS off */
    GROUP_BACKUP_GREETINGS = 4, /* after this many greetings without NOTE_BACKUP, a node has no backup */
    GROUP_COMPLAIN_MS = 60000,
    /* A node with a new address warns after hearing no other node for this long. */
    GROUP_LOST_MS = 5000,
    /* A lone voter listens this long at its start. That covers a redial and an exchange of greetings. */
    GROUP_LISTEN_MS = 2000,
    GROUP_COPY_MS = 600000, /* how long an old copy is still reported while the original node is up */
};

/* The type of a note (a non-Raft message between nodes). A note begins with the sender's group id and log id,
 * and then this type. */
enum group_note {
    NOTE_LEDGER = 1,          /* the coordinators' keys of the sender's ledger */
    NOTE_FILE = 2,            /* operators of the sender's keys file */
    NOTE_COPY = 3,            /* the sender is an old copy, and stops; has its address */
    NOTE_PENDING_RESTORE = 4, /* the sender leads a group from an old image, and cannot log that yet */
    NOTE_BID = 5,             /* the term, and a follower's bid for the lead; see handover.h */
    NOTE_TLS = 6,    /* the sender's struct group_tls (u8, u64); precedes each greeting, unless TLS is off */
    NOTE_BACKUP = 7, /* Unix time of the sender's newest backup (u64); precedes each greeting, if it has one */
};

struct group {
    struct group_options options;
    uv_loop_t *loop;
    uv_timer_t timer;
    struct transport *peers;
    struct replog *replog; /* NULL: not started, or stopped */
    struct leader *leader;
    struct group_node nodes[PEER_NODES];
    size_t n;
    unsigned greetings;       /* greetings since the keys were last sent */
    uint64_t impersonated_ms; /* time of the last log line about an impersonated node */
    /* When to warn next that this node has moved and hears no other node; 0: that is not the case. */
    uint64_t lost_ms;
    /* How many messages for another group the leader had counted at the last warning about them, and when that
     * warning was logged. */
    uint64_t foreign_messages, complained_ms;
    bool has_logged_earlier;
    bool is_restore_pending;    /* NOTE_PENDING_RESTORE has arrived */
    struct group_node stranger; /* the last node that has greeted this one without being a member; id 0: none */
    struct handover handover;
};

/* Like group_find(), for a caller that changes the node. */
static struct group_node *group_find_mutable(struct group *g, uint64_t id)
{
    const struct group_node *n = group_find(g, id);

    return n != NULL ? &g->nodes[n - g->nodes] : NULL;
}

/* Stalled nodes */

static void node_set_stored(struct group_node *n, uint64_t index)
{
    if (index != n->last_index)
        n->stalled_rounds = 0;
    n->last_index = index;
}

/* Counts rounds instead of time, so that a pause of this process blames no node. Without a leader nobody sends
 * entries, so no node counts as stalled. */
static void count_stalled_rounds(struct group *g, const struct replog_status *log)
{
    const struct group_node *leader = group_find(g, log->leader_id);
    uint64_t newest = leader != NULL ? MAX(log->last_index, leader->last_index) : 0;

    for (size_t i = 0; i < g->n; i++) {
        struct group_node *n = &g->nodes[i];
        bool has_index = n->greeted || n->id == log->node_id;

        if (n->voter && group_alive(g, n) && has_index && n->last_index < newest)
            n->stalled_rounds++;
        else
            n->stalled_rounds = 0;
    }
}

/* Messages from other nodes */

static bool on_receive(void *ctx, uint64_t from, const void *data, size_t len, bool is_bare)
{
    struct group *g = ctx;
    struct group_node *n;

    if (g->replog == NULL || !(is_bare ? replog_receive_bare : replog_receive)(g->replog, data, len))
        return false;
    n = group_find_mutable(g, from);
    if (n != NULL)
        n->heard_ms = uv_now(g->loop);
    return true;
}

static void greet(struct group *g, const struct replog_status *log, uint64_t to, const char *address)
{
    const struct peer_greeting p = {.group = replog_group(g->replog),
                                    .log = replog_log_id(g->replog),
                                    .last_index = log->stored_index,
                                    .reads = RECORD_VERSION,
                                    .clients = g->options.clients};

    transport_greet(g->peers, to, address, &p);
}

/* Remembers a node that counts this one as a member, but is missing from this node's configuration. A lone
 * voter answers before it leads, because the node sends no watermarks until it knows this one's version. */
static void note_stranger(struct group *g, const struct peer_greeting *p)
{
    struct replog_status log;

    g->stranger.id = p->id;
    snprintf(g->stranger.address, sizeof g->stranger.address, "%s", p->address);
    replog_get_status(g->replog, &log);
    if (group_voters(g) == 1 && log.leader_id == 0 && !log.is_behind)
        greet(g, &log, p->id, p->address);
}

static bool on_greeted(void *ctx, const struct peer_greeting *p)
{
    struct group *g = ctx;
    struct group_node *n = group_find_mutable(g, p->id);

    if (g->replog == NULL || p->group != replog_group(g->replog) || p->log != replog_log_id(g->replog))
        return false;
    if (n == NULL) {
        note_stranger(g, p);
        return false;
    }
    n->heard_ms = uv_now(g->loop);
    n->greeted = true;
    if (n->tls_greetings > 0)
        n->tls_greetings--;
    else
        n->tls = (struct group_tls){.mode = TLS_OFF};
    if (n->backup_greetings > 0)
        n->backup_greetings--;
    else
        n->backup_s = 0;
    node_set_stored(n, p->last_index);
    snprintf(n->address, sizeof n->address, "%s", p->address);
    leader_set_node_address(g->leader, n->heard_ms, p->id, p->clients);
    if (p->reads != 0)
        leader_set_node_version(g->leader, p->id, p->reads);
    return true;
}

static void on_get_watermarks(void *ctx, uint64_t to, bool wants_all, struct watermark_list *out)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_get_watermarks(g->replog, to, wants_all, out);
}

static void on_take_watermarks(void *ctx, uint64_t from, const struct watermark_list *list)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_take_watermarks(g->replog, from, list);
}

static void on_down(void *ctx, uint64_t id, bool is_down)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_note_node(g->replog, id, is_down);
}

struct operators {
    struct group *group;
    uint64_t from;
};

static void add_operator(void *arg, const struct key_entry *entry)
{
    const struct operators *o = arg;
    char text[KEY_TEXT_SIZE];

    if (!leader_add_operator(o->group->leader, uv_now(o->group->loop), entry))
        return;
    key_format(entry->key, text);
    log_line(LOG_WARN, "operator_added", "name=%s key=%s node=%" PRIu64 " text=\"from that node's keys file\"",
             entry->name, text, o->from);
}

static void take_copy_note(struct group *g, struct group_node *n, struct cur *c)
{
    const char *address = cur_str_required(c, ADDRESS_LIMIT);

    if (!cur_done(c) || !n->voter)
        return;
    if (strcmp(n->copy_address, address) != 0)
        log_line(LOG_WARN, "old_copy",
                 "node=%" PRIu64 " address=%s text=\"the node at this address runs on an old copy of its data "
                 "directory, and stops; txadmin doctor has the remedy\"",
                 n->id, address);
    snprintf(n->copy_address, sizeof n->copy_address, "%s", address);
    n->copy_ms = uv_now(g->loop);
}

/* Ignores further bytes, so that a later release can add fields. */
static void take_tls_note(struct group_node *n, struct cur *c)
{
    uint8_t mode = cur_u8(c);
    uint64_t expiry_s = cur_u64(c);

    if (c->bad || mode > TLS_REQUIRE)
        return;
    n->tls = (struct group_tls){.mode = (enum tls_mode)mode, .expiry_s = expiry_s};
    n->tls_greetings = GROUP_TLS_GREETINGS;
}

/* Ignores further bytes, so that a later release can add fields. */
static void take_backup_note(struct group_node *n, struct cur *c)
{
    uint64_t backup_s = cur_u64(c);

    if (c->bad)
        return;
    n->backup_s = backup_s;
    n->backup_greetings = GROUP_BACKUP_GREETINGS;
}

static void log_handover(const struct group *g, uint64_t to, enum handover_bid_kind kind,
                         const struct reach_tally *t)
{
    log_line(LOG_WARN, "unreachable",
             "address=%s to=%" PRIu64 " programs=%" PRIu32 " agents=%" PRIu32 " heard_programs=%" PRIu32
             " heard_agents=%" PRIu32 " text=\"programs or agents cannot reach this node, so %s; check the "
             "firewall, and this node's listen and advertise\"",
             g->options.clients, to, t->stranded_programs, t->stranded_agents, t->heard_programs,
             t->heard_agents,
             kind == BID_ASK ? "it hands the lead to a node that they reach"
                             : "it returns the lead to the node that served them");
}

static void on_handed_over(void *arg, int rc, const char *why)
{
    (void)arg;
    if (rc != TX_OK)
        log_line(LOG_WARN, "transfer", "error=\"%s\"", why != NULL ? why : tx_strerror(rc));
}

static void take_bid(struct group *g, const struct group_node *n, struct cur *c)
{
    uint64_t term = cur_u64(c), now = uv_now(g->loop);
    struct replog_status log;
    struct handover_bid bid;
    struct reach_tally tally;

    replog_get_status(g->replog, &log);
    if (!handover_decode_bid(&bid, c) || term != log.term || !leader_is_active(g->leader) || !n->voter ||
        group_is_stalled(n) || log.is_transferring || !g->options.allows_handover)
        return;
    /* Ignore bids while the senders merely wait for their handshakes here. */
    if (listener_find_swamped() >= 0)
        return;
    tally = reach_compare(g->leader, &bid.stranded);
    handover_set_role(&g->handover, now, true);
    if (!handover_take_bid(&g->handover, now, n->id, bid.kind, &tally))
        return;
    log_handover(g, n->id, bid.kind, &tally);
    replog_transfer(g->replog, n->id, on_handed_over, NULL);
}

static bool notes_take(void *ctx, uint64_t from, const uint8_t *key, const void *data, size_t len)
{
    struct group *g = ctx;
    struct group_node *n = group_find_mutable(g, from);
    struct cur c;
    uint8_t note;

    cur_init(&c, data, len);
    if (g->replog == NULL || n == NULL || cur_u64(&c) != replog_group(g->replog) ||
        cur_u64(&c) != replog_log_id(g->replog))
        return false;
    note = cur_u8(&c);
    if (note == NOTE_COPY)
        take_copy_note(g, n, &c);
    if (note == NOTE_TLS)
        take_tls_note(n, &c);
    if (note == NOTE_BACKUP)
        take_backup_note(n, &c);
    if (note == NOTE_BID)
        take_bid(g, n, &c);
    g->is_restore_pending = g->is_restore_pending || note == NOTE_PENDING_RESTORE;
    /* Do not count a copy as heard, or the messages for its original would go to the copy's address. */
    if (note == NOTE_COPY || key == NULL)
        return false;
    if (note == NOTE_LEDGER)
        return authenticator_take_keys(g->options.authenticator, key, c.p, (size_t)(c.end - c.p));
    if (note != NOTE_FILE)
        return false;
    return !authenticator_is_coordinator(g->options.authenticator, key) ||
           file_operators_read(c.p, (size_t)(c.end - c.p), add_operator, &(struct operators){g, from});
}

static bool on_one_node(void *ctx, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE])
{
    const struct group *g = ctx;

    return authenticator_one_node(g->options.authenticator, a, b);
}

static void on_authenticated(void *ctx, const uint8_t key[KEY_SIZE], bool lacks_tls)
{
    struct group *g = ctx;

    plain_keys_note(g->options.plain_keys, uv_now(g->loop), key, lacks_tls);
}

static void on_impersonated(void *ctx, uint64_t id, const uint8_t key[KEY_SIZE])
{
    struct group *g = ctx;
    char text[KEY_TEXT_SIZE];

    if (uv_now(g->loop) - g->impersonated_ms < GROUP_SILENCE_MS)
        return;
    g->impersonated_ms = uv_now(g->loop);
    key_format(key, text);
    log_line(LOG_WARN, "impersonated",
             "node=%" PRIu64
             " key=%s text=\"a key of another name claims to be this node; if the node has a new key, add it "
             "under the old key's name, or revoke the old key: txadmin key revoke\"",
             id, text);
}

/* A single coordinator that has lost its data directory begins a new group. The only sign may be that agents
 * and clients still refer to the old group. */
static void warn_of_other_group(struct group *g)
{
    struct leader_counters n;

    leader_count(g->leader, &n);
    if (n.foreign_messages == g->foreign_messages ||
        (g->complained_ms != 0 && uv_now(g->loop) - g->complained_ms < GROUP_COMPLAIN_MS))
        return;
    g->complained_ms = uv_now(g->loop);
    log_line(LOG_ERROR, "other_group",
             "group=%016" PRIx64 " here_group=%016" PRIx64 " count=%" PRIu64
             " text=\"agents or applications refer to transactions of another group: was the data directory of "
             "this coordinator lost, or is its disk not mounted? Then stop it and bring the data back; this "
             "node decides nothing for that group\"",
             n.foreign_group, replog_group(g->replog), n.foreign_messages - g->foreign_messages);
    g->foreign_messages = n.foreign_messages;
}

const char *group_earlier_warning(const struct group *g)
{
    struct leader_counters n;

    if (g->replog == NULL || replog_group(g->replog) != 0)
        return NULL;
    leader_count(g->leader, &n);
    if (n.orphan_requests == 0)
        return NULL;
    return "programs of an earlier group have called this empty node, so it creates no group. Add it to "
           "theirs, or restore a backup if all nodes have lost their data. To give that group up, stop "
           "those programs and then restart the nodes";
}

static void warn_of_earlier_group(struct group *g)
{
    const char *warning = g->has_logged_earlier ? NULL : group_earlier_warning(g);

    if (warning == NULL)
        return;
    g->has_logged_earlier = true;
    log_line(LOG_WARN, "earlier_group", "text=\"%s\"", warning);
}

static void warn_of_name_clashes(struct group *g)
{
    struct leader_name_clash n;

    while (leader_take_name_clash(g->leader, &n))
        log_line(LOG_WARN, "agent_refused",
                 "agent=%s address=%s error=\"another agent uses this name, too; give each a name of its own\"",
                 n.name, n.address);
}

static void note_begin(const struct group *g, struct buf *out, enum group_note note)
{
    buf_init(out);
    buf_put_u64(out, replog_group(g->replog));
    buf_put_u64(out, replog_log_id(g->replog));
    buf_put_u8(out, (uint8_t)note);
}

static void note_end(struct group *g, struct buf *out)
{
    for (size_t i = 0; i < g->n && !out->failed; i++) {
        if (g->nodes[i].id != g->options.node_id)
            transport_note(g->peers, g->nodes[i].id, g->nodes[i].address, out->data, out->len);
    }
    buf_release(out);
}

static void notes_send_keys(struct group *g)
{
    const struct ledger *l = leader_ledger(g->leader);
    struct buf out;

    if (g->options.security == NULL)
        return;
    note_begin(g, &out, NOTE_FILE);
    if (!leader_is_active(g->leader) &&
        file_operators_write(authenticator_file(g->options.authenticator), l, &out) > 0)
        note_end(g, &out);
    else
        buf_release(&out);
    if (++g->greetings < GROUP_GREETINGS)
        return;
    g->greetings = 0;
    note_begin(g, &out, NOTE_LEDGER);
    relayed_keys_write(l, &out);
    note_end(g, &out);
}

struct group_tls group_get_own_tls(const struct group *g)
{
    struct tls_config *tls = g->options.security != NULL ? g->options.security->tls : NULL;

    return (struct group_tls){.mode = tls_config_get_mode(tls),
                              .expiry_s = (uint64_t)tls_config_get_expiry(tls)};
}

static void notes_send_tls(struct group *g)
{
    const struct group_tls own = group_get_own_tls(g);
    struct buf out;

    if (own.mode == TLS_OFF)
        return;
    note_begin(g, &out, NOTE_TLS);
    buf_put_u8(&out, (uint8_t)own.mode);
    buf_put_u64(&out, own.expiry_s);
    note_end(g, &out);
}

uint64_t group_get_backup_s(const struct group *g, const struct group_node *n)
{
    return n->id == g->options.node_id ? backup_watch_get_newest_s() : n->backup_s;
}

static void notes_send_backup_time(struct group *g)
{
    uint64_t backup_s = backup_watch_get_newest_s();
    struct buf out;

    if (backup_s == 0)
        return;
    note_begin(g, &out, NOTE_BACKUP);
    buf_put_u64(&out, backup_s);
    note_end(g, &out);
}

static void notes_send_copy(struct group *g)
{
    struct buf out;

    note_begin(g, &out, NOTE_COPY);
    buf_put_str(&out, g->options.peer_address);
    if (g->stranger.id != 0 && !out.failed)
        transport_note(g->peers, g->stranger.id, g->stranger.address, out.data, out.len);
    note_end(g, &out);
}

/* Keeps the followers from refusing their files "old-image" while the restore waits for another node. */
static void notes_send_pending_restore(struct group *g)
{
    struct buf out;

    if (leader_check_old_image(g->leader, NULL) == TX_OK)
        return;
    note_begin(g, &out, NOTE_PENDING_RESTORE);
    note_end(g, &out);
}

static void notes_send_bid(struct group *g, const struct replog_status *log)
{
    const struct group_node *leader = group_find(g, log->leader_id);
    uint64_t now = uv_now(g->loop);
    struct handover_bid bid;
    struct buf out;

    handover_set_role(&g->handover, now, log->role == REPLOG_LEADER);
    if (leader == NULL || leader->id == g->options.node_id || !g->options.allows_handover)
        return;
    handover_make_bid(&g->handover, now, reach_list_stranded(g->leader, now, &bid.stranded), &bid);
    if (bid.kind == BID_NONE)
        return;
    note_begin(g, &out, NOTE_BID);
    buf_put_u64(&out, log->term);
    handover_encode_bid(&bid, &out);
    if (!out.failed)
        transport_note(g->peers, leader->id, leader->address, out.data, out.len);
    buf_release(&out);
}

static void forget_old_copies(struct group *g)
{
    for (struct group_node *n = g->nodes; n < g->nodes + g->n; n++) {
        if (n->heard_ms > n->copy_ms + GROUP_COPY_MS)
            *n->copy_address = '\0';
    }
}

/* Whether this node has a new address and hears from no other node. Perhaps the others have moved at the same
 * time. */
static bool is_lost(const struct group *g)
{
    bool moved = false;

    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id != g->options.node_id && group_alive(g, &g->nodes[i]))
            return false;
        moved = moved || g->nodes[i].moved;
    }
    return moved && g->n > 1;
}

static void warn_of_move(struct group *g)
{
    uint64_t now = uv_now(g->loop);

    if (!is_lost(g))
        g->lost_ms = 0;
    else if (g->lost_ms == 0)
        g->lost_ms = now + GROUP_LOST_MS;
    if (g->lost_ms == 0 || now < g->lost_ms)
        return;
    g->lost_ms = now + GROUP_COMPLAIN_MS;
    log_line(LOG_ERROR, "moved", "peer_address=%s text=\"no messages arrive from other nodes: %s\"",
             g->options.peer_address, group_remedy(g));
}

/* Logs the warnings that are due. Call it in each round of greetings. */
static void warnings_log(struct group *g)
{
    warn_of_other_group(g);
    warn_of_earlier_group(g);
    warn_of_name_clashes(g);
    warn_of_move(g);
}

static void group_on_timer(uv_timer_t *timer)
{
    struct group *g = timer->data;
    struct replog_status status;

    replog_get_status(g->replog, &status);
    replog_save_watermarks(g->replog);
    if (status.is_old_copy && group_is_listening(g))
        notes_send_copy(g);
    if (status.is_behind)
        return; /* a greeting would draw the others' messages away from the original node */
    notes_send_tls(g);
    notes_send_backup_time(g);
    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id != g->options.node_id)
            greet(g, &status, g->nodes[i].id, g->nodes[i].address);
        else
            node_set_stored(&g->nodes[i], status.stored_index);
    }
    count_stalled_rounds(g, &status);
    forget_old_copies(g);
    notes_send_pending_restore(g);
    notes_send_bid(g, &status);
    notes_send_keys(g);
    warnings_log(g);
}

/* replog's callbacks */

void group_send(void *group, uint64_t to, const char *address, const void *data, size_t len)
{
    struct group *g = group;

    transport_send(g->peers, to, address, data, len);
}

static struct group_node node_make(struct group *g, const struct replog_member *m)
{
    const struct group_node *old = group_find_mutable(g, m->id);
    struct group_node n = {.id = m->id, .voter = m->voter};
    bool self = m->id == g->options.node_id && g->options.peer_address != NULL;

    snprintf(n.address, sizeof n.address, "%s", self ? g->options.peer_address : m->address);
    n.moved = strcmp(n.address, m->address) != 0;
    if (old != NULL) {
        n.heard_ms = old->heard_ms;
        n.greeted = old->greeted;
        n.last_index = old->last_index;
        n.stalled_rounds = old->stalled_rounds;
        n.copy_ms = old->copy_ms;
        n.tls = old->tls;
        n.tls_greetings = old->tls_greetings;
        memcpy(n.copy_address, old->copy_address, sizeof n.copy_address);
    }
    return n;
}

static void group_publish_members(struct group *g)
{
    uint64_t ids[PEER_NODES];

    for (size_t i = 0; i < g->n; i++)
        ids[i] = g->nodes[i].id;
    transport_keep(g->peers, ids, g->n);
    if (g->leader != NULL)
        leader_set_members(g->leader, uv_now(g->loop), ids, g->n);
}

void group_members(void *group, const struct replog_member *members, size_t n)
{
    struct group *g = group;
    struct group_node nodes[PEER_NODES];

    n = n < PEER_NODES ? n : PEER_NODES;
    for (size_t i = 0; i < n; i++)
        nodes[i] = node_make(g, &members[i]);
    if (n > 0)
        memcpy(g->nodes, nodes, n * sizeof *nodes);
    g->n = n;
    group_publish_members(g);
}

bool group_is_restore_pending(const struct group *g)
{
    return g->is_restore_pending;
}

/* For admin */

void group_note_relief(struct group *g)
{
    handover_set_role(&g->handover, uv_now(g->loop), true);
    handover_note_relief(&g->handover, uv_now(g->loop));
}

bool group_allows_handover(const struct group *g)
{
    return g->options.allows_handover;
}

bool group_is_listening(const struct group *g)
{
    return g->options.peer_listen != NULL;
}

const char *group_peer_address(const struct group *g)
{
    return g->options.peer_address;
}

const char *group_refusal(const struct group *g, uint64_t id)
{
    return transport_refusal(g->peers, id);
}

struct peer_traffic group_traffic(const struct group *g)
{
    return transport_traffic(g->peers);
}

const struct group_node *group_nodes(const struct group *g, size_t *n)
{
    *n = g->n;
    return g->nodes;
}

const struct group_node *group_find(const struct group *g, uint64_t id)
{
    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id == id)
            return &g->nodes[i];
    }
    return NULL;
}

size_t group_voters(const struct group *g)
{
    size_t voters = 0;

    for (size_t i = 0; i < g->n; i++)
        voters += g->nodes[i].voter;
    return voters;
}

bool group_alive(const struct group *g, const struct group_node *n)
{
    return n->id == g->options.node_id ||
           (n->heard_ms != 0 && uv_now(g->loop) - n->heard_ms <= GROUP_SILENCE_MS);
}

size_t group_live_nodes(const struct group *g, struct leader_live_node out[PEER_NODES])
{
    size_t n = 0;

    for (size_t i = 0; i < g->n && g->options.security != NULL; i++) {
        const struct group_node *node = &g->nodes[i];
        const uint8_t *key = node->id == g->options.node_id ? g->options.security->self->public_key
                             : group_alive(g, node)         ? transport_key(g->peers, node->id)
                                                            : NULL;

        if (key == NULL)
            continue;
        out[n].node = node->id;
        memcpy(out[n++].key, key, KEY_SIZE);
    }
    return n;
}

const char *group_state(const struct group *g, const struct group_node *n)
{
    if (!group_alive(g, n))
        return "down";
    return n->id == g->options.node_id || uv_now(g->loop) - n->heard_ms <= 3 * GROUP_GREET_MS ? "up" : "silent";
}

const char *group_remedy(const struct group *g)
{
    return is_lost(g)
               ? "this node has a new address. If the others have one, too, they can't find each other: start "
                 "them at their old addresses again, and move one at a time"
               : "bring a majority of the group's nodes up, and look at their logs. If their data is lost for "
                 "good, see operations/lost-majority.md in the manual";
}

void group_describe(const struct group *g, char *text, size_t size)
{
    size_t voters = group_voters(g), reachable = 0, at = 0;

    *text = '\0';
    for (size_t i = 0; i < g->n; i++) {
        const struct group_node *n = &g->nodes[i];

        if (!n->voter)
            continue;
        reachable += group_alive(g, n);
        if (!group_alive(g, n) && at < size)
            at += (size_t)snprintf(text + at, size - at, "node %" PRIu64 " (%s) is %s, ", n->id, n->address,
                                   group_is_old_copy(n) ? "an old copy" : "unreachable");
    }
    if (at < size)
        snprintf(text + at, size - at, "%zu of %zu reachable, %zu needed", reachable, voters, voters / 2 + 1);
}

/* Opening and closing */

int group_open(struct group **out, uv_loop_t *loop, const struct group_options *options, struct tx_error *e)
{
    struct group *g = calloc(1, sizeof *g);
    struct transport_options peer = {.node_id = options->node_id,
                                     .listen = options->peer_listen,
                                     .address = options->peer_address,
                                     .receive = on_receive,
                                     .greeted = on_greeted,
                                     .noted = notes_take,
                                     .one_node = on_one_node,
                                     .impersonated = on_impersonated,
                                     .authenticated = options->plain_keys != NULL ? on_authenticated : NULL,
                                     .down = on_down,
                                     .get_watermarks = on_get_watermarks,
                                     .take_watermarks = on_take_watermarks,
                                     .ctx = g,
                                     .security = options->security};
    int rc;

    if (g == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    g->options = *options;
    g->loop = loop;
    rc = transport_open(&g->peers, loop, &peer, e);
    if (rc != TX_OK) {
        free(g);
        return rc;
    }
    uv_timer_init(loop, &g->timer);
    g->timer.data = g;
    *out = g;
    return TX_OK;
}

void group_start(struct group *g, struct replog *replog, struct leader *leader)
{
    g->replog = replog;
    g->leader = leader;
    if (group_is_listening(g))
        replog_listen_first(replog, GROUP_LISTEN_MS);
    if (g->n > 0)
        group_publish_members(g); /* the log may have reported the members before the leader was set */
    uv_timer_start(&g->timer, group_on_timer, GROUP_GREET_MS, GROUP_GREET_MS);
}

void group_stop(struct group *g)
{
    g->replog = NULL;
    g->leader = NULL;
    uv_timer_stop(&g->timer);
    transport_stop(g->peers);
}

void group_drop(struct group *g, const uint8_t key[KEY_SIZE])
{
    transport_drop(g->peers, key);
}

static void group_on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void group_close(struct group *g)
{
    group_stop(g);
    transport_close(g->peers);
    uv_close((uv_handle_t *)&g->timer, group_on_closed);
}
