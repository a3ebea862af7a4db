/* task_lists: moves tasks between lists, and keeps the lists' counts. */
#include "coordinator/leader/core/task_lists.h"

enum {
    /* A task that was sent this often without a report no longer counts against the limit for new tasks. */
    SILENT_TRIES = 10,
};

void task_lists_put(struct task_lists *lists, struct task *task, enum task_place place)
{
    task_lists_remove(task);
    task->lists = lists;
    task->place = place;
    task->silent = place == TASK_AGAIN && !task->stuck && task->tries < SILENT_TRIES;
    DL_APPEND(lists->by_place[place], task);
    lists->n_under_way += place == TASK_UNDER_WAY;
    lists->n_silent += task->silent;
}

void task_lists_remove(struct task *task)
{
    struct task_lists *lists = task->lists;

    if (lists == NULL)
        return;
    DL_DELETE(lists->by_place[task->place], task);
    lists->n_under_way -= task->place == TASK_UNDER_WAY;
    lists->n_silent -= task->silent;
    task->lists = NULL;
}

void task_lists_merge(struct task_lists *to, struct task_lists *from)
{
    for (enum task_place place = TASK_URGENT; place < TASK_UNDER_WAY; place++) {
        while (from->by_place[place] != NULL)
            task_lists_put(to, from->by_place[place], place);
    }
    while (from->by_place[TASK_UNDER_WAY] != NULL)
        task_lists_remove(from->by_place[TASK_UNDER_WAY]);
}
