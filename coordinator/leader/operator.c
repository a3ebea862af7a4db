/* operator: carries out operators' requests about transactions, locks and resources, and passes their questions
 * to agents. See leader.h. */
#include "coordinator/leader/operator.h"

#include <string.h>

#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/joins.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/locks.h"
#include "coordinator/leader/open_branches.h"
#include "coordinator/leader/parallel_commit.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/primary.h"
#include "coordinator/leader/recovery.h"
#include "coordinator/leader/resources.h"
#include "coordinator/leader/sessions.h"
#include "coordinator/leader/suspects.h"
#include "coordinator/leader/transactions.h"
#include "coordinator/leader/view_obstacle.h"

/* Admitting a request */

static int refuse_as_follower(const struct leader *ld, struct tx_error *e)
{
    const char *leader = leader_address(ld);

    return err_set(e, TX_ENOTLEADER, "this coordinator does not lead its group%s%s",
                   *leader != '\0' ? "; the leader is " : "", leader);
}

static int refuse_as_busy(struct tx_error *e)
{
    return err_set(e, TX_EBUSY, "%d requests of operators are under way, and that is the limit", PENDING_LIMIT);
}

int operator_admit(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e)
{
    ld->now = ld->wall_seen = now;
    ld->wall = wall;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    return pending_is_full(ld) ? refuse_as_busy(e) : 0;
}

/* Questions to agents */

static bool can_answer(const struct leader *ld, const struct leader_inspection *q)
{
    const struct known_agent *a;

    if (q->agent == NULL)
        return resources_first_agent(ld, q->question.resource) != NULL;
    HASH_FIND_STR(ld->agents, q->agent, a);
    return a != NULL && leader_agent_is_alive(ld, a);
}

int leader_inspect(struct leader *ld, uint64_t now, const struct leader_inspection *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e)
{
    ld->now = now;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    if (!can_answer(ld, q))
        return err_set(e, TX_ENOTFOUND, "no running agent serves resource %s", q->question.resource);
    if (pending_is_full(ld))
        return refuse_as_busy(e);
    pending_add_inspection(ld, q, answer, arg);
    return 0;
}

/* Resolving a transaction */

/* Checks whether an operator may decide a staged transaction. That is allowed only while agents inspect its
 * branches. Before that the client is still committing it, and may already have reported success. */
static int may_resolve_staged(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    const struct leader_txn *t = transactions_find(ld, id->session, id->sequence);

    if (t == NULL || t->commit.state == COMMIT_DECIDING)
        return err_set(e, TX_EREFUSED, "it is staged, and its decision is being logged");
    if (t->commit.state == COMMIT_STAGED)
        return err_set(e, TX_EREFUSED,
                       "its client is committing it; when its session is over, or at its timeout, agents find "
                       "out which branches are prepared, and that decides it");
    return TX_OK;
}

/* Finds a branch that its agent has reported as open, and that no scan has seen prepared. */
static bool find_open_branch(const struct leader *ld, const struct txid *id, struct unprepared_view *out)
{
    for (const struct unprepared_branch *u = open_branches_of(ld, id); u != NULL; u = open_branches_next(u)) {
        *out = open_branches_view(u);
        if (!recovery_has_branch(ld, id, out->number, out->resource))
            return true;
    }
    return false;
}

/* The leader lacks a join that is still on its way, or that an earlier leader has admitted. */
static bool has_called_services(const struct leader *ld, const struct txid *id)
{
    struct open_txn_view reported;

    if (deadlock_view_txn(ld, id, &reported) && reported.spans_services)
        return true;
    for (const struct discovered_branch *b = recovery_branches_of(ld, id); b != NULL;
         b = recovery_next_branch(b)) {
        if (branch_is_joined(recovery_view_branch(ld, b).number))
            return true;
    }
    return joins_has_any(ld, id);
}

static int refuse_as_unprepared(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    char advice[VIEW_OBSTACLE_SIZE];

    if (view_advise_on_direct(ld, id, advice))
        return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it. To roll it back, %s", advice);
    return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it");
}

