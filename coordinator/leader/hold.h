/* hold: the leader briefly holds back COMMIT decisions and staged records, so that the caller (the holder) can
 * mark the same moment in several databases, with snapshots or restore points. Votes, aborts and the finishing
 * of decided branches go on. docs/consistency.md explains why that is correct.
 *
 *   hold_begin() ─▶ HOLD_READY ─▶ the holder marks every database ─▶ hold_release() ─▶ HOLD_CONFIRMED
 *
 * HOLD_FAILED can come in place of either event, or between them. The marks are known to be consistent only
 * after HOLD_CONFIRMED.
 *
 * Holds that can begin at the same time share one pause. Others wait for the next. After a pause that has
 * delayed a commit, the next one waits for at least as long as that pause lasted.
 */
#ifndef ASSENT_HOLD_H
#define ASSENT_HOLD_H

#include "coordinator/leader/leader.h"

enum {
    HOLD_LIMIT = 256, /* holds at a time, including those that wait */
    HOLD_DEFAULT_MS = 1000,
    HOLD_MOST_MS = 5000,
    /* How long a HOLD_FINISHED hold waits for transactions decided earlier to finish. Commits go on
     * meanwhile. */
    HOLD_BACKLOG_MS = 3000,
};

/* The guarantee that lasts from HOLD_READY until the release. */
enum hold_strength {
    HOLD_APPLIED,  /* every COMMIT is applied to this node's ledger */
    HOLD_FINISHED, /* every COMMIT is applied and carried out, and no transaction is staged */
};

enum hold_event {
    /* ◆ A backup for this moment must copy the ledger inside this callback. Later, the ledger may have dropped
     * the COMMIT of a branch that was still prepared at its database's mark. */
    HOLD_READY,
    HOLD_CONFIRMED, /* no node has logged a COMMIT that the hold covers between HOLD_READY and the release */
    /* TX_ETIMEOUT: a time limit has passed. TX_ENOTLEADER: this node has lost the lead, or cannot prove that it
     * has it. TX_EREFUSED: an operator has committed a transaction. */
    HOLD_FAILED,
};

struct hold_request {
    enum hold_strength strength;
    unsigned limit_ms; /* the longest pause; 0: HOLD_DEFAULT_MS */
    /* The hold covers transactions with a branch in one of these resources, or all transactions if the list is
     * empty. The names are copied. */
    size_t n_resources;
    const char *const *resources;
    /* Reports the hold's progress. It is never called from inside hold_begin(), hold_release() or
     * hold_cancel(), and may call them. After HOLD_CONFIRMED or HOLD_FAILED the hold is gone. `e` is NULL
     * except for HOLD_FAILED. leader_free() does not call it. */
    void (*on_event)(void *arg, enum hold_event event, const struct tx_error *e);
    void *arg;
};

/* Requests a hold and sets *id, which is never 0. Returns TX_ENOTLEADER, TX_EBUSY if there are HOLD_LIMIT holds
 * already, or TX_EINVAL if limit_ms exceeds HOLD_MOST_MS. */
int hold_begin(struct leader *ld, uint64_t now, const struct hold_request *request, uint64_t *id,
               struct tx_error *e);
/* Lets commits go on at once, and begins the confirmation. Does nothing unless the hold is ready. */
void hold_release(struct leader *ld, uint64_t id);
/* Ends the hold in any state, without a further event. Does nothing if it is gone. */
void hold_cancel(struct leader *ld, uint64_t id);

/* For leader.c */

/* Advances all holds, and calls their holders. Must run before the gathered entry is proposed. */
void holds_flush(struct leader *ld);
void holds_proposed(struct leader *ld, uint64_t ticket, bool committed);
void holds_clear(struct leader *ld, bool notify);

#endif
