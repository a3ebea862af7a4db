/* ledger_snapshot: writes the whole ledger as bytes and reads it back.
 *
 * The format is: magic number, version, group, next session; then the sessions, decisions, resources and
 * nodes, each table with its count in front and in its own order; then which sessions are lost, the keys'
 * version, and the keys. Fields that follow from others are left out and computed again (acknowledged, the
 * worst heuristic outcome, counts), so that a snapshot cannot contradict itself. Everything is checked when
 * it is read, because a snapshot comes from the disk or from another node.
 *
 * Version 4 is the first that was released. The writer leaves out each later part that the ledger does not
 * need, and the readers refuse an empty one.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/ledger/ledger.h"
#include "coordinator/ledger/ledger_table.h"
#include "libtx/libtx.h"

/* A snapshot's counters must be below this. No group reaches it, even after restores. */
#define LEDGER_NUMBER_LIMIT (1ULL << 63)

enum { LEDGER_SNAPSHOT_MAGIC = 0x4c415841 /* "AXAL" */, LEDGER_SNAPSHOT_VERSION = 4 };
/* A rewound snapshot (ledger_snapshot_rewind()) has the layout of version 4. Only its version number marks it.
 */
enum { LEDGER_SNAPSHOT_REWOUND = 6, SNAPSHOT_VERSION_AT = 4, SNAPSHOT_NEXT_SESSION_AT = 16 };
/* Version 7 is written once the group has used a lock. A flag after the next session says whether the snapshot
 * is rewound, and the locks follow the keys. There is no version 5. */
enum { LEDGER_SNAPSHOT_LOCKS = 7, SNAPSHOT_REWOUND_AT = 24 };
/* Version 8 is a frame around an older snapshot: magic number, version, a snapshot of an earlier version, and
 * the position of each of its resources. */
enum { LEDGER_SNAPSHOT_POSITIONS = 8 };
/* Version 9 is another frame around any of these: magic number, version, the join term, and the snapshot. */
enum { LEDGER_SNAPSHOT_JOINS = 9 };
/* So is version 10: magic number, version, the snapshot, each resource's drain state, whether a
 * restore is confirmed, and the branches that were given up, with their count in front. A backup can have
 * this frame. */
enum { LEDGER_SNAPSHOT_SWITCHES = 10, FRAME_HEAD_SIZE = 8 };
/* Version 11 only puts magic number and version in front of any of these, while ledger_is_old_image(). */
enum { LEDGER_SNAPSHOT_OLD_IMAGE = 11 };
/* Version 12 is a frame around any of these, also in a backup: magic number, version, the snapshot, and both
 * lists of each key's struct statement_grant. */
enum { LEDGER_SNAPSHOT_GRANTS = 12 };

/* Which of the frames with a part behind the ledger a snapshot has. */
struct trailers {
    bool has_positions, has_switches, has_grants;
};

/* The locks' part of a snapshot: the next token, the lockers, and the claims. Both tables have their count in
 * front. Claims are grouped by lock, owners first, and keep their order. */

static void put_locker(struct buf *b, const struct locker *k)
{
    buf_put_u64(b, k->session);
    buf_put_u64(b, k->sequence);
    buf_put_u64(b, k->request);
    buf_put_u64(b, k->thread);
    buf_put_u8(b, (uint8_t)k->state);
    buf_put_u8(b, k->is_handle);
    buf_put_str(b, k->broken);
}

static void put_claims(struct buf *b, const struct lock_claim *c)
{
    for (; c != NULL; c = c->next) {
        buf_put_str(b, c->lock->name);
        buf_put_u64(b, c->locker->session);
        buf_put_u64(b, c->locker->sequence);
        buf_put_u64(b, c->request);
        buf_put_u64(b, c->token);
        buf_put_u64(b, c->since_ms);
        buf_put_u8(b, c->is_shared);
    }
}

