/* leader_operator: what operators ask of the leader: resolve and forget transactions; add, alter and remove
 * resources; add and revoke keys; put a question to an agent. leader.h describes the functions. */
#include <string.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/bindings.h"
#include "coordinator/leader/agents/pending.h"
#include "coordinator/leader/base/key_guard.h"
#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/base/trust.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/recovery.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/locks/lock_calls.h"
#include "coordinator/leader/sessions.h"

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

/* Returns 0 if an operator may start another request now. */
static int operator_admit(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e)
{
    ld->now = ld->wall_seen = now;
    ld->wall = wall;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    return pending_is_full(ld) ? refuse_as_busy(e) : 0;
}

/* Resolve */

/* The client may already have told the application that the transaction is committed. If the client is gone,
 * agents inspect the branches. An operator may decide only during that inspection. */
static int may_resolve_staged(const struct leader *ld, const struct txid *id, struct tx_error *e)
{
    const struct flight *f = flights_find(ld, id->session, id->sequence);

    if (f == NULL || f->commit.state == COMMIT_DECIDING)
        return err_set(e, TX_EREFUSED, "it is staged, and is just being decided");
    if (f->commit.state == COMMIT_STAGED)
        return err_set(e, TX_EREFUSED,
                       "its client is committing it; when its session is over, or at its timeout, agents find "
                       "out which branches are prepared, and that decides it");
    return TX_OK;
}

/* An operator may decide a transaction that is in doubt: it is prepared somewhere, has no decision, and
 * nobody is working on it. */
