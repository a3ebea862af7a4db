/* open_txns: see open_txns.h. */
#include "coordinator/leader/open_txns.h"

#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/utf8.h"

enum {
    OPEN_BRANCH_LIMIT = 65536, /* limit of reported branches, for all clients together */
    PACES_PER_TIMEOUT = 5,
    PACE_LEAST_MS = 120, /* InnoDB refreshes its list of waits only after 100 ms without a reader */
    PACE_MOST_MS = 5000,
    /* In an outage all transactions become old. The time between reports then grows, so that all clients
     * together report about this many branches a millisecond. */
    BRANCHES_PER_MS = 4,
};

struct open_txn *open_txns_find(const struct leader *ld, const struct txid *id)
{
    struct open_txn *t;

    HASH_FIND(hh, ld->deadlocks.open, id, sizeof *id, t);
    return t;
}

static struct open_txn *open_txn_add(struct leader *ld, struct lease *lease, const struct txid *id)
{
    struct open_txn *t = leader_alloc(1, sizeof *t);

    t->id = *id;
    t->lease = lease;
    ld->deadlocks.n_open_branches += wire_open_weight(0);
    t->heard_ms = ld->now;
    HASH_ADD(hh, ld->deadlocks.open, id, sizeof t->id, t);
    DL_APPEND(lease->open, t);
    return t;
}

static void open_txn_free(struct leader *ld, struct lease *lease, struct open_txn *t)
{
    ld->deadlocks.n_open_branches -= wire_open_weight(t->n_branches);
    DL_DELETE(lease->open, t);
    HASH_DEL(ld->deadlocks.open, t);
    free(t->branches);
    free(t);
}

static void open_txn_set_branches(struct leader *ld, struct open_txn *t, const struct wire_open *o)
{
    free(t->branches);
    t->branches = leader_alloc(wire_open_weight(o->n_branches), sizeof *t->branches);
    ld->deadlocks.n_open_branches -= wire_open_weight(t->n_branches);
    ld->deadlocks.n_open_branches += wire_open_weight(o->n_branches);
    t->n_branches = o->n_branches;
    for (size_t i = 0; i < o->n_branches; i++) {
        snprintf(t->branches[i].resource, sizeof t->branches[i].resource, "%s", o->branches[i].resource);
        t->branches[i].backend = o->branches[i].backend;
        t->branches[i].number = o->branches[i].number;
    }
}

/* A client may report the transactions of its present session, and those of its own ended ones. */
static bool may_report(const struct leader *ld, const struct lease *lease, const struct txid *id)
{
    const struct session *own = ledger_session(ld->ledger, lease->id),
                         *s = ledger_session(ld->ledger, id->session);

    if (id->session == lease->id)
        return id->nonce == lease->nonce;
    if (s == NULL) /* the ledger has dropped the session */
        return id->session < lease->id;
    return s->state != SESSION_OPEN && s->nonce == id->nonce && own != NULL && key_equal(s->owner, own->owner);
}

/* Adds or updates a reported transaction. Keeps the highest age, because a delayed report makes it look
 * younger. */
static void open_txn_take(struct leader *ld, struct lease *lease, const struct wire_detail *d)
{
    const struct txid id = {ld->group, d->session, d->sequence, d->nonce};
    const struct wire_open *o = &d->open;
    struct open_txn *t = open_txns_find(ld, &id);
    size_t others = ld->deadlocks.n_open_branches - (t != NULL ? wire_open_weight(t->n_branches) : 0);

    if (others + wire_open_weight(o->n_branches) > OPEN_BRANCH_LIMIT ||
        !(t != NULL ? t->lease == lease : may_report(ld, lease, &id)))
        return;
    if (t == NULL)
        t = open_txn_add(ld, lease, &id);
    t->age_ms += ld->now - t->heard_ms;
    if (o->age_ms > t->age_ms)
        t->age_ms = o->age_ms < UINT32_MAX ? o->age_ms : UINT32_MAX;
    t->heard_ms = ld->now;
    t->reported_sequence = o->sequence;
    t->thread = d->thread;
    t->lock_request = d->lock_request;
    t->state = o->state;
    t->is_listed = true;
    utf8_format(t->name, sizeof t->name, "%s", o->name);
    utf8_make_line(t->name);
    open_txn_set_branches(ld, t, o);
}

static void open_txns_take(struct leader *ld, struct lease *lease, const struct wire_heartbeat *m)
{
    struct wire_detail d = {.session = lease->id, .nonce = lease->nonce};
    struct cur entries;
    size_t n = 0;

    cur_init(&entries, m->open.data, m->open.len);
    while (wire_open_next(&entries, &d.open) && (n += wire_open_weight(d.open.n_branches)) <= OPEN_LIMIT) {
        d.sequence = d.open.sequence;
        open_txn_take(ld, lease, &d);
    }
    n = 0;
    cur_init(&entries, m->details.data, m->details.len);
    while (wire_detail_next(&entries, &d) && (n += wire_open_weight(d.open.n_branches)) <= OPEN_LIMIT)
        open_txn_take(ld, lease, &d);
}

void open_txns_report(struct leader *ld, struct lease *lease, const struct wire_heartbeat *m)
{
    struct open_txn *t, *next;

    if (ld->options.deadlock_timeout_ms != 0)
        open_txns_take(ld, lease, m);
    DL_FOREACH_SAFE(lease->open, t, next)
    {
        if (t->is_listed)
            t->is_listed = false;
        else
            open_txn_free(ld, lease, t);
    }
}

/* Returns the transaction that the client names by this sequence number, or NULL. */
static struct open_txn *open_txn_reported_as(const struct leader *ld, const struct lease *lease,
                                             uint64_t sequence)
{
    struct open_txn *t = open_txns_find(ld, &(struct txid){ld->group, lease->id, sequence, lease->nonce});

    for (struct open_txn *other = lease->open; t == NULL && other != NULL; other = other->next)
        t = other->reported_sequence == sequence ? other : NULL;
    return t;
}

void open_txns_stamp(struct leader *ld, const struct lease *lease, const struct wire_list *list)
{
    struct wire_stamp s;
    struct cur entries;

    cur_init(&entries, list->data, list->len);
    for (size_t n = 0; n < OPEN_LIMIT && wire_stamp_next(&entries, &s); n++) {
        struct open_txn *t = open_txn_reported_as(ld, lease, s.sequence);

        for (size_t i = 0; t != NULL && i < t->n_branches; i++) {
            if (t->branches[i].number == s.branch)
                t->branches[i].stamp = s.stamp;
        }
    }
}

uint32_t open_txns_pace_ms(const struct leader *ld)
{
    size_t ms = ld->options.deadlock_timeout_ms / PACES_PER_TIMEOUT;

    if (ms < ld->deadlocks.n_open_branches / BRANCHES_PER_MS)
        ms = ld->deadlocks.n_open_branches / BRANCHES_PER_MS;
    return ms < PACE_LEAST_MS ? PACE_LEAST_MS : ms > PACE_MOST_MS ? PACE_MOST_MS : (uint32_t)ms;
}

struct wire_detection open_txns_answer(struct leader *ld, const struct lease *lease)
{
    struct buf *list = &ld->out.victims;

    buf_reset(list);
    for (const struct open_txn *t = lease != NULL ? lease->open : NULL; t != NULL; t = t->next) {
        if (t->choices > 0)
            wire_victim_put(list, &t->victim);
    }
    return (struct wire_detection){
        ld->options.deadlock_timeout_ms, open_txns_pace_ms(ld), {list->data, list->failed ? 0 : list->len}};
}
