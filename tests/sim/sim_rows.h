/*
 * sim_rows: the row locks of the simulated servers. A lock is exclusive and has a queue. Its holder keeps it
 * through PREPARE and crashes, until it commits or rolls back.
 */
#ifndef ASSENT_SIM_ROWS_H
#define ASSENT_SIM_ROWS_H

#include <cjson/cJSON.h>

#include "tests/sim/sim_server.h"

/* A branch's lock on a row, or its place in the row's queue. */
struct row_claim {
    struct work_item *work;
    uint64_t row;
    uint64_t statement;             /* the server's number for the statement that asked for the lock */
    struct server_request *waiting; /* that statement; NULL once the lock is granted */
    struct row_claim *next;
};

/* Returns the claims of all servers, the oldest first. */
const struct row_claim *rows_claims(void);
/* Returns the claim that holds the row of `c`, which may be `c` itself. */
const struct row_claim *rows_holder(const struct row_claim *c);
/* Locks the statement's row, if it has one. Returns false if it must wait; server_resume() follows later. */
bool rows_lock(struct server_request *r);
bool rows_is_waiting(const struct work_item *w);
/* Releases the lock of a transaction that has ended, or ends its wait. */
void rows_release(const struct work_item *w);
/* Cancels the statement that waits in the session of `w`, whichever transaction that session runs by now. */
void rows_cancel(const struct work_item *w);
/* Cancels the statement with this number, if it still waits in this session. It must belong to `victim`. */
void rows_cancel_statement(unsigned server, uint64_t pid, uint64_t statement, const struct txid *victim);
/* Adds the server's waits to an answer of rm_waits_new(). */
void rows_report(unsigned server, cJSON *answer);

#endif