static int may_resolve(const struct leader *ld, const struct txid *id, size_t n_discovered, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    enum ledger_status status = ledger_branch_status(ld->ledger, id);

    if (status == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no such transaction was ever begun in this group");
    if (status == STATUS_STAGED)
        return may_resolve_staged(ld, id, e);
    if (decision != NULL && status != STATUS_LOST)
        return err_set(e, TX_EREFUSED, "it is decided already: %s, by the %s", verdict_name(decision->verdict),
                       origin_name(decision->origin));
    if (flights_find(ld, id->session, id->sequence) != NULL)
        return err_set(e, TX_EREFUSED, "its client has asked for the commit, and it is being decided");
    if (sessions_ending(ld, id->session))
        return err_set(e, TX_EREFUSED, "its session is just ending, and it will be aborted with that");
    if (status == STATUS_ABORT && n_discovered > 0)
        return err_set(e, TX_EREFUSED,
                       "its session is over or has acknowledged it, so it is aborted: its agents "
                       "roll back what is prepared");
    if (n_discovered == 0)
        return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it");
    return flights_full(ld) ? err_set(e, TX_EBUSY, "too many transactions are under way") : 0;
}

int leader_resolve(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct flight_start start = {
        .id = *id, .verdict = verdict, .origin = ORIGIN_OPERATOR, .agents_finish = true, .branches = branches};
    struct flight *f;
    struct pending_proposal *a;
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    start.n = recovery_collect_branches(ld, id, branches);
    rc = may_resolve(ld, id, start.n, e);
    if (rc != 0)
        return rc;
    if (ledger_branch_status(ld->ledger, id) == STATUS_STAGED) {
        f = flights_find(ld, id->session, id->sequence);
        staged_resolve(ld, f, verdict);
    } else {
        f = flights_add(ld, &start);
        flights_reason(f, "decided by the operator");
        flights_step(ld, f, COMMIT_CHOSEN);
    }
    a = pending_add_proposal(ld, f->ticket, done, arg);
    a->resolve = true;
    a->key = (struct flight_key){f->id.session, f->id.sequence};
    return 0;
}

/* Forget */

/* Returns whether the transaction was staged in the backup and has no prepared branch any more. Then it was
 * finished in the part of the log that is lost. */
static bool is_leftover(const struct leader *ld, const struct txid *id, const struct decision *decision)
{
    return decision->verdict == VERDICT_STAGED && ledger_branch_status(ld->ledger, id) == STATUS_LOST &&
           flights_find(ld, id->session, id->sequence) == NULL && recovery_branches_of(ld, id) == NULL;
}

/* Removes the record by logging an abort and its end: in an ended session, the record of an abort is dropped as
 * soon as it has ended. Both records must be in one log entry, so that nobody can be told that the transaction
 * was aborted. */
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

int leader_forget(struct leader *ld, uint64_t now, uint64_t wall, const struct txid *id, leader_done_cb done,
                  void *arg, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct record r = {.type = RECORD_FORGET, .session = id->session, .sequence = id->sequence};
    int rc = operator_admit(ld, now, wall, e);

    if (rc != 0)
        return rc;
    if (decision == NULL || ledger_branch_status(ld->ledger, id) == STATUS_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no decision of this transaction stands");
    if (is_leftover(ld, id, decision)) {
        (void)pending_add_proposal(ld, drop_leftover(ld, id), done, arg);
        return 0;
    }
    if (decision->heuristic == HEURISTIC_NONE)
        return err_set(e, TX_EREFUSED, "it has no heuristic outcome; its record is dropped automatically");
    pending_add_proposal(ld, leader_log(ld, &r), done, arg)->stands = decision->verdict;
    return 0;
}

/* Locks */

int leader_break_lock(struct leader *ld, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_BREAK_LOCK, .break_lock = {name, token}};
    int rc = operator_admit(ld, now, wall, e);

    if (rc == TX_OK)
        rc = lock_calls_may_break(ld, name, token, e);
    if (rc == TX_OK)
        (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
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

/* Skips transactions that were staged before a restore. Nobody waits for them, and the operator says that the
 * resource is gone. */
static bool search_unfinished(void *arg, const struct decision *decision)
{
    struct unfinished_search *s = arg;

    if (!decision->ended && ledger_branch_status(s->ledger, &decision->id) != STATUS_LOST &&
        has_branch_in(decision, s->resource))
        s->seen = decision;
    return s->seen == NULL;
}

static const struct flight *undecided_flight_in(const struct leader *ld, const char *resource)
{
    for (const struct flight *f = ld->flights; f != NULL; f = f->hh.next)
        for (size_t i = 0; i < f->commit.n; i++)
            if (f->commit.state < COMMIT_RESOLVING && strcmp(f->commit.branches[i].resource, resource) == 0)
                return f;
    return NULL;
}

/* Finds a live agent that prevents removing the resource: it serves it by its own configuration or, if
 * `prepared`, has seen prepared branches in it. */
static const struct binding *blocking_binding(const struct leader *ld, const char *resource, bool prepared)
{
    const struct served_resource *s;
    const struct binding *binding;

    s = bindings_find_resource(ld, resource);
    if (s == NULL)
        return NULL;
    DL_FOREACH2(s->bindings, binding, sibling_next)
    {
        if (leader_agent_is_alive(ld, binding->agent) &&
            (prepared ? binding->in_doubt > 0 : !binding->by_registry))
            return binding;
    }
    return NULL;
}

/* Returns the branch that a scan has seen last, because finished branches are forgotten only after a while.
 * If an agent serves the resource and sees no prepared branches, there are none. */
static const struct discovered_branch *discovered_in(const struct leader *ld, const char *resource)
{
    const struct discovered_branch *last = NULL;

    if (bindings_first(ld, resource) != NULL && blocking_binding(ld, resource, true) == NULL)
        return NULL;
    for (const struct discovered_branch *f = ld->discovered; f != NULL; f = f->hh.next) {
        if (strcmp(f->key.resource, resource) == 0 && (last == NULL || f->heard_ms > last->heard_ms))
            last = f;
    }
    return last;
}

/* Returns a transaction with an unfinished branch in the resource: one that is decided, being decided, or
 * only seen prepared. NULL if there is none. */
static const struct txid *unfinished_in(const struct leader *ld, const char *resource)
{
    struct unfinished_search search = {.ledger = ld->ledger, .resource = resource};
    const struct flight *flight = undecided_flight_in(ld, resource);
    const struct discovered_branch *branch = discovered_in(ld, resource);

    ledger_each_decision(ld->ledger, search_unfinished, &search);
    if (search.seen != NULL)
        return &search.seen->id;
    if (flight != NULL)
        return &flight->id;
    return branch != NULL ? &branch->key.id : NULL;
}

/* The registry */

static int not_registered(const char *name, struct tx_error *e)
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
            "resource %s is there already, as %s%s; for other settings: txadmin resource alter %s SETTINGS",
            known->name, known->kind, known->declared ? "" : ", brought by an agent", known->name);
    r.resource.name = declaration->name;
    r.resource.kind = declaration->kind;
    r.resource.settings = declaration->settings;
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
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
        return not_registered(declaration->name, e);
    r.resource.name = declaration->name;
    r.resource.settings = declaration->settings;
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

/* Returns 0 if the resource can be removed. */
static int may_remove_resource(const struct leader *ld, const char *name, struct tx_error *e)
{
    const struct binding *binding = blocking_binding(ld, name, false);
    const struct txid *id = unfinished_in(ld, name);
    char text[TXID_TEXT_SIZE];

    if (ledger_get_resource(ld->ledger, name) == NULL)
        return not_registered(name, e);
    if (binding != NULL)
        return err_set(
            e, TX_EREFUSED,
            "agent %s serves %s by its own configuration: take --resource.%s out there, restart it, and "
            "remove the resource then",
            binding->agent->name, name, name);
    if (id != NULL) {
        txid_format(id, text);
        return err_set(
            e, TX_EREFUSED,
            "transaction %s has a branch in %s that is not finished: txadmin show %s says what it waits "
            "for",
            text, name, text);
    }
    binding = blocking_binding(ld, name, true);
    if (binding == NULL)
        return 0;
    return err_set(
        e, TX_EREFUSED,
        "agent %s has seen %u prepared branches in %s: txadmin transactions --resource %s shows them; "
        "try again when they are finished",
        binding->agent->name, (unsigned)binding->in_doubt, name, name);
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
    (void)pending_add_proposal(ld, leader_log(ld, &r), done, arg);
    return 0;
}

/* Keys */

static int admit_key_change(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e)
{
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0 && trust_busy(ld))
        return err_set(e, TX_EBUSY, "another change of the keys is under way; try again");
    return rc;
}

/* The ledger holds a limited number of keys, and revoked ones stay in it. */
static int room_for_key(const struct leader *ld, struct tx_error *e)
{
    struct ledger_counts c;

    ledger_count(ld->ledger, &c);
    if (c.keys < KEY_LIMIT)
        return 0;
    return err_set(e, TX_EBUSY,
                   "the group knows %d keys, the revoked ones among them, and that is the limit; let "
                   "programs with the same rights share a key",
                   KEY_LIMIT);
}

static int may_add_key(const struct leader *ld, const struct key_entry *entry, struct tx_error *e)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, entry->key);

    if (known != NULL && known->revoked)
        return err_set(e, TX_EREFUSED,
                       "this key, of %s, was revoked, and that is for good: make another one (txadmin keygen)",
                       known->name);
    if (known != NULL)
        return err_set(e, TX_EREFUSED, "this key is there already, as %s", known->name);
    if (!ledger_key_fits(ld->ledger, entry->name, entry->roles, entry->grant))
        return err_set(e, TX_EREFUSED,
                       "the name %s has a key with other roles or resources: choose another name, or revoke "
                       "that key first",
                       entry->name);
    if ((entry->roles & ROLE_COORDINATOR) != 0 && key_guard_count(ld, ROLE_COORDINATOR, NULL) >= NODE_KEY_LIMIT)
        return err_set(e, TX_EBUSY,
                       "%d keys of coordinators are in use, and that is the limit; revoke those of nodes that "
                       "are gone",
                       NODE_KEY_LIMIT);
    return room_for_key(ld, e);
}

