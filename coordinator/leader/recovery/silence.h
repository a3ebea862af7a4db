/* silence: when the leader gives up the undecided transactions of a client that has stopped speaking
 * (leader_options.silence_timeout_ms). The session stays open.
 *
 * A mistake here costs a rollback, and cannot split a transaction: the ABORT of a prepared branch competes with
 * the client's COMMIT in the log, and an open branch that was rolled back votes no. */
#ifndef ASSENT_LEADER_RECOVERY_SILENCE_H
#define ASSENT_LEADER_RECOVERY_SILENCE_H

#include "coordinator/leader/core/interface.h"

/* A branch as an agent has last reported it. */
struct silence_branch {
    const struct txid *id;
    uint16_t number;
    const char *resource;
    uint64_t age_ms;
    bool is_prepared;
};

/* Returns how much longer the client must stay silent until the branch is given up. UINT64_MAX: the branch is
 * spared, or the session expires first. */
uint64_t silence_left_ms(const struct leader *ld, const struct silence_branch *b);
/* Returns how long the branch's client has been silent if the branch must be given up, and otherwise 0. Call it
 * for each report, because the first one only starts the watch. */
uint64_t silence_judge(struct leader *ld, const struct silence_branch *b);
/* Counts a transaction that is given up after silence_judge(), once for all its branches. */
void silence_count(struct leader *ld, const struct txid *id);
/* Returns whether the transaction was given up during its client's present silence. */
bool silence_has_given_up(const struct leader *ld, const struct txid *id);

#endif
