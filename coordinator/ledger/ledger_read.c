/* ledger_read: answers questions about the ledger's state. The table at the top of ledger.c says what a
 * missing record means. */
#include "coordinator/ledger/ledger.h"

#include <string.h>

#include "coordinator/ledger/ledger_table.h"

static enum ledger_status status_of_verdict(enum verdict v)
{
    if (v == VERDICT_STAGED)
        return STATUS_STAGED;
    return v == VERDICT_COMMIT ? STATUS_COMMIT : STATUS_ABORT;
}

/* Returns whether this group never issued the id. For a session that is gone any nonce passes, because its
 * nonce is no longer known. */
static bool foreign(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_find_session(l, id->session);

    return id->group != l->group || ledger_never_opened(l, id->session) ||
           (s != NULL && !s->gone && s->s.nonce != id->nonce);
}

enum ledger_status ledger_branch_status(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_known_session(l, id->session);
    const struct decision_entry *e = ledger_find_decision(l, id->session, id->sequence);

    if (id->group == l->group && id->sequence == TXID_TRIAL)
        return STATUS_ABORT;
    if (foreign(l, id))
        return STATUS_FOREIGN;
    if (e != NULL)
        return ledger_staged_lost(l, e) ? STATUS_LOST : status_of_verdict(e->d.verdict);
    if (ledger_is_lost(l, id->session, id->sequence))
        return STATUS_LOST;
    if (s == NULL || s->s.state != SESSION_OPEN || ranges_contains(&s->acknowledged, id->sequence))
        return STATUS_ABORT;
    return STATUS_OPEN;
}

enum ledger_status ledger_outcome(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_known_session(l, id->session);
    const struct decision_entry *e = ledger_find_decision(l, id->session, id->sequence);

    if (foreign(l, id))
        return STATUS_FOREIGN;
    if (e != NULL && !e->presumed)
        return ledger_staged_lost(l, e) ? STATUS_FORGOTTEN : status_of_verdict(e->d.verdict);
    if (s == NULL || ranges_contains(&s->acknowledged, id->sequence) || ledger_session_lost(l, id->session))
        return STATUS_FORGOTTEN;
    return s->s.state == SESSION_OPEN ? STATUS_OPEN : STATUS_ABORT;
}

bool ledger_was_restored(const struct ledger *l)
{
    return l->lost.n > 0;
}

bool ledger_session_lost(const struct ledger *l, uint64_t session)
{
    return ranges_contains(&l->lost, session);
}

uint64_t ledger_group(const struct ledger *l)
{
    return l->group;
}

const struct session *ledger_session(const struct ledger *l, uint64_t id)
{
    const struct session_entry *s = ledger_find_session(l, id);

    return s == NULL ? NULL : &s->s;
}

const struct decision *ledger_decision(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const struct decision_entry *e = ledger_find_decision(l, session, sequence);

    return e == NULL ? NULL : &e->d;
}

const char *ledger_branch_proof(const struct ledger *l, const struct txid *id, uint16_t branch,
                                const char *resource)
{
    const struct decision *decision = ledger_decision(l, id->session, id->sequence);

    for (size_t i = 0; decision != NULL && i < decision->n_branches; i++)
        if (decision->branches[i].number == branch && strcmp(decision->branches[i].resource, resource) == 0)
            return decision->branches[i].proof;
    return NULL;
}

const struct ledger_resource *ledger_get_resource(const struct ledger *l, const char *name)
{
    const struct resource_entry *r = ledger_find_resource(l, name);

    return r == NULL ? NULL : &r->r;
}

struct ledger_position ledger_get_position(const struct ledger *l, const char *resource)
{
    const struct resource_entry *r = ledger_find_resource(l, resource);

    return r == NULL ? (struct ledger_position){"", ""} : (struct ledger_position){r->position, r->problem};
}

bool ledger_has_positions(const struct ledger *l)
{
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next) {
        if (r->position[0] != '\0' || r->problem[0] != '\0')
            return true;
    }
    return false;
}

const struct ledger_node *ledger_get_node(const struct ledger *l, uint64_t id)
{
    const struct node_entry *n = ledger_find_node(l, id);

    return n == NULL ? NULL : &n->n;
}

void ledger_each_session(const struct ledger *l, bool (*f)(void *arg, const struct session *s), void *arg)
{
    for (const struct session_entry *s = l->sessions; s != NULL; s = s->hh.next) {
        if (!f(arg, &s->s))
            return;
    }
}

void ledger_each_decision(const struct ledger *l, bool (*f)(void *arg, const struct decision *d), void *arg)
{
    for (const struct decision_entry *e = l->decisions; e != NULL; e = e->hh.next) {
        if (!f(arg, &e->d))
            return;
    }
}

void ledger_each_resource(const struct ledger *l, bool (*f)(void *arg, const struct ledger_resource *r),
                          void *arg)
{
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next) {
        if (!f(arg, &r->r))
            return;
    }
}

void ledger_each_node(const struct ledger *l, bool (*f)(void *arg, const struct ledger_node *n), void *arg)
{
    for (const struct node_entry *n = l->nodes; n != NULL; n = n->hh.next) {
        if (!f(arg, &n->n))
            return;
    }
}

void ledger_count(const struct ledger *l, struct ledger_counts *out)
{
    *out = (struct ledger_counts){.sessions = HASH_CNT(hh, l->sessions),
                                  .open_sessions = HASH_CNT(hh_nonce, l->open_by_nonce),
                                  .decisions = HASH_COUNT(l->decisions),
                                  .resources = HASH_COUNT(l->resources),
                                  .heuristic = l->n_heuristic,
                                  .keys = HASH_COUNT(l->keys),
                                  .next_session = l->next_session};
}

size_t ledger_heuristic_in(const struct ledger *l, const char *resource)
{
    const struct resource_entry *r = ledger_find_resource(l, resource);

    return r != NULL ? r->n_heuristic : 0;
}
