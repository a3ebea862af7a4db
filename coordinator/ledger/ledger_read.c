/* ledger_read: lets code outside of this folder look up, walk and count the ledger's entries. */
#include <string.h>

#include "coordinator/ledger/ledger_table.h"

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

const char *ledger_branch_evidence(const struct ledger *l, const struct txid *id, uint16_t branch,
                                   const char *resource)
{
    const struct decision *decision = ledger_decision(l, id->session, id->sequence);

    for (size_t i = 0; decision != NULL && i < decision->n_branches; i++)
        if (decision->branches[i].number == branch && strcmp(decision->branches[i].resource, resource) == 0)
            return decision->branches[i].evidence;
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

enum drain_state ledger_drain_state(const struct ledger *l, const char *resource)
{
    const struct resource_entry *r = ledger_find_resource(l, resource);

    return r != NULL ? r->drain : DRAIN_NONE;
}

bool ledger_has_drains(const struct ledger *l)
{
    const struct resource_entry *r = l->resources;

    while (r != NULL && r->drain == DRAIN_NONE)
        r = r->hh.next;
    return r != NULL;
}

bool ledger_has_switches(const struct ledger *l)
{
    return l->is_confirmed || l->given_up != NULL || ledger_has_drains(l);
}

bool ledger_has_positions(const struct ledger *l)
{
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next) {
        if (r->position[0] != '\0' || r->problem[0] != '\0')
            return true;
    }
    return false;
}

uint64_t ledger_join_term(const struct ledger *l)
{
    return l->join_term;
}

const struct ledger_node *ledger_get_node(const struct ledger *l, uint64_t id)
{
    const struct node_entry *n = ledger_find_node(l, id);

    return n == NULL ? NULL : &n->n;
}

void ledger_each_session(const struct ledger *l, bool (*f)(void *arg, const struct session *s), void *arg)
{
    ledger_each_session_from(l, 0, f, arg);
}

void ledger_each_session_from(const struct ledger *l, uint64_t first,
                              bool (*f)(void *arg, const struct session *s), void *arg)
{
    const struct session_entry *s = ledger_find_session(l, first);

    if (s == NULL)
        s = l->sessions;
    while (s != NULL && f(arg, &s->s))
        s = s->hh.next;
}

void ledger_each_open_session(const struct ledger *l, bool (*f)(void *arg, const struct session *s), void *arg)
{
    for (const struct session_entry *s = l->open_by_nonce; s != NULL; s = s->hh_nonce.next) {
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

void ledger_each_unsettled(const struct ledger *l, bool (*f)(void *arg, const struct decision *d), void *arg)
{
    for (const struct decision_entry *e = l->unsettled; e != NULL; e = e->unsettled_next) {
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
