/* task_lists: see task_lists.h. */
#include "coordinator/leader/task_lists.h"

enum {
    /* Work that was sent this often without a report no longer counts against the limit for new work. */
    SILENT_TRIES = 10,
};

void work_lists_put(struct work_lists *lists, struct work *w, enum work_place place)
{
    work_lists_remove(w);
    w->lists = lists;
    w->place = place;
    w->silent = place == WORK_AGAIN && !w->stuck && w->tries < SILENT_TRIES;
    DL_APPEND(lists->work[place], w);
    lists->n_under_way += place == WORK_UNDER_WAY;
    lists->n_silent += w->silent;
}

void work_lists_remove(struct work *w)
{
    struct work_lists *lists = w->lists;

    if (lists == NULL)
        return;
    DL_DELETE(lists->work[w->place], w);
    lists->n_under_way -= w->place == WORK_UNDER_WAY;
    lists->n_silent -= w->silent;
    w->lists = NULL;
}

void work_lists_merge(struct work_lists *to, struct work_lists *from)
{
    for (enum work_place place = WORK_URGENT; place < WORK_UNDER_WAY; place++) {
        while (from->work[place] != NULL)
            work_lists_put(to, from->work[place], place);
    }
    while (from->work[WORK_UNDER_WAY] != NULL)
        work_lists_remove(from->work[WORK_UNDER_WAY]);
}
