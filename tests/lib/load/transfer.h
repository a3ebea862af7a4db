/* transfer: the transaction of the demonstration and the benchmarks. It runs some SQL in each of the first
 * databases of a deployment (deployment.h), and commits. */
#ifndef ASSENT_TESTS_TRANSFER_H
#define ASSENT_TESTS_TRANSFER_H

#include "tests/lib/world/deployment.h"

enum { TRANSFER_SQL_SIZE = 256, TRANSFER_ID_SIZE = 128 };

struct transfer {
    unsigned n_branches;
    struct transfer_branch {
        bool is_remote;
        PGconn *conn; /* of a direct branch */
        char sql[TRANSFER_SQL_SIZE];
    } branch[DEPLOYMENT_DATABASES];
    enum txn_return when;
    /* Receives the transaction's id, in TRANSFER_ID_SIZE bytes. NULL avoids txn_id(), which can cost a log
     * entry. */
    char *id;

    uint64_t commit_us,
        end_us; /* results: the time before and after txn_commit(), or that of an earlier failure */
};

/* Runs only the SQL, in a transaction of the caller. */
int transfer_run_branches(txn *t, const struct transfer *transfer, struct tx_error *e);
/* Returns the result of txn_commit(), or of the first step that failed. */
int transfer_run(tx_client *client, struct transfer *transfer, struct tx_error *e);
uint64_t transfer_now_us(void); /* monotonic */

#endif
