/* victims: see victims.h. */
#include "coordinator/leader/victims.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/ledger/lock_table.h"
#include "libtx/shared/util/utf8.h"

enum { ROUND_VICTIMS = 64 /* most victims in one round; further cycles wait for the next */ };

const struct deadlock *victims_history(const struct leader *ld)
{
    return ld->deadlocks.history;
}

void victims_keep(struct leader *ld, size_t n)
{
    while (ld->deadlocks.history != NULL && ld->counters.deadlocks - ld->deadlocks.history->prev->number >= n) {
        struct deadlock *oldest = ld->deadlocks.history->prev;

        DL_DELETE(ld->deadlocks.history, oldest);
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
    s = ledger_session(ld->ledger, w->txn->lease->id);
    txid_format(&w->txn->id, to->transaction);
    snprintf(to->application, sizeof to->application, "%s", s != NULL ? s->name : "");
    memcpy(to->name, w->txn->name, sizeof to->name);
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

static void deadlock_note(struct leader *ld, const struct lock_round *round, const size_t *path, size_t length)
{
    struct deadlock *k = leader_alloc(1, sizeof *k);

    k->number = ++ld->counters.deadlocks;
    k->at_ms = leader_wall(ld);
    k->length = length;
    for (size_t i = 0; i < length && i < DEADLOCK_WAITS_KEPT; i++)
        deadlock_add_wait(ld, k, round->nodes[path[i]]);
    deadlock_explain(k, round->nodes[path[0]]->txn->reason);
    if (ld->ops.deadlock != NULL)
        ld->ops.deadlock(ld->ops.ctx, k);
    DL_PREPEND(ld->deadlocks.history, k);
    victims_keep(ld, DEADLOCKS_KEPT);
}

static void victim_choose(struct leader *ld, struct lock_round *round, const size_t *path, size_t length)
{
    const struct lock_wait *w = round->nodes[path[0]];
    struct open_txn *t = w->txn;

    if (t->choices++ == 0)
        deadlock_note(ld, round, path, length);
    t->chosen_ms = ld->now;
    t->victim = (struct wire_victim){t->reported_sequence, leader_wall(ld), w->statement, w->branch, t->reason};
    for (w = t->waits; w != NULL; w = w->sibling)
        cycles_remove(&round->graph, w->node);
}

void victims_choose(struct leader *ld, struct lock_round *round)
{
    size_t *path = leader_alloc(round->graph.n_nodes + 1, sizeof *path), length;

    for (int i = 0; i < ROUND_VICTIMS && (length = cycles_find(&round->graph, path)) > 0; i++)
        victim_choose(ld, round, path, length);
    free(path);
}
