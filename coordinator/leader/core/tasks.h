/* tasks: the tasks that wait for agents, by resource, and those that agents are doing.
 *
 * Each resource has one queue for tasks that somebody waits for or that only one agent can do. Other tasks are
 * assigned to an agent (routes.h), which has two queues for the resource: one for new tasks, and one for those
 * that were tried before. Queued tasks are assigned anew when an agent's state changes.
 *
 * For an agent's own queues the number of tasks under way is limited. So an agent that comes back after an
 * outage gets tasks as fast as it completes them, and no agent or resource waits for another. A task counts as
 * under way until an agent reports on it, or until it was handed out several times without a report.
 */
#ifndef ASSENT_LEADER_CORE_TASKS_H
#define ASSENT_LEADER_CORE_TASKS_H

#include "coordinator/leader/core/state.h"

/* Queues the task unless it is queued already. The caller fills it in, and must keep it until
 * tasks_cancel(). */
void tasks_add(struct leader *ld, struct task *task);
/* Takes the task out of the queue, or stops counting it as under way. */
void tasks_cancel(struct task *task);
/* Returns whether the task can be queued: it is not queued, and it was never sent, its report is overdue, or
 * its agent has failed and another can take over. */
bool tasks_due(const struct leader *ld, const struct task *task);
/* The agent has reported that it cannot complete the task now, and keeps trying by itself. The task stops
 * counting as under way. It is resent after a while, or once it is meant for another agent. */
void tasks_stuck(struct task *task);

/* Takes the agent's next tasks out of the queues, at most REPORT_LIMIT items, and returns how many there
 * are. */
size_t tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task items[REPORT_LIMIT]);

#endif
