/* ledger: applies log records to the state. The other files of the ledger are:
 *
 *   ledger_decide.c     makes decisions
 *   ledger_status.c     gives a transaction's status, and says what a missing record means
 *   ledger_keys.c       handles keys
 *   ledger_locks.c      handles locks
 *   ledger_table.c      stores and removes the entries; ledger_read.c looks them up for other folders
 *   ledger_adopt.c      restores a backup
 *   ledger_snapshot.c   writes and reads the whole state
 *
 * The life of a session:
 *
 *   (never opened) --open--> OPEN --close--> CLOSED --+-- drop, or no record left --> gone
 *                                \--expire-> EXPIRED -+-- drop, and no record left --> gone
 */
#include "coordinator/ledger/ledger.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "coordinator/ledger/ledger_table.h"

struct ledger *ledger_new(uint64_t group)
{
    struct ledger *l = calloc(1, sizeof *l);

    if (l == NULL)
        return NULL;
    l->group = group;
    l->next_session = 1;
    l->keys_version = 1;
    ranges_init(&l->lost);
    buf_init(&l->incoming);
    return l;
}

void ledger_set_group(struct ledger *l, uint64_t group)
{
    assert(l->group == 0);
    l->group = group;
}

void ledger_free(struct ledger *l)
{
    if (l == NULL)
        return;
    ledger_clear(l);
    ranges_release(&l->lost);
    buf_release(&l->incoming);
    free(l);
}

/* Applying records */

static void session_collect(struct ledger *l, struct session_entry *s)
{
    if (ledger_session_may_go(s))
        ledger_remove_session(l, s);
}

/* Removes the decision and its session if they are no longer needed. Call it after every change that may permit
 * that; both can be gone afterwards. */
static void decision_collect(struct ledger *l, struct decision_entry *e)
{
    struct session_entry *s = e->session;

    if (!ledger_decision_may_go(e))
        return;
    ledger_remove_decision(l, e);
    session_collect(l, s);
}

/* If the same client repeats the request while the session is open, it gets the same number, because it may
 * have lost the answer. If its key was revoked after the leader proposed this record, no session is opened. */
static int apply_open_session(struct ledger *l, const struct record *r, struct ledger_result *result)
{
    const struct session_entry *same = ledger_find_open(l, r->open_session.nonce);
    const struct ledger_key *k = ledger_get_key(l, r->open_session.owner);
    struct session s = {.id = l->next_session,
                        .nonce = r->open_session.nonce,
                        .state = SESSION_OPEN,
                        .session_timeout_ms = r->open_session.session_timeout_ms,
                        .transaction_timeout_ms = r->open_session.transaction_timeout_ms,
                        .opened_ms = r->at_ms,
                        .name = r->open_session.name};

    memcpy(s.owner, r->open_session.owner, KEY_SIZE);
    if (k != NULL && k->revoked)
        return 0;
    if (same != NULL) {
        if (!ledger_session_owned(&same->s) || memcmp(same->s.owner, s.owner, KEY_SIZE) == 0)
            result->session = same->s.id;
        return 0;
    }
    if (ledger_add_session(l, &s, false) == NULL)
        return TX_ENOMEM;
    result->session = l->next_session++;
    return 0;
}

/* Applies CLOSE and EXPIRE. Does nothing if the session is unknown or has ended. */
static int apply_end_session(struct ledger *l, const struct record *r)
{
    struct session_entry *s = ledger_find_session(l, r->session);

    if (s == NULL || s->s.state != SESSION_OPEN)
        return 0;
    ledger_end_session(l, s, r->type == RECORD_CLOSE_SESSION ? SESSION_CLOSED : SESSION_EXPIRED, r->at_ms);
    ledger_collect_session(l, s);
    return 0;
}

/* Applies RECORD_DROP_SESSION. Does nothing if the session is unknown, open, or dropped already. */
static int apply_drop_session(struct ledger *l, const struct record *r)
{
    struct session_entry *s = ledger_find_session(l, r->session);

    if (s == NULL || s->s.state == SESSION_OPEN)
        return 0;
    s->s.retention_over = true;
    ledger_collect_session(l, s);
    return 0;
}

static void acknowledge_one(struct ledger *l, struct decision_entry *e)
{
    e->d.acknowledged = true;
    if (ledger_decision_may_go(e))
        ledger_remove_decision(l, e);
}

/* Walks through the range or the session's records, whichever is shorter. */
static void acknowledge_range(struct ledger *l, struct session_entry *s, const struct range *range)
{
    uint64_t width = range->to - range->from;
    struct decision_entry *e, *next;

    if (width < s->s.n_decisions) {
        for (uint64_t i = 0; i <= width; i++) {
            e = ledger_find_decision(l, s->s.id, range->from + i);
            if (e != NULL)
                acknowledge_one(l, e);
        }
        return;
    }
    DL_FOREACH_SAFE(s->decisions, e, next)
    {
        if (e->d.id.sequence >= range->from && e->d.id.sequence <= range->to)
            acknowledge_one(l, e);
    }
}

