/* asks: operators' requests that wait for something: proposals that are under way, and questions to agents.
 * The callback of each is called once. */
#ifndef ASSENT_ASKS_H
#define ASSENT_ASKS_H

#include "coordinator/leader/base/leader_internal.h"

/* Returns whether ASK_LIMIT is reached. */
bool asks_full(const struct leader *d);
/* Calls `done` when the entry `ticket` is applied or lost. In the result, the caller may still fill in which
 * verdict `done` gets. */
struct ask *asks_add(struct leader *d, uint64_t ticket, leader_done_cb done, void *arg);
void asks_proposed(struct leader *d, uint64_t ticket, bool committed);

/* Sends the question to the agent that it names, or to the resource's first one. */
void asks_inquire(struct leader *d, const struct leader_inquiry *q, leader_answer_cb answer, void *arg);
/* Handles an agent's answer. Answers from agents that were not asked are ignored. */
void asks_answered(struct leader *d, const struct known_agent *a, const struct wire_report *r);
/* Repeats questions, and gives up those that are too old. */
void asks_tick(struct leader *d);

/* Removes everything. Calls the callbacks if `tell` is set. */
void asks_clear(struct leader *d, bool tell);

#endif
