/* ledger_table: the ledger's hash tables, and the rules for removing their entries. */
#include "coordinator/ledger/ledger_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "coordinator/ledger/ledger.h"
#include "coordinator/ledger/nonce_line.h"
#include "libtx/shared/util/buf.h"

/* Two neighbouring fields of struct txid are a decision's key. */
enum { DECISION_KEY = 2 * sizeof(uint64_t) };
static_assert(offsetof(struct txid, sequence) == offsetof(struct txid, session) + sizeof(uint64_t),
              "session and sequence number are one key");

static void remove_oldest_given_up(struct ledger *l)
{
    struct given_up_entry *e = l->given_up;

    HASH_DELETE(hh, l->given_up, e);
    free(e);
}

void ledger_clear(struct ledger *l)
{
    struct session_entry *s, *next_session;
    struct resource_entry *r, *next_resource;
    struct node_entry *n, *next_node;
    struct known_key *k, *next_key;

    HASH_ITER(hh, l->sessions, s, next_session)
    ledger_remove_session(l, s);
    HASH_ITER(hh, l->resources, r, next_resource)
    ledger_remove_resource(l, r);
    HASH_ITER(hh, l->nodes, n, next_node)
    ledger_remove_node(l, n);
    HASH_ITER(hh, l->keys, k, next_key)
    ledger_remove_key(l, k);
    while (l->given_up != NULL)
        remove_oldest_given_up(l);
    lock_table_clear(&l->locks);
}

/* Sessions */

struct session_entry *ledger_find_session(const struct ledger *l, uint64_t id)
{
    struct session_entry *s;

    HASH_FIND(hh, l->sessions, &id, sizeof id, s);
    return s;
}

struct session_entry *ledger_find_open(const struct ledger *l, uint64_t nonce)
{
    struct session_entry *s;

    HASH_FIND(hh_nonce, l->open_by_nonce, &nonce, sizeof nonce, s);
    return s;
}

static struct session_entry *session_entry_new(const struct session *s, bool gone)
{
    size_t name_size = strlen(s->name) + 1;
    struct session_entry *e = calloc(1, sizeof *e + name_size);

    if (e == NULL)
        return NULL;
    e->s = *s;
    e->s.n_decisions = 0;
    e->s.name = memcpy(e->name, s->name, name_size);
    e->s.acknowledged = &e->acknowledged;
    e->gone = gone;
    ranges_init(&e->acknowledged);
    return e;
}

static void session_entry_free(struct session_entry *s)
{
    ranges_release(&s->acknowledged);
    free(s);
}

struct session_entry *ledger_add_session(struct ledger *l, const struct session *s, bool gone)
{
    struct session_entry *e = session_entry_new(s, gone);

    if (e == NULL)
        return NULL;
    HASH_ADD(hh, l->sessions, s.id, sizeof e->s.id, e);
    if (e->hh.tbl == NULL)
        goto out;
    if (e->s.state == SESSION_OPEN) {
        HASH_ADD(hh_nonce, l->open_by_nonce, s.nonce, sizeof e->s.nonce, e);
        if (e->hh_nonce.tbl == NULL) {
            HASH_DELETE(hh, l->sessions, e);
            goto out;
        }
    }
    return e;
out:
    session_entry_free(e);
    return NULL;
}

struct session_entry *ledger_get_session(struct ledger *l, const struct record *r)
{
    struct session_entry *s = ledger_find_session(l, r->session);
    const struct session gone = {.id = r->session,
                                 .state = SESSION_CLOSED,
                                 .opened_ms = r->at_ms,
                                 .ended_ms = r->at_ms,
                                 .retention_over = true,
                                 .name = ""};

    return s != NULL ? s : ledger_add_session(l, &gone, true);
}

void ledger_end_session(struct ledger *l, struct session_entry *s, enum session_state state, uint64_t ended_ms)
{
    assert(s->s.state == SESSION_OPEN && state != SESSION_OPEN);
    HASH_DELETE(hh_nonce, l->open_by_nonce, s);
    s->s.state = state;
    s->s.ended_ms = ended_ms;
}

void ledger_remove_session(struct ledger *l, struct session_entry *s)
{
    while (s->decisions != NULL)
        ledger_remove_decision(l, s->decisions);
    if (s->s.state == SESSION_OPEN)
        HASH_DELETE(hh_nonce, l->open_by_nonce, s);
    HASH_DELETE(hh, l->sessions, s);
    session_entry_free(s);
}

bool ledger_session_may_go(const struct session_entry *s)
{
    return s->s.n_decisions == 0 && (s->s.state == SESSION_CLOSED || s->s.retention_over);
}

/* Decisions */

struct decision_entry *ledger_find_decision(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const uint64_t key[2] = {session, sequence};
    struct decision_entry *e;

    HASH_FIND(hh, l->decisions, key, DECISION_KEY, e);
    return e;
}

/* Returns the worse outcome. One that is known to differ from the decision is worse than a hazard. If both are
 * known, returns `a`. */
static enum heuristic worse(enum heuristic a, enum heuristic b)
{
    if (a == HEURISTIC_NONE)
        return b;
    return a == HEURISTIC_HAZARD && b != HEURISTIC_NONE ? b : a;
}

