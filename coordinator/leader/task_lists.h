/* task_lists: the lists of one agent's or one resource's work, and their counts. See tasks.h. */
#ifndef ASSENT_LEADER_TASK_LISTS_H
#define ASSENT_LEADER_TASK_LISTS_H

#include "coordinator/leader/leader_internal.h"

/* Appends the work, and takes it out of the list that it was in. */
void task_lists_put(struct work_lists *lists, struct task *task, enum task_place place);
/* Does nothing if the work is in no list. */
void task_lists_remove(struct task *task);
/* Moves the queued work of `from` to `to`, and stops counting its work under way. */
void task_lists_merge(struct work_lists *to, struct work_lists *from);

#endif
