/* leader_operator: what operators ask of the leader: resolve and forget transactions; add, alter and remove
 * resources; add and revoke keys; put a question to an agent. leader.h describes the functions. */
#include <string.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/asks.h"
#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/base/key_guard.h"
#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/base/trust.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/found.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/locks/lock_calls.h"
#include "coordinator/leader/sessions.h"

static int not_leader(const struct leader *d, struct tx_error *e)
{
    const char *leader = leader_address(d);

    return err_set(e, TX_ENOTLEADER, "this coordinator does not lead its group%s%s",
                   *leader != '\0' ? "; the leader is " : "", leader);
}

static int too_many(struct tx_error *e)
{
    return err_set(e, TX_EBUSY, "%d requests of operators are under way, and that is the limit", ASK_LIMIT);
}

/* Returns 0 if an operator may start another request now. */
static int admit(struct leader *d, uint64_t now, uint64_t wall, struct tx_error *e)
{
    d->now = d->wall_seen = now;
    d->wall = wall;
    if (!d->leading)
        return not_leader(d, e);
    return asks_full(d) ? too_many(e) : 0;
}

/* Resolve */

/* The client may already have told the application that the transaction is committed. If the client is gone,
 * agents find out what it would have said. An operator may decide only while they have not managed that. */
static int may_resolve_staged(const struct leader *d, const struct txid *id, struct tx_error *e)
{
    const struct flight *f = flights_find(d, id->session, id->sequence);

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
static int may_resolve(const struct leader *d, const struct txid *id, size_t n_found, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(d->ledger, id->session, id->sequence);
    enum standing standing = ledger_branch_standing(d->ledger, id);

    if (standing == STANDING_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no such transaction was ever begun in this group");
    if (standing == STANDING_STAGED)
        return may_resolve_staged(d, id, e);
    if (decision != NULL && standing != STANDING_LOST)
        return err_set(e, TX_EREFUSED, "it is decided already: %s, by the %s", verdict_name(decision->verdict),
                       origin_name(decision->origin));
    if (flights_find(d, id->session, id->sequence) != NULL)
        return err_set(e, TX_EREFUSED, "its client has asked for the commit, and it is being decided");
    if (sessions_ending(d, id->session))
        return err_set(e, TX_EREFUSED, "its session is just ending, and it will be aborted with that");
    if (standing == STANDING_ABORT && n_found > 0)
        return err_set(e, TX_EREFUSED,
                       "its session is over or has acknowledged it, so it is aborted: its agents "
                       "roll back what is prepared");
    if (n_found == 0)
        return err_set(e, TX_ENOTFOUND, "no agent sees a prepared branch of it");
    return flights_full(d) ? err_set(e, TX_EBUSY, "too many transactions are under way") : 0;
}

int leader_resolve(struct leader *d, uint64_t now, uint64_t wall, const struct txid *id, enum verdict verdict,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct branch_ref branches[BRANCH_LIMIT];
    struct flight_start start = {
        .id = *id, .verdict = verdict, .origin = ORIGIN_OPERATOR, .agents_finish = true, .branches = branches};
    struct flight *f;
    struct ask *a;
    int rc = admit(d, now, wall, e);

    if (rc != 0)
        return rc;
    start.n = found_collect(d, id, branches);
    rc = may_resolve(d, id, start.n, e);
    if (rc != 0)
        return rc;
    if (ledger_branch_standing(d->ledger, id) == STANDING_STAGED) {
        f = flights_find(d, id->session, id->sequence);
        staged_resolve(d, f, verdict);
    } else {
        f = flights_add(d, &start);
        flights_reason(f, "decided by the operator");
        flights_do(d, f, commit_step(&f->commit, COMMIT_CHOSEN));
    }
    a = asks_add(d, f->ticket, done, arg);
    a->resolve = true;
    a->key = (struct flight_key){f->id.session, f->id.sequence};
    return 0;
}

/* Forget */

/* Returns whether the transaction was staged in the backup and has no prepared branch any more. Then it was
 * finished in the part of the log that is lost. */
static bool is_leftover(const struct leader *d, const struct txid *id, const struct decision *decision)
{
    return decision->verdict == VERDICT_STAGED && ledger_branch_standing(d->ledger, id) == STANDING_LOST &&
           flights_find(d, id->session, id->sequence) == NULL && found_of(d, id) == NULL;
}

/* Removes the record by logging an abort and its end: in an ended session, the record of an abort goes as
 * soon as it has ended. Both records must be in one log entry, so that nobody can be told that the
 * transaction was aborted. */
static uint64_t drop_leftover(struct leader *d, const struct txid *id)
{
    struct record decide = {.type = RECORD_DECIDE, .session = id->session, .sequence = id->sequence};
    struct record end = {.type = RECORD_END, .session = id->session, .sequence = id->sequence};

    decide.decide.verdict = VERDICT_ABORT;
    decide.decide.origin = ORIGIN_OPERATOR;
    leader_keep_together(d);
    (void)leader_log(d, &decide);
    return leader_log(d, &end);
}

int leader_forget(struct leader *d, uint64_t now, uint64_t wall, const struct txid *id, leader_done_cb done,
                  void *arg, struct tx_error *e)
{
    const struct decision *decision = ledger_decision(d->ledger, id->session, id->sequence);
    struct record r = {.type = RECORD_FORGET, .session = id->session, .sequence = id->sequence};
    int rc = admit(d, now, wall, e);

    if (rc != 0)
        return rc;
    if (decision == NULL || ledger_branch_standing(d->ledger, id) == STANDING_FOREIGN)
        return err_set(e, TX_ENOTFOUND, "no decision of this transaction stands");
    if (is_leftover(d, id, decision)) {
        (void)asks_add(d, drop_leftover(d, id), done, arg);
        return 0;
    }
    if (decision->heuristic == HEURISTIC_NONE)
        return err_set(e, TX_EREFUSED, "it has no heuristic outcome; its record is dropped automatically");
    asks_add(d, leader_log(d, &r), done, arg)->stands = decision->verdict;
    return 0;
}

/* Locks */

int leader_break_lock(struct leader *d, uint64_t now, uint64_t wall, const char *name, uint64_t token,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_BREAK_LOCK, .break_lock = {name, token}};
    int rc = admit(d, now, wall, e);

    if (rc == TX_OK)
        rc = lock_calls_may_break(d, name, token, e);
    if (rc == TX_OK)
        (void)asks_add(d, leader_log(d, &r), done, arg);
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

    if (!decision->ended && ledger_branch_standing(s->ledger, &decision->id) != STANDING_LOST &&
        has_branch_in(decision, s->resource))
        s->seen = decision;
    return s->seen == NULL;
}

static const struct flight *flight_in(const struct leader *d, const char *resource)
{
    for (const struct flight *f = d->flights; f != NULL; f = f->hh.next)
        for (size_t i = 0; i < f->commit.n; i++)
            if (f->commit.state < COMMIT_RESOLVING && strcmp(f->commit.branches[i].resource, resource) == 0)
                return f;
    return NULL;
}

/* Finds a living agent that speaks against removing the resource: it serves it by its own configuration or,
 * if `prepared`, has seen prepared branches in it. */
static const struct seat *seat_in_way(const struct leader *d, const char *resource, bool prepared)
{
    const struct served_resource *s;
    const struct seat *seat;

    HASH_FIND_STR(d->served, resource, s);
    if (s == NULL)
        return NULL;
    DL_FOREACH2(s->seats, seat, mate_next)
    {
        if (leader_hears(d, seat->agent) && (prepared ? seat->in_doubt > 0 : !seat->by_registry))
            return seat;
    }
    return NULL;
}

/* Returns the branch that a scan has seen last, because finished branches are forgotten only after a while.
 * If an agent serves the resource and sees no prepared branches, there are none. */
static const struct found *found_in(const struct leader *d, const char *resource)
{
    const struct found *last = NULL;

    if (seats_first(d, resource) != NULL && seat_in_way(d, resource, true) == NULL)
        return NULL;
    for (const struct found *f = d->found; f != NULL; f = f->hh.next) {
        if (strcmp(f->key.resource, resource) == 0 && (last == NULL || f->heard_ms > last->heard_ms))
            last = f;
    }
    return last;
}

/* Returns a transaction with an unfinished branch in the resource: one that is decided, being decided, or
 * only seen prepared. NULL if there is none. */
static const struct txid *unfinished_in(const struct leader *d, const char *resource)
{
    struct unfinished_search search = {.ledger = d->ledger, .resource = resource};
    const struct flight *flight = flight_in(d, resource);
    const struct found *found = found_in(d, resource);

    ledger_each_decision(d->ledger, search_unfinished, &search);
    if (search.seen != NULL)
        return &search.seen->id;
    if (flight != NULL)
        return &flight->id;
    return found != NULL ? &found->key.id : NULL;
}

/* The registry */

static int not_registered(const char *name, struct tx_error *e)
{
    return err_set(e, TX_ENOTFOUND, "no resource %s is registered; txadmin resource list shows those that are",
                   name);
}

int leader_add_resource(struct leader *d, uint64_t now, uint64_t wall,
                        const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                        struct tx_error *e)
{
    const struct ledger_resource *known = ledger_resource(d->ledger, declaration->name);
    struct record r = {.type = RECORD_DECLARE_RESOURCE};
    int rc = admit(d, now, wall, e);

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
    (void)asks_add(d, leader_log(d, &r), done, arg);
    return 0;
}

int leader_alter_resource(struct leader *d, uint64_t now, uint64_t wall,
                          const struct leader_declaration *declaration, leader_done_cb done, void *arg,
                          struct tx_error *e)
{
    struct record r = {.type = RECORD_ALTER_RESOURCE};
    int rc = admit(d, now, wall, e);

    if (rc != 0)
        return rc;
    if (ledger_resource(d->ledger, declaration->name) == NULL)
        return not_registered(declaration->name, e);
    r.resource.name = declaration->name;
    r.resource.settings = declaration->settings;
    (void)asks_add(d, leader_log(d, &r), done, arg);
    return 0;
}

/* Returns 0 if the resource can be removed. */
static int may_remove(const struct leader *d, const char *name, struct tx_error *e)
{
    const struct seat *seat = seat_in_way(d, name, false);
    const struct txid *id = unfinished_in(d, name);
    char text[TXID_TEXT_SIZE];

    if (ledger_resource(d->ledger, name) == NULL)
        return not_registered(name, e);
    if (seat != NULL)
        return err_set(
            e, TX_EREFUSED,
            "agent %s serves %s by its own configuration: take --resource.%s out there, restart it, and "
            "remove the resource then",
            seat->agent->name, name, name);
    if (id != NULL) {
        txid_format(id, text);
        return err_set(
            e, TX_EREFUSED,
            "transaction %s has a branch in %s that is not finished: txadmin show %s says what it waits "
            "for",
            text, name, text);
    }
    seat = seat_in_way(d, name, true);
    if (seat == NULL)
        return 0;
    return err_set(
        e, TX_EREFUSED,
        "agent %s has seen %u prepared branches in %s: txadmin transactions --resource %s shows them; "
        "try again when they are finished",
        seat->agent->name, (unsigned)seat->in_doubt, name, name);
}

int leader_remove_resource(struct leader *d, uint64_t now, uint64_t wall, const char *name, leader_done_cb done,
                           void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_REMOVE_RESOURCE};
    int rc = admit(d, now, wall, e);

    if (rc == 0)
        rc = may_remove(d, name, e);
    if (rc != 0)
        return rc;
    r.resource.name = name;
    (void)asks_add(d, leader_log(d, &r), done, arg);
    return 0;
}

