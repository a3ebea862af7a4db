/* runner: runs the transaction's operations, with a time limit, signals, and progress. */
#ifndef ASSENT_TXADMIN_EXEC_RUNNER_H
#define ASSENT_TXADMIN_EXEC_RUNNER_H

#include "coordinator/txadmin/exec/plan.h"
#include "libtx/txn/core/txn.h"

/* Takes the end of statement `i`, and its rows. See txn.take_result. */
typedef enum txn_sequel runner_follow_cb(void *arg, size_t i, bool has_failed);

struct runner {
    struct exec_plan *plan;   /* its resources get their failures */
    runner_follow_cb *follow; /* NULL outside of runner_exec_series() */
    void *follow_arg;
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
int runner_begin(struct runner *r, struct exec_plan *p, tx_client *client, unsigned timeout_ms,
                 struct tx_error *e);
/* TX_EROLLBACK: a signal has arrived, or the time is over. */
int runner_check(const struct runner *r, struct tx_error *e);
/* Runs the statements in parallel. The errors are those of txn_exec_all() and runner_check(). */
int runner_exec(struct runner *r, const struct txn_typed_statement *statements, size_t n, struct tx_error *e);
/* Like runner_exec(), but `follow` can go on in one resource while the others are busy. It sets
 * txn.sends_batches for each next statement. */
int runner_exec_series(struct runner *r, const struct txn_typed_statement *statements, size_t n,
                       runner_follow_cb *follow, void *arg, struct tx_error *e);
/* Returns the result of txn_commit() or txn_rollback(). No signal stops it. */
int runner_end(struct runner *r, bool commits, struct tx_error *e);
/* Call this before printing anything. */
void runner_erase_progress(struct runner *r);
void runner_release(struct runner *r);

#endif
