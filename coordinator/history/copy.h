/* copy: gets the entries that this node's history lacks from the other nodes, and serves theirs.
 *
 * A node asks one other node at a time, which answers with its newest file that has a wanted entry, or with
 * nothing. It asks followers first and pauses after each file, so that it does not delay Raft's messages. */
#ifndef ASSENT_HISTORY_COPY_H
#define ASSENT_HISTORY_COPY_H

#include "coordinator/group/group.h"
#include "coordinator/history/history.h"

/* The caller zeroes this struct, and keeps it until the event loop has ended. */
struct history_copy {
    struct history *history; /* NULL: not started, or stopped */
    struct group *group;
    const struct replog *replog;
    uv_timer_t timer;
    uint64_t asked_node;    /* whose answer is awaited; 0: nobody's */
    size_t n_tried;         /* the nodes that have had nothing since the last file */
    uint64_t rest_until_ms; /* after all nodes have had nothing, nobody is asked again before this time */
    struct range rested_on; /* the newest wanted entries at that time; new ones end the rest */
    size_t n_jobs;
};

/* Borrows its arguments until history_copy_stop(). Does nothing if `history` is NULL. */
void history_copy_start(struct history_copy *c, uv_loop_t *loop, struct history *history, struct group *group,
                        const struct replog *replog);
void history_copy_stop(struct history_copy *c);
/* Takes another node's message from group_send_history(). */
void history_copy_take(struct history_copy *c, uint64_t from, const void *data, size_t len);

#endif