/* An operator may decide a transaction that has no decision, if nobody is committing it and agents see a branch
 * of it. An open branch allows only ABORT, and so does a call to a service unless a restore has lost the
 * decision. */
static int may_resolve(const struct leader *ld, const struct txid *id, enum verdict verdict,
                       size_t n_discovered, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    enum ledger_status status = ledger_branch_status(ld->ledger, id);
    struct unprepared_view open = {0};
    bool has_open = status != STATUS_ABORT && find_open_branch(ld, id, &open);

    if (status == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no such transaction was ever begun in this group");
    if (status == STATUS_STAGED)
        return may_resolve_staged(ld, id, e);
    if (decision != NULL && status != STATUS_LOST)
        return err_set(e, TX_EREFUSED, "it is decided already: %s, by the %s", verdict_name(decision->verdict),
                       origin_name(decision->origin));
    if (transactions_find(ld, id->session, id->sequence) != NULL)
        return err_set(e, TX_EREFUSED, "its client has asked for the commit, and it is being decided");
    if (sessions_ending(ld, id->session))
        return err_set(e, TX_EREFUSED, "its session is ending, which will abort it");
    if (status == STATUS_ABORT && n_discovered > 0)
        return err_set(e, TX_EREFUSED,
                       "its session is over or has acknowledged it, so it is aborted: its agents "
                       "roll back what is prepared");
    if (has_open && verdict == VERDICT_COMMIT)
        return err_set(e, TX_EREFUSED,
                       "branch %u in %s is not prepared, so a commit would lose its work and split the "
                       "transaction; resolve it as abort",
                       (unsigned)open.number, open.resource);
    if (status == STATUS_OPEN && verdict == VERDICT_COMMIT && has_called_services(ld, id))
        return err_set(e, TX_EREFUSED,
                       "it has called services, and only its application knows whether each call has succeeded "
                       "once, so a commit could lose or repeat work; resolve it as abort");
    if (n_discovered == 0 && (!has_open || status != STATUS_OPEN))
        return refuse_as_unprepared(ld, id, e);
    return transactions_full(ld)
               ? err_set(e, TX_EBUSY, "too many transactions are under way (max_transactions)")
               : 0;
}

int leader_resolve(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct leader_txn_start start = {
        .id = *id, .verdict = verdict, .origin = ORIGIN_OPERATOR, .agents_finish = true, .branches = branches};
    struct leader_txn *t;
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (recovery_choose(ld, id, verdict)) {
        pending_add_verdict(ld, leader_barrier(ld), verdict, done, arg);
        return 0;
    }
    start.n = recovery_collect_branches(ld, id, branches);
    rc = may_resolve(ld, id, verdict, start.n, e);
    if (rc != 0)
        return rc;
    if (ledger_branch_status(ld->ledger, id) == STATUS_STAGED) {
        t = transactions_find(ld, id->session, id->sequence);
        parallel_commit_force(ld, t, verdict);
    } else {
        bool safe = verdict == VERDICT_ABORT && ledger_branch_status(ld->ledger, id) == STATUS_OPEN;

        t = transactions_add(ld, &start);
        transactions_reason(t, "%s", safe ? REASON_SAFE_ABORT : "decided by the operator");
        transactions_step(ld, t, COMMIT_CHOSEN);
    }
    pending_add_decision(ld, t, done, arg);
    return 0;
}

/* Forgetting a transaction */

/* Returns whether the transaction was staged in the backup and has no prepared branch any more. Then it was
 * finished in the part of the log that is lost. */
static bool is_leftover(const struct leader *ld, const struct txid *id, const struct decision *decision)
{
    return decision->verdict == VERDICT_STAGED && ledger_branch_status(ld->ledger, id) == STATUS_LOST &&
           transactions_find(ld, id->session, id->sequence) == NULL && recovery_branches_of(ld, id) == NULL;
}

/* Removes the record by logging an abort and its end: in an ended session, the record of an abort is dropped as
 * soon as it has ended. Both records must be in one log entry, so that no look-up reports the transaction as
 * aborted. */
static uint64_t drop_leftover(struct leader *ld, const struct txid *id)
{
    struct record decide = {.type = RECORD_DECIDE, .session = id->session, .sequence = id->sequence};
    struct record end = {.type = RECORD_END, .session = id->session, .sequence = id->sequence};

    decide.decide.verdict = VERDICT_ABORT;
    decide.decide.origin = ORIGIN_OPERATOR;
    leader_keep_together(ld);
    (void)leader_log(ld, &decide);
    return leader_log(ld, &end);
}

struct forget_check {
    const struct decision *decision;
    struct tx_error refusal;
};

/* Whether the record stays until this branch is finished, even if it is forgotten before. */
static bool record_waits_for(const struct decision *d, unsigned number)
{
    for (size_t i = 0; i < d->n_branches && !d->ended; i++) {
        if (d->branches[i].number == number)
            return d->branches[i].heuristic == HEURISTIC_NONE;
    }
    return false;
}

static void refuse_if_committing(void *arg, const struct leader_transaction *t)
{
    struct forget_check *check = arg;

    for (const struct leader_branch *b = t->branches; b < t->branches + t->n_branches; b++) {
        if (view_branch_is_finishing(b->state) && !record_waits_for(check->decision, b->number)) {
            err_set(&check->refusal, TX_EREFUSED,
                    "its branch in %s is still %s; txadmin show says what it waits for", b->resource,
                    view_branch_state_name(b->state));
            return;
        }
    }
}

int leader_refuse_unscanned(const char *resource, struct tx_error *e)
{
    return err_set(e, TX_EREFUSED,
                   "%s cannot be asked, and a branch there would be rolled back once this commit is forgotten. "
                   "Bring it back, or if it is gone for good, run txadmin resource remove %s",
                   resource, resource);
}

/* Keeps the record while a branch may need it: without a record, recovery presumes an abort. */
static int may_forget(struct leader *ld, const struct decision *decision, struct tx_error *e)
{
    struct forget_check check = {.decision = decision};
    const char *unscanned;

    if (decision->heuristic == HEURISTIC_NONE)
        return err_set(e, TX_EREFUSED, "it has no heuristic outcome; its record is dropped automatically");
    if (decision->verdict != VERDICT_COMMIT)
        return TX_OK;
    (void)leader_show(ld, ld->now, ld->wall, &decision->id, refuse_if_committing, &check);
    if (check.refusal.code != TX_OK)
        return err_set(e, check.refusal.code, "%s", check.refusal.msg);
    unscanned = view_find_unscanned(ld, decision);
    return unscanned != NULL ? leader_refuse_unscanned(unscanned, e) : TX_OK;
}

int leader_forget(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, leader_done_cb done,
                  void *arg, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct record r = {.type = RECORD_FORGET, .session = id->session, .sequence = id->sequence};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (decision == NULL || ledger_branch_status(ld->ledger, id) == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "the ledger has no decision for this transaction");
    if (is_leftover(ld, id, decision)) {
        pending_add_proposal(ld, drop_leftover(ld, id), done, arg);
        return 0;
    }
    rc = may_forget(ld, decision, e);
    if (rc == TX_OK)
        pending_add_verdict(ld, leader_log(ld, &r), decision->verdict, done, arg);
    return rc;
}

/* Locks */

int leader_break_lock(struct leader *ld, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_BREAK_LOCK, .break_lock = {name, token}};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == TX_OK)
        rc = locks_may_break(ld, name, token, e);
    if (rc == TX_OK)
        pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return rc;
}

