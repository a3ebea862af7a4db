/* pool: hands out connections, and limits each wait by the transaction's deadline. */
#define _POSIX_C_SOURCE 200809L
#include "pool.h"

#include <poll.h>
#include <stdio.h>
#include <time.h>

void pool_init(struct pool *pool, const char *resource, const char *conninfo)
{
    pthread_condattr_t monotonic;

    *pool = (struct pool){.resource = resource, .conninfo = conninfo};
    pthread_mutex_init(&pool->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&pool->has_free_slot, &monotonic);
    pthread_condattr_destroy(&monotonic);
    for (int i = 0; i < POOL_SIZE; i++)
        pool->slots[i].pool = pool;
}

void pool_release(struct pool *pool)
{
    for (int i = 0; i < POOL_SIZE; i++)
        PQfinish(pool->slots[i].conn);
    pthread_cond_destroy(&pool->has_free_slot);
    pthread_mutex_destroy(&pool->mutex);
}

static struct timespec time_after(unsigned ms)
{
    struct timespec now;
    long long ns;

    clock_gettime(CLOCK_MONOTONIC, &now);
    ns = now.tv_nsec + ms * 1000000LL;
    return (struct timespec){.tv_sec = now.tv_sec + ns / 1000000000, .tv_nsec = ns % 1000000000};
}

static struct pool_slot *pool_find_free(struct pool *pool)
{
    for (int i = 0; i < POOL_SIZE; i++) {
        if (!pool->slots[i].is_taken)
            return &pool->slots[i];
    }
    return NULL;
}

/* Returns NULL if no slot becomes free in time. */
static struct pool_slot *pool_take(struct pool *pool, unsigned wait_ms)
{
    struct timespec until = time_after(wait_ms);
    struct pool_slot *slot;
    int timed_out = 0;

    pthread_mutex_lock(&pool->mutex);
    while ((slot = pool_find_free(pool)) == NULL && !timed_out)
        timed_out = pthread_cond_timedwait(&pool->has_free_slot, &pool->mutex, &until);
    if (slot != NULL)
        slot->is_taken = true;
    pthread_mutex_unlock(&pool->mutex);
    return slot;
}

static void pool_give(void *arg)
{
    struct pool_slot *slot = arg;

    /* Discard a connection that is lost or has not finished connecting, because it is not idle. */
    if (PQtransactionStatus(slot->conn) != PQTRANS_IDLE) {
        PQfinish(slot->conn);
        slot->conn = NULL;
    }
    pthread_mutex_lock(&slot->pool->mutex);
    slot->is_taken = false;
    pthread_cond_signal(&slot->pool->has_free_slot);
    pthread_mutex_unlock(&slot->pool->mutex);
}

/* Connects without blocking, because libtx cannot interrupt PQconnectdb() at the deadline. */
static PGconn *connect_in_time(const char *conninfo, const txn *t)
{
    PGconn *conn = PQconnectStart(conninfo);
    PostgresPollingStatusType step = PGRES_POLLING_WRITING;

    while (PQstatus(conn) != CONNECTION_OK && PQstatus(conn) != CONNECTION_BAD && txn_time_left_ms(t) > 0) {
        struct pollfd fd = {.fd = PQsocket(conn), .events = step == PGRES_POLLING_READING ? POLLIN : POLLOUT};

        if (poll(&fd, 1, (int)txn_time_left_ms(t)) > 0)
            step = PQconnectPoll(conn);
    }
    return conn;
}

int pool_enlist(struct pool *pool, txn *t, PGconn **conn, struct tx_error *e)
{
    struct pool_slot *slot = pool_take(pool, txn_time_left_ms(t));
    int rc;

    if (slot == NULL) {
        snprintf(e->msg, sizeof e->msg, "%s has no free connection", pool->resource);
        e->code = TX_EBUSY;
        return TX_EBUSY;
    }
    rc = txn_defer(t, pool_give, slot, e);
    if (rc != TX_OK)
        return rc; /* the slot is back in the pool */
    if (slot->conn == NULL)
        slot->conn = connect_in_time(pool->conninfo, t);
    *conn = slot->conn;
    /* This also reports a failure to connect, as a temporary error. */
    return txn_enlist_pg(t, pool->resource, slot->conn, e);
}