static void put_locks(const struct lock_table *t, struct buf *b)
{
    buf_put_u64(b, t->next_token);
    buf_put_u64(b, HASH_COUNT(t->lockers));
    for (const struct locker *k = t->lockers; k != NULL; k = k->hh.next)
        put_locker(b, k);
    buf_put_u64(b, t->n_claims);
    for (const struct named_lock *lock = t->locks; lock != NULL; lock = lock->hh.next) {
        put_claims(b, lock->owners);
        put_claims(b, lock->waiters);
    }
}

static int get_locker(struct lock_table *t, struct cur *c)
{
    uint64_t session = cur_u64(c), sequence = cur_u64(c), request = cur_u64(c), thread = cur_u64(c);
    uint8_t state = cur_u8(c), is_handle = cur_u8(c);
    const char *broken = cur_str_required(c, LOCK_NAME_LIMIT);
    struct locker *k;

    if (c->bad || state > LOCK_BROKEN || is_handle > 1 || (state == LOCK_BROKEN) != (*broken != '\0') ||
        locker_find(t, session, sequence) != NULL)
        return TX_ECORRUPT;
    k = locker_add(t, session, sequence);
    if (k == NULL)
        return TX_ENOMEM;
    k->request = request;
    k->thread = thread;
    k->is_handle = is_handle;
    snprintf(k->broken, sizeof k->broken, "%s", broken);
    locker_set_state(k, (enum lock_state)state);
    return 0;
}

/* Returns whether a claim comes in the order in which snapshots are written: grouped by lock, owners first.
 * `lock` is NULL for a lock's first claim. */
static bool is_in_written_order(const struct named_lock *lock, bool is_owner)
{
    return lock == NULL ? is_owner : lock->hh.next == NULL && (!is_owner || lock->waiters == NULL);
}

static int get_claim(struct lock_table *t, struct cur *c)
{
    const char *name = cur_str_required(c, LOCK_NAME_LIMIT);
    uint64_t session = cur_u64(c), sequence = cur_u64(c);
    struct lock_claim claim = {.locker = locker_find(t, session, sequence), .request = cur_u64(c)};
    uint8_t is_shared;

    claim.token = cur_u64(c);
    claim.since_ms = cur_u64(c);
    is_shared = cur_u8(c);
    claim.is_shared = is_shared == 1;
    if (c->bad || *name == '\0' || claim.locker == NULL || is_shared > 1 || claim.token >= t->next_token ||
        !is_in_written_order(lock_table_find(t, name), claim.token != 0))
        return TX_ECORRUPT;
    return lock_claim_add(t, name, &claim) == NULL ? TX_ENOMEM : 0;
}

static bool locker_plausible(const struct locker *k)
{
    uint64_t request = 0;

    for (const struct lock_claim *c = k->claims; c != NULL; c = c->locker_next) {
        if (c->request <= request || (c->token == 0) != (k->state == LOCK_QUEUED && c->locker_next == NULL))
            return false;
        request = c->request;
    }
    return request <= k->request && (k->state != LOCK_QUEUED || k->claims != NULL);
}

/* Fills an empty table. After TX_ECORRUPT or TX_ENOMEM the caller must clear it. */
static int get_locks(struct lock_table *t, struct cur *c)
{
    int rc = 0;

    t->next_token = cur_u64(c);
    for (uint64_t n = cur_u64(c); n > 0 && rc == 0; n--)
        rc = get_locker(t, c);
    for (uint64_t n = cur_u64(c); n > 0 && rc == 0; n--)
        rc = get_claim(t, c);
    for (const struct locker *k = t->lockers; k != NULL && rc == 0; k = k->hh.next)
        rc = locker_plausible(k) ? 0 : TX_ECORRUPT;
    return rc == 0 && (c->bad || t->next_token == 0 || t->next_token > INT64_MAX) ? TX_ECORRUPT : rc;
}

/* Writing */

static void put_range_set(struct buf *b, const struct ranges *r)
{
    buf_put_u64(b, r->n);
    for (size_t i = 0; i < r->n; i++) {
        buf_put_u64(b, r->items[i].from);
        buf_put_u64(b, r->items[i].to);
    }
}

