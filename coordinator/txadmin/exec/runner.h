/* runner: runs the transaction's operations, with a time limit, signals, and progress on a terminal. */
#ifndef ASSENT_TXADMIN_EXEC_RUNNER_H
#define ASSENT_TXADMIN_EXEC_RUNNER_H

#include "coordinator/txadmin/exec/plan.h"

struct runner {
    txn *txn;
    uint64_t began_ms;
    unsigned timeout_ms;
    char activity[64];          /* for the line of progress */
    char busy[NAME_LIMIT + 32]; /* the resources that the operation has last waited for, or "" */
};

/* Begins the transaction, which the caller frees. From now on, SIGINT, SIGTERM and SIGHUP only stop the work.
 */
int runner_begin(struct runner *r, tx_client *client, unsigned timeout_ms, struct tx_error *e);
/* TX_EROLLBACK: a signal has arrived, or the time is over. */
int runner_check(const struct runner *r, struct tx_error *e);
/* Runs the statements in parallel. The errors are those of txn_exec_all() and runner_check(). */
int runner_exec(struct runner *r, const struct txn_typed_statement *statements, size_t n, struct tx_error *e);
/* Runs one statement on all targets, and drops its rows. `value` is its only parameter, or NULL. */
int runner_exec_on(struct runner *r, const struct plan_targets *on, const char *text, const char *value,
                   struct tx_error *e);
/* Returns the result of txn_commit() or txn_rollback(). No signal stops it. */
int runner_end(struct runner *r, bool commits, struct tx_error *e);

#endif
