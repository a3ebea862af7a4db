/* sim_lock: takes named locks, and checks that they exclude each other. This file also has the sabotage
 * switches for locks. */
#include "tests/sim/sim_lock.h"

#include <inttypes.h>

#include "coordinator/leader/leader.h"
#include "coordinator/ledger/ledger_table.h"
#include "libtx/client/locks/lock.h"
#include "libtx/libtx_lock.h"
#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_steps.h"
#include "tests/sim/sim_world.h"

enum { GRANT_LIMIT = 4096, INDEX_LIMIT = 1 << 16 };

static const char *const lock_names[] = {"a", "b"};

static struct seen_grant {
    struct txid id;
    const char *name;
    enum tx_lock_mode mode;
    uint64_t step, token; /* token 0: unknown */
    uint64_t committed;   /* the step at which the transaction's last branch committed, or 0 */
} grants[GRANT_LIMIT];
static size_t n_grants;

static bool uses_locks(void)
{
    enum sabotage s = sim_options.sabotage;

    return s == SABOTAGE_NONE
               ? sim_options.seed % 4 == 0
               : (s >= SABOTAGE_LOCK_UNCHECKED && s <= SABOTAGE_LOCK_OVERTAKES) || s == SABOTAGE_MIXED_UNSEEN;
}

__typeof__(open_txns_thread) __wrap_open_txns_thread, __wrap_open_txns_task;
__typeof__(open_txns_begin_wait) __real_open_txns_begin_wait, __wrap_open_txns_begin_wait;
__typeof__(lock_ask_undo) __real_lock_ask_undo, __wrap_lock_ask_undo;
__typeof__(lock_withdraw_step) __real_lock_withdraw_step, __wrap_lock_withdraw_step;

/* The result of the last undo. No other fiber runs between it and the end of the failed request. */
static bool was_undo_logged;

int __wrap_lock_ask_undo(struct tx_client *client, const struct wire_lock *m, enum lock_op op,
                         uint32_t patience_ms, struct tx_error *e)
{
    int rc = __real_lock_ask_undo(client, m, op, patience_ms, e);

    was_undo_logged = rc == TX_OK;
    return rc;
}

int __wrap_lock_withdraw_step(struct lock_ask *a, uint64_t *due_ms)
{
    int rc = __real_lock_withdraw_step(a, due_ms);

    was_undo_logged = rc == TX_OK;
    return rc;
}

/* libtx numbers its callers with a thread-local variable, which all fibers share. */
uint64_t __wrap_open_txns_thread(void)
{
    return fiber_current()->number;
}

uint64_t __wrap_open_txns_task(void)
{
    return fiber_current()->number;
}

void __wrap_open_txns_begin_wait(struct open_txn_entry *t, uint64_t thread, uint64_t lock_request)
{
    __real_open_txns_begin_wait(t, thread, lock_request);
    deadlock_note_waiter(&t->id);
}

static int take_through_handle(txn *t, struct seen_grant *g, int wait_ms)
{
    tx_lock *lock;
    int rc = tx_lock_acquire(t->client, g->name, g->mode, wait_ms, &lock, NULL);

    if (rc != TX_OK)
        return rc;
    g->token = tx_lock_token(lock);
    rc = txn_require_lock(t, lock, NULL);
    (void)tx_lock_release(lock, NULL);
    return rc;
}

static struct lock_wish draw_wish(void)
{
    struct lock_wish w = {.name = (unsigned)sim_random(2)};

    w.wait_ms = sim_chance(2000) ? 0 : (int)sim_random(600);
    if (deadlock_uses_rows() && sim_chance(6000))
        w.wait_ms = -1;
    w.mode = sim_chance(3000) ? TX_LOCK_SHARED : TX_LOCK_EXCLUSIVE;
    w.by_handle = !sim_steps_are_used() && sim_chance(2500); /* a handle has no step-wise form */
    return w;
}

static bool is_undone(const struct lock_wish *w)
{
    return was_undo_logged || (w->wait_ms == 0 && !w->by_handle);
}

static void take_one_lock(txn *t)
{
    const struct lock_wish w = draw_wish();
    struct seen_grant g = {.id = t->id, .name = lock_names[w.name], .mode = w.mode};
    int rc;

    deadlock_lock_begins(&t->id, &w);
    if (w.by_handle)
        rc = take_through_handle(t, &g, w.wait_ms);
    else if (sim_steps_are_used())
        rc = sim_steps_lock(t, g.name, g.mode, w.wait_ms);
    else
        rc = txn_lock(t, g.name, g.mode, w.wait_ms, NULL);
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " lock %s -> %s", g.id.session, g.id.sequence, g.name,
            tx_strerror(rc));
    deadlock_lock_ends(&t->id, rc, rc == TX_ELOCKED && is_undone(&w));
    if (rc == TX_EDEADLOCK)
        sim_count(FAULT_lock_deadlock);
    if (rc != TX_OK || n_grants == GRANT_LIMIT)
        return;
    sim_count(FAULT_lock_granted);
    g.step = sim_tally->steps;
    grants[n_grants++] = g;
}

