/* silence: compares a client's silence with the heartbeats that a healthy one would have sent. */
#include "coordinator/leader/recovery/silence.h"

#include <sys/param.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/state.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/ledger/ledger_locks.h"

enum {
    /* These two repeat libtx's values. */
    IDLE_HEARTBEAT_MS = 5000,
    DEFAULT_SESSION_TIMEOUT_MS = 30000,

    LATE_HEARTBEAT_MS = 1000, /* how late a healthy client's heartbeat may be */
    /* How long the client has after the first report of a branch. That report may have overtaken its heartbeat
     * after a stall of the leader, or may overstate the branch's age. */
    WATCH_MS = 800,
    /* How long the client has after a stall of the leader, during which it backs off and tries other nodes. */
    RETURN_MS = 2000,
};

static bool is_spared(const struct leader *ld, const struct silence_branch *b)
{
    const struct locker *locker = locker_find(ledger_locks(ld->ledger), b->id->session, b->id->sequence);

    /* Leave a transaction alone once its client has asked to commit or stage it. */
    if (ledger_branch_status(ld->ledger, b->id) != STATUS_OPEN ||
        transactions_find(ld, b->id->session, b->id->sequence) != NULL)
        return true;
    /* Keep a named lock for the whole session timeout, because its owner may rely on that lease. */
    if (locker != NULL && locker->claims != NULL)
        return true;
    /* Spare an open Redis branch, because it locks nothing. */
    return !b->is_prepared && resources_commit_order(ld, b->resource) != ORDER_FIRST;
}

/* Returns the longest pause between a healthy client's heartbeats while the branch exists. A service's caller
 * may have no branch of its own, and then beats like an idle client. */
static uint64_t expected_pause_ms(const struct client_session *cs, uint16_t branch)
{
    if (cs->report_ms == 0 || branch_is_joined(branch))
        return IDLE_HEARTBEAT_MS;
    return MIN(cs->report_ms, IDLE_HEARTBEAT_MS);
}

/* Counts only since the branch exists, because the client may have been idle before. */
static uint64_t measure_ms(const struct leader *ld, const struct client_session *cs,
                           const struct silence_branch *b)
{
    return MIN(ld->awake_ms - cs->silence.since_ms, b->age_ms);
}

uint64_t silence_left_ms(const struct leader *ld, const struct silence_branch *b)
{
    const struct client_session *cs = leader_find_session(ld, b->id->session);
    uint64_t limit_ms = ld->options.silence_timeout_ms, silence_ms;

    if (limit_ms == 0 || cs == NULL || is_spared(ld, b))
        return UINT64_MAX;
    silence_ms = measure_ms(ld, cs, b);
    if (cs->timeout_ms > DEFAULT_SESSION_TIMEOUT_MS)
        limit_ms = limit_ms * cs->timeout_ms / DEFAULT_SESSION_TIMEOUT_MS;
    limit_ms = MAX(limit_ms, expected_pause_ms(cs, b->number) + LATE_HEARTBEAT_MS);
    /* Require silence for half the branch's age, so that a short network failure does not undo long work. */
    limit_ms = MAX(limit_ms, b->age_ms - silence_ms);
    if (limit_ms >= cs->timeout_ms)
        return UINT64_MAX;
    return limit_ms - MIN(limit_ms, silence_ms);
}

uint64_t silence_judge(struct leader *ld, const struct silence_branch *b)
{
    struct client_session *cs = leader_find_session(ld, b->id->session);
    uint64_t left_ms = silence_left_ms(ld, b);

    /* Spare a client whose heartbeat waits for the log, because it sends no other one meanwhile. */
    if (left_ms == UINT64_MAX || cs->heartbeat_waits)
        return 0;
    if (cs->silence.watch_until_ms == 0)
        cs->silence.watch_until_ms = ld->awake_ms + WATCH_MS;
    if (ld->awake_ms - ld->resumed_awake_ms < RETURN_MS)
        return 0;
    return left_ms == 0 && ld->awake_ms >= cs->silence.watch_until_ms ? measure_ms(ld, cs, b) : 0;
}

void silence_count(struct leader *ld, const struct txid *id)
{
    struct ranges *counted = &leader_find_session(ld, id->session)->silence.counted;

    if (!ranges_contains(counted, id->sequence) && ranges_add(counted, id->sequence, id->sequence))
        ld->counters.led.silence_rollbacks++;
}

bool silence_has_given_up(const struct leader *ld, const struct txid *id)
{
    const struct client_session *cs = leader_find_session(ld, id->session);

    return cs != NULL && ranges_contains(&cs->silence.counted, id->sequence);
}