/* Keys */

static int admit_key_change(struct leader *d, uint64_t now, uint64_t wall, struct tx_error *e)
{
    int rc = admit(d, now, wall, e);

    if (rc == 0 && trust_busy(d))
        return err_set(e, TX_EBUSY, "another change of the keys is under way; try again");
    return rc;
}

/* The ledger holds a limited number of keys, and revoked ones stay in it. */
static int room_for_key(const struct leader *d, struct tx_error *e)
{
    struct ledger_counts c;

    ledger_count(d->ledger, &c);
    if (c.keys < KEY_LIMIT)
        return 0;
    return err_set(e, TX_EBUSY,
                   "the group knows %d keys, the revoked ones among them, and that is the limit; let "
                   "programs with the same rights share a key",
                   KEY_LIMIT);
}

static int may_add_key(const struct leader *d, const struct key_entry *entry, struct tx_error *e)
{
    const struct ledger_key *known = ledger_key(d->ledger, entry->key);

    if (known != NULL && known->revoked)
        return err_set(e, TX_EREFUSED,
                       "this key, of %s, was revoked, and that is for good: make another one (txadmin keygen)",
                       known->name);
    if (known != NULL)
        return err_set(e, TX_EREFUSED, "this key is there already, as %s", known->name);
    if (!ledger_key_fits(d->ledger, entry->name, entry->roles, entry->grant))
        return err_set(e, TX_EREFUSED,
                       "the name %s has a key with other roles or resources: choose another name, or revoke "
                       "that key first",
                       entry->name);
    if ((entry->roles & ROLE_COORDINATOR) != 0 && key_guard_count(d, ROLE_COORDINATOR, NULL) >= NODE_KEY_LIMIT)
        return err_set(e, TX_EBUSY,
                       "%d keys of coordinators are in use, and that is the limit; revoke those of nodes that "
                       "are gone",
                       NODE_KEY_LIMIT);
    return room_for_key(d, e);
}

