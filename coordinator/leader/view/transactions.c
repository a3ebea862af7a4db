/* view/transactions: puts a transaction together from the ledger, its state machine, scans and reports. */
#include "coordinator/leader/view/transactions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/restart.h"
#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/leader/txn/labels.h"
#include "coordinator/leader/txn/suspects.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/leader/view/next.h"
#include "coordinator/ledger/nonce_line.h"

/* Branches */

/* Returns the branch as it is in the ledger, or NULL. */
static const struct decision_branch *recorded_branch(const struct view *v, uint16_t number)
{
    for (size_t i = 0; v->decision != NULL && i < v->decision->n_branches; i++)
        if (v->decision->branches[i].number == number)
            return &v->decision->branches[i];
    return NULL;
}

static uint8_t heuristic_of(const struct view *v, uint16_t number)
{
    const struct decision_branch *b = recorded_branch(v, number);

    return b != NULL ? b->heuristic : HEURISTIC_NONE;
}

static enum view_branch_state finished_state(enum verdict verdict, uint8_t heuristic)
{
    switch ((enum heuristic)heuristic) {
    case HEURISTIC_COMMIT:
        return VIEW_BRANCH_HEURISTIC_COMMIT;
    case HEURISTIC_ROLLBACK:
        return VIEW_BRANCH_HEURISTIC_ROLLBACK;
    case HEURISTIC_HAZARD:
        return VIEW_BRANCH_HEURISTIC_HAZARD;
    case HEURISTIC_NONE:
        break;
    }
    return verdict == VERDICT_COMMIT ? VIEW_BRANCH_COMMITTED : VIEW_BRANCH_ROLLED_BACK;
}

static enum view_branch_state txn_branch_state(const struct view *v, const struct commit_branch *b,
                                               uint8_t heuristic)
{
    bool commit = v->txn->commit.verdict == VERDICT_COMMIT;

    switch ((enum commit_branch_state)b->state) {
    case BRANCH_VOTING:
        return VIEW_BRANCH_PREPARING;
    case BRANCH_VOTED_YES:
        return b->kind == BRANCH_REMOTE ? VIEW_BRANCH_VOTED_YES : VIEW_BRANCH_PREPARED;
    case BRANCH_VOTED_READ_ONLY:
        return VIEW_BRANCH_READ_ONLY;
    case BRANCH_VOTED_NO:
        return VIEW_BRANCH_ROLLED_BACK;
    case BRANCH_FINISHING:
        if (heuristic != HEURISTIC_NONE)
            break;
        return commit ? VIEW_BRANCH_COMMITTING : VIEW_BRANCH_ROLLING_BACK;
    case BRANCH_DONE:
        break;
    }
    return finished_state(v->txn->commit.verdict, heuristic);
}

static void name_service(const struct view *v, struct leader_branch *b)
{
    const struct commit_branch *listed =
        v->txn != NULL ? commit_fsm_find(&v->txn->commit, b->number, b->resource) : NULL;
    const char *service = listed != NULL ? leader_txn_get_service(v->txn, listed) : NULL;
    struct decision_notes notes;

    decision_notes_parse(v->decision != NULL ? v->decision->reason : NULL, &notes);
    if (service == NULL)
        service = joins_find_service(v->ld, &v->t.id, b->number);
    if (service != NULL)
        snprintf(b->service, sizeof b->service, "%s", service);
    else
        (void)decision_notes_find_service(&notes, b->number, b->service);
}

static struct leader_branch *branch_add(struct view *v, uint16_t number, uint8_t kind, const char *resource)
{
    struct leader_branch *b = &v->branches[v->t.n_branches++];

    *b = (struct leader_branch){
        .number = number, .kind = kind, .resource = resource, .heuristic = heuristic_of(v, number)};
    if (branch_is_joined(number))
        name_service(v, b);
    return b;
}