/* Applies a client's acknowledgements. Does nothing if the session is not known any more: its numbers cannot be
 * decided again anyway. */
static int apply_acknowledge(struct ledger *l, const struct record *r)
{
    struct session_entry *s = ledger_known_session(l, r->session);

    if (s == NULL)
        return 0;
    for (size_t i = 0; i < r->acknowledge.n_ranges; i++) {
        const struct range *range = &r->acknowledge.ranges[i];

        if (range->from > range->to)
            continue;
        if (!ranges_add(&s->acknowledged, range->from, range->to))
            return TX_ENOMEM;
        acknowledge_range(l, s, range);
    }
    session_collect(l, s);
    return 0;
}

/* Marks a decision as carried out. Does nothing if the transaction has no record, or is only staged. */
static int apply_end(struct ledger *l, const struct record *r)
{
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);

    if (e == NULL || e->d.verdict == VERDICT_STAGED)
        return 0;
    ledger_end_decision(l, e);
    decision_collect(l, e);
    return 0;
}

static struct decision_branch heuristic_branch(const struct record *r)
{
    return (struct decision_branch){.number = r->heuristic.branch,
                                    .kind = BRANCH_DIRECT,
                                    .heuristic = r->heuristic.kind,
                                    .resource = r->heuristic.resource,
                                    .heuristic_text = r->heuristic.text};
}

/* Makes a record for a transaction that has none. A missing record means ABORT for its branches, so this branch
 * ended against an ABORT. In an open session, the new record decides the transaction. If the outcome is no
 * longer known, the record must not claim to know it. */
static int heuristic_make(struct ledger *l, uint64_t index, const struct record *r)
{
    struct session_entry *s = ledger_get_session(l, r);
    struct decision_branch branch = heuristic_branch(r);
    struct decision d = {.id = {.sequence = r->sequence},
                         .verdict = VERDICT_ABORT,
                         .origin = ORIGIN_RECOVERY,
                         .ended = true,
                         .at_ms = r->at_ms,
                         .index = index,
                         .reason = "no decision stood when a heuristic outcome was reported",
                         .n_branches = 1,
                         .branches = &branch};
    bool presumed;

    if (s == NULL)
        return TX_ENOMEM;
    presumed = ledger_known_session(l, r->session) == NULL || ranges_contains(&s->acknowledged, r->sequence);
    return ledger_make_record(l, s, &d, presumed);
}

static bool is_branch(const struct decision_branch *b, const struct record *r)
{
    return b->number == r->heuristic.branch && strcmp(b->resource, r->heuristic.resource) == 0;
}

/* Notes a branch's heuristic outcome in an existing record. A known outcome replaces a hazard, and is never
 * replaced itself. A branch that the record lacks is added, unless the record has BRANCH_LIMIT branches: no
 * transaction has more, so such a report is wrong. */
static int heuristic_note(struct ledger *l, struct decision_entry *e, const struct record *r)
{
    struct decision_branch branches[BRANCH_LIMIT];
    struct decision d = e->d;
    size_t i;

    memcpy(branches, e->branches, d.n_branches * sizeof *branches);
    d.branches = branches;
    for (i = 0; i < d.n_branches && !is_branch(&branches[i], r); i++)
        ;
    if (i == BRANCH_LIMIT)
        return 0;
    if (i == d.n_branches) {
        branches[d.n_branches++] = heuristic_branch(r);
    } else {
        if (branches[i].heuristic != HEURISTIC_NONE &&
            (branches[i].heuristic != HEURISTIC_HAZARD || r->heuristic.kind == HEURISTIC_HAZARD))
            return 0;
        branches[i].heuristic = r->heuristic.kind;
        branches[i].heuristic_text = r->heuristic.text;
    }
    return ledger_replace_decision(l, e, &d) == NULL ? TX_ENOMEM : 0;
}

/* Does nothing if the session was never opened, or if the transaction's decision may be in a log that was
 * lost before a restore. Does nothing either if the transaction is staged: there is no verdict that the
 * branch could contradict. */
static int apply_heuristic(struct ledger *l, uint64_t index, const struct record *r)
{
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);

    if (e != NULL)
        return e->d.verdict == VERDICT_STAGED ? 0 : heuristic_note(l, e, r);
    if (ledger_never_opened(l, r->session) || ledger_is_lost(l, r->session, r->sequence))
        return 0;
    return heuristic_make(l, index, r);
}