/* Unfinished branches of a resource */

static bool has_branch_in(const struct decision *decision, const char *resource)
{
    for (size_t i = 0; i < decision->n_branches; i++)
        if (strcmp(decision->branches[i].resource, resource) == 0)
            return true;
    return false;
}

struct unfinished_search {
    const struct ledger *ledger;
    const char *resource;
    const struct decision *seen;
};

/* Stops at the first unfinished transaction with a branch in the resource. Skips those that were staged before
 * a restore: no client waits for them, so they need not prevent removing the resource. */
static bool search_unfinished(void *arg, const struct decision *decision)
{
    struct unfinished_search *s = arg;

    if (!decision->ended && ledger_branch_status(s->ledger, &decision->id) != STATUS_LOST &&
        has_branch_in(decision, s->resource))
        s->seen = decision;
    return s->seen == NULL;
}

static const struct leader_txn *undecided_txn_in(const struct leader *ld, const char *resource)
{
    for (const struct leader_txn *t = ld->txns; t != NULL; t = t->hh.next)
        for (size_t i = 0; i < t->commit.n; i++)
            if (t->commit.state < COMMIT_RESOLVING && strcmp(t->commit.branches[i].resource, resource) == 0)
                return t;
    return NULL;
}

/* Finds a live agent that prevents removing the resource. With `prepared`, that is one that has seen prepared
 * branches in it; otherwise one that serves it from its own configuration, as the registered kind. */
