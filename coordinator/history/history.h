/* history: the decisions that the ledger has forgotten, for operators (docs/internals/architecture.md, "The
 * history"). No decision depends on it, and the event loop never waits for its files.
 *
 *   history.c   collects the decisions that this node applies, and runs jobs on the history's own thread
 *   copy.c      fills the gaps from other nodes
 *   search.c    finds items
 *   store.c     keeps the files within their limits
 *   format.c    encodes items and batches
 *
 * Only the event loop's thread may call these functions. */
#ifndef ASSENT_HISTORY_HISTORY_H
#define ASSENT_HISTORY_HISTORY_H

#include <uv.h>

#include "coordinator/history/store.h"
#include "coordinator/ledger/ledger.h"
#include "coordinator/raft/replog.h"

struct history;

/* Call it before the log opens, because it frees space for that. Sets *out to NULL if the limits allow no
 * history; all functions that return nothing accept NULL. Errors: TX_EBUSY, TX_EIO, TX_ENOMEM. */
int history_open(struct history **out, uv_loop_t *loop, const char *data_dir,
                 const struct history_limits *limits, struct tx_error *e);
/* Call it before the log applies an entry. Borrows the log until history_stop(). */
void history_start(struct history *h, const struct replog *replog);
/* Finishes the jobs, and calls their `done`. Call it before the log closes, because they may use that. Later
 * entries get into the history when the next start replays them. */
void history_stop(struct history *h);
/* Frees `h` in a later turn of the loop. */
void history_close(struct history *h);

/* Notes a record that the ledger has just applied. */
void history_note_record(struct history *h, const struct ledger *l, uint64_t index, const struct record *r,
                         const struct ledger_result *result);
/* Notes that the node takes a snapshot of this size. No start will replay the entries so far, so the history
 * forces its files to disk, in the background. */
void history_note_snapshot(struct history *h, size_t size_bytes);
/* Notes that a snapshot from the leader is about to replace the log. That leaves a gap. */
void history_note_install(struct history *h);

/* Work on the files. The caller embeds it, sets the callbacks, and keeps it until `done`. */
struct history_job {
    void (*run)(struct history_job *job, struct history_store *store); /* on the history's thread */
    void (*done)(struct history_job *job);                             /* on the loop */

    uint64_t log_id, applied_index;
    struct history_status status;
    struct history_job *prev, *next;
};

/* Queues the job. When it runs, the store has all entries that were applied before this call. Returns false if
 * the history is stalled or stopped. */
bool history_submit(struct history *h, struct history_job *job);
/* Returns whether a job has been waiting for seconds, as on a disk that hangs. */
bool history_is_stalled(const struct history *h);
/* Returns the status after the latest job, valid until the next turn of the loop. */
const struct history_status *history_get_status(const struct history *h);
const struct history_limits *history_get_limits(const struct history *h);
/* Returns the time of the latest record that this process has applied, or 0. */
uint64_t history_get_latest_ms(const struct history *h);

#endif
