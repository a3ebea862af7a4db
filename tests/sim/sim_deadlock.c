/* sim_deadlock: keeps the true graph of waits, and checks victims and lasting cycles against it. */
#include "tests/sim/sim_deadlock.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "coordinator/leader/deadlock/deadlock.h"
#include "coordinator/ledger/ledger_locks.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_rows.h"
#include "tests/sim/sim_world.h"

enum {
    CALM_WORK_US = 2000000,
    ROW_LIFE_US = 2000000, /* applications then move on to other rows, since a dead one may hold the old ones */
};

/* Sets of named locks, a bit for each. */
struct named_locks {
    unsigned shared, exclusive; /* granted */
    unsigned given_up;          /* the request failed, but the leader may still have it queued or granted */
    unsigned given_up_handles;  /* those of them that were requests for a handle */
};

/* A transaction, as a node in the graph of waits. */
struct member {
    struct txid id;
    const struct proc *proc;
    unsigned incarnation;
    const struct fiber *thread;
    uint64_t row; /* the row that its application's current statement locks, or 0 */
    unsigned server;
    struct lock_wish wish; /* its application's last request for a named lock */
    bool is_wishing;       /* that request is under way */
    struct named_locks named;
    bool is_over, is_end_lost, was_in_cycle, is_victim;
    uint64_t stuck_us; /* since when it is in a cycle that only a victim can end; 0: it is not */
    uint64_t search;   /* the last search that visited it */
    struct member *next;
    struct member *next_named; /* link in `naming` */
};

/*
 * A server cannot know that an application has died or given up a statement. So any wait justifies a victim,
 * but the detector must find only the cycles in which every application still waits.
 */
enum waits { ANY_WAITS, LIVE_WAITS };

static struct member *members; /* the newest first */
static struct member *naming;  /* those that may hold or await a named lock */
static struct handle {
    struct txid id;
    struct member *member; /* the transaction of the thread that waited for it */
    struct handle *next;
} * handles;
static uint64_t searches;
static uint64_t faults_us, quiet_us; /* the last time with faults; with faults or a frozen process */

bool deadlock_uses_rows(void)
{
    enum sabotage s = sim_options.sabotage;

    return s == SABOTAGE_NONE ? sim_options.seed % 8 < 2
                              : s >= SABOTAGE_CHAIN_IS_CYCLE && s <= SABOTAGE_NO_CANCEL;
}

bool deadlock_wants_work(void)
{
    return deadlock_uses_rows() && sim_now_us < faults_us + CALM_WORK_US;
}

/* Transactions */

bool deadlock_is_named(const struct txid *own, const struct txid *name)
{
    return txid_is_private(own) ? own->sequence == name->sequence : txid_equal(own, name);
}

static struct member *member_of(const struct txid *id)
{
    struct member *m = members;

    while (m != NULL && !deadlock_is_named(&m->id, id))
        m = m->next;
    for (const struct handle *h = handles; m == NULL && h != NULL; h = h->next)
        m = txid_equal(&h->id, id) ? h->member : NULL;
    assert(m != NULL);
    return m;
}

void deadlock_begin(const struct txid *id)
{
    struct member *m = calloc(1, sizeof *m);

    assert(m != NULL);
    *m = (struct member){.id = *id, .proc = sim_self(), .incarnation = sim_self()->incarnation};
    m->thread = fiber_current();
    m->next = members;
    members = m;
}

void deadlock_statement_begins(const struct txid *id, unsigned server)
{
    struct member *m = member_of(id);

    if (!deadlock_uses_rows() || sim_chance(1500))
        return;
    m->server = server;
    m->row = 1 + (sim_now_us / ROW_LIFE_US) % 1000;
}

void deadlock_statement_ends(const struct txid *id)
{
    member_of(id)->row = 0;
}

void deadlock_lock_begins(const struct txid *id, const struct lock_wish *wish)
{
    struct member *m = member_of(id), *listed = naming;

    while (listed != NULL && listed != m)
        listed = listed->next_named;
    if (listed == NULL) {
        m->next_named = naming;
        naming = m;
    }
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " asks for %s lock %c%s, %d ms", id->session, id->sequence,
            wish->mode == TX_LOCK_SHARED ? "shared" : "exclusive", (int)('a' + wish->name),
            wish->by_handle ? " by a handle" : "", wish->wait_ms);
    m->wish = *wish;
    m->is_wishing = true;
    deadlock_note_cycles();
}

