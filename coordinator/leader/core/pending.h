/* pending: requests that complete through a callback: operators' proposals, which wait for the log, and
 * inspections, which wait for an agent's answer. Each callback runs once. */
#ifndef ASSENT_LEADER_CORE_PENDING_H
#define ASSENT_LEADER_CORE_PENDING_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part pending_part;

/* Returns whether PENDING_LIMIT is reached. */
bool pending_is_full(const struct leader *ld);
/* Returns whether BULK_LIMIT is reached. */
bool pending_is_bulk_full(const struct leader *ld);

/* Calls `done` when the entry `proposal_id` is applied or lost, with VERDICT_NONE. */
void pending_add_proposal(struct leader *ld, uint64_t proposal_id, leader_done_cb done, void *arg);
/* Likewise, but `done` gets `verdict` if the entry is applied. */
void pending_add_verdict(struct leader *ld, uint64_t proposal_id, enum verdict verdict, leader_done_cb done,
                         void *arg);
/* Waits for the transaction's last proposal. `done` gets the verdict that the ledger has then. */
void pending_add_decision(struct leader *ld, const struct leader_txn *t, leader_done_cb done, void *arg);
/* Like pending_add_proposal(). Until the proposal ends, pending_has_key_change() returns true. */
void pending_add_key_change(struct leader *ld, uint64_t proposal_id, leader_done_cb done, void *arg);
bool pending_has_key_change(const struct leader *ld);

/* Sends the question to the agent that it names, or else to the resource's first agent
 * (resources_first_agent()). */
void pending_add_inspection(struct leader *ld, const struct leader_inspection *q, leader_answer_cb answer,
                            void *arg);
/* Handles an agent's answer. Answers from agents that were not asked are ignored. */
void pending_answered(struct leader *ld, const struct known_agent *a, const struct wire_report *r);
/* Returns whether a QUESTION_SCAN about the resource awaits its answer. */
bool pending_has_scan(const struct leader *ld, const char *resource);

#endif