static const struct agent_resource *blocking_agent(const struct leader *ld, const char *resource, bool prepared)
{
    const struct served_resource *s;
    const struct agent_resource *ar;

    s = resources_find(ld, resource);
    if (s == NULL)
        return NULL;
    DL_FOREACH2(s->agents, ar, resource_next)
    {
        if (leader_agent_is_alive(ld, ar->agent) &&
            (prepared ? ar->in_doubt > 0 : !ar->by_registry && ar->kind_matches))
            return ar;
    }
    return NULL;
}

/* Returns the transaction of the resource's most recently discovered branch, since older ones may be finished
 * and not yet forgotten. Returns NULL if a live agent serves the resource and no agent sees a prepared branch.
 */
static const struct txid *discovered_in(const struct leader *ld, const char *resource)
{
    if (resources_first_agent(ld, resource) != NULL && blocking_agent(ld, resource, true) == NULL)
        return NULL;
    return recovery_newest_in(ld, resource);
}

/* Returns a transaction with an unfinished branch in the resource: one that is decided, being decided, or
 * only seen prepared. NULL if there is none. */
static const struct txid *unfinished_in(const struct leader *ld, const char *resource)
{
    struct unfinished_search search = {.ledger = ld->ledger, .resource = resource};
    const struct leader_txn *undecided = undecided_txn_in(ld, resource);

    ledger_each_decision(ld->ledger, search_unfinished, &search);
    if (search.seen != NULL)
        return &search.seen->id;
    if (undecided != NULL)
        return &undecided->id;
    return discovered_in(ld, resource);
}

/* The registry */

int operator_refuse_unregistered(const char *name, struct tx_error *e)
{
    return err_set(e, TX_ENOTFOUND, "no resource %s is registered; txadmin resource list shows those that are",
                   name);
}

