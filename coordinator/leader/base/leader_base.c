/* leader_base: what all parts of the leader use: the log entry that is being gathered, answers, and memory.
 * See leader_internal.h. */
#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/base/leader_internal.h"
#include "coordinator/leader/base/readers.h"

bool leader_ours(struct leader *d, const struct txid *id)
{
    if (id->group == d->group)
        return true;
    d->counters.strangers++;
    d->counters.stranger_group = id->group;
    return false;
}

bool leader_hears(const struct leader *d, const struct known_agent *a)
{
    return d->now - a->heard_ms <= d->options.agent_timeout_ms;
}

void *leader_alloc(size_t n, size_t size)
{
    void *p = calloc(n, size);

    if (p == NULL)
        memory_exhausted("what the leader keeps");
    return p;
}

uint64_t leader_wall(const struct leader *d)
{
    return d->wall + (d->now - d->wall_seen);
}

void leader_propose(struct leader *d)
{
    size_t len;
    uint8_t *data;

    if (d->entry.failed)
        memory_exhausted("an entry of the log");
    data = buf_detach(&d->entry, &len);
    d->n_records = 0;
    d->ops.propose(d->ops.ctx, data, len, d->ticket++);
}

uint64_t leader_log(struct leader *d, struct record *r)
{
    assert(record_version(r) <= RECORD_COMMON || readers_check(d, record_version(r), NULL) == TX_OK);
    r->at_ms = leader_wall(d);
    if (d->n_records > 0 && d->entry.len > ENTRY_LIMIT)
        leader_propose(d);
    if (d->n_records++ == 0)
        record_begin(&d->entry);
    record_append(&d->entry, r);
    return d->ticket;
}

void leader_keep_together(struct leader *d)
{
    if (d->entry.len > ENTRY_LIMIT / 2)
        leader_propose(d);
}

uint64_t leader_barrier(struct leader *d)
{
    if (d->n_records++ == 0)
        record_begin(&d->entry);
    return d->ticket;
}

void leader_lazily(struct leader *d)
{
    if (d->lazy_since == 0)
        d->lazy_since = d->now + 1; /* because 0 means that nothing waits */
}

const char *leader_address(const struct leader *d)
{
    const struct ledger_node *n = ledger_node(d->ledger, d->leader_id);

    if (d->leader_id != 0 && d->leader_id == d->options.node_id && d->options.address != NULL)
        return d->options.address;
    return n != NULL ? n->address : "";
}

void leader_reply(struct leader *d, const struct reply_to *to, const struct wire_message *m)
{
    d->counters.answers++;
    d->counters.agent_answers += m->type == WIRE_WORK || m->type == WIRE_LOCATED;
    d->ops.reply(d->ops.ctx, to, m);
}

void leader_reply_error(struct leader *d, const struct reply_to *to, int code, const char *format, ...)
{
    struct wire_message m = {.type = WIRE_ERROR};
    char text[TEXT_LIMIT + 1];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (code == TX_EBUSY) {
        memcpy(d->limit, text, sizeof d->limit);
        d->limit_ms = d->now;
    }
    m.error = (struct wire_error){.code = code, .text = text};
    if (code == TX_ENOTLEADER && !d->leading && *leader_address(d) != '\0')
        m.error.leader = leader_address(d);
    leader_reply(d, to, &m);
}

void leader_reply_unknown(struct leader *d, const struct reply_to *to)
{
    leader_reply_error(d, to, TX_EUNKNOWN, "it is not known whether the log has taken it; ask again");
}
