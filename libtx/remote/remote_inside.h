/* remote_inside: what remote.c (a branch at an agent, and its end) and remote_exec.c (its statements) share.
 */
#ifndef LIBTX_REMOTE_INSIDE_H
#define LIBTX_REMOTE_INSIDE_H

#include "libtx/branch/txn.h"

struct remote_link {
    struct peer *agent;  /* NULL: no statement was sent yet */
    uint32_t statements; /* and contexts */
    uint64_t mark;       /* that came with the first answer (struct wire_rows); 0: none yet */
    bool last;           /* there may be no more */
    bool prepares;       /* with the last one: it may be prepared before the coordinator hears of it */
    bool exported;
    struct call call; /* of the driver's operation */
    bool calling;
    bool proving;                   /* OP_COMMIT: COMMIT has not been asked for yet */
    bool hopeless;                  /* OP_STATUS: nothing will ever tell */
    uint64_t deadline_ms, again_ms; /* OP_STATUS: asks again then; 0: nothing */
};

/* The branch on a resource, found or begun, for one more request. TX_EINVAL: there may be none; or why the
 * transaction can only be rolled back. */
int remote_branch(struct txn *t, const char *resource, struct txn_branch **out, struct tx_error *e);
/* The number of its next request. */
uint32_t remote_count(struct txn_branch *b);
/* An answer came with this mark. The first one's is kept: after a restart of the agent, what answers may be a
 * double, with a mark of its own. */
void remote_marked(struct txn_branch *b, uint64_t mark);
/* Frees what the driver has; the branch goes next. */
void remote_release(struct txn_branch *b);

#endif
