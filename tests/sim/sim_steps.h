/*
 * sim_steps: what an asynchronous binding does with libtx_step.h. Each function starts an operation and serves
 * its requests until TX_DONE, like a coroutine that awaits it. The seed fails if a step blocks.
 */
#ifndef ASSENT_SIM_STEPS_H
#define ASSENT_SIM_STEPS_H

#include "libtx/libtx_step.h"
#include "tests/sim/sim_server.h"

/* The application has stopped waiting for the result, and must free the transaction. */
enum { SIM_STEPS_GIVEN_UP = 1 };

/* A connection that is opened on demand. Zero it first. */
struct steps_connection {
    tx_conn *conn; /* NULL: not connected */
    struct backend *backend;
    unsigned server;
    struct fiber *user;
    struct work_item *work;         /* the branch in the present transaction, or NULL */
    struct server_request *request; /* the one under way, or NULL */
    bool is_answered;
    uint64_t id; /* the request's id, for txn_reply() */
};

/* Returns whether this process uses the step-wise interface. */
bool sim_steps_are_used(void);

/* These have the results of their blocking forms. If sim_steps_begin() fails, there is no transaction. */
int sim_steps_begin(tx_client *client, txn **out, struct tx_error *e);
int sim_steps_exec(txn *t, const char *resource, const char *sql, bool is_last);
int sim_steps_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms);
/* Commits or rolls back. May also return SIM_STEPS_GIVEN_UP. */
int sim_steps_end(txn *t, bool commits, enum txn_return when, struct tx_error *e);

/* These may return SIM_STEPS_GIVEN_UP too. After sim_steps_join() there is no transaction then. */
int sim_steps_join(tx_client *client, const char *context, txn **out, struct tx_error *e);
/* Votes or rolls back. */
int sim_steps_end_joined(txn *t, bool votes, struct tx_error *e);
/* Follows the response. Runs the operation of tx_conn_keep(), if the vote has started it. */
void sim_steps_finish_kept(txn *t);

/* Adds a branch and runs a statement in it. Returns false if either failed. */
bool sim_steps_enlist(txn *t, struct steps_connection *c, unsigned server, bool writes);
/* Frees the transaction, and closes the connections that it has left unusable. */
void sim_steps_free(txn *t, struct steps_connection connections[SIM_SERVERS]);

#endif
