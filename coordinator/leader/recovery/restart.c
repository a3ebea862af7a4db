/* restart: finds the databases that have not shown their count, and the transactions that are too new to be in
 * a lost log. */
#include "coordinator/leader/recovery/restart.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/recovery/witness.h"

/* A session that is not trusted, and still sends heartbeats. */
struct survivor {
    uint64_t session;
    uint32_t first_request; /* the number of its first heartbeat here */
    uint64_t later_from;    /* its transactions from this number on began under this leader; 0: unknown */
    UT_hash_handle hh;
};

struct restart {
    bool has_trust;        /* like `trusted_from`, it lasts as long as the process */
    uint64_t trusted_from; /* only with `has_trust` */
    struct survivor *survivors;
    char doubt[TEXT_LIMIT + 1]; /* names the count that was awaited at the last tick; "": none was */
};

struct unseen_search {
    const struct leader *leader;
    const char *found;
};

static bool search_unseen(void *arg, const struct ledger_resource *r)
{
    struct unseen_search *search = arg;

    if (witness_is_unseen(search->leader, r->name) &&
        ledger_drain_state(search->leader->ledger, r->name) != DRAIN_DONE)
        search->found = r->name;
    return search->found == NULL;
}

static const char *find_unseen(const struct leader *ld)
{
    struct unseen_search search = {.leader = ld};

    ledger_each_resource(ld->ledger, search_unseen, &search);
    return search.found;
}

static struct survivor *survivor_find(const struct restart *r, uint64_t session)
{
    struct survivor *s;

    HASH_FIND(hh, r->survivors, &session, sizeof session, s);
    return s;
}

uint64_t leader_get_trusted_from(const struct leader *ld)
{
    return ld->restart->has_trust ? ld->restart->trusted_from : UINT64_MAX;
}

void leader_trust_from(struct leader *ld, uint64_t session)
{
    ld->restart->trusted_from = MIN(leader_get_trusted_from(ld), session);
    ld->restart->has_trust = true;
}

static bool began_later(const struct leader *ld, const struct txid *id)
{
    const struct survivor *s = survivor_find(ld->restart, id->session);

    return id->session >= leader_get_trusted_from(ld) ||
           (s != NULL && s->later_from != 0 && id->sequence >= s->later_from);
}

const char *restart_explain_doubt(const struct leader *ld, const struct txid *id)
{
    const struct decision *d;

    if ((began_later(ld, id) && !witness_is_log_old(ld)) || id->sequence == TXID_TRIAL ||
        ledger_session_lost(ld->ledger, id->session))
        return NULL;
    d = ledger_decision(ld->ledger, id->session, id->sequence);
    if (d != NULL && d->verdict != VERDICT_STAGED)
        return NULL;
    if (witness_is_log_old(ld))
        return "the group has started from an old image, and cannot log that yet; see txadmin doctor";
    if (!ld->leading)
        return "this node has restarted, so only the leader can presume an abort";
    return *ld->restart->doubt != '\0' ? ld->restart->doubt : NULL;
}

/* ◆ Skips the session's first heartbeat, because the client may have built it before the restart. */
void restart_note_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m)
{
    struct restart *r = ld->restart;
    struct survivor *s;

    if (m->session >= leader_get_trusted_from(ld) || m->next_sequence == 0)
        return;
    s = survivor_find(r, m->session);
    if (s == NULL) {
        s = leader_alloc(1, sizeof *s);
        s->session = m->session;
        s->first_request = from->request;
        HASH_ADD(hh, r->survivors, session, sizeof s->session, s);
    } else if (s->later_from == 0 && from->request != s->first_request) {
        s->later_from = m->next_sequence;
    }
}

/* The part of the leader */

/* ◆ Keeps the doubt while the log is known to be old, because the next leader would not know that. */
static void restart_tick(struct leader *ld)
{
    struct restart *r = ld->restart;
    const char *unseen;

    if (leader_get_trusted_from(ld) == TRUST_ALL)
        return;
    unseen = find_unseen(ld);
    *r->doubt = '\0';
    if (unseen != NULL)
        snprintf(r->doubt, sizeof r->doubt,
                 "the whole group has restarted, and waits until the witness count in %s shows that its log is "
                 "no old image. Bring that database and its agent back, or see txadmin confirm-restart --help",
                 unseen);
    else if (!witness_is_awaited(ld, NULL))
        leader_trust_from(ld, TRUST_ALL);
}

static void restart_begin(struct leader *ld)
{
    struct ledger_counts counts;

    ledger_count(ld->ledger, &counts);
    leader_trust_from(ld, counts.next_session);
    restart_tick(ld);
}

static void restart_clear(struct leader *ld, bool notify)
{
    struct survivor *s, *next;

    (void)notify;
    HASH_ITER(hh, ld->restart->survivors, s, next)
    {
        HASH_DEL(ld->restart->survivors, s);
        free(s);
    }
}

const struct leader_part restart_part = {
    PART_STATE(restart),
    .begin = restart_begin,
    .tick = restart_tick,
    .clear = restart_clear,
};
