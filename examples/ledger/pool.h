/* pool: the connections to one shard, which threads share. */
#ifndef LEDGER_POOL_H
#define LEDGER_POOL_H

#include <pthread.h>
#include <stdbool.h>

#include <libtx_pg.h>

enum { POOL_SIZE = 4 };

struct pool_slot {
    struct pool *pool;
    PGconn *conn; /* NULL until the slot is used, and after its connection was lost */
    bool is_taken;
};

struct pool {
    const char *resource, *conninfo;
    pthread_mutex_t mutex;
    pthread_cond_t has_free_slot;
    struct pool_slot slots[POOL_SIZE];
};

/* The pool borrows both texts. It connects only when it is used. */
void pool_init(struct pool *pool, const char *resource, const char *conninfo);
void pool_release(struct pool *pool);

/* Takes a connection and enlists it. The connection returns to the pool after the transaction's end. Waits no
 * longer than the transaction has time. Returns 0, or an error for txn_run_within(). */
int pool_enlist(struct pool *pool, txn *t, PGconn **conn, struct tx_error *e);

#endif