static size_t decision_size(const struct decision *d)
{
    size_t size =
        sizeof(struct decision_entry) + d->n_branches * sizeof *d->branches + packed_text_size(d->reason);

    for (size_t i = 0; i < d->n_branches; i++)
        size += packed_text_size(d->branches[i].resource) + packed_text_size(d->branches[i].evidence) +
                packed_text_size(d->branches[i].heuristic_text);
    return size;
}

static struct decision_entry *decision_new(const struct decision *d)
{
    struct decision_entry *e = malloc(decision_size(d));
    char *at;

    if (e == NULL)
        return NULL;
    memset(e, 0, sizeof *e);
    at = (char *)&e->branches[d->n_branches];
    e->d = *d;
    e->d.reason = pack_text(&at, d->reason);
    e->d.branches = e->branches;
    e->d.heuristic = HEURISTIC_NONE;
    for (size_t i = 0; i < d->n_branches; i++) {
        const struct decision_branch *from = &d->branches[i];
        struct decision_branch *to = &e->branches[i];

        *to = *from;
        to->resource = pack_text(&at, from->resource);
        to->evidence = pack_text(&at, from->evidence);
        to->heuristic_text = pack_text(&at, from->heuristic_text);
        e->d.heuristic = worse(e->d.heuristic, to->heuristic);
    }
    return e;
}

/* Adds the entry's heuristic outcomes to the counts (n = 1), or subtracts them (n = -1). */
static void count_heuristic(struct ledger *l, const struct decision_entry *e, int n)
{
    if (e->d.heuristic == HEURISTIC_NONE)
        return;
    l->n_heuristic += (size_t)n;
    for (size_t i = 0; i < e->d.n_branches; i++) {
        struct resource_entry *r = e->branches[i].heuristic != HEURISTIC_NONE
                                       ? ledger_find_resource(l, e->branches[i].resource)
                                       : NULL;

        if (r != NULL)
            r->n_heuristic += (size_t)n;
    }
}

static bool decision_is_settled(const struct decision_entry *e)
{
    return e->d.ended && e->d.heuristic == HEURISTIC_NONE;
}

static void decision_leave_unsettled(struct ledger *l, struct decision_entry *e)
{
    if (e->unsettled_prev != NULL)
        DL_DELETE2(l->unsettled, e, unsettled_prev, unsettled_next);
    e->unsettled_prev = NULL;
}