/* Returns whether the agent's key exists and may not serve all of these resources yet. */
static bool lacks_resources(const struct leader *ld, const struct key_entry *entry)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, entry->key);
    char grant[KEY_GRANT_LIMIT + 1];

    return known != NULL && !known->revoked && strcmp(known->name, entry->name) == 0 &&
           known->roles == entry->roles && (known->roles & ROLE_AGENT) != 0 &&
           (grant_join(known->grant, entry->grant, grant, NULL) != TX_OK || strcmp(known->grant, grant) != 0);
}

static int may_grant_key(const struct leader *ld, const struct record *r, const struct key_entry *entry,
                         struct tx_error *e)
{
    char grant[KEY_GRANT_LIMIT + 1];
    int rc = grant_join(ledger_get_key(ld->ledger, entry->key)->grant, entry->grant, grant, e);

    return rc == TX_OK ? readers_check(ld, record_version(r), e) : rc;
}

static void log_key_change(struct leader *ld, struct record *r, const uint8_t key[KEY_SIZE],
                           leader_done_cb done, void *arg)
{
    memcpy(r->key.key, key, KEY_SIZE);
    pending_add_proposal(ld, leader_log(ld, r), done, arg)->changes_keys = true;
}

int leader_add_key(struct leader *ld, uint64_t now, uint64_t wall, const struct key_entry *entry,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .key = {.name = entry->name, .roles = (uint8_t)entry->roles, .grant = entry->grant}};
    int rc = admit_key_change(ld, now, wall, e);

    if (rc == 0 && lacks_resources(ld, entry)) {
        r.type = RECORD_GRANT_KEY;
        rc = may_grant_key(ld, &r, entry, e);
    } else if (rc == 0) {
        rc = may_add_key(ld, entry, e);
    }
    if (rc == 0)
        log_key_change(ld, &r, entry->key, done, arg);
    return rc;
}