static void add_txn_branches(struct view *v)
{
    const struct commit_fsm *c = &v->txn->commit;

    for (size_t i = 0; i < c->n; i++) {
        const struct commit_branch *from = &c->branches[i];
        struct leader_branch *b = branch_add(v, from->number, from->kind, from->resource);

        b->state = txn_branch_state(v, from, b->heuristic);
        if (b->heuristic != HEURISTIC_NONE)
            b->problem = nonce_line_skip(recorded_branch(v, from->number)->heuristic_text);
        else if (leader_txn_find_task(v->txn, from) != NULL)
            b->problem = leader_txn_find_task(v->txn, from)->problem;
    }
}

static void add_decision_branches(struct view *v)
{
    for (size_t i = 0; i < v->decision->n_branches; i++) {
        const struct decision_branch *from = &v->decision->branches[i];
        struct leader_branch *b = branch_add(v, from->number, from->kind, from->resource);

        b->state = v->decision->verdict == VERDICT_STAGED
                       ? VIEW_BRANCH_PREPARING
                       : finished_state(v->decision->verdict, from->heuristic);
        b->problem = nonce_line_skip(from->heuristic_text);
    }
}

static struct leader_branch *branch_find(struct view *v, uint64_t number, const char *resource)
{
    for (size_t i = 0; i < v->t.n_branches; i++)
        if (v->branches[i].number == number && strcmp(v->branches[i].resource, resource) == 0)
            return &v->branches[i];
    return NULL;
}

static bool is_finished(const struct view *v, uint16_t number, const char *resource)
{
    const struct commit_branch *b = v->txn == NULL ? NULL : commit_fsm_find(&v->txn->commit, number, resource);

    if (v->decision != NULL && v->decision->ended)
        return recorded_branch(v, number) != NULL;
    return b != NULL && b->state == BRANCH_DONE;
}

static enum view_branch_state discovered_state(const struct view *v, uint16_t number)
{
    if (v->status == STATUS_OPEN || v->status == STATUS_STAGED || v->status == STATUS_LOST ||
        v->status == STATUS_FOREIGN)
        return VIEW_BRANCH_PREPARED;
    return v->status == STATUS_COMMIT && !decision_omits_branch(v->decision, number) ? VIEW_BRANCH_COMMITTING
                                                                                     : VIEW_BRANCH_ROLLING_BACK;
}

/* Adds what agents' scans saw: the age of a branch that is listed already, or a branch that is not. Skips
 * finished branches, because the scan saw them before they were finished. But if an agent fails to finish such
 * a branch once more, it really is prepared again. */
static void add_discovered_branches(struct view *v)
{
    for (const struct discovered_branch *d = recovery_branches_of(v->ld, &v->t.id); d != NULL;
         d = recovery_next_branch(d)) {
        const struct discovered_view f = recovery_view_branch(v->ld, d);
        struct leader_branch *b = branch_find(v, f.number, f.resource);
        bool was_finished = is_finished(v, f.number, f.resource);

        if (was_finished && f.problem == NULL)
            continue;
        if (b == NULL) {
            if (v->t.n_branches == BRANCH_LIMIT)
                return;
            b = branch_add(v, f.number, BRANCH_DIRECT, f.resource);
            b->state = discovered_state(v, f.number);
        }
        b->prepared_ms = f.age_ms + (v->now - f.heard_ms);
        if (v->status == STATUS_LOST || was_finished)
            b->state = discovered_state(v, f.number);
        if (b->problem == NULL || was_finished)
            b->problem = f.problem;
    }
}

/* Adds a branch that only its agent or its client has reported. Returns NULL if it is listed already. */
static struct leader_branch *add_reported_branch(struct view *v, uint16_t number, uint8_t kind,
                                                 const char *resource, enum view_branch_state state)
{
    struct leader_branch *b;

    if (v->t.n_branches == BRANCH_LIMIT || branch_find(v, number, resource) != NULL)
        return NULL;
    b = branch_add(v, number, kind, resource);
    b->state = state;
    return b;
}

/* Adds the open branches that agents hold. The report may be older than a commit in one phase, or than a
 * decision that the ledger has dropped. So a presumed abort says nothing about these branches. */
