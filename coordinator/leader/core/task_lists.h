/* task_lists: the lists of one agent's or one resource's tasks, and their counts. See tasks.h. */
#ifndef ASSENT_LEADER_CORE_TASK_LISTS_H
#define ASSENT_LEADER_CORE_TASK_LISTS_H

#include "coordinator/leader/core/state.h"

/* Appends the task, and takes it out of the list that it was in. */
void task_lists_put(struct task_lists *lists, struct task *task, enum task_place place);
/* Does nothing if the task is in no list. */
void task_lists_remove(struct task *task);
/* Moves the queued tasks of `from` to `to`, and stops counting its tasks under way. */
void task_lists_merge(struct task_lists *to, struct task_lists *from);

#endif
