/* tasks: the work that waits for agents, by resource, and the work that they are doing.
 *
 * Each resource has one queue for work that somebody waits for or that only one agent can do. Other work is
 * assigned to an agent (routes.h), which has two queues for the resource: one for new work, and one for work
 * that was tried before. Queued work is assigned anew when an agent's state changes.
 *
 * For an agent's own queues the amount of work under way is limited. So an agent that comes back after an
 * outage gets work as fast as it finishes it, and no agent or resource waits for another. Work counts as under
 * way until an agent reports on it, or until it was handed out several times without a report.
 */
#ifndef ASSENT_LEADER_TASKS_H
#define ASSENT_LEADER_TASKS_H

#include "coordinator/leader/leader_internal.h"

/* Queues w unless it is queued already. The caller fills it in, and must keep it until tasks_cancel(). */
void tasks_add(struct leader *ld, struct task *task);
/* Takes the work out of the queue, or stops counting it as under way. */
void tasks_cancel(struct task *task);
/* Returns whether the work can be queued: it is not queued, and it was never sent, its report is overdue, or
 * its agent has failed and another can take over. */
bool tasks_due(const struct leader *ld, const struct task *task);
/* The agent has reported that it cannot finish the work now, and keeps trying by itself. The work stops
 * counting as under way. It is resent after a while, or once it is meant for another agent. */
void tasks_stuck(struct task *task);

/* Takes the agent's next work out of the queues, at most REPORT_LIMIT items, and returns how many there are. */
size_t tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task items[REPORT_LIMIT]);

#endif
