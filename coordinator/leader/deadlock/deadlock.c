/* deadlock: keeps the clients' reports, runs the rounds of detection, and chooses the victims. */
#include "coordinator/leader/deadlock/deadlock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/deadlock/wait_graph.h"
#include "coordinator/ledger/ledger_locks.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

enum {
    OPEN_BRANCH_LIMIT = 65536, /* limit of reported branches, for all clients together */
    PACES_PER_TIMEOUT = 5,
    PACE_LEAST_MS = 120, /* InnoDB refreshes its list of waits only after 100 ms without a reader */
    PACE_MOST_MS = 5000,
    /* In an outage all transactions become old. The time between reports then grows, so that all clients
     * together report about this many branches a millisecond. */
    BRANCHES_PER_MS = 4,
    ROUND_VICTIMS = 64, /* most victims in one round; further cycles wait for the next */
    /* How long a round waits for an agent's answer. */
    ROUND_ANSWER_MS = 5000,
};

struct resource_waits {
    uint64_t asked_ms; /* when a round last asked for the resource's lock waits */
};

struct deadlocks {
    struct open_txn *open;
    struct open_root *roots;
    size_t n_open_branches;
    struct lock_round *current, *previous; /* `current` waits for answers; both may be NULL */
    struct deadlock *history;
    struct gaps gaps;
    struct buf victims, self_blocked;            /* the lists that deadlock_answer() has last returned */
    struct open_txn_branch viewed[BRANCH_LIMIT]; /* the branches that deadlock_view_txn() has last returned */
};

/* Clients' reports */

bool deadlock_view_txn(const struct leader *ld, const struct txid *id, struct open_txn_view *out)
{
    const struct open_root *root = open_root_find(ld->deadlocks->roots, id);
    const struct open_txn *first = open_txn_find(ld->deadlocks->open, id);

    if (root == NULL)
        return false;
    first = first != NULL ? first : root->parts;
    *out = (struct open_txn_view){.age_ms = first->age_ms,
                                  .heard_ms = first->heard_ms,
                                  .label = *first->label != '\0' ? first->label : NULL,
                                  .branches = ld->deadlocks->viewed};
    for (const struct open_txn *t = root->parts; t != NULL; t = t->part_next) {
        if (t->choices > 0)
            out->reason = t->reason;
        out->spans_services |= t->spans_services;
        for (size_t i = 0; i < t->n_branches && out->n_branches < BRANCH_LIMIT; i++)
            ld->deadlocks->viewed[out->n_branches++] = t->branches[i];
    }
    return true;
}

void deadlock_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg)
{
    for (const struct open_root *root = ld->deadlocks->roots; root != NULL; root = root->hh.next)
        f(arg, &root->id);
}

static void open_root_add_part(struct leader *ld, const struct txid *id, struct open_txn *t)
{
    t->root = open_root_find(ld->deadlocks->roots, id);
    if (t->root == NULL) {
        t->root = leader_alloc(1, sizeof *t->root);
        t->root->id = *id;
        HASH_ADD(hh, ld->deadlocks->roots, id, sizeof *id, t->root);
    }
    DL_APPEND2(t->root->parts, t, part_prev, part_next);
}

static void open_root_remove_part(struct leader *ld, struct open_txn *t)
{
    DL_DELETE2(t->root->parts, t, part_prev, part_next);
    if (t->root->parts == NULL) {
        HASH_DEL(ld->deadlocks->roots, t->root);
        free(t->root);
    }
    t->root = NULL;
}

static struct open_txn *open_txn_add(struct leader *ld, struct client_session *cs, const struct txid *id)
{
    struct open_txn *t = leader_alloc(1, sizeof *t);

    t->id = *id;
    t->client_session = cs;
    ld->deadlocks->n_open_branches += wire_open_weight(0);
    t->heard_ms = ld->now;
    HASH_ADD(hh, ld->deadlocks->open, id, sizeof t->id, t);
    DL_APPEND(cs->open, t);
    open_root_add_part(ld, id, t);
    return t;
}

