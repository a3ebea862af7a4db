/* pauses: keeps flights from proposing COMMIT or a staged record during a hold (hold.h). A delayed flight stays
 * in its state, as if the log were slow.
 */
#ifndef ASSENT_PAUSES_H
#define ASSENT_PAUSES_H

#include "coordinator/leader/leader_internal.h"

/* A pause of the commits in some resources. The caller owns the struct. */
struct commit_pause {
    size_t n_resources; /* 0: the pause covers all resources */
    char (*resources)[NAME_LIMIT + 1];
    bool staged_may_commit; /* transactions that the ledger has as staged need not wait */
    bool overruled;         /* an operator's COMMIT has bypassed the pause */
    struct commit_pause *prev, *next;
};

bool pauses_covers(const struct commit_pause *p, const char *resource);
void pauses_begin(struct leader *ld, struct commit_pause *p);
/* Ends the pause. The caller must follow up with pauses_review(). */
void pauses_end(struct leader *ld, struct commit_pause *p);
/* Proposes the verdicts of the delayed flights that no pause covers any more. */
void pauses_review(struct leader *ld);

/* Call it before proposing the flight's verdict. Returns true if a pause delays it until pauses_review(). */
bool pauses_delay(struct leader *ld, struct flight *f);
/* Removes the flight from those that a pause delays. Call it before freeing the flight. */
void pauses_forget(struct leader *ld, struct flight *f);

#endif