static void add_unprepared_branches(struct view *v)
{
    bool is_aborted = v->decision != NULL && v->decision->verdict == VERDICT_ABORT;

    if (!is_aborted && v->status != STATUS_OPEN && (v->status != STATUS_LOST || v->t.n_branches == 0))
        return;
    for (const struct unprepared_branch *o = open_branches_of(v->ld, &v->t.id); o != NULL;
         o = open_branches_next(o)) {
        const struct unprepared_view u = open_branches_view(o);
        bool is_alive = leader_agent_is_alive(v->ld, u.agent);
        enum view_branch_state state = is_aborted ? VIEW_BRANCH_ROLLING_BACK
                                       : is_alive ? VIEW_BRANCH_OPEN
                                                  : VIEW_BRANCH_UNKNOWN;
        struct leader_branch *b =
            is_aborted && !is_alive ? NULL : add_reported_branch(v, u.number, BRANCH_REMOTE, u.resource, state);

        if (b != NULL)
            b->owning_agent = u.agent->name;
    }
}

/* Adds the branches that the client has reported for deadlock detection. */
static void add_client_branches(struct view *v, enum view_branch_state state)
{
    struct open_txn_view t;

    if (!deadlock_view_txn(v->ld, &v->t.id, &t))
        return;
    for (size_t i = 0; i < t.n_branches; i++) {
        const struct open_txn_branch *b = &t.branches[i];
        bool is_direct = b->backend != 0 || leader_has_broker(v->ld, b->resource);

        (void)add_reported_branch(v, b->number, is_direct ? BRANCH_DIRECT : BRANCH_REMOTE, b->resource, state);
    }
}

static bool has_unfinished_branch(const struct view *v)
{
    for (size_t i = 0; i < v->t.n_branches; i++)
        if (v->branches[i].owning_agent != NULL || view_branch_is_finishing(v->branches[i].state))
            return true;
    return false;
}

static int compare_branch(const void *pa, const void *pb)
{
    const struct leader_branch *a = pa, *b = pb;

    return a->number < b->number ? -1 : a->number > b->number;
}

/* Transactions */

static enum view_txn_state txn_state(const struct leader_txn *t)
{
    static const enum view_txn_state states[] = {
        [COMMIT_NEW] = VIEW_TXN_NEW,
        [COMMIT_PREPARING] = VIEW_TXN_PREPARING,
        [COMMIT_STAGING] = VIEW_TXN_STAGING,
        [COMMIT_STAGED] = VIEW_TXN_STAGED,
        [COMMIT_INSPECTING] = VIEW_TXN_INSPECTING,
        [COMMIT_DECIDING] = VIEW_TXN_DECIDING,
        [COMMIT_RESOLVING] = VIEW_TXN_RESOLVING,
        [COMMIT_ENDING] = VIEW_TXN_ENDING,
        [COMMIT_OVER] = VIEW_TXN_OVER,
    };

    return states[t->commit.state];
}

static void set_decided(struct view *v)
{
    const struct decision *decision = v->decision;
    struct decision_notes notes;

    decision_notes_parse(decision->reason, &notes);
    v->t.verdict = decision->verdict;
    v->t.origin = decision->origin;
    v->t.heuristic = decision->heuristic;
    v->t.suspect = suspects_judge(decision) != SUSPICION_NONE;
    v->t.reason = notes.reason;
    v->t.age_ms = v->wall > decision->at_ms ? v->wall - decision->at_ms : 0;
    if (decision->heuristic != HEURISTIC_NONE)
        v->t.state = VIEW_TXN_HEURISTIC;
    else if (decision->ended && !has_unfinished_branch(v))
        v->t.state = VIEW_TXN_FINISHED;
    else
        v->t.state = decision->verdict == VERDICT_COMMIT ? VIEW_TXN_COMMITTING : VIEW_TXN_ABORTING;
}

/* Shows just "staged" on a follower, because only the leader has a struct leader_txn. */
static void set_staged(struct view *v)
{
    v->t.state = v->txn != NULL ? txn_state(v->txn) : VIEW_TXN_STAGED;
    v->t.origin = v->decision->origin;
    v->t.age_ms = v->wall > v->decision->at_ms ? v->wall - v->decision->at_ms : 0;
}

