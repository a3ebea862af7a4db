/* xa_mock: a scripted broker in the test's memory, for answers that real ones rarely give. The Java tests have
 * real brokers. All functions are thread-safe. */
#ifndef ASSENT_TESTS_XA_MOCK_H
#define ASSENT_TESTS_XA_MOCK_H

#include <pthread.h>
#include <stdatomic.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/xa/xa.h"

enum { XA_MOCK_BRANCHES = 1024 };

/* It starts zeroed, apart from the identity. */
struct xa_mock {
    const char *identity;
    atomic_bool is_down;      /* every call returns XAER_RMFAIL */
    atomic_int finish_code;   /* if not XA_OK, a commit or rollback returns it, and the branch stays */
    char stuck_gid[GID_SIZE]; /* a commit or rollback of this branch returns XAER_RMFAIL */
    atomic_uint delay_ms;     /* the broker acts at once, but an instance gets each answer this much later */
    atomic_uint n_prepared, n_commits, n_rollbacks, n_forgets, n_scans;
    char gids[XA_MOCK_BRANCHES][GID_SIZE];
};

/* Executes a request of xa_conn_new()'s connection, "VERB GID", and returns XA's code. */
int xa_mock_execute(struct xa_mock *m, const char *request);
/* Replies to such a request with this code. */
void xa_mock_reply(const struct xa_mock *m, txn *t, const struct tx_request *r, int code);

/* An answer on its way to an instance. */
struct xa_mock_answer {
    uint64_t due_ms;
    int code;
    char text[XA_TEXT_SIZE];
    unsigned n_gids;
    char gids[XA_MOCK_BRANCHES][GID_SIZE];
};

/* A thread that recovers a broker. */
struct xa_instance {
    struct xa_mock *mock; /* NULL: it does not run */
    struct xa_recovery *recovery;
    struct xa_mock_answer answer;
    pthread_t thread;
    atomic_bool is_stopping;
};

/* Returns the connection to `i->mock`. */
struct xa_server xa_instance_server(struct xa_instance *i);
/* Returns the leader's first verdict. After TX_OK, the thread runs until xa_instance_stop(). */
int xa_instance_start(struct xa_instance *i, tx_client *client, const char *resource, struct xa_mock *m,
                      struct tx_error *e);
/* Does nothing unless it runs. */
void xa_instance_stop(struct xa_instance *i);

#endif
