/* history_advice: advises an operator from the decision in the history, if the ledger has merely forgotten
 * it. */
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/admin/advice.h"
#include "coordinator/admin/commands.h"
#include "coordinator/admin/history.h"
#include "coordinator/leader/recovery/recovery.h"
#include "libtx/shared/util/clock.h"

enum {
    LOOK_UP_MS = 2000 /* after this, the advice comes from the agents, so that a slow disk stops no recovery */
};

struct look_up {
    struct admin_search search; /* must be first, because it is cast to this struct */
    struct txid id;
    void (*otherwise)(struct admin_request *rq, const struct txid *id);
    struct decision decision; /* its verdict is NONE until the search finds it */
    struct decision_branch branches[BRANCH_LIMIT];
};

static bool look_up_take(void *arg, const struct history_item *item)
{
    struct look_up *u = arg;

    for (size_t i = 0; i < item->n_branches; i++)
        u->branches[i].number = item->branches[i].number;
    u->decision = (struct decision){.verdict = (enum verdict)item->verdict,
                                    .origin = (enum origin)item->origin,
                                    .at_ms = item->place.at_ms,
                                    .n_branches = item->n_branches,
                                    .branches = u->branches};
    return false;
}

/* Counts the branches that wait for an operator only because their outcome is forgotten, and those of them that
 * the decision omits. `d` may be NULL. */
static size_t count_forgotten(const struct leader *ld, const struct txid *id, const struct decision *d,
                              size_t *n_omitted)
{
    size_t n = 0;

    *n_omitted = 0;
    for (const struct discovered_branch *b = recovery_branches_of(ld, id); b != NULL;
         b = recovery_next_branch(b)) {
        const struct discovered_view v = recovery_view_branch(ld, b);

        if (!v.needs_choice && !(v.is_unprovable && v.choice == VERDICT_NONE))
            continue;
        n++;
        *n_omitted += decision_omits_branch(d, v.number);
    }
    return n;
}

static void look_up_done(struct admin_search *s)
{
    struct look_up *u = (struct look_up *)s;
    struct advice advice;
    size_t n_omitted, n = count_forgotten(s->request->with->leader, &u->id, &u->decision, &n_omitted);
    char at[CLOCK_TEXT_SIZE];

    if (u->decision.verdict == VERDICT_NONE || n == 0) {
        u->otherwise(s->request, &u->id);
    } else {
        advise_by_history(u->decision.verdict, clock_format_wall(u->decision.at_ms, at), n - n_omitted,
                          n_omitted, &advice);
        admin_add_advice(s->request, &advice);
    }
    free(u);
}

/* ◆ Ignores the history for a session that a restore has lost. After a start from an old image, this log may
 * have decided otherwise than the lost one. */
bool admin_advise_by_history(struct admin_request *rq, const struct txid *id,
                             void (*otherwise)(struct admin_request *rq, const struct txid *id))
{
    struct look_up *u;
    size_t n_omitted;

    if (ledger_session_lost(leader_ledger(rq->with->leader), id->session) ||
        count_forgotten(rq->with->leader, id, NULL, &n_omitted) == 0 || (u = calloc(1, sizeof *u)) == NULL)
        return false;
    u->search.search = (struct history_search){.take = look_up_take, .arg = u};
    txid_format(id, u->search.search.filter.id);
    u->search.done = look_up_done;
    u->id = *id;
    u->otherwise = otherwise;
    if (admin_search_begin(&u->search, rq, LOOK_UP_MS, NULL) == TX_OK)
        return true;
    free(u);
    return false;
}