static void set_undecided(struct view *v)
{
    v->t.origin = v->txn != NULL ? v->txn->origin : ORIGIN_RECOVERY;
    if (v->txn != NULL) {
        v->t.state = txn_state(v->txn);
        v->t.age_ms = v->now - v->txn->started_ms;
        v->t.reason = decision_notes_reword(v->txn->reason);
    } else if (v->status == STATUS_ABORT) {
        v->t.state = VIEW_TXN_ABORTING;
        v->t.verdict = VERDICT_ABORT;
        v->t.reason = "no decision was made before its session was over";
    } else {
        v->t.state = VIEW_TXN_IN_DOUBT;
    }
    for (size_t i = 0; v->txn == NULL && i < v->t.n_branches; i++)
        if (v->branches[i].prepared_ms > v->t.age_ms)
            v->t.age_ms = v->branches[i].prepared_ms;
}

/* Shows a transaction whose record is dropped, and whose branches are not simply rolled back (lineage.h). */
static void set_forgotten(struct view *v)
{
    bool is_waiting = false;

    v->t.awaits_confirmation = v->txn != NULL && v->txn->commit.state == COMMIT_INSPECTING &&
                               ledger_original_may_run(v->ld->ledger, &v->t.id);
    for (const struct discovered_branch *d = recovery_branches_of(v->ld, &v->t.id); d != NULL;
         d = recovery_next_branch(d)) {
        const struct discovered_view f = recovery_view_branch(v->ld, d);
        struct leader_branch *b = branch_find(v, f.number, f.resource);

        if (f.is_given_up)
            continue;
        if (b != NULL && (f.needs_choice || (f.is_unprovable && f.choice == VERDICT_NONE))) {
            b->state = VIEW_BRANCH_PREPARED;
            v->t.state = VIEW_TXN_IN_DOUBT;
            v->t.verdict = VERDICT_NONE;
            v->t.reason = NULL;
            v->t.left_to_operator = v->t.is_incomplete = true;
            is_waiting = true;
            if (f.needs_choice)
                v->t.lacking_resource = f.resource;
        } else if (b != NULL && ledger_original_may_run(v->ld->ledger, &v->t.id) && v->status == STATUS_ABORT &&
                   f.choice == VERDICT_NONE) {
            b->state = VIEW_BRANCH_PREPARED;
            v->t.state = VIEW_TXN_IN_DOUBT;
            v->t.verdict = VERDICT_NONE;
            v->t.reason = NULL;
            v->t.awaits_confirmation = true;
        } else if (b != NULL && f.choice != VERDICT_NONE && !is_waiting) {
            b->state = f.choice == VERDICT_COMMIT ? VIEW_BRANCH_COMMITTING : VIEW_BRANCH_ROLLING_BACK;
            v->t.state = f.choice == VERDICT_COMMIT ? VIEW_TXN_COMMITTING : VIEW_TXN_ABORTING;
            v->t.verdict = f.choice;
            v->t.origin = ORIGIN_OPERATOR;
            v->t.reason = NULL;
        }
    }
}

/* Shows a transaction as in doubt if its rollback waits after a restart. */
static void set_doubted(struct view *v)
{
    bool may_abort = v->txn != NULL ? v->txn->is_abort_doubted : recovery_branches_of(v->ld, &v->t.id) != NULL;

    v->t.doubt = may_abort && !v->t.left_to_operator && v->t.origin != ORIGIN_OPERATOR
                     ? restart_explain_doubt(v->ld, &v->t.id)
                     : NULL;
    if (v->t.doubt == NULL || v->txn != NULL)
        return;
    v->t.state = VIEW_TXN_IN_DOUBT;
    v->t.verdict = VERDICT_NONE;
    v->t.reason = NULL;
    for (size_t i = 0; i < v->t.n_branches; i++) {
        if (v->branches[i].state == VIEW_BRANCH_ROLLING_BACK)
            v->branches[i].state = VIEW_BRANCH_PREPARED;
    }
}

/* Shows the branches that were given up and have returned. The verdict stays COMMIT whatever the operator
 * chooses. */
