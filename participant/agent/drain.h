/* drain: decides when a stopping agent may exit. The agent waits for these things, in this order:
 *
 *   1. The leader has acknowledged a PULL that says "stopping", and so sends new work to other agents.
 *   2. The branches in which applications have worked here are finished, and so are the tasks that the leader
 * had sent until then. Later ones do not count, because the only agent of a resource never runs out of them.
 *   3. The leader has acknowledged the reports about them.
 *   4. Applications have had a moment to receive the last replies, and the refusals of new branches.
 *
 * Nothing here affects safety: an agent may die at any moment. */
#ifndef ASSENT_DRAIN_H
#define ASSENT_DRAIN_H

#include <stdbool.h>
#include <stdint.h>

struct agent;
struct txid;

struct drain {
    uint64_t began_ms;
    uint64_t logged_ms, scanned_ms; /* when the drain last logged its progress, and last requested scans */
    uint64_t first_pull;            /* the first PULL that said "stopping" to this leader; 0: none yet */
    uint64_t epoch;                 /* branch_table_epoch() when a leader first acknowledged it; 0: none has */
    bool is_acknowledged;           /* this leader has acknowledged it */
    bool is_finished;               /* no branch is left to wait for, and `last_report` is valid */
    uint64_t last_report;           /* the outbox's serial number of the last report to wait for */
};

/* Call this for every WORK from the leader, after its tasks have been taken. */
void drain_received(struct agent *a, uint64_t pull_number);
/* Returns whether an application has worked here in a branch of this transaction that has not ended. */
bool drain_awaits_transaction(const struct agent *a, const struct txid *id);
/* Call this often after agent_drain(). Returns true when it is time for agent_stop(): nothing is left to wait
 * for, or `timeout_ms` has passed since agent_drain(). Logs the progress. */
bool drain_turn(struct agent *a, unsigned timeout_ms);

#endif
