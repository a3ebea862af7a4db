/* sim_redis: checks that Redis branches commit last. This file also has the sabotage switches for the order of
 * commits. */
#include "tests/sim/sim_redis.h"

#include <inttypes.h>
#include <string.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/txn/decisions.h"
#include "coordinator/leader/txn/transactions.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_ranks.h"

static unsigned count_redis_servers(void)
{
    enum sabotage s = sim_options.sabotage;

    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_REDIS_AT_ONCE && s <= SABOTAGE_REDIS_HANDED_OVER;
    return sim_options.seed % 5 != 4 ? 0 : sim_options.seed % 25 == 4 ? 2 : 1;
}

bool sim_is_redis(unsigned server)
{
    return server >= SIM_SERVERS - count_redis_servers();
}

/* Returns whether a writing branch of the transaction is not committed: in Redis, or else outside of it. */
static bool is_unfinished(const struct txid *id, bool in_redis)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (sim_is_redis(s) == in_redis && server_lacks_in(s, id, false))
            return true;
    }
    return false;
}

static bool must_wait(const struct txid *id)
{
    return is_unfinished(id, true) && is_unfinished(id, false) && !check_is_meddled(id);
}

static void count_predecessors(const struct txid *id)
{
    for (unsigned s = 0; !sim_is_redis(s); s++) {
        for (const struct work_item *w = server_works(s); w != NULL; w = w->next) {
            if (txid_equal(&w->id, id) && w->wrote && w->state == WORK_COMMITTED)
                sim_count(w->backend != NULL ? FAULT_redis_after_direct : FAULT_redis_after_remote);
        }
    }
}

void sim_redis_check_commit(const struct work_item *w)
{
    if (!sim_is_redis(w->server) || !w->wrote || check_is_meddled(&w->id))
        return;
    if (is_unfinished(&w->id, false)) {
        sim_about(w->id.session, w->id.sequence);
        sim_fail("order: transaction %" PRIu64 "/%" PRIu64 ": Redis has committed before another branch",
                 w->id.session, w->id.sequence);
    }
    count_predecessors(&w->id);
}

void sim_redis_note_logged(const struct txid *id)
{
    if (must_wait(id))
        sim_count(FAULT_redis_waits_logged);
}

/* The leader */

__typeof__(decisions_adopt) __real_decisions_adopt, __wrap_decisions_adopt;
__typeof__(recovery_take_report) __real_recovery_take_report, __wrap_recovery_take_report;
__typeof__(resources_commit_order) __real_resources_commit_order, __wrap_resources_commit_order;
__typeof__(commit_fsm_awaited) __real_commit_fsm_awaited, __wrap_commit_fsm_awaited;

/* The fiber that is inside each call, or NULL. A flag would stay set if the node crashed there. */
static const struct fiber *adopting, *recovering;

void __wrap_decisions_adopt(struct leader *ld, const struct decision *decision)
{
    const struct decision seen = sim_ranks_adopt(decision);

    if (decision->verdict == VERDICT_COMMIT && must_wait(&decision->id))
        sim_count(FAULT_redis_waits_adopted);
    adopting = fiber_current();
    __real_decisions_adopt(ld, &seen);
    adopting = NULL;
}

static bool names_redis(const char *resource)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (strcmp(resource, server_name(s)) == 0)
            return sim_is_redis(s);
    }
    return false;
}

void __wrap_recovery_take_report(struct leader *ld, const struct known_agent *a, const struct wire_report *r)
{
    if (names_redis(r->resource) && ledger_branch_status(ld->ledger, &r->id) == STATUS_COMMIT &&
        must_wait(&r->id))
        sim_count(FAULT_redis_waits_scanned);
    recovering = fiber_current();
    __real_recovery_take_report(ld, a, r);
    recovering = NULL;
}

enum commit_order __wrap_resources_commit_order(const struct leader *ld, const char *name)
{
    enum sabotage guilty = adopting == fiber_current() ? SABOTAGE_REDIS_ADOPTED : SABOTAGE_REDIS_AT_ONCE;

    return sim_options.sabotage == guilty ? ORDER_FIRST : __real_resources_commit_order(ld, name);
}

const struct commit_branch *__wrap_commit_fsm_awaited(const struct commit_fsm *c, enum commit_order order)
{
    const struct commit_branch *b = __real_commit_fsm_awaited(c, order);

    if (sim_options.sabotage == SABOTAGE_REDIS_SCANNED && recovering == fiber_current())
        return NULL;
    if (sim_options.sabotage == SABOTAGE_REDIS_HANDED_OVER && b != NULL && b->kind == BRANCH_DIRECT &&
        c->agents_finish)
        return NULL;
    return b;
}