static void put_session(struct buf *b, const struct session_entry *s)
{
    buf_put_u64(b, s->s.id);
    buf_put_u64(b, s->s.nonce);
    buf_put_u8(b, (uint8_t)s->s.state);
    buf_put_u8(b, s->s.retention_over);
    buf_put_u8(b, s->gone);
    buf_put_u32(b, s->s.session_timeout_ms);
    buf_put_u32(b, s->s.transaction_timeout_ms);
    buf_put_u64(b, s->s.opened_ms);
    buf_put_u64(b, s->s.ended_ms);
    buf_put_str(b, s->s.name);
    buf_put_bytes(b, s->s.owner, KEY_SIZE);
    put_range_set(b, &s->acknowledged);
}

static void put_branch(struct buf *b, const struct decision_branch *branch)
{
    buf_put_u16(b, branch->number);
    buf_put_u8(b, branch->kind);
    buf_put_u8(b, branch->heuristic);
    buf_put_str(b, branch->resource);
    buf_put_str(b, branch->evidence);
    buf_put_str(b, branch->heuristic_text);
}

static void put_decision(struct buf *b, const struct decision_entry *e)
{
    buf_put_u64(b, e->d.id.session);
    buf_put_u64(b, e->d.id.sequence);
    buf_put_u8(b, (uint8_t)e->d.verdict);
    buf_put_u8(b, (uint8_t)e->d.origin);
    buf_put_u8(b, e->d.agents_finish);
    buf_put_u8(b, e->d.ended);
    buf_put_u8(b, e->presumed);
    buf_put_u64(b, e->d.at_ms);
    buf_put_u64(b, e->d.index);
    buf_put_str(b, e->d.reason);
    buf_put_u8(b, (uint8_t)e->d.n_branches);
    for (size_t i = 0; i < e->d.n_branches; i++)
        put_branch(b, &e->d.branches[i]);
}

static void put_resource_entry(struct buf *b, const struct resource_entry *r)
{
    buf_put_str(b, r->r.name);
    buf_put_str(b, r->r.kind);
    buf_put_u64(b, r->r.added_ms);
    buf_put_str(b, r->r.settings);
    buf_put_u8(b, r->r.declared);
    buf_put_u64(b, r->r.altered_ms);
}

static void put_node(struct buf *b, const struct node_entry *n)
{
    buf_put_u64(b, n->n.id);
    buf_put_str(b, n->n.address);
}

static void put_known_key(struct buf *b, const struct known_key *e)
{
    buf_put_bytes(b, e->k.key, KEY_SIZE);
    buf_put_str(b, e->k.name);
    buf_put_str(b, e->k.grant);
    buf_put_u8(b, (uint8_t)e->k.roles);
    buf_put_u8(b, e->k.revoked);
    buf_put_u64(b, e->k.added_ms);
    buf_put_u64(b, e->k.revoked_ms);
}

static void put_ledger(const struct ledger *l, struct buf *out)
{
    buf_put_u32(out, LEDGER_SNAPSHOT_MAGIC);
    buf_put_u32(out, ledger_uses_locks(l) ? LEDGER_SNAPSHOT_LOCKS : LEDGER_SNAPSHOT_VERSION);
    buf_put_u64(out, l->group);
    buf_put_u64(out, l->next_session);
    if (ledger_uses_locks(l))
        buf_put_u8(out, false);
    buf_put_u64(out, HASH_CNT(hh, l->sessions));
    for (const struct session_entry *s = l->sessions; s != NULL; s = s->hh.next)
        put_session(out, s);
    buf_put_u64(out, HASH_CNT(hh, l->decisions));
    for (const struct decision_entry *e = l->decisions; e != NULL; e = e->hh.next)
        put_decision(out, e);
    buf_put_u64(out, HASH_CNT(hh, l->resources));
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next)
        put_resource_entry(out, r);
    buf_put_u64(out, HASH_CNT(hh, l->nodes));
    for (const struct node_entry *n = l->nodes; n != NULL; n = n->hh.next)
        put_node(out, n);
    put_range_set(out, &l->lost);
    buf_put_u64(out, l->keys_version);
    buf_put_u64(out, HASH_COUNT(l->keys));
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next)
        put_known_key(out, e);
    if (ledger_uses_locks(l))
        put_locks(&l->locks, out);
}