static void open_txn_free(struct leader *ld, struct client_session *cs, struct open_txn *t)
{
    ld->deadlocks->n_open_branches -= wire_open_weight(t->n_branches);
    open_root_remove_part(ld, t);
    DL_DELETE(cs->open, t);
    HASH_DEL(ld->deadlocks->open, t);
    free(t->branches);
    free(t);
}

static void open_txn_set_branches(struct leader *ld, struct open_txn *t, const struct wire_open *o)
{
    free(t->branches);
    t->branches = leader_alloc(wire_open_weight(o->n_branches), sizeof *t->branches);
    ld->deadlocks->n_open_branches -= wire_open_weight(t->n_branches);
    ld->deadlocks->n_open_branches += wire_open_weight(o->n_branches);
    t->n_branches = o->n_branches;
    for (size_t i = 0; i < o->n_branches; i++) {
        snprintf(t->branches[i].resource, sizeof t->branches[i].resource, "%s", o->branches[i].resource);
        t->branches[i].backend = o->branches[i].backend;
        t->branches[i].number = o->branches[i].number;
    }
}

/* Returns whether the transaction belongs to the client's present session, or to one of its own ended ones. */
static bool may_report(const struct leader *ld, const struct client_session *cs, const struct txid *id)
{
    const struct session *own = ledger_session(ld->ledger, cs->id),
                         *s = ledger_session(ld->ledger, id->session);

    if (id->session == cs->id)
        return id->nonce == cs->nonce;
    if (s == NULL) /* the ledger has dropped the session */
        return id->session < cs->id;
    return s->state != SESSION_OPEN && s->nonce == id->nonce && own != NULL && key_equal(s->owner, own->owner);
}

/* Adds or updates a reported transaction. Keeps the highest age, because a delayed report makes it look
 * younger. */
static void open_txn_take(struct leader *ld, struct client_session *cs, const struct wire_detail *d)
{
    const struct txid id = {ld->group, d->session, d->sequence, d->nonce};
    const struct wire_open *o = &d->open;
    struct open_txn *t = open_txn_find(ld->deadlocks->open, &id);
    size_t others = ld->deadlocks->n_open_branches - (t != NULL ? wire_open_weight(t->n_branches) : 0);

    if (!(t != NULL ? t->client_session == cs : may_report(ld, cs, &id)))
        return;
    if (others + wire_open_weight(o->n_branches) > OPEN_BRANCH_LIMIT) {
        gaps_report(ld, &ld->deadlocks->gaps, GAP_BRANCHES, "");
        return;
    }
    if (t == NULL)
        t = open_txn_add(ld, cs, &id);
    t->age_ms += ld->now - t->heard_ms;
    if (o->age_ms > t->age_ms)
        t->age_ms = o->age_ms < UINT32_MAX ? o->age_ms : UINT32_MAX;
    t->heard_ms = ld->now;
    t->reported_sequence = o->sequence;
    t->thread = d->thread;
    t->lock_request = d->lock_request;
    t->state = o->state;
    t->is_listed = true;
    utf8_format(t->label, sizeof t->label, "%s", o->name);
    utf8_make_line(t->label);
    open_txn_set_branches(ld, t, o);
}

static void take_open_txns(struct leader *ld, struct client_session *cs, const struct wire_heartbeat *m)
{
    struct wire_detail d = {.session = cs->id, .nonce = cs->nonce};
    struct cur entries;
    size_t n = 0;

    cur_init(&entries, m->open.data, m->open.len);
    while (wire_open_next(&entries, &d.open) && (n += wire_open_weight(d.open.n_branches)) <= OPEN_LIMIT) {
        d.sequence = d.open.sequence;
        open_txn_take(ld, cs, &d);
    }
    n = 0;
    cur_init(&entries, m->details.data, m->details.len);
    while (wire_detail_next(&entries, &d) && (n += wire_open_weight(d.open.n_branches)) <= OPEN_LIMIT)
        open_txn_take(ld, cs, &d);
}

