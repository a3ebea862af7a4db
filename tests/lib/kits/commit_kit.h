/* commit_kit: runs a commit in a second thread, so that the test can kill and start processes meanwhile. Only
 * the first thread may start processes. */
#ifndef ASSENT_TESTS_COMMIT_KIT_H
#define ASSENT_TESTS_COMMIT_KIT_H

#include <pthread.h>

#include "tests/lib/kits/kit.h"

struct commit_fsm {
    pthread_t thread;
    txn *t;
    int rc;
    struct tx_error e;
    uint64_t took_ms;
};

static inline void *run_commit(void *arg)
{
    struct commit_fsm *c = arg;
    uint64_t start = world_now_ms();

    c->rc = txn_commit(c->t, TXN_COMPLETED, &c->e);
    c->took_ms = world_now_ms() - start;
    return NULL;
}

static inline void start_commit(struct commit_fsm *c, txn *t)
{
    c->t = t;
    assert_int_equal(pthread_create(&c->thread, NULL, run_commit, c), 0);
}

static inline int end_commit(struct commit_fsm *c)
{
    pthread_join(c->thread, NULL);
    txn_free(c->t);
    return c->rc;
}

#endif