static void put_frame(struct buf *out, uint32_t version)
{
    buf_put_u32(out, LEDGER_SNAPSHOT_MAGIC);
    buf_put_u32(out, version);
}

static void put_switches(const struct ledger *l, bool is_backup, struct buf *out)
{
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next)
        buf_put_u8(out, (uint8_t)(is_backup ? DRAIN_NONE : r->drain));
    buf_put_u8(out, l->is_confirmed && !is_backup);
    buf_put_u32(out, HASH_COUNT(l->given_up));
    for (const struct given_up_entry *e = l->given_up; e != NULL; e = e->hh.next) {
        buf_put_u64(out, e->key.session);
        buf_put_u64(out, e->key.sequence);
        buf_put_u16(out, (uint16_t)e->key.branch);
    }
}

static bool has_statement_grants(const struct ledger *l)
{
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (*e->k.statements.allowed != '\0' || *e->k.statements.withdrawn != '\0')
            return true;
    }
    return false;
}

static void put_statement_grants(const struct ledger *l, struct buf *out)
{
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        buf_put_str(out, e->k.statements.allowed);
        buf_put_str(out, e->k.statements.withdrawn);
    }
}

void ledger_snapshot(const struct ledger *l, struct buf *out)
{
    bool has_grants = has_statement_grants(l);

    if (has_grants)
        put_frame(out, LEDGER_SNAPSHOT_GRANTS);
    if (l->given_up != NULL)
        put_frame(out, LEDGER_SNAPSHOT_SWITCHES);
    put_ledger(l, out);
    if (l->given_up != NULL)
        put_switches(l, true, out);
    if (has_grants)
        put_statement_grants(l, out);
}

void ledger_snapshot_whole(const struct ledger *l, struct buf *out)
{
    bool has_positions = ledger_has_positions(l), has_switches = ledger_has_switches(l);
    bool has_grants = has_statement_grants(l);

    if (has_grants)
        put_frame(out, LEDGER_SNAPSHOT_GRANTS);
    if (l->is_old_image)
        put_frame(out, LEDGER_SNAPSHOT_OLD_IMAGE);
    if (has_switches)
        put_frame(out, LEDGER_SNAPSHOT_SWITCHES);
    if (l->join_term != 0) {
        put_frame(out, LEDGER_SNAPSHOT_JOINS);
        buf_put_u64(out, l->join_term);
    }
    if (has_positions)
        put_frame(out, LEDGER_SNAPSHOT_POSITIONS);
    put_ledger(l, out);
    for (const struct resource_entry *r = l->resources; has_positions && r != NULL; r = r->hh.next) {
        buf_put_str(out, r->position);
        buf_put_str(out, r->problem);
    }
    if (has_switches)
        put_switches(l, false, out);
    if (has_grants)
        put_statement_grants(l, out);
}

/* Reading. These functions return TX_ECORRUPT or TX_ENOMEM. */

static bool get_flag(struct cur *c)
{
    uint8_t v = cur_u8(c);

    if (v > 1)
        c->bad = true;
    return v == 1;
}

/* The ranges must be sorted, with gaps between them. */
static int get_range_set(struct ranges *r, struct cur *c)
{
    uint64_t n = cur_u64(c);

    for (uint64_t i = 0, last = 0; i < n; i++) {
        uint64_t from = cur_u64(c), to = cur_u64(c);

        if (c->bad || from > to || (i > 0 && (from <= last || from - last == 1)))
            return TX_ECORRUPT;
        if (!ranges_add(r, from, to))
            return TX_ENOMEM;
        last = to;
    }
    return c->bad ? TX_ECORRUPT : 0;
}