void deadlock_take_report(struct leader *ld, struct client_session *cs, const struct wire_heartbeat *m)
{
    struct open_txn *t, *next;

    if (ld->options.deadlock_timeout_ms != 0)
        take_open_txns(ld, cs, m);
    DL_FOREACH_SAFE(cs->open, t, next)
    {
        if (t->is_listed)
            t->is_listed = false;
        else
            open_txn_free(ld, cs, t);
    }
}

/* Returns the transaction that the client names by this sequence number, or NULL. */
static struct open_txn *open_txn_reported_as(const struct leader *ld, const struct client_session *cs,
                                             uint64_t sequence)
{
    struct open_txn *t =
        open_txn_find(ld->deadlocks->open, &(struct txid){ld->group, cs->id, sequence, cs->nonce});

    for (struct open_txn *other = cs->open; t == NULL && other != NULL; other = other->next)
        t = other->reported_sequence == sequence ? other : NULL;
    return t;
}

void deadlock_take_stamps(struct leader *ld, const struct client_session *cs, const struct wire_list *list)
{
    struct wire_stamp s;
    struct cur entries;

    cur_init(&entries, list->data, list->len);
    for (size_t n = 0; n < OPEN_LIMIT && wire_stamp_next(&entries, &s); n++) {
        struct open_txn *t = open_txn_reported_as(ld, cs, s.sequence);

        for (size_t i = 0; t != NULL && i < t->n_branches; i++) {
            if (t->branches[i].number == s.branch)
                t->branches[i].stamp = s.stamp;
        }
    }
}

/* Accepts a root only if this leader has admitted the join. Otherwise any client could pose as a part of a
 * transaction, and have the real parts cancelled when they wait for it. */
void deadlock_take_parts(struct leader *ld, const struct client_session *cs, const struct wire_list *list)
{
    struct wire_part p;
    struct cur entries;

    cur_init(&entries, list->data, list->len);
    for (size_t n = 0; n < OPEN_LIMIT && wire_part_next(&entries, &p); n++) {
        struct open_txn *t = open_txn_reported_as(ld, cs, p.sequence);

        if (t == NULL)
            continue;
        t->spans_services = true;
        if (!txid_equal(&t->root->id, &p.root) && joins_has_part(ld, &p.root, &t->id)) {
            open_root_remove_part(ld, t);
            open_root_add_part(ld, &p.root, t);
        }
    }
}

/* Returns the time between two reports of a client, and between two rounds of detection. */
static uint32_t deadlock_pace_ms(const struct leader *ld)
{
    size_t ms = ld->options.deadlock_timeout_ms / PACES_PER_TIMEOUT;

    if (ms < ld->deadlocks->n_open_branches / BRANCHES_PER_MS)
        ms = ld->deadlocks->n_open_branches / BRANCHES_PER_MS;
    return ms < PACE_LEAST_MS ? PACE_LEAST_MS : ms > PACE_MOST_MS ? PACE_MOST_MS : (uint32_t)ms;
}

uint32_t deadlock_report_ms(const struct leader *ld)
{
    uint32_t timeout_ms = ld->options.deadlock_timeout_ms, pace_ms = deadlock_pace_ms(ld);

    return timeout_ms == 0 || timeout_ms > pace_ms ? timeout_ms : pace_ms;
}

static struct wire_list victims_list(const struct client_session *cs, bool is_self_blocked, struct buf *list)
{
    buf_reset(list);
    for (const struct open_txn *t = cs != NULL ? cs->open : NULL; t != NULL; t = t->next) {
        if (t->choices > 0 && t->is_self_blocked == is_self_blocked)
            wire_victim_put(list, &t->victim);
    }
    return (struct wire_list){list->data, list->failed ? 0 : list->len};
}

struct wire_detection deadlock_answer(struct leader *ld, const struct client_session *cs)
{
    return (struct wire_detection){ld->options.deadlock_timeout_ms, deadlock_pace_ms(ld),
                                   victims_list(cs, false, &ld->deadlocks->victims),
                                   victims_list(cs, true, &ld->deadlocks->self_blocked)};
}