static void set_returned(struct view *v)
{
    for (const struct discovered_branch *d = recovery_branches_of(v->ld, &v->t.id); d != NULL;
         d = recovery_next_branch(d)) {
        const struct discovered_view f = recovery_view_branch(v->ld, d);
        struct leader_branch *b = f.is_given_up ? branch_find(v, f.number, f.resource) : NULL;

        if (b == NULL)
            continue;
        b->state = f.choice == VERDICT_NONE     ? VIEW_BRANCH_PREPARED
                   : f.choice == VERDICT_COMMIT ? VIEW_BRANCH_COMMITTING
                                                : VIEW_BRANCH_ROLLING_BACK;
        b->problem = f.problem;
        v->t.left_to_operator = recovery_find_returned(v->ld, &v->t.id) != NULL;
        v->t.state = v->t.left_to_operator ? VIEW_TXN_IN_DOUBT : VIEW_TXN_COMMITTING;
        v->t.verdict = VERDICT_COMMIT;
        v->t.reason = v->t.lacking_resource = NULL;
        v->t.is_incomplete = false;
    }
}

/* Shows a transaction that has no prepared branch, and has not asked for a decision. */
static void set_open(struct view *v)
{
    struct open_txn_view t;

    v->t.state = VIEW_TXN_OPEN;
    if (deadlock_view_txn(v->ld, &v->t.id, &t)) {
        v->t.age_ms = t.age_ms + (v->now - t.heard_ms);
        v->t.label = t.label;
        v->t.reason = t.reason;
    }
    for (const struct unprepared_branch *o = open_branches_of(v->ld, &v->t.id); o != NULL;
         o = open_branches_next(o)) {
        const struct unprepared_view u = open_branches_view(o);

        if (u.age_ms + (v->now - u.heard_ms) > v->t.age_ms)
            v->t.age_ms = u.age_ms + (v->now - u.heard_ms);
        if (v->t.label == NULL && *u.label != '\0')
            v->t.label = u.label;
    }
}

static void mark_doubts(struct view *v)
{
    for (struct leader_branch *b = v->branches; b < v->branches + v->t.n_branches; b++) {
        b->is_in_doubt = b->prepared_ms > 0 || b->state == VIEW_BRANCH_PREPARED ||
                         b->state == VIEW_BRANCH_VOTED_YES || view_branch_is_finishing(b->state) ||
                         (b->state == VIEW_BRANCH_PREPARING && v->t.state == VIEW_TXN_INSPECTING);
        if (b->is_in_doubt && !(view_branch_is_finishing(b->state) && view_waits_for_another(v, b)))
            b->in_doubt_ms = b->prepared_ms > 0 ? b->prepared_ms : v->t.age_ms;
    }
}

/* Shows only what scans have seen, because the ledger's session of that number is another one. After a restore
 * that is no surprise, and the transaction counts as left by it. */
static bool view_make_foreign(struct view *v)
{
    v->txn = NULL;
    v->decision = NULL;
    v->session = NULL;
    add_discovered_branches(v);
    if (v->t.n_branches == 0)
        return false;
    qsort(v->branches, v->t.n_branches, sizeof *v->branches, compare_branch);
    set_undecided(v);
    v->t.is_foreign = !ledger_session_lost(v->ld->ledger, v->t.id.session);
    v->t.is_incomplete = true;
    set_forgotten(v);
    v->t.left_to_operator = v->t.verdict == VERDICT_NONE;
    mark_doubts(v);
    return true;
}