static bool session_plausible(const struct ledger *l, const struct session *s, bool gone)
{
    if (s->id == 0 || s->id >= l->next_session || s->state > SESSION_EXPIRED ||
        ledger_find_session(l, s->id) != NULL)
        return false;
    if (s->state == SESSION_OPEN)
        return !s->retention_over && ledger_find_open(l, s->nonce) == NULL && !gone;
    return !gone || (s->state == SESSION_CLOSED && s->retention_over);
}

static int get_session(struct ledger *l, struct cur *c)
{
    struct session_entry *e;
    struct session s = {.id = cur_u64(c)};
    bool gone;

    s.nonce = cur_u64(c);
    s.state = (enum session_state)cur_u8(c);
    s.retention_over = get_flag(c);
    gone = get_flag(c);
    s.session_timeout_ms = cur_u32(c);
    s.transaction_timeout_ms = cur_u32(c);
    s.opened_ms = cur_u64(c);
    s.ended_ms = cur_u64(c);
    s.name = cur_str_required(c, NAME_LIMIT);
    cur_copy(c, s.owner, KEY_SIZE);
    if (c->bad || !session_plausible(l, &s, gone))
        return TX_ECORRUPT;
    e = ledger_add_session(l, &s, gone);
    return e == NULL ? TX_ENOMEM : get_range_set(&e->acknowledged, c);
}

static bool get_branch(struct cur *c, struct decision_branch *branch)
{
    branch->number = cur_u16(c);
    branch->kind = cur_u8(c);
    branch->heuristic = cur_u8(c);
    branch->resource = cur_str_required(c, NAME_LIMIT);
    branch->evidence = cur_str(c, EVIDENCE_LIMIT);
    branch->heuristic_text = cur_str(c, TEXT_LIMIT);
    return !c->bad && branch->kind <= BRANCH_REMOTE && branch->heuristic <= HEURISTIC_HAZARD &&
           (branch->heuristic != HEURISTIC_NONE || branch->heuristic_text == NULL);
}

static bool get_branches(struct cur *c, struct decision *d, struct decision_branch branches[BRANCH_LIMIT])
{
    d->n_branches = cur_u8(c);
    d->branches = branches;
    if (d->n_branches > BRANCH_LIMIT)
        return false;
    for (size_t i = 0; i < d->n_branches; i++) {
        if (!get_branch(c, &branches[i]))
            return false;
    }
    return !c->bad;
}

/* Validates a staged transaction as record.c does. In addition, it must not have ended or have a heuristic
 * outcome. */
static bool staged_plausible(const struct decision *d)
{
    for (size_t i = 0; i < d->n_branches; i++) {
        if (d->branches[i].kind != BRANCH_DIRECT || d->branches[i].heuristic != HEURISTIC_NONE)
            return false;
    }
    return d->n_branches > 0 && d->origin == ORIGIN_CLIENT && !d->ended;
}

static bool decision_plausible(const struct decision *d, bool presumed)
{
    if (d->verdict == VERDICT_STAGED)
        return staged_plausible(d) && !presumed;
    return (d->verdict == VERDICT_COMMIT || d->verdict == VERDICT_ABORT) && d->origin <= ORIGIN_INSPECTION &&
           (!presumed || (d->verdict == VERDICT_ABORT && d->ended));
}

static int get_decision(struct ledger *l, struct cur *c)
{
    struct decision_branch branches[BRANCH_LIMIT];
    struct session_entry *s = ledger_find_session(l, cur_u64(c));
    struct decision d = {.id = {.sequence = cur_u64(c)}};
    bool presumed;

    d.verdict = (enum verdict)cur_u8(c);
    d.origin = (enum origin)cur_u8(c);
    d.agents_finish = get_flag(c);
    d.ended = get_flag(c);
    presumed = get_flag(c);
    d.at_ms = cur_u64(c);
    d.index = cur_u64(c);
    d.reason = cur_str(c, TEXT_LIMIT);
    if (!get_branches(c, &d, branches) || s == NULL || ledger_find_decision(l, s->s.id, d.id.sequence) != NULL)
        return TX_ECORRUPT;
    if (!decision_plausible(&d, presumed))
        return TX_ECORRUPT;
    return ledger_add_decision(l, s, &d, presumed) == NULL ? TX_ENOMEM : 0;
}