/* Victims */

bool deadlock_find_victim(const struct leader *ld, const struct txid *id, struct deadlock_victim *out)
{
    const struct open_txn *t = open_txn_find(ld->deadlocks->open, id);

    if (t == NULL || t->victim_branch.backend == 0)
        return false;
    *out = (struct deadlock_victim){t->client_session->id, t->victim.statement, t->victim_branch};
    return true;
}

const struct deadlock *deadlock_history(const struct leader *ld)
{
    return ld->deadlocks->history;
}

/* Forgets all deadlocks but the latest n. */
static void history_keep(struct leader *ld, size_t n)
{
    while (ld->deadlocks->history != NULL &&
           ld->counters.deadlocks - ld->deadlocks->history->prev->number >= n) {
        struct deadlock *oldest = ld->deadlocks->history->prev;

        DL_DELETE(ld->deadlocks->history, oldest);
        free(oldest);
    }
}

static void deadlock_add_wait(const struct leader *ld, struct deadlock *k, const struct lock_wait *w)
{
    struct deadlock_wait *to = &k->waits[k->n_waits++];
    const struct session *s;

    if (w->claim != NULL)
        snprintf(to->lock, sizeof to->lock, "%s", w->claim->lock->name);
    else
        to->backend = w->key.backend;
    snprintf(to->resource, sizeof to->resource, "%s", w->resource);
    utf8_format(to->query, sizeof to->query, "%s", w->query);
    if (w->txn == NULL)
        return;
    s = ledger_session(ld->ledger, w->txn->client_session->id);
    txid_format(&w->txn->root->id, to->transaction);
    snprintf(to->application, sizeof to->application, "%s", s != NULL ? s->name : "");
    memcpy(to->label, w->txn->label, sizeof to->label);
}

static void reason_append(char reason[TEXT_LIMIT + 1], const char *separator, const char *word)
{
    size_t len = strlen(reason);

    utf8_format(reason + len, TEXT_LIMIT + 1 - len, "%s%s", separator, word);
}

static bool deadlock_repeats_place(const struct deadlock *k, size_t at)
{
    for (size_t i = 0; i < at; i++) {
        if (strcmp(k->waits[i].resource, k->waits[at].resource) == 0 &&
            strcmp(k->waits[i].lock, k->waits[at].lock) == 0)
            return true;
    }
    return false;
}

/* Writes the reason for the victim's client. It must not reveal other clients' statements. */
static void deadlock_explain(const struct deadlock *k, char reason[TEXT_LIMIT + 1])
{
    size_t others = 0;

    for (size_t i = 0; i < k->n_waits; i++) {
        const struct deadlock_wait *w = &k->waits[i];
        char lock[LOCK_NAME_LIMIT + sizeof "lock \"\""];

        snprintf(lock, sizeof lock, "lock \"%s\"", w->lock);
        if (!deadlock_repeats_place(k, i))
            reason_append(reason, i == 0 ? "deadlock across " : ", ", *w->lock != '\0' ? lock : w->resource);
    }
    for (size_t i = 1; i < k->n_waits; i++) {
        if (*k->waits[i].transaction != '\0')
            reason_append(reason, others++ == 0 ? " with " : ", ", k->waits[i].transaction);
    }
    reason_append(reason, "",
                  k->length > 1
                      ? "; run the transaction again"
                      : ": it waits for another branch of its own; change this data through one resource");
}

#define SELF_BLOCKED_TEXT                                                                           \
    "%s: the statement waited for a lock of another call, or the caller, in the same transaction. " \
    "A call cannot see or change their rows; do that work in one call"