/* Does nothing unless the transaction is decided. */
static int apply_give_up(struct ledger *l, const struct record *r)
{
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);
    const struct given_up_key key = {r->session, r->sequence, r->heuristic.branch};

    if (e == NULL || e->d.verdict == VERDICT_STAGED)
        return 0;
    if (e->d.verdict == VERDICT_COMMIT && ledger_add_given_up(l, &key) != 0)
        return TX_ENOMEM;
    return heuristic_note(l, e, r);
}

static bool all_heuristic(const struct decision *d)
{
    for (size_t i = 0; i < d->n_branches; i++) {
        if (d->branches[i].heuristic == HEURISTIC_NONE)
            return false;
    }
    return true;
}

/* Does nothing if there is no record, or if it has no heuristic outcome.
 *
 * A branch with a heuristic outcome is finished. So if all branches have one, the transaction has ended. If
 * not, another branch may still be prepared and needs the record, which then stays until END.
 *
 * If the session is over, no client will acknowledge the transaction, so FORGET marks its number as
 * acknowledged. Otherwise a look-up would read the missing record as ABORT, even after a COMMIT.
 */
static int apply_forget(struct ledger *l, const struct record *r)
{
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);
    struct session_entry *s = ledger_known_session(l, r->session);

    if (e == NULL || e->d.heuristic == HEURISTIC_NONE)
        return 0;
    if (s != NULL && s->s.state != SESSION_OPEN) {
        if (!ranges_add(&s->acknowledged, r->sequence, r->sequence))
            return TX_ENOMEM;
        e->d.acknowledged = true;
    }
    if (all_heuristic(&e->d))
        ledger_end_decision(l, e);
    ledger_clear_heuristic(l, e);
    decision_collect(l, e);
    return 0;
}

static int put_resource(struct ledger *l, const struct ledger_resource *r)
{
    return ledger_put_resource(l, r) == NULL ? TX_ENOMEM : 0;
}

/* If the resource exists, replaces its kind. A resource that an operator declared stays as it is. */
static int apply_add_resource(struct ledger *l, const struct record *r)
{
    const struct ledger_resource *known = ledger_get_resource(l, r->resource.name);
    struct ledger_resource resource = {
        .name = r->resource.name, .kind = r->resource.kind, .settings = "", .added_ms = r->at_ms};

    if (known != NULL && known->declared)
        return 0;
    if (known != NULL)
        resource.added_ms = known->added_ms;
    return put_resource(l, &resource);
}

/* Does nothing if the resource exists: the first declaration wins. */
static int apply_declare_resource(struct ledger *l, const struct record *r)
{
    const struct ledger_resource resource = {.name = r->resource.name,
                                             .kind = r->resource.kind,
                                             .settings = r->resource.settings,
                                             .declared = true,
                                             .added_ms = r->at_ms};

    return ledger_get_resource(l, resource.name) != NULL ? 0 : put_resource(l, &resource);
}

/* Does nothing if the resource does not exist. */
static int apply_alter_resource(struct ledger *l, const struct record *r)
{
    const struct ledger_resource *known = ledger_get_resource(l, r->resource.name);
    struct ledger_resource resource;

    if (known == NULL)
        return 0;
    resource = *known;
    resource.settings = r->resource.settings;
    resource.declared = true;
    resource.altered_ms = r->at_ms;
    return put_resource(l, &resource);
}

static int apply_remove_resource(struct ledger *l, const struct record *r)
{
    struct resource_entry *e = ledger_find_resource(l, r->resource.name);

    if (e != NULL)
        ledger_remove_resource(l, e);
    return 0;
}

/* Does nothing if the resource does not exist. */
static void apply_drain(struct ledger *l, const struct record *r)
{
    static const uint8_t next[][DRAIN_DONE + 1] = {
        [DRAIN_CHANGE_RESUME] = {DRAIN_NONE, DRAIN_NONE, DRAIN_NONE},
        [DRAIN_CHANGE_BEGIN] = {DRAIN_BEGUN, DRAIN_BEGUN, DRAIN_DONE},
        [DRAIN_CHANGE_FINISH] = {DRAIN_NONE, DRAIN_DONE, DRAIN_DONE},
        [DRAIN_CHANGE_REOPEN] = {DRAIN_NONE, DRAIN_BEGUN, DRAIN_BEGUN},
    };
    struct resource_entry *e = ledger_find_resource(l, r->resource.name);

    if (e != NULL)
        e->drain = (enum drain_state)next[r->resource.drain][e->drain];
}

/* If the node is known, replaces its address. Does nothing if the ledger has NODE_LIMIT nodes; the group's
 * size is limited elsewhere. */
static int apply_add_node(struct ledger *l, const struct record *r)
{
    const struct ledger_node node = {r->node.id, r->node.address};

    if (ledger_find_node(l, node.id) == NULL && HASH_COUNT(l->nodes) >= NODE_LIMIT)
        return 0;
    return ledger_put_node(l, &node) == NULL ? TX_ENOMEM : 0;
}