static int get_resource_entry(struct ledger *l, struct cur *c)
{
    struct ledger_resource r = {0};

    r.name = cur_str_required(c, NAME_LIMIT);
    r.kind = cur_str_required(c, NAME_LIMIT);
    r.added_ms = cur_u64(c);
    r.settings = cur_str_required(c, SETTINGS_LIMIT);
    r.declared = get_flag(c);
    r.altered_ms = cur_u64(c);
    if (c->bad || ledger_find_resource(l, r.name) != NULL)
        return TX_ECORRUPT;
    return ledger_put_resource(l, &r) == NULL ? TX_ENOMEM : 0;
}

static int get_node(struct ledger *l, struct cur *c)
{
    struct ledger_node n = {.id = cur_u64(c)};

    n.address = cur_str_required(c, ADDRESS_LIMIT);
    if (c->bad || n.id == 0 || *n.address == '\0' || ledger_find_node(l, n.id) != NULL ||
        HASH_COUNT(l->nodes) >= NODE_LIMIT)
        return TX_ECORRUPT;
    return ledger_put_node(l, &n) == NULL ? TX_ENOMEM : 0;
}

static bool key_plausible(const struct ledger *l, const struct ledger_key *k)
{
    static const uint8_t nobody[KEY_SIZE];

    return memcmp(k->key, nobody, KEY_SIZE) != 0 && ledger_find_key(l, k->key) == NULL && *k->name != '\0' &&
           k->roles <= ROLES_ALL && (k->roles != 0 || k->revoked) && HASH_COUNT(l->keys) < KEY_LIMIT;
}

static int get_known_key(struct ledger *l, struct cur *c)
{
    struct ledger_key k = {0};

    cur_copy(c, k.key, KEY_SIZE);
    k.name = cur_str_required(c, NAME_LIMIT);
    k.grant = cur_str_required(c, KEY_GRANT_LIMIT);
    k.roles = cur_u8(c);
    k.revoked = get_flag(c);
    k.added_ms = cur_u64(c);
    k.revoked_ms = cur_u64(c);
    if (c->bad || !key_plausible(l, &k))
        return TX_ECORRUPT;
    return ledger_put_key(l, &k) == NULL ? TX_ENOMEM : 0;
}

/* Reads a count, and then that many items with `get`. Stops at the first error, so a corrupt count cannot run
 * past the input. */
static int get_table(struct ledger *l, struct cur *c, int (*get)(struct ledger *, struct cur *))
{
    uint64_t n = cur_u64(c);
    int rc = c->bad ? TX_ECORRUPT : 0;

    for (uint64_t i = 0; i < n && rc == 0; i++)
        rc = get(l, c);
    return rc;
}

static int get_known_keys(struct ledger *l, struct cur *c)
{
    l->keys_version = cur_u64(c);
    if (l->keys_version == 0 || l->keys_version >= LEDGER_NUMBER_LIMIT)
        return TX_ECORRUPT;
    return get_table(l, c, get_known_key);
}

static bool owner_revoked(const struct ledger *l, const struct session *s)
{
    const struct ledger_key *k = ledger_get_key(l, s->owner);

    return k != NULL && k->revoked;
}

/* Returns whether the ledger is free of entries that applying the log would already have removed. */
static bool is_collected(const struct ledger *l)
{
    for (const struct decision_entry *e = l->decisions; e != NULL; e = e->hh.next) {
        if (ledger_decision_may_go(e))
            return false;
    }
    for (const struct session_entry *s = l->sessions; s != NULL; s = s->hh.next) {
        if (ledger_session_may_go(s) || (s->s.state == SESSION_OPEN && owner_revoked(l, &s->s)))
            return false;
    }
    return ledger_locks_collected(l);
}