static void deadlock_note(struct leader *ld, const struct lock_round *round, const size_t *path, size_t length)
{
    const struct lock_wait *w = round->nodes[path[0]];
    struct deadlock *k = leader_alloc(1, sizeof *k);

    k->number = ++ld->counters.deadlocks;
    k->at_ms = leader_wall(ld);
    k->length = length;
    for (size_t i = 0; i < length && i < DEADLOCK_WAITS_KEPT; i++)
        deadlock_add_wait(ld, k, round->nodes[path[i]]);
    w->txn->is_self_blocked = w->is_self_blocked;
    if (w->is_self_blocked)
        utf8_format(w->txn->reason, sizeof w->txn->reason, SELF_BLOCKED_TEXT, w->resource);
    else
        deadlock_explain(k, w->txn->reason);
    if (ld->ops.deadlock != NULL)
        ld->ops.deadlock(ld->ops.ctx, k);
    DL_PREPEND(ld->deadlocks->history, k);
    history_keep(ld, DEADLOCKS_KEPT);
}

static void victim_choose(struct leader *ld, struct lock_round *round, const size_t *path, size_t length)
{
    const struct lock_wait *w = round->nodes[path[0]];
    struct open_txn *t = w->txn;

    if (t->choices++ == 0)
        deadlock_note(ld, round, path, length);
    t->chosen_ms = ld->now;
    t->victim = (struct wire_victim){t->reported_sequence, leader_wall(ld), w->statement, w->branch, t->reason};
    t->victim_branch = (struct open_txn_branch){0};
    for (size_t i = 0; w->claim == NULL && i < t->n_branches; i++) {
        if (t->branches[i].number == w->branch && t->branches[i].backend == w->key.backend)
            t->victim_branch = t->branches[i];
    }
    for (struct lock_wait *other = t->root->waits; other != NULL; other = other->root_next) {
        if (other->txn != t)
            continue;
        other->is_self_blocked = false;
        cycles_remove(&round->graph, other->node);
    }
}

/* Chooses a victim for each cycle in the round. Its client finds out from the answer to its next report. Parts
 * that wait for their own transaction come first, because no other victim would help them. */
static void victims_choose(struct leader *ld, struct lock_round *round)
{
    size_t *path = leader_alloc(round->graph.n_nodes + 1, sizeof *path), length;

    for (size_t node = 0; node < round->graph.n_nodes; node++) {
        if (round->nodes[node]->is_self_blocked)
            victim_choose(ld, round, &node, 1);
    }
    for (int i = 0; i < ROUND_VICTIMS && (length = cycles_find(&round->graph, path)) > 0; i++)
        victim_choose(ld, round, path, length);
    free(path);
}

/* Rounds */

static void round_evaluate(struct leader *ld)
{
    ld->deadlocks->current->txns = ld->deadlocks->open;
    ld->deadlocks->current->roots = ld->deadlocks->roots;
    ld->deadlocks->current->pace_ms = deadlock_pace_ms(ld);
    wait_graph_build(ld, ld->deadlocks->current, ld->deadlocks->previous);
    for (enum gap_cause cause = 0; cause < GAP_CAUSES; cause++) {
        if (ld->deadlocks->current->gaps[cause] != NULL)
            gaps_report(ld, &ld->deadlocks->gaps, cause, ld->deadlocks->current->gaps[cause]);
    }
    victims_choose(ld, ld->deadlocks->current);
    wait_graph_free(ld->deadlocks->previous);
    ld->deadlocks->previous = ld->deadlocks->current;
    ld->deadlocks->current = NULL;
}

static void round_answered(void *arg, const char *json)
{
    struct waits_question *q = arg;
    struct leader *ld = q->leader;

    q->answer = json != NULL ? json_parse(json) : NULL;
    if (json != NULL)
        ld->deadlocks->current->slowest_ms = ld->now - ld->deadlocks->current->begun_ms;
    if (--ld->deadlocks->current->n_unanswered == 0 && ld->leading)
        round_evaluate(ld);
}