static int may_revoke_key(const struct leader *ld, const struct leader_revocation *revocation,
                          struct tx_error *e)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, revocation->key);

    if (known == NULL)
        return room_for_key(ld, e);
    if (known->revoked)
        return err_set(e, TX_EREFUSED, "this key, of %s, is revoked already", known->name);
    return key_guard(ld, known, revocation, e);
}

int leader_revoke_key(struct leader *ld, uint64_t now, uint64_t wall,
                      const struct leader_revocation *revocation, leader_done_cb done, void *arg,
                      struct tx_error *e)
{
    struct record r = {.type = RECORD_REVOKE_KEY, .key = {.name = revocation->name}};
    char text[KEY_TEXT_SIZE];
    int rc = admit_key_change(ld, now, wall, e);

    if (rc == 0)
        rc = may_revoke_key(ld, revocation, e);
    if (rc != 0)
        return rc;
    key_format(revocation->key, text);
    if (r.key.name == NULL || *r.key.name == '\0')
        r.key.name = text;
    log_key_change(ld, &r, revocation->key, done, arg);
    return 0;
}

/* Questions to agents */

static bool can_answer(const struct leader *ld, const struct leader_inquiry *q)
{
    const struct known_agent *a;

    if (q->agent == NULL)
        return bindings_first(ld, q->resource) != NULL;
    HASH_FIND_STR(ld->agents, q->agent, a);
    return a != NULL && leader_agent_is_alive(ld, a);
}

int leader_inquire(struct leader *ld, uint64_t now, const struct leader_inquiry *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e)
{
    ld->now = now;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    if (!can_answer(ld, q))
        return err_set(e, TX_ENOTFOUND, "no living agent serves resource %s", q->resource);
    if (pending_is_full(ld))
        return refuse_as_busy(e);
    pending_add_inquiry(ld, q, answer, arg);
    return 0;
}

const char *leader_server_of(const char *kind)
{
    return kind != NULL && strcmp(kind, KIND_SERVICE) == 0 ? "the service itself" : "txagentd for it";
}

const char *leader_local_agent(struct leader *ld, uint64_t now, const char *resource)
{
    const struct binding *binding;

    ld->now = now;
    binding = blocking_binding(ld, resource, false);
    return binding == NULL ? NULL : binding->agent->name;
}

void leader_each_agent(struct leader *ld, uint64_t now, const char *resource,
                       void (*f)(void *arg, const char *agent), void *arg)
{
    const struct served_resource *s;
    const struct binding *binding;

    ld->now = now;
    s = bindings_find_resource(ld, resource);
    if (s == NULL)
        return;
    DL_FOREACH2(s->bindings, binding, sibling_next)
    {
        if (leader_agent_is_alive(ld, binding->agent))
            f(arg, binding->agent->name);
    }
}