/* Returns whether the agent's key exists and may not serve all of these resources yet. */
static bool lacks_resources(const struct leader *d, const struct key_entry *entry)
{
    const struct ledger_key *known = ledger_key(d->ledger, entry->key);
    char grant[KEY_GRANT_LIMIT + 1];

    return known != NULL && !known->revoked && strcmp(known->name, entry->name) == 0 &&
           known->roles == entry->roles && (known->roles & ROLE_AGENT) != 0 &&
           (grant_join(known->grant, entry->grant, grant, NULL) != TX_OK || strcmp(known->grant, grant) != 0);
}

static int may_grant_key(const struct leader *d, const struct record *r, const struct key_entry *entry,
                         struct tx_error *e)
{
    char grant[KEY_GRANT_LIMIT + 1];
    int rc = grant_join(ledger_key(d->ledger, entry->key)->grant, entry->grant, grant, e);

    return rc == TX_OK ? readers_check(d, record_version(r), e) : rc;
}

static void log_key_change(struct leader *d, struct record *r, const uint8_t key[KEY_SIZE], leader_done_cb done,
                           void *arg)
{
    memcpy(r->key.key, key, KEY_SIZE);
    asks_add(d, leader_log(d, r), done, arg)->changes_keys = true;
}

int leader_add_key(struct leader *d, uint64_t now, uint64_t wall, const struct key_entry *entry,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .key = {.name = entry->name, .roles = (uint8_t)entry->roles, .grant = entry->grant}};
    int rc = admit_key_change(d, now, wall, e);

    if (rc == 0 && lacks_resources(d, entry)) {
        r.type = RECORD_GRANT_KEY;
        rc = may_grant_key(d, &r, entry, e);
    } else if (rc == 0) {
        rc = may_add_key(d, entry, e);
    }
    if (rc == 0)
        log_key_change(d, &r, entry->key, done, arg);
    return rc;
}