void sim_lock_take(txn *t)
{
    if (!uses_locks())
        return;
    for (uint64_t n = sim_random(3); n > 0; n--)
        take_one_lock(t);
    if (sim_options.sabotage == SABOTAGE_LOCK_ONE_PHASE)
        t->logged = false;
    if (sim_chance(1500))
        fiber_sleep(sim_random(1000000));
}

static void on_lock_broken(void *arg, int rc, enum verdict stands)
{
    (void)arg;
    (void)stands;
    if (rc == TX_OK)
        sim_count(FAULT_lock_broken);
}

static void run_break(void *leader)
{
    (void)leader_break_lock(node_leader(leader), node_now_ms(leader), sim_now_us / 1000,
                            lock_names[sim_random(2)], ledger_locks(node_ledger(leader))->next_token - 1,
                            on_lock_broken, NULL, NULL);
}

void sim_lock_break(struct proc *leader)
{
    if (uses_locks() && leader != NULL && !world_calm() && sim_chance(600))
        loop_post(leader, 0, run_break, leader);
}

static uint64_t last_commit_of(const struct txid *id)
{
    uint64_t last = 0;

    for (unsigned s = 0; s < SIM_SERVERS; s++)
        for (const struct work_item *w = server_works(s); w != NULL; w = w->next)
            if (w->wrote && !w->taken && w->reached[WORK_COMMITTED] > last && txid_equal(&w->id, id))
                last = w->reached[WORK_COMMITTED];
    return check_is_meddled(id) ? 0 : last;
}

static void check_grants(const struct seen_grant *a, const struct seen_grant *b)
{
    if (a->committed == 0 || b->committed == 0 || a->name != b->name || txid_equal(&a->id, &b->id) ||
        (a->mode == TX_LOCK_SHARED && b->mode == TX_LOCK_SHARED))
        return;
    if (a->committed > b->step)
        sim_fail("exclusion: %" PRIu64 "/%" PRIu64 " committed after %" PRIu64 "/%" PRIu64 " got lock %s",
                 a->id.session, a->id.sequence, b->id.session, b->id.sequence, a->name);
    if (b->token != 0 && b->token <= a->token)
        sim_fail("exclusion: token %" PRIu64 " follows %" PRIu64, b->token, a->token);
}

void sim_lock_check(void)
{
    for (size_t i = 0; i < n_grants; i++) {
        grants[i].committed = last_commit_of(&grants[i].id);
        for (size_t k = 0; k < i; k++)
            check_grants(&grants[k], &grants[i]);
    }
}

/* Sabotage */

__typeof__(resends_are_answered) __real_resends_are_answered, __wrap_resends_are_answered;

bool __wrap_resends_are_answered(struct resends *all, bool only_undos, uint64_t *last)
{
    return sim_options.sabotage == SABOTAGE_LOCK_OVERTAKES ||
           __real_resends_are_answered(all, only_undos, last);
}

const char *__real_ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence);
const char *__wrap_ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence);
void __real_ledger_collect_locks(struct ledger *l, const struct record *r);
void __wrap_ledger_collect_locks(struct ledger *l, const struct record *r);
int __real_ledger_apply_lock(struct ledger *l, uint64_t index, const struct record *r,
                             struct ledger_result *result);
int __wrap_ledger_apply_lock(struct ledger *l, uint64_t index, const struct record *r,
                             struct ledger_result *result);

const char *__wrap_ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    return sim_options.sabotage == SABOTAGE_LOCK_UNCHECKED ? NULL
                                                           : __real_ledger_lost_lock(l, session, sequence);
}

void __wrap_ledger_collect_locks(struct ledger *l, const struct record *r)
{
    struct locker *k = locker_find(&l->locks, r->session, r->sequence);

    if (sim_options.sabotage == SABOTAGE_LOCK_RELEASED_EARLY && r->type == RECORD_DECIDE && k != NULL)
        locker_release(&l->locks, k);
    __real_ledger_collect_locks(l, r);
}

/*
 * Returns whether the leader has changed since the previous call with a new index. The leader applies an entry
 * first; its answer is cached so that all nodes make the same mistake.
 */
static bool follows_failover(uint64_t index)
{
    static bool follows[INDEX_LIMIT];
    static uint64_t newest, leader;
    uint64_t self = (uint64_t)sim_self()->incarnation * SIM_NODES + sim_self()->number;

    if (index > newest) {
        follows[index % INDEX_LIMIT] = self != leader;
        newest = index;
        leader = self;
    }
    return follows[index % INDEX_LIMIT];
}

int __wrap_ledger_apply_lock(struct ledger *l, uint64_t index, const struct record *r,
                             struct ledger_result *result)
{
    if (sim_options.sabotage == SABOTAGE_LOCK_GRANTED_TWICE && follows_failover(index))
        lock_table_clear(&l->locks);
    return __real_ledger_apply_lock(l, index, r, result);
}
