/* asks: operators' requests that wait for something: proposals that are under way, and questions to agents.
 * The callback of each is called once. */
#ifndef ASSENT_ASKS_H
#define ASSENT_ASKS_H

#include "coordinator/leader/base/driver_internal.h"

/* Returns whether ASK_LIMIT is reached. */
bool asks_full(const struct driver *d);
/* Calls `done` when the entry `ticket` is applied or lost. In the result, the caller may still fill in which
 * verdict `done` gets. */
struct ask *asks_add(struct driver *d, uint64_t ticket, driver_done_cb done, void *arg);
void asks_proposed(struct driver *d, uint64_t ticket, bool committed);

/* Sends the question to the agent that it names, or to the resource's first one. */
void asks_inquire(struct driver *d, const struct driver_inquiry *q, driver_answer_cb answer, void *arg);
/* Handles an agent's answer. Answers from agents that were not asked are ignored. */
void asks_answered(struct driver *d, const struct known_agent *a, const struct wire_report *r);
/* Repeats questions, and gives up those that are too old. */
void asks_tick(struct driver *d);

/* Removes everything. Calls the callbacks if `tell` is set. */
void asks_clear(struct driver *d, bool tell);

#endif