struct decision_entry *ledger_add_decision(struct ledger *l, struct session_entry *s, const struct decision *d,
                                           bool presumed)
{
    struct decision_entry *e = decision_new(d);

    if (e == NULL)
        return NULL;
    e->session = s;
    e->presumed = presumed;
    e->d.id = (struct txid){l->group, s->s.id, d->id.sequence, s->gone ? nonce_line_find(d) : s->s.nonce};
    e->d.acknowledged = ranges_contains(&s->acknowledged, d->id.sequence);
    HASH_ADD(hh, l->decisions, d.id.session, DECISION_KEY, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    DL_APPEND(s->decisions, e);
    if (!decision_is_settled(e))
        DL_APPEND2(l->unsettled, e, unsettled_prev, unsettled_next);
    s->s.n_decisions++;
    count_heuristic(l, e, 1);
    return e;
}

/* Removes the decision from the tables, but does not free it. */
static void decision_unlink(struct ledger *l, struct decision_entry *e)
{
    count_heuristic(l, e, -1);
    decision_leave_unsettled(l, e);
    e->session->s.n_decisions--;
    DL_DELETE(e->session->decisions, e);
    HASH_DELETE(hh, l->decisions, e);
}

int ledger_make_record(struct ledger *l, struct session_entry *s, const struct decision *d, bool presumed)
{
    if (ledger_add_decision(l, s, d, presumed) != NULL)
        return 0;
    if (ledger_session_may_go(s))
        ledger_remove_session(l, s);
    return TX_ENOMEM;
}

struct decision_entry *ledger_replace_decision(struct ledger *l, struct decision_entry *e,
                                               const struct decision *d)
{
    struct decision_entry *added;

    decision_unlink(l, e);
    added = ledger_add_decision(l, e->session, d, e->presumed);
    free(e);
    return added;
}

void ledger_end_decision(struct ledger *l, struct decision_entry *e)
{
    e->d.ended = true;
    if (decision_is_settled(e))
        decision_leave_unsettled(l, e);
}

void ledger_clear_heuristic(struct ledger *l, struct decision_entry *e)
{
    count_heuristic(l, e, -1);
    e->d.heuristic = HEURISTIC_NONE;
    for (size_t i = 0; i < e->d.n_branches; i++) {
        e->branches[i].heuristic = HEURISTIC_NONE;
        e->branches[i].heuristic_text = NULL;
    }
    if (decision_is_settled(e))
        decision_leave_unsettled(l, e);
}

void ledger_remove_decision(struct ledger *l, struct decision_entry *e)
{
    decision_unlink(l, e);
    free(e);
}

bool ledger_decision_may_go(const struct decision_entry *e)
{
    const struct session *s = &e->session->s;

    if (!e->d.ended || e->d.heuristic != HEURISTIC_NONE)
        return false;
    /* In an ended session, a missing record means ABORT. So an abort does not need its record any more. */
    return e->d.acknowledged || s->retention_over ||
           (e->d.verdict == VERDICT_ABORT && s->state != SESSION_OPEN);
}

void ledger_collect_session(struct ledger *l, struct session_entry *s)
{
    struct decision_entry *e, *next;

    DL_FOREACH_SAFE(s->decisions, e, next)
    {
        if (ledger_decision_may_go(e))
            ledger_remove_decision(l, e);
    }
    if (ledger_session_may_go(s))
        ledger_remove_session(l, s);
}

/* Branches that were given up */

static bool has_given_up(const struct ledger *l, const struct given_up_key *key)
{
    const struct given_up_entry *e;

    HASH_FIND(hh, l->given_up, key, sizeof *key, e);
    return e != NULL;
}

int ledger_add_given_up(struct ledger *l, const struct given_up_key *key)
{
    struct given_up_entry *e;

    if (has_given_up(l, key))
        return 0;
    e = calloc(1, sizeof *e);
    if (e == NULL)
        return TX_ENOMEM;
    e->key = *key;
    HASH_ADD(hh, l->given_up, key, sizeof e->key, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return TX_ENOMEM;
    }
    if (HASH_COUNT(l->given_up) > GIVEN_UP_LIMIT)
        remove_oldest_given_up(l);
    return 0;
}

bool ledger_was_given_up(const struct ledger *l, const struct txid *id, uint16_t branch)
{
    return has_given_up(l, &(struct given_up_key){id->session, id->sequence, branch});
}

/* Resources */

struct resource_entry *ledger_find_resource(const struct ledger *l, const char *name)
{
    struct resource_entry *r;

    HASH_FIND_STR(l->resources, name, r);
    return r;
}

static void text_copy(char *to, const char *from, size_t limit)
{
    size_t n = strlen(from);

    assert(n <= limit);
    memmove(to, from, n + 1);
}

/* Counts the heuristic outcomes in a resource that is new, or was removed and is added again. */
static size_t heuristic_outcomes_in(const struct ledger *l, const char *resource)
{
    size_t n = 0;

    if (l->n_heuristic == 0)
        return 0;
    for (const struct decision_entry *e = l->unsettled; e != NULL; e = e->unsettled_next)
        for (size_t i = 0; e->d.heuristic != HEURISTIC_NONE && i < e->d.n_branches; i++)
            n += e->branches[i].heuristic != HEURISTIC_NONE && strcmp(e->branches[i].resource, resource) == 0;
    return n;
}

static struct resource_entry *resource_new(struct ledger *l, const char *name)
{
    struct resource_entry *e = calloc(1, sizeof *e);

    if (e == NULL)
        return NULL;
    text_copy(e->name, name, NAME_LIMIT);
    e->n_heuristic = heuristic_outcomes_in(l, name);
    HASH_ADD_STR(l->resources, name, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    return e;
}

struct resource_entry *ledger_put_resource(struct ledger *l, const struct ledger_resource *r)
{
    struct resource_entry *e = ledger_find_resource(l, r->name);

    if (e == NULL)
        e = resource_new(l, r->name);
    if (e == NULL)
        return NULL;
    text_copy(e->kind, r->kind, NAME_LIMIT);
    text_copy(e->settings, r->settings, SETTINGS_LIMIT);
    e->r = *r;
    e->r.name = e->name;
    e->r.kind = e->kind;
    e->r.settings = e->settings;
    return e;
}

void ledger_put_position(struct ledger *l, const char *resource, const struct ledger_position *p)
{
    struct resource_entry *e = ledger_find_resource(l, resource);

    if (e == NULL)
        return;
    text_copy(e->position, p->text, TEXT_LIMIT);
    text_copy(e->problem, p->problem, TEXT_LIMIT);
}

void ledger_remove_resource(struct ledger *l, struct resource_entry *r)
{
    HASH_DELETE(hh, l->resources, r);
    free(r);
}

/* Nodes */

struct node_entry *ledger_find_node(const struct ledger *l, uint64_t id)
{
    struct node_entry *n;

    HASH_FIND(hh, l->nodes, &id, sizeof id, n);
    return n;
}

struct node_entry *ledger_put_node(struct ledger *l, const struct ledger_node *n)
{
    struct node_entry *e = ledger_find_node(l, n->id);
    size_t size = strlen(n->address) + 1;

    assert(size <= sizeof e->address);
    if (e != NULL) {
        memmove(e->address, n->address, size);
        return e;
    }
    e = calloc(1, sizeof *e);
    if (e == NULL)
        return NULL;
    memcpy(e->address, n->address, size);
    e->n = (struct ledger_node){n->id, e->address};
    HASH_ADD(hh, l->nodes, n.id, sizeof e->n.id, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    return e;
}

void ledger_remove_node(struct ledger *l, struct node_entry *n)
{
    HASH_DELETE(hh, l->nodes, n);
    free(n);
}
