/* runner: runs the transaction's operations, with a time limit, signals, and progress. */
#ifndef ASSENT_TXADMIN_EXEC_RUNNER_H
#define ASSENT_TXADMIN_EXEC_RUNNER_H

#include "coordinator/txadmin/exec/plan.h"

struct runner {
    txn *txn;
    uint64_t began_ms;
    unsigned timeout_ms;
    char activity[64];          /* for the line of progress */
    char busy[NAME_LIMIT + 32]; /* the resources that the operation has last waited for, or "" */
    uint64_t shown_ms;          /* the age at the last line of progress */
    bool has_progress_line;
    const struct txn_typed_statement *statements; /* those of the running runner_exec() */
    /* For each statement of the last runner_exec(), also after an error; see transcript.h. NULL: the agent has
     * sent none. */
    cJSON *transcripts[BRANCH_LIMIT];
};

/* Begins the transaction, which runner_release() frees. From now on, SIGINT, SIGTERM and SIGHUP only stop the
 * work.
 */
int runner_begin(struct runner *r, tx_client *client, unsigned timeout_ms, struct tx_error *e);
/* TX_EROLLBACK: a signal has arrived, or the time is over. */
int runner_check(const struct runner *r, struct tx_error *e);
/* Runs the statements in parallel. The errors are those of txn_exec_all() and runner_check(). */
int runner_exec(struct runner *r, const struct txn_typed_statement *statements, size_t n, struct tx_error *e);
/* Like runner_exec(), but each statement's values are further statements; see wire_exec.is_batch. */
int runner_exec_batches(struct runner *r, const struct txn_typed_statement *statements, size_t n,
                        struct tx_error *e);
/* Returns the result of txn_commit() or txn_rollback(). No signal stops it. */
int runner_end(struct runner *r, bool commits, struct tx_error *e);
/* Call this before printing anything. */
void runner_erase_progress(struct runner *r);
void runner_release(struct runner *r);

#endif