void deadlock_lock_ends(const struct txid *id, int rc, bool is_undone)
{
    struct member *m = member_of(id);
    unsigned bit = 1U << m->wish.name;

    m->is_wishing = false;
    if (rc == TX_OK && m->wish.mode == TX_LOCK_SHARED) {
        m->named.shared |= bit;
    } else if (rc == TX_OK) {
        m->named.exclusive |= bit;
    } else if (!is_undone) {
        m->named.given_up |= bit;
        m->named.given_up_handles |= m->wish.by_handle ? bit : 0;
    }
    if (rc == TX_EDEADLOCK)
        deadlock_check_victim(id);
    deadlock_note_cycles();
}

void deadlock_note_waiter(const struct txid *id)
{
    struct member *m = members;
    struct handle *h;

    while (m != NULL && m->thread != fiber_current())
        m = m->next;
    if (m == NULL || txid_equal(&m->id, id))
        return;
    h = calloc(1, sizeof *h);
    assert(h != NULL);
    *h = (struct handle){*id, m, handles};
    handles = h;
}

void deadlock_end(const struct txid *id)
{
    member_of(id)->is_over = true;
}

void deadlock_end_lost(const struct txid *id)
{
    member_of(id)->is_end_lost = true;
}

uint64_t deadlock_wanted_row(const struct work_item *w)
{
    const struct member *m = member_of(&w->id);

    return m->server == w->server ? m->row : 0;
}

/* Cycles */

static bool is_running(const struct member *m)
{
    return m->proc->up && m->proc->incarnation == m->incarnation;
}

static bool waits_in(const struct member *m, const struct row_claim *c, enum waits waits)
{
    return c->waiting != NULL && txid_equal(&c->work->id, &m->id) &&
           (waits == ANY_WAITS || (is_running(m) && deadlock_wanted_row(c->work) != 0));
}

/* A transaction never waits for its own lock, but its thread's handle may. */
static bool may_wait_for(const struct member *m, const struct member *owner)
{
    unsigned wished = m->is_wishing && m->wish.wait_ms != 0 ? 1U << m->wish.name : 0;
    unsigned awaited =
        m != owner ? wished | m->named.given_up : (m->wish.by_handle ? wished : 0) | m->named.given_up_handles;

    if (m->is_end_lost && m->thread == owner->thread && m != owner)
        return true;
    return (awaited & (owner->named.shared | owner->named.exclusive | owner->named.given_up)) != 0;
}

static bool must_wait_for(const struct member *m, const struct member *owner)
{
    unsigned conflicts = owner->named.exclusive | (m->wish.mode == TX_LOCK_EXCLUSIVE ? owner->named.shared : 0);

    /* Only a named lock of its own ties a transaction to the thread that waits for a handle. */
    if (m->wish.by_handle && (m->named.shared | m->named.exclusive) == 0)
        return false;
    return m->is_wishing && m->wish.wait_ms < 0 && is_running(m) && !check_has_expired(&m->id) &&
           !check_has_expired(&owner->id) && (m != owner || m->wish.by_handle) &&
           (conflicts >> m->wish.name & 1) != 0;
}

/* A waiter has an edge only to the lock's holder, not to the waiters ahead of it in the queue. */
static bool leads_to(struct member *from, const struct member *to, enum waits waits)
{
    if (from->search == searches)
        return false;
    from->search = searches;
    for (const struct row_claim *c = rows_claims(); c != NULL; c = c->next) {
        struct member *holder = waits_in(from, c, waits) ? member_of(&rows_holder(c)->work->id) : NULL;

        if (holder != NULL && (holder == to || leads_to(holder, to, waits)))
            return true;
    }
    for (struct member *owner = naming; owner != NULL; owner = owner->next_named) {
        bool waits_for = waits == ANY_WAITS ? may_wait_for(from, owner) : must_wait_for(from, owner);

        if (waits_for && (owner == to || leads_to(owner, to, waits)))
            return true;
    }
    return false;
}

static bool is_in_cycle(struct member *m, enum waits waits)
{
    searches++;
    return leads_to(m, m, waits);
}

static void note_member(struct member *m)
{
    if (m->was_in_cycle || !is_in_cycle(m, ANY_WAITS))
        return;
    m->was_in_cycle = true;
    sim_count(FAULT_in_cycle);
    sim_log("world", "%" PRIu64 "/%" PRIu64 " is in a cycle", m->id.session, m->id.sequence);
}

