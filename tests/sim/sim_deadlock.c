/* sim_deadlock: see sim_deadlock.h. */
#include "tests/sim/sim_deadlock.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <utlist.h>

#include "coordinator/leader/deadlocks/victims.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_rows.h"

enum {
    CALM_WORK_US = 2000000,
    ROW_LIFE_US = 2000000, /* applications then move on to other rows, since a dead one may hold the old ones */
};

/* A transaction, as a node in the graph of waits. */
struct member {
    struct txid id;
    const struct proc *proc;
    unsigned incarnation;
    uint64_t row; /* the row that its application's current statement locks, or 0 */
    unsigned server;
    bool was_in_cycle, is_victim;
    uint64_t stuck_us; /* since when it is in a cycle that only a victim can end; 0: it is not */
    uint64_t search;   /* the last search that visited it */
    struct member *next;
};

/*
 * A server cannot know that an application has died or given up a statement. So any wait justifies a victim,
 * but the detector must find only the cycles in which every application still waits.
 */
enum waits { ANY_WAITS, LIVE_WAITS };

static struct member *members; /* the newest first */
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

static struct member *member_of(const struct txid *id)
{
    struct member *m = members;

    while (m != NULL && !txid_equal(&m->id, id))
        m = m->next;
    assert(m != NULL);
    return m;
}

void deadlock_begin(const struct txid *id)
{
    struct member *m = calloc(1, sizeof *m);

    assert(m != NULL);
    *m = (struct member){.id = *id, .proc = sim_self(), .incarnation = sim_self()->incarnation};
    LL_PREPEND(members, m);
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
           (waits == ANY_WAITS ||
            (is_running(m) && deadlock_wanted_row(c->work) != 0 && !check_has_expired(&m->id)));
}

/* A wait leads to the lock's holder only. One that merely queues is in no cycle. */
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

void deadlock_check_choice(void *ctx, const struct deadlock *k)
{
    struct txid id;

    (void)ctx;
    if (!txid_parse(k->waits[0].transaction, &id))
        sim_fail("victim: the leader chose \"%s\", which is no transaction", k->waits[0].transaction);
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " is chosen as a victim", id.session, id.sequence);
    sim_count(world_calm() ? FAULT_chosen_after_faults : FAULT_chosen_during_faults);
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

void deadlock_tick(void)
{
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