static int may_revoke_key(const struct leader *d, const struct leader_revocation *revocation,
                          struct tx_error *e)
{
    const struct ledger_key *known = ledger_key(d->ledger, revocation->key);

    if (known == NULL)
        return room_for_key(d, e);
    if (known->revoked)
        return err_set(e, TX_EREFUSED, "this key, of %s, is revoked already", known->name);
    return key_guard(d, known, revocation, e);
}

int leader_revoke_key(struct leader *d, uint64_t now, uint64_t wall, const struct leader_revocation *revocation,
                      leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_REVOKE_KEY, .key = {.name = revocation->name}};
    char text[KEY_TEXT_SIZE];
    int rc = admit_key_change(d, now, wall, e);

    if (rc == 0)
        rc = may_revoke_key(d, revocation, e);
    if (rc != 0)
        return rc;
    key_format(revocation->key, text);
    if (r.key.name == NULL || *r.key.name == '\0')
        r.key.name = text;
    log_key_change(d, &r, revocation->key, done, arg);
    return 0;
}

/* Questions to agents */

static bool can_answer(const struct leader *d, const struct leader_inquiry *q)
{
    const struct known_agent *a;

    if (q->agent == NULL)
        return seats_first(d, q->resource) != NULL;
    HASH_FIND_STR(d->agents, q->agent, a);
    return a != NULL && leader_hears(d, a);
}

int leader_inquire(struct leader *d, uint64_t now, const struct leader_inquiry *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e)
{
    d->now = now;
    if (!d->leading)
        return not_leader(d, e);
    if (!can_answer(d, q))
        return err_set(e, TX_ENOTFOUND, "no living agent serves resource %s", q->resource);
    if (asks_full(d))
        return too_many(e);
    asks_inquire(d, q, answer, arg);
    return 0;
}

const char *leader_server_of(const char *kind)
{
    return kind != NULL && strcmp(kind, KIND_SERVICE) == 0 ? "the service itself" : "txagentd for it";
}

const char *leader_local_agent(struct leader *d, uint64_t now, const char *resource)
{
    const struct seat *seat;

    d->now = now;
    seat = seat_in_way(d, resource, false);
    return seat == NULL ? NULL : seat->agent->name;
}

void leader_each_agent(struct leader *d, uint64_t now, const char *resource,
                       void (*f)(void *arg, const char *agent), void *arg)
{
    const struct served_resource *s;
    const struct seat *seat;

    d->now = now;
    HASH_FIND_STR(d->served, resource, s);
    if (s == NULL)
        return;
    DL_FOREACH2(s->seats, seat, mate_next)
    {
        if (leader_hears(d, seat->agent))
            f(arg, seat->agent->name);
    }
}