void deadlock_note_cycles(void)
{
    for (const struct row_claim *c = rows_claims(); c != NULL; c = c->next) {
        if (c->waiting != NULL)
            note_member(member_of(&c->work->id));
    }
    for (struct member *m = naming; m != NULL; m = m->next_named)
        note_member(m);
}

bool deadlock_is_stuck(const struct txid *id)
{
    return is_in_cycle(member_of(id), LIVE_WAITS);
}

/* Every victim was in a real cycle */

static void fail_member(const struct member *m, const char *rule, const char *what)
{
    sim_about(m->id.session, m->id.sequence);
    sim_fail("%s: transaction %" PRIu64 "/%" PRIu64 ": %s", rule, m->id.session, m->id.sequence, what);
}

static bool has_named_wait(const struct deadlock *k)
{
    for (size_t i = 0; i < k->n_waits; i++) {
        if (*k->waits[i].lock != '\0')
            return true;
    }
    return false;
}

void deadlock_check_choice(void *ctx, const struct deadlock *k)
{
    struct txid id;

    (void)ctx;
    if (!txid_parse(k->waits[0].transaction, &id))
        sim_fail("victim: the leader chose \"%s\", which is no transaction", k->waits[0].transaction);
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " is chosen as a victim", id.session, id.sequence);
    sim_count(world_calm() ? FAULT_chosen_after_faults : FAULT_chosen_during_faults);
    if (check_has_expired(&id))
        sim_count(FAULT_chosen_expired);
    if (has_named_wait(k))
        sim_count(FAULT_chosen_in_mixed_cycle);
    if (!member_of(&id)->was_in_cycle)
        fail_member(member_of(&id), "victim", "the leader chose it, and it was never in a cycle");
}

void deadlock_check_victim(const struct txid *id)
{
    struct member *m = member_of(id);

    if (!m->was_in_cycle)
        fail_member(m, "victim", "it got TX_EDEADLOCK, and it was never in a cycle");
    if (!m->is_victim)
        sim_count(FAULT_victim);
    m->is_victim = true;
}

/* Every cycle ends */

static void check_member(struct member *m)
{
    if (!is_in_cycle(m, LIVE_WAITS)) {
        m->stuck_us = 0;
        return;
    }
    if (m->stuck_us == 0)
        m->stuck_us = sim_now_us;
    if (sim_now_us - (m->stuck_us > quiet_us ? m->stuck_us : quiet_us) > DEADLOCK_BOUND_MS * 1000ULL)
        fail_member(m, "liveness", "its cycle of waits does not end");
}

/* Returns a ledger that has applied every entry that any node has applied, or NULL. */
static const struct ledger *newest_ledger(void)
{
    static uint64_t newest;
    const struct ledger *l = NULL;

    for (unsigned i = 0; i < SIM_NODES; i++) {
        if (node_ledger(&sim_procs[i]) != NULL && node_applied(&sim_procs[i]) >= newest) {
            newest = node_applied(&sim_procs[i]);
            l = node_ledger(&sim_procs[i]);
        }
    }
    return l;
}

/* The named locks of a finished transaction count until their release is in the log. */
static void forget_named_locks(void)
{
    const struct ledger *l = naming != NULL ? newest_ledger() : NULL;

    for (struct member **at = &naming; l != NULL && *at != NULL;) {
        struct member *m = *at;

        if ((m->is_over || (!is_running(m) && check_has_expired(&m->id))) &&
            locker_find(ledger_locks(l), m->id.session, m->id.sequence) == NULL) {
            m->named = (struct named_locks){0};
            m->is_wishing = false;
            *at = m->next_named;
        } else {
            at = &m->next_named;
        }
    }
}

void sim_deadlock_tick(void)
{
    forget_named_locks();
    if (!world_calm())
        faults_us = quiet_us = sim_now_us;
    for (unsigned i = 0; i < SIM_PROCS; i++) {
        if (sim_procs[i].up && sim_procs[i].paused_us > sim_now_us)
            quiet_us = sim_now_us;
    }
    for (struct member *m = members; m != NULL && deadlock_uses_rows(); m = m->next) {
        if (m->was_in_cycle)
            check_member(m);
    }
}