static int apply_remove_node(struct ledger *l, const struct record *r)
{
    struct node_entry *e = ledger_find_node(l, r->node.id);

    if (e != NULL)
        ledger_remove_node(l, e);
    return 0;
}

/* Acts as a fence: after RECORD_REVOKE_KEY, sessions that were opened with the key commit nothing more. */
static int apply_revoke_key(struct ledger *l, uint64_t index, const struct record *r,
                            struct ledger_result *result)
{
    struct session_entry *s, *next;

    HASH_ITER(hh, l->sessions, s, next)
    {
        if (s->s.state != SESSION_OPEN || memcmp(s->s.owner, r->key.key, KEY_SIZE) != 0)
            continue;
        ledger_end_session(l, s, SESSION_EXPIRED, r->at_ms);
        ledger_collect_session(l, s);
        result->n_expired++;
    }
    return ledger_revoke_key(l, index, r);
}

/* Collects the pieces of a backup, and restores it after the last. A piece at offset 0 starts over. Other
 * duplicate or out-of-order pieces are ignored. */
static int apply_restore(struct ledger *l, const struct record *r)
{
    int rc;

    if (r->restore.at == 0)
        buf_reset(&l->incoming);
    if (r->restore.at != l->incoming.len)
        return 0;
    buf_put_bytes(&l->incoming, r->restore.data, r->restore.len);
    if (l->incoming.failed)
        return TX_ENOMEM;
    if (l->incoming.len < r->restore.total)
        return 0;
    rc = ledger_adopt(l, l->incoming.data, l->incoming.len, r->at_ms);
    buf_release(&l->incoming);
    buf_init(&l->incoming);
    return rc == TX_ENOMEM ? rc : 0; /* a corrupt backup changes nothing; backup_load() rejects it */
}

static int ledger_dispatch(struct ledger *l, uint64_t index, const struct record *r,
                           struct ledger_result *result)
{
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        return apply_open_session(l, r, result);
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
        return apply_end_session(l, r);
    case RECORD_DROP_SESSION:
        return apply_drop_session(l, r);
    case RECORD_DECIDE:
        return ledger_decide(l, index, r, result);
    case RECORD_ACKNOWLEDGE:
        return apply_acknowledge(l, r);
    case RECORD_END:
        return apply_end(l, r);
    case RECORD_HEURISTIC:
        return apply_heuristic(l, index, r);
    case RECORD_FORGET:
        return apply_forget(l, r);
    case RECORD_ADD_RESOURCE:
        return apply_add_resource(l, r);
    case RECORD_REMOVE_RESOURCE:
        return apply_remove_resource(l, r);
    case RECORD_ADD_NODE:
        return apply_add_node(l, r);
    case RECORD_REMOVE_NODE:
        return apply_remove_node(l, r);
    case RECORD_RESTORE:
        return apply_restore(l, r);
    case RECORD_DECLARE_RESOURCE:
        return apply_declare_resource(l, r);
    case RECORD_ALTER_RESOURCE:
        return apply_alter_resource(l, r);
    case RECORD_ADD_KEY:
        return ledger_add_key(l, index, r);
    case RECORD_REVOKE_KEY:
        return apply_revoke_key(l, index, r, result);
    case RECORD_GRANT_KEY:
        ledger_grant_key(l, index, r);
        break;
    case RECORD_STATEMENT_GRANT:
        ledger_change_statement_grant(l, index, r);
        break;
    case RECORD_LOCK:
        return ledger_apply_lock(l, index, r, result);
    case RECORD_BREAK_LOCK:
        return ledger_apply_break(l, index, r, result);
    case RECORD_POSITION:
        ledger_put_position(l, r->position.resource,
                            &(struct ledger_position){r->position.text, r->position.problem});
        break;
    case RECORD_JOIN_TERM:
        l->join_term++;
        break;
    case RECORD_CONFIRM_RESTORE:
        l->is_confirmed = ledger_was_restored(l);
        l->is_old_image = false;
        break;
    case RECORD_DRAIN:
        apply_drain(l, r);
        break;
    case RECORD_GIVE_UP:
        return apply_give_up(l, r);
    case RECORD_OLD_IMAGE:
        result->first = r->session == ledger_generation(l);
        return result->first ? ledger_restore_in_place(l, r->at_ms) : 0;
    }
    return 0;
}

int ledger_apply(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    int rc;

    assert(r->type >= RECORD_OPEN_SESSION && r->type <= RECORD_STATEMENT_GRANT);
    memset(result, 0, sizeof *result);
    l->locks.now_ms = r->at_ms;
    rc = ledger_dispatch(l, index, r, result);
    if (rc == 0 && l->locks.lockers != NULL)
        ledger_collect_locks(l, r);
    return rc;
}
