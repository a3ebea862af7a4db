/* send: fills in and encodes Raft's outgoing messages, and splits long runs of entries over several. */
#include "coordinator/raft/send.h"

#include <stdlib.h>

enum { MESSAGE_BYTES = 512 << 10 /* size limit for the entries of a message; a single entry may exceed it */ };

void replog_send(struct replog *r, struct replog_message *m, const char *address)
{
    const struct raft_server *server = replog_find_server(r, m->to);
    struct buf b;

    m->group = r->identity.group;
    m->log = r->identity.log;
    m->from = r->raft.id;
    m->address = r->raft.address;
    m->to_voter = server != NULL && server->role == RAFT_VOTER;
    buf_init(&b);
    replog_message_encode(&b, m);
    /* If memory runs out, the message counts as lost. */
    if (!b.failed && r->cb.send != NULL)
        r->cb.send(r->cb.ctx, m->to, address, b.data, b.len);
    buf_release(&b);
}

/* Points a->entries at the log entries that follow a->prev_log_index: at most `n`, and no more than fit into a
 * message. */
static void fill_entries(struct replog *r, struct raft_append_entries *a, unsigned n)
{
    size_t bytes = 0;

    a->n_entries = 0;
    while (a->n_entries < n) {
        const struct replog_entry *e = log_cache_at(&r->log, a->prev_log_index + 1 + a->n_entries);

        bytes += e->len;
        if (a->n_entries > 0 && bytes > MESSAGE_BYTES)
            break;
        a->entries[a->n_entries++] = (struct raft_entry){
            .term = e->term, .type = (enum raft_entry_type)e->type, .buf = {e->data, e->len}};
    }
}

/* Returns a pointer to the index of the last entry sent to a node. If two node ids map to the same slot, the
 * latest one takes it over. */
static uint64_t *end_of_sent(struct replog *r, uint64_t id)
{
    struct replog_sent *s = &r->sent[id % REPLOG_MESSAGE_NODES];

    if (s->id != id)
        *s = (struct replog_sent){.id = id};
    return &s->end;
}

/* Sends entries, in several messages if they do not fit into one. But it sends only the first message if the
 * entries do not continue those sent before. libraft is then still searching for the end of the follower's log,
 * and would resend all later messages after each answer. */
void replog_send_entries(struct replog *r, struct replog_message *m, const char *address)
{
    struct raft_append_entries *a = &m->raft.append_entries;
    unsigned left = a->n_entries, room = left < REPLOG_MESSAGE_ENTRIES ? left : REPLOG_MESSAGE_ENTRIES;
    uint64_t *end = end_of_sent(r, m->to);
    bool goes_on = a->prev_log_index == *end;

    a->entries = NULL;
    if (left > 0) {
        a->entries = calloc(room, sizeof *a->entries);
        if (a->entries == NULL)
            return;
    }
    do {
        fill_entries(r, a, left < room ? left : room);
        replog_send(r, m, address);
        left -= a->n_entries;
        if (a->n_entries > 0) {
            a->prev_log_term = a->entries[a->n_entries - 1].term;
            a->prev_log_index += a->n_entries;
        }
    } while (left > 0 && goes_on);
    *end = a->prev_log_index;
    free(a->entries);
}