static int get_positions(struct ledger *l, struct cur *c)
{
    for (const struct resource_entry *r = l->resources; r != NULL; r = r->hh.next) {
        struct ledger_position p = {.text = cur_str_required(c, TEXT_LIMIT)};

        p.problem = cur_str_required(c, TEXT_LIMIT);
        if (c->bad)
            return TX_ECORRUPT;
        ledger_put_position(l, r->name, &p);
    }
    return ledger_has_positions(l) ? 0 : TX_ECORRUPT;
}

static int get_given_up(struct ledger *l, struct cur *c)
{
    uint32_t n = cur_u32(c);

    for (uint32_t i = 0; i < n && !c->bad; i++) {
        struct given_up_key key;

        key.session = cur_u64(c);
        key.sequence = cur_u64(c);
        key.branch = cur_u16(c);
        if (ledger_add_given_up(l, &key) != 0)
            return TX_ENOMEM;
    }
    return HASH_COUNT(l->given_up) == n ? 0 : TX_ECORRUPT;
}

static int get_switches(struct ledger *l, struct cur *c)
{
    int rc;

    for (struct resource_entry *r = l->resources; r != NULL; r = r->hh.next) {
        uint8_t drain = cur_u8(c);

        if (drain > DRAIN_DONE)
            return TX_ECORRUPT;
        r->drain = (enum drain_state)drain;
    }
    l->is_confirmed = get_flag(c);
    rc = get_given_up(l, c);
    if (rc != 0)
        return rc;
    return ledger_has_switches(l) && (!l->is_confirmed || ledger_was_restored(l)) ? 0 : TX_ECORRUPT;
}

static bool get_resource_list(struct cur *c, char out[KEY_GRANT_LIMIT + 1])
{
    const char *list = cur_str_required(c, KEY_GRANT_LIMIT);

    return !c->bad && grant_check(strcpy(out, list), NULL) == TX_OK;
}

static int get_statement_grants(struct ledger *l, struct cur *c)
{
    for (struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (!get_resource_list(c, e->k.statements.allowed) || !get_resource_list(c, e->k.statements.withdrawn))
            return TX_ECORRUPT;
    }
    return has_statement_grants(l) ? 0 : TX_ECORRUPT;
}

/* Skips the head of a frame of this version. Returns false if there is none. */
static bool get_frame(struct cur *c, uint32_t wanted)
{
    struct cur ahead = *c;
    uint32_t magic = cur_u32(&ahead), version = cur_u32(&ahead);

    if (magic != LEDGER_SNAPSHOT_MAGIC || version != wanted)
        return false;
    *c = ahead;
    return true;
}

static int get_ledger(struct ledger *l, struct cur *c, uint32_t version, const struct trailers *trailers)
{
    int rc;

    l->next_session = cur_u64(c);
    if (version >= LEDGER_SNAPSHOT_LOCKS)
        (void)get_flag(c);
    if (c->bad || l->next_session == 0 || l->next_session >= LEDGER_NUMBER_LIMIT)
        return TX_ECORRUPT;
    rc = get_table(l, c, get_session);
    if (rc == 0)
        rc = get_table(l, c, get_decision);
    if (rc == 0)
        rc = get_table(l, c, get_resource_entry);
    if (rc == 0)
        rc = get_table(l, c, get_node);
    if (rc == 0)
        rc = get_range_set(&l->lost, c);
    if (rc == 0)
        rc = get_known_keys(l, c);
    if (rc == 0 && version >= LEDGER_SNAPSHOT_LOCKS)
        rc = get_locks(&l->locks, c);
    if (rc == 0 && trailers->has_positions)
        rc = get_positions(l, c);
    if (rc == 0 && trailers->has_switches)
        rc = get_switches(l, c);
    if (rc == 0 && trailers->has_grants)
        rc = get_statement_grants(l, c);
    return rc == 0 && (!cur_done(c) || !is_collected(l)) ? TX_ECORRUPT : rc;
}