int leader_add_resource(struct leader *ld, uint64_t now, uint64_t wall,
                        const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                        struct tx_error *e)
{
    const struct ledger_resource *known = ledger_get_resource(ld->ledger, declaration->name);
    struct record r = {.type = RECORD_DECLARE_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (known != NULL)
        return err_set(
            e, TX_EREFUSED,
            "resource %s already exists, as %s%s; for other settings: txadmin resource alter %s SETTINGS",
            known->name, known->kind, known->declared ? "" : ", registered by an agent", known->name);
    r.resource.name = declaration->name;
    r.resource.kind = declaration->kind;
    r.resource.settings = declaration->settings;
    pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

int leader_alter_resource(struct leader *ld, uint64_t now, uint64_t wall,
                          const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                          struct tx_error *e)
{
    struct record r = {.type = RECORD_ALTER_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (ledger_get_resource(ld->ledger, declaration->name) == NULL)
        return operator_refuse_unregistered(declaration->name, e);
    r.resource.name = declaration->name;
    r.resource.settings = declaration->settings;
    pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

static int may_remove_resource(const struct leader *ld, const char *name, struct tx_error *e)
{
    const struct agent_resource *ar = blocking_agent(ld, name, false);
    const struct txid *id = unfinished_in(ld, name);
    char text[TXID_TEXT_SIZE], obstacle[VIEW_OBSTACLE_SIZE];

    if (ledger_get_resource(ld->ledger, name) == NULL)
        return operator_refuse_unregistered(name, e);
    if (ar != NULL)
        return err_set(e, TX_EREFUSED,
                       "agent %s serves %s by its own configuration: delete --resource.%s from it, restart the "
                       "agent, then remove the resource",
                       ar->agent->name, name, name);
    if (id != NULL) {
        txid_format(id, text);
        if (view_obstacle(ld, name, "", obstacle))
            return err_set(
                e, TX_EREFUSED,
                "transaction %s has a branch in %s that is not finished. If the resource is lost for "
                "good, first run txadmin resource abandon %s",
                text, name, name);
        return err_set(
            e, TX_EREFUSED,
            "transaction %s has a branch in %s that is not finished: txadmin show %s says what it waits "
            "for",
            text, name, text);
    }
    ar = blocking_agent(ld, name, true);
    if (ar == NULL)
        return 0;
    return err_set(
        e, TX_EREFUSED,
        "agent %s has seen %u prepared branches in %s: txadmin transactions --resource %s shows them; "
        "try again when they are finished",
        ar->agent->name, (unsigned)ar->in_doubt, name, name);
}

int leader_remove_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_REMOVE_RESOURCE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0)
        rc = may_remove_resource(ld, name, e);
    if (rc != 0)
        return rc;
    r.resource.name = name;
    pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

int leader_drain_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name, bool is_draining,
                          leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {
        .type = RECORD_DRAIN,
        .resource = {.name = name, .drain = is_draining ? DRAIN_CHANGE_BEGIN : DRAIN_CHANGE_RESUME}};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0 && ledger_get_resource(ld->ledger, name) == NULL)
        rc = operator_refuse_unregistered(name, e);
    if (rc == 0)
        rc = leader_check_record_version(ld, RECORD_SWITCHES, e);
    if (rc == 0)
        pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return rc;
}

/* If the agents now see no prepared branch, this ignores the ones that earlier scans saw on another server. */
static int may_accept_resource(const struct leader *ld, const char *name, struct tx_error *e)
{
    const struct agent_resource *ar = resources_first_agent(ld, name), *other;
    const struct txid *id;
    char text[TXID_TEXT_SIZE];

    if (ledger_get_resource(ld->ledger, name) == NULL)
        return operator_refuse_unregistered(name, e);
    if (lineage_problem(ld, name) == NULL)
        return err_set(e, TX_EREFUSED,
                       "the server of %s is not known to lack commits: there is nothing to accept", name);
    if (ar == NULL || !ar->up)
        return err_set(e, TX_EREFUSED, "no agent reaches the server of %s: see txadmin resource test %s", name,
                       name);
    other = primary_find_disagreeing(ld, ar);
    if (other != NULL)
        return err_set(e, TX_EREFUSED, "agents %s and %s reach different servers: stop the wrong one first",
                       ar->agent->name, other->agent->name);
    id = blocking_agent(ld, name, true) != NULL ? recovery_forgotten_in(ld, name) : NULL;
    if (id == NULL)
        return TX_OK;
    txid_format(id, text);
    return err_set(e, TX_EREFUSED,
                   "transaction %s is still prepared in %s, and may be committed elsewhere: run txadmin "
                   "resolve --all first",
                   text, name);
}

int leader_accept_resource(struct leader *ld, uint64_t now, uint64_t wall, const char *name,
                           leader_done_cb done, void *arg, struct tx_error *e)
{
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0)
        rc = may_accept_resource(ld, name, e);
    if (rc == 0)
        pending_add_proposal(ld, lineage_accept(ld, name), done, arg);
    return rc;
}

int leader_confirm_restore(struct leader *ld, uint64_t now, uint64_t wall, leader_done_cb done, void *arg,
                           struct tx_error *e)
{
    struct record r = {.type = RECORD_CONFIRM_RESTORE};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0 && !ledger_was_restored(ld->ledger))
        rc = err_set(e, TX_EREFUSED, "this group was not restored from a backup; check --coordinators");
    if (rc == 0)
        rc = leader_check_record_version(ld, RECORD_SWITCHES, e);
    if (rc == 0)
        pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return rc;
}

const char *leader_local_agent(struct leader *ld, uint64_t now, const char *resource)
{
    const struct agent_resource *ar;

    ld->now = now;
    ar = blocking_agent(ld, resource, false);
    return ar == NULL ? NULL : ar->agent->name;
}