static void round_ask_agent(struct leader *ld, const struct agent_resource *ar)
{
    struct waits_question *q = wait_graph_add_question(ld->deadlocks->current, ar->served->name);
    const struct leader_inspection inspection = {.question = {.kind = QUESTION_WAITS, .resource = q->resource},
                                                 .agent = ar->agent->name,
                                                 .timeout_ms = ROUND_ANSWER_MS,
                                                 .is_bulk = true};

    q->leader = ld;
    q->has_locks = kind_get(ar->kind)->has_lock_waits;
    ld->deadlocks->current->n_unanswered++;
    pending_add_inspection(ld, &inspection, round_answered, q);
}

/* Asks every agent of the resource, because each knows only its own remote branches. */
static void round_ask_resource(struct leader *ld, const char *resource)
{
    struct served_resource *s = resources_find(ld, resource);
    struct lock_round *round = ld->deadlocks->current;
    bool has_agent = false;

    if (s == NULL || (s->waits != NULL && s->waits->asked_ms == ld->now))
        return;
    if (s->waits == NULL)
        s->waits = resources_attach(s, sizeof *s->waits);
    s->waits->asked_ms = ld->now;
    for (const struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next) {
        if (!balance_is_responsive(ld, ar) || resources_is_service(ar))
            continue;
        has_agent = true;
        if (round->n_questions < ROUND_QUESTIONS)
            round_ask_agent(ld, ar);
        else
            gaps_report(ld, &ld->deadlocks->gaps, GAP_QUESTIONS, resource);
    }
    if (!has_agent && s->agents != NULL && kind_get(s->agents->kind)->has_lock_waits)
        gaps_report(ld, &ld->deadlocks->gaps, GAP_ANSWER, resource);
}

static bool has_named_wait(const struct leader *ld)
{
    for (const struct open_txn *t = ld->deadlocks->open; t != NULL; t = t->hh.next) {
        if (t->lock_request != 0)
            return true;
    }
    return false;
}

/* Asks only about transactions with several branches or parts, because the others cannot form a cycle that no
 * database sees. While any transaction waits for a named lock, it asks about all. */
static void round_begin(struct leader *ld)
{
    size_t least_branches = has_named_wait(ld) ? 1 : 2;

    ld->deadlocks->current = leader_alloc(1, sizeof *ld->deadlocks->current);
    ld->deadlocks->current->begun_ms = ld->now;
    for (const struct open_txn *t = ld->deadlocks->open; t != NULL; t = t->hh.next) {
        for (size_t i = 0; (t->spans_services || t->n_branches >= least_branches) && i < t->n_branches; i++)
            round_ask_resource(ld, t->branches[i].resource);
    }
    if (ld->deadlocks->current->n_questions == 0)
        round_evaluate(ld);
}

/* Returns whether the next round must wait. Listing long lock queues is slow, so the pause keeps a database
 * from spending more than a third of its time on such lists. */
static bool round_must_wait(const struct leader *ld, const struct lock_round *last)
{
    uint64_t paused_ms = ld->now - last->ended_ms;

    return paused_ms < deadlock_pace_ms(ld) || paused_ms < 2 * last->slowest_ms;
}

static void deadlock_tick(struct leader *ld)
{
    if (ld->deadlocks->current != NULL ||
        (ld->deadlocks->previous != NULL && round_must_wait(ld, ld->deadlocks->previous)))
        return;
    if (ld->deadlocks->open != NULL) {
        round_begin(ld);
    } else {
        wait_graph_free(ld->deadlocks->previous);
        ld->deadlocks->previous = NULL;
    }
}

static void deadlock_clear(struct leader *ld, bool notify)
{
    (void)notify;
    wait_graph_free(ld->deadlocks->current);
    wait_graph_free(ld->deadlocks->previous);
    ld->deadlocks->current = ld->deadlocks->previous = NULL;
    history_keep(ld, 0);
    buf_release(&ld->deadlocks->victims);
    buf_release(&ld->deadlocks->self_blocked);
}

const struct leader_part deadlock_part = {
    PART_STATE(deadlocks),
    .tick = deadlock_tick,
    .clear = deadlock_clear,
};