/* Fills in everything but the next step. Returns false if nothing is known of the transaction. */
static bool view_make(struct view *v, const struct txid *id)
{
    bool is_unasked, is_open;

    v->t = (struct leader_transaction){.id = *id, .branches = v->branches};
    v->txn = transactions_find(v->ld, id->session, id->sequence);
    v->decision = ledger_decision(v->ld->ledger, id->session, id->sequence);
    v->session = ledger_session(v->ld->ledger, id->session);
    v->status = ledger_branch_status(v->ld->ledger, id);
    if (v->status == STATUS_FOREIGN)
        return view_make_foreign(v);
    if (v->session != NULL) {
        v->t.session_known = true;
        v->t.session_state = v->session->state;
        v->t.application = v->session->name;
    }
    if (v->txn != NULL)
        add_txn_branches(v);
    else if (v->decision != NULL)
        add_decision_branches(v);
    add_discovered_branches(v);
    is_unasked = v->txn == NULL && v->status == STATUS_OPEN;
    is_open = is_unasked && v->t.n_branches == 0;
    add_unprepared_branches(v);
    if (is_unasked)
        add_client_branches(v, is_open ? VIEW_BRANCH_OPEN : VIEW_BRANCH_UNKNOWN);
    v->t.is_incomplete = is_unasked || (v->status == STATUS_LOST && v->txn == NULL && v->decision == NULL);
    if (v->t.n_branches > 0)
        qsort(v->branches, v->t.n_branches, sizeof *v->branches, compare_branch);
    if (v->decision != NULL && v->decision->verdict == VERDICT_STAGED)
        set_staged(v);
    else if (v->decision != NULL)
        set_decided(v);
    else
        set_undecided(v);
    v->t.label = labels_find(v->ld, id, v->label);
    v->t.left_to_operator = v->status == STATUS_LOST && v->txn == NULL;
    set_forgotten(v);
    set_doubted(v);
    set_returned(v);
    if (is_open)
        set_open(v);
    mark_doubts(v);
    return v->txn != NULL || v->decision != NULL || v->t.n_branches > 0;
}

bool leader_show(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id,
                 void (*f)(void *arg, const struct leader_transaction *t), void *arg)
{
    struct view v = {.ld = ld, .now = now, .wall = wall};

    if (!view_make(&v, id))
        return false;
    view_next(&v);
    f(arg, &v.t);
    return true;
}

struct txid_list {
    struct txid *items; /* owned */
    size_t n, cap;
    struct leader_filter filter;
};

static int compare_txid(const void *pa, const void *pb)
{
    const struct txid *a = pa, *b = pb;

    if (a->session != b->session)
        return a->session < b->session ? -1 : 1;
    if (a->sequence != b->sequence)
        return a->sequence < b->sequence ? -1 : 1;
    return a->nonce < b->nonce ? -1 : a->nonce > b->nonce;
}

static bool filter_admits(const struct leader_filter *filter, const struct txid *id)
{
    char text[TXID_TEXT_SIZE];

    if (filter->after != NULL && compare_txid(id, filter->after) <= 0)
        return false;
    if (filter->id_part == NULL)
        return true;
    txid_format(id, text);
    return txid_has_part(text, filter->id_part);
}

static void list_add(void *arg, const struct txid *id)
{
    struct txid_list *l = arg;

    if (!filter_admits(&l->filter, id))
        return;
    if (l->n == l->cap) {
        struct txid *more = leader_alloc(l->cap * 2 + 64, sizeof *more);

        if (l->n > 0)
            memcpy(more, l->items, l->n * sizeof *more);
        free(l->items);
        l->items = more;
        l->cap = l->cap * 2 + 64;
    }
    l->items[l->n++] = *id;
}

static bool list_decision(void *arg, const struct decision *decision)
{
    list_add(arg, &decision->id);
    return true;
}

/* Sorts the ids, and drops the duplicates. */
static void list_sort(struct txid_list *l)
{
    size_t n = 0;

    if (l->n > 0)
        qsort(l->items, l->n, sizeof *l->items, compare_txid);
    for (size_t i = 0; i < l->n; i++) {
        if (n == 0 || compare_txid(&l->items[n - 1], &l->items[i]) != 0)
            l->items[n++] = l->items[i];
    }
    l->n = n;
}

void leader_each_transaction(struct leader *ld, uint64_t now, uint64_t wall, const struct leader_filter *filter,
                             bool (*f)(void *arg, const struct leader_transaction *t), void *arg)
{
    struct view v = {.ld = ld, .now = now, .wall = wall};
    struct txid_list list = {0};

    if (filter != NULL)
        list.filter = *filter;
    if (list.filter.skips_finished)
        ledger_each_unsettled(ld->ledger, list_decision, &list);
    else
        ledger_each_decision(ld->ledger, list_decision, &list);
    for (const struct leader_txn *t = ld->txns; t != NULL; t = t->hh.next)
        list_add(&list, &t->id);
    recovery_each_txn(ld, list_add, &list);
    open_branches_each_txn(ld, list_add, &list);
    deadlock_each_txn(ld, list_add, &list);
    list_sort(&list);
    for (size_t i = 0; i < list.n; i++) {
        if (!view_make(&v, &list.items[i]) || (list.filter.skips_finished && v.t.state == VIEW_TXN_FINISHED))
            continue;
        view_next(&v);
        if (!f(arg, &v.t))
            break;
    }
    free(list.items);
}