/* Checks that the snapshot belongs to this group, and that this program can read it. */
static int get_header(const struct ledger *l, struct cur *c, uint32_t *out, struct tx_error *e)
{
    uint32_t magic = cur_u32(c), version = cur_u32(c);
    uint64_t group = cur_u64(c);

    if (c->bad || magic != LEDGER_SNAPSHOT_MAGIC || version < LEDGER_SNAPSHOT_VERSION)
        return err_set(e, TX_ECORRUPT, "not a snapshot of a ledger");
    if (version > LEDGER_SNAPSHOT_VERSION && version != LEDGER_SNAPSHOT_REWOUND &&
        version != LEDGER_SNAPSHOT_LOCKS)
        return err_set(
            e, TX_EPROTO,
            "snapshot of the ledger has version %u and this program knows up to %d: upgrade this node",
            (unsigned)version, LEDGER_SNAPSHOT_GRANTS);
    if (group != l->group)
        return err_set(e, TX_ECORRUPT, "snapshot of the ledger of another group (%016llx, not %016llx)",
                       (unsigned long long)group, (unsigned long long)l->group);
    *out = version;
    return 0;
}

int ledger_restore(struct ledger *l, const void *data, size_t len, struct tx_error *e)
{
    struct ledger *fresh = NULL;
    struct ledger old;
    struct cur c;
    uint32_t version = 0;
    uint64_t join_term = 0;
    struct trailers trailers;
    bool is_old_image;
    int rc;

    cur_init(&c, data, len);
    trailers.has_grants = get_frame(&c, LEDGER_SNAPSHOT_GRANTS);
    is_old_image = get_frame(&c, LEDGER_SNAPSHOT_OLD_IMAGE);
    trailers.has_switches = get_frame(&c, LEDGER_SNAPSHOT_SWITCHES);
    if (get_frame(&c, LEDGER_SNAPSHOT_JOINS)) {
        join_term = cur_u64(&c);
        c.bad = c.bad || join_term == 0 || join_term >= LEDGER_NUMBER_LIMIT;
    }
    trailers.has_positions = get_frame(&c, LEDGER_SNAPSHOT_POSITIONS);
    rc = get_header(l, &c, &version, e);
    if (rc != 0)
        return rc;
    fresh = ledger_new(l->group);
    rc = fresh == NULL ? TX_ENOMEM : get_ledger(fresh, &c, version, &trailers);
    if (rc == 0 && is_old_image && !ledger_awaits_confirmation(fresh))
        rc = TX_ECORRUPT;
    if (rc != 0) {
        err_set(e, rc, "snapshot of the ledger: %s", tx_strerror(rc));
        goto out;
    }
    fresh->join_term = join_term;
    fresh->is_old_image = is_old_image;
    old = *l;
    *l = *fresh;
    *fresh = old;
out:
    ledger_free(fresh);
    return rc;
}

/* Snapshots of restore points */

static size_t frame_size(const uint8_t *snapshot)
{
    size_t size = 0;

    while (le_get(snapshot + size + SNAPSHOT_VERSION_AT, 4) >= LEDGER_SNAPSHOT_SWITCHES)
        size += FRAME_HEAD_SIZE;
    return size;
}

static bool has_rewound_flag(const uint8_t *snapshot)
{
    return le_get(snapshot + SNAPSHOT_VERSION_AT, 4) >= LEDGER_SNAPSHOT_LOCKS;
}

void ledger_snapshot_rewind(uint8_t *snapshot, uint64_t next_session)
{
    snapshot += frame_size(snapshot);
    if (has_rewound_flag(snapshot))
        snapshot[SNAPSHOT_REWOUND_AT] = true;
    else
        le_put(snapshot + SNAPSHOT_VERSION_AT, LEDGER_SNAPSHOT_REWOUND, 4);
    le_put(snapshot + SNAPSHOT_NEXT_SESSION_AT, next_session, 8);
}

bool ledger_snapshot_is_rewound(const uint8_t *snapshot)
{
    snapshot += frame_size(snapshot);
    if (has_rewound_flag(snapshot))
        return snapshot[SNAPSHOT_REWOUND_AT];
    return le_get(snapshot + SNAPSHOT_VERSION_AT, 4) == LEDGER_SNAPSHOT_REWOUND;
}
