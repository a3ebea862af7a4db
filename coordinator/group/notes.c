/* notes: sends and receives the messages between nodes that are neither Raft's nor greetings. */
#include "coordinator/group/notes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/group/state.h"
#include "libtx/shared/net/server/listener.h"
#include "libtx/shared/util/log.h"

enum {
    GROUP_GREETINGS = 4,        /* a node sends its key lists (enum group_note) with every fourth greeting */
    GROUP_BACKUP_GREETINGS = 4, /* after this many greetings without NOTE_BACKUP, a node takes no backups */
};

/* The type of a note (a non-Raft message between nodes). A note begins with the sender's group id and log id,
 * and then this type. */
enum group_note {
    NOTE_LEDGER = 1,          /* the coordinators' keys of the sender's ledger */
    NOTE_FILE = 2,            /* operators of the sender's keys file */
    NOTE_COPY = 3,            /* the sender is an old copy, and stops; has its address */
    NOTE_PENDING_RESTORE = 4, /* the sender leads a group from an old image, and cannot log that yet */
    NOTE_BID = 5,             /* the term, and a follower's bid for the lead; see handover.h */
    NOTE_TLS =
        6, /* the sender's struct group_tls (u8, u64, 2 strings); precedes its greetings, if it has a key */
    NOTE_BACKUP = 7,  /* the sender's struct group_backup (u64, string); precedes each greeting, if it is on */
    NOTE_HISTORY = 8, /* a message of history/copy.c */
    NOTE_TRUST = 9,   /* the sender's leader_get_trusted_from() (u64); follows each greeting */
};

/* Receiving */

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

static void take_tls_note(struct group_node *n, struct cur *c)
{
    uint8_t mode = cur_u8(c);
    uint64_t expiry_s = cur_u64(c);
    const char *error = cur_str_required(c, sizeof n->tls.error - 1);
    const char *files_error = cur_str_required(c, sizeof n->tls.files_error - 1);

    if (!cur_done(c) || mode > TLS_PREFER)
        return;
    n->tls = (struct group_tls){.mode = (enum tls_mode)mode, .expiry_s = expiry_s};
    snprintf(n->tls.error, sizeof n->tls.error, "%s", error);
    snprintf(n->tls.files_error, sizeof n->tls.files_error, "%s", files_error);
    n->has_reported_tls = true;
}

static void take_backup_note(struct group_node *n, struct cur *c)
{
    uint64_t time_s = cur_u64(c);
    const char *error = cur_str_required(c, sizeof n->backup.error - 1);

    if (!cur_done(c))
        return;
    n->backup = (struct group_backup){.is_on = true, .time_s = time_s};
    snprintf(n->backup.error, sizeof n->backup.error, "%s", error);
    n->backup_greetings = GROUP_BACKUP_GREETINGS;
}

static void take_trust_note(struct group *g, struct cur *c)
{
    uint64_t session = cur_u64(c);

    if (cur_done(c))
        leader_trust_from(g->leader, session);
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

static void take_bid(struct group *g, const struct group_node *n, struct cur *c)
{
    uint64_t term = cur_u64(c), now = uv_now(g->loop);
    struct replog_status log;
    struct handover_bid bid;
    struct reach_tally tally;

    replog_get_status(g->replog, &log);
    if (!handover_decode_bid(&bid, c) || term != log.term || !leader_is_active(g->leader) || !n->voter ||
        group_is_stalled(n) || group_is_less_fit(g, n) || log.is_transferring || !g->options.allows_handover)
        return;
    /* Ignore bids while the senders merely wait for their handshakes here. */
    if (listeners_get_totals().is_swamped)
        return;
    tally = reach_compare(g->leader, &bid.stranded);
    handover_set_role(&g->handover, now, true);
    if (!handover_take_bid(&g->handover, now, n->id, bid.kind, &tally))
        return;
    log_handover(g, n->id, bid.kind, &tally);
    group_hand_over(g, n->id);
}

bool notes_take(void *ctx, uint64_t from, const uint8_t *key, const void *data, size_t len)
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
    if (note == NOTE_HISTORY && g->options.take_history != NULL)
        g->options.take_history(from, c.p, (size_t)(c.end - c.p));
    if (note == NOTE_TRUST)
        take_trust_note(g, &c);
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

/* Sending */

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

void notes_send_keys(struct group *g)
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

void notes_send_tls(struct group *g, const struct group_tls *own)
{
    struct buf out;

    if (g->options.security == NULL)
        return;
    note_begin(g, &out, NOTE_TLS);
    buf_put_u8(&out, (uint8_t)own->mode);
    buf_put_u64(&out, own->expiry_s);
    buf_put_str(&out, own->error);
    buf_put_str(&out, own->files_error);
    note_end(g, &out);
}

void notes_send_backup(struct group *g)
{
    struct buf out;

    if (!g->backup.is_on)
        return;
    note_begin(g, &out, NOTE_BACKUP);
    buf_put_u64(&out, g->backup.time_s);
    buf_put_str(&out, g->backup.error);
    note_end(g, &out);
}

void notes_send_copy(struct group *g)
{
    struct buf out;

    note_begin(g, &out, NOTE_COPY);
    buf_put_str(&out, g->options.peer_address);
    if (g->stranger.id != 0 && !out.failed)
        transport_note(g->peers, g->stranger.id, g->stranger.address, out.data, out.len);
    note_end(g, &out);
}

void notes_send_log_state(struct group *g)
{
    bool is_old = leader_check_old_image(g->leader, NULL) != TX_OK;
    struct buf out;

    note_begin(g, &out, is_old ? NOTE_PENDING_RESTORE : NOTE_TRUST);
    if (!is_old)
        buf_put_u64(&out, leader_get_trusted_from(g->leader));
    note_end(g, &out);
}

void notes_send_bid(struct group *g, const struct replog_status *log)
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

void group_send_history(struct group *g, uint64_t to, const struct buf *message)
{
    const struct group_node *n = group_find(g, to);
    struct buf out;

    if (n == NULL || g->replog == NULL || message->failed)
        return;
    note_begin(g, &out, NOTE_HISTORY);
    buf_put_bytes(&out, message->data, message->len);
    if (!out.failed)
        transport_note(g->peers, n->id, n->address, out.data, out.len);
    buf_release(&out);
}
