/* commit_pause: the leader briefly delays COMMIT decisions and staged records, so that the caller can take
 * snapshots or make restore points of the same moment in several databases. Votes, aborts and the finishing of
 * decided branches go on. docs/internals/architecture.md explains why that is correct.
 *
 *   commit_pause_begin() ─▶ PAUSE_READY ─▶ the caller visits every database
 *     ─▶ commit_pause_release() ─▶ PAUSE_CONFIRMED
 *
 * PAUSE_FAILED can come in place of either event, or between them. The snapshots or restore points are known to
 * be consistent only after PAUSE_CONFIRMED.
 *
 * Each call of commit_pause_begin() makes an attempt. Attempts that can begin at the same time share one pause.
 * Others wait for the next. After a pause that has delayed a commit, the next one waits for at least as long as
 * that pause lasted.
 */
#ifndef ASSENT_LEADER_PAUSE_COMMIT_PAUSE_H
#define ASSENT_LEADER_PAUSE_COMMIT_PAUSE_H

#include "coordinator/leader/core/interface.h"

struct leader_txn;

enum {
    PAUSE_LIMIT = 256, /* attempts at a time, including those that wait */
    PAUSE_DEFAULT_MS = 1000,
    PAUSE_MOST_MS = 5000,
    /* How long a PAUSE_FINISHED attempt waits for transactions decided earlier to finish. Commits go on
     * meanwhile. */
    PAUSE_BACKLOG_MS = 3000,
};

/* The guarantee that lasts from PAUSE_READY until the release. */
enum commit_pause_strength {
    PAUSE_APPLIED,  /* every COMMIT is applied to this node's ledger */
    PAUSE_FINISHED, /* every COMMIT is applied and carried out, and no transaction is staged */
};

enum commit_pause_event {
    /* ◆ A backup for this moment must copy the ledger inside this callback. Later, the ledger may have dropped
     * the COMMIT of a branch that was still prepared at its database's restore point. */
    PAUSE_READY,
    PAUSE_CONFIRMED, /* no node has logged a COMMIT that the pause covers between PAUSE_READY and the release */
    /* TX_ETIMEOUT: a time limit has passed. TX_ENOTLEADER: this node has lost the lead, or cannot prove that it
     * has it. TX_EREFUSED: an operator has committed a transaction. */
    PAUSE_FAILED,
};

struct commit_pause_request {
    enum commit_pause_strength strength;
    unsigned limit_ms; /* the longest pause; 0: PAUSE_DEFAULT_MS */
    /* The pause covers transactions with a branch in one of these resources, or all transactions if the list is
     * empty. The names are copied. */
    size_t n_resources;
    const char *const *resources;
    /* Reports the attempt's progress. It is never called from inside commit_pause_begin(),
     * commit_pause_release() or commit_pause_cancel(), and may call them. After PAUSE_CONFIRMED or PAUSE_FAILED
     * the attempt is gone. `e` is NULL except for PAUSE_FAILED. leader_free() does not call it. */
    void (*on_event)(void *arg, enum commit_pause_event event, const struct tx_error *e);
    void *arg;
};

/* Requests a pause and sets *id, which is never 0. Returns TX_ENOTLEADER, TX_EBUSY if there are PAUSE_LIMIT
 * attempts already, or TX_EINVAL if limit_ms exceeds PAUSE_MOST_MS. */
int commit_pause_begin(struct leader *ld, uint64_t now, const struct commit_pause_request *request,
                       uint64_t *id, struct tx_error *e);
/* Lets commits go on at once, and begins the confirmation. Does nothing unless the attempt is ready. */
void commit_pause_release(struct leader *ld, uint64_t id);
/* Ends the attempt in any state, without a further event. Does nothing if it is gone. */
void commit_pause_cancel(struct leader *ld, uint64_t id);

extern const struct leader_part commit_pause_part;

/* Delaying transactions. A delayed transaction stays in its state, as if the log were slow. */

/* Call it before proposing the transaction's verdict. Returns true if a pause delays it. The verdict is then
 * proposed when the pause ends. */
bool commit_pause_delay(struct leader *ld, struct leader_txn *t);
/* Removes the transaction from those that a pause delays. Call it before freeing the transaction. */
void commit_pause_forget(struct leader *ld, struct leader_txn *t);
/* Returns whether clients must report finished branches at once, because a snapshot may wait for them. */
bool commit_pause_hurries(const struct leader *ld);

#endif