/* Counting the branches in doubt
 *
 * A view takes microseconds, and commits wait while the leader counts. So only the oldest transactions get one.
 * The rest of a backlog is counted by its state machines, or by the agents' scans if it has none. */

enum { COUNTED_VIEW_LIMIT = 128 }; /* for transactions with a state machine, and again for the others */

static void count_doubt(struct leader *ld, const char *resource, uint64_t age_ms)
{
    struct served_resource *s = resources_find(ld, resource);
    struct leader_doubts *doubts = s != NULL ? &s->doubts : &ld->unlisted_doubts;

    doubts->n++;
    if (age_ms > doubts->oldest_ms)
        doubts->oldest_ms = age_ms;
}

static void count_without_view(struct leader *ld, const struct leader_txn *t)
{
    for (const struct commit_branch *b = t->commit.branches; b < t->commit.branches + t->commit.n; b++) {
        if (b->state == BRANCH_FINISHING || b->state == BRANCH_VOTED_YES ||
            (b->state == BRANCH_VOTING && t->commit.state == COMMIT_INSPECTING))
            count_doubt(ld, b->resource, commit_fsm_is_waiting(&t->commit, b) ? 0 : ld->now - t->since_ms);
    }
}

struct untracked_walk {
    const struct leader *ld;
    struct txid_list *list;
    size_t room;
};

static void list_untracked(void *arg, const struct txid *id)
{
    struct untracked_walk *w = arg;

    if (w->room == 0 || transactions_find(w->ld, id->session, id->sequence) != NULL)
        return;
    list_add(w->list, id);
    w->room--;
}

/* Moves the count of each resource that is not registered, because no list of resources need show it. */
static void collect_unlisted(struct leader *ld)
{
    for (struct served_resource *s = ld->served; s != NULL; s = s->hh.next) {
        if (s->doubts.n == 0 || ledger_get_resource(ld->ledger, s->name) != NULL)
            continue;
        ld->unlisted_doubts.n += s->doubts.n;
        if (s->doubts.oldest_ms > ld->unlisted_doubts.oldest_ms)
            ld->unlisted_doubts.oldest_ms = s->doubts.oldest_ms;
        s->doubts = (struct leader_doubts){0};
    }
}

void leader_count_doubts(struct leader *ld, uint64_t now)
{
    struct view v = {.ld = ld, .now = now};
    struct txid_list list = {0};
    struct untracked_walk untracked = {ld, &list, COUNTED_VIEW_LIMIT};

    ld->now = now;
    v.wall = leader_wall(ld);
    ld->unlisted_doubts = (struct leader_doubts){0};
    for (struct served_resource *s = ld->served; s != NULL; s = s->hh.next)
        s->doubts = (struct leader_doubts){0};
    for (const struct leader_txn *t = ld->txns; t != NULL; t = t->hh.next) {
        if (list.n < COUNTED_VIEW_LIMIT)
            list_add(&list, &t->id);
        else
            count_without_view(ld, t);
    }
    recovery_each_txn(ld, list_untracked, &untracked);
    open_branches_each_txn(ld, list_untracked, &untracked);
    list_sort(&list);
    for (size_t i = 0; i < list.n; i++) {
        size_t n = view_make(&v, &list.items[i]) ? v.t.n_branches : 0;

        for (const struct leader_branch *b = v.branches; b < v.branches + n; b++) {
            if (b->is_in_doubt)
                count_doubt(ld, b->resource, b->in_doubt_ms);
        }
    }
    collect_unlisted(ld);
    free(list.items);
}

struct leader_doubts leader_unlisted_doubts(const struct leader *ld)
{
    return ld->unlisted_doubts;
}
