/* bench_large: the thread that reads large rows during a run. */
#include "libtx/txbench/bench_large.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

static struct {
    const char *resource;
    tx_client *client;
    pthread_t thread;
    atomic_bool over;
    unsigned rows;
    struct tx_error error;
} reader;

static int read_row(txn *t)
{
    char bytes[16];
    txn_rows *rows;
    int rc;

    snprintf(bytes, sizeof bytes, "%d", BENCH_LARGE_BYTES);
    rc = txn_exec(t, reader.resource, "SELECT repeat('x', $1::int)", 1, (const char *const[]){bytes}, &rows,
                  &reader.error);
    if (rc == TX_OK)
        txn_rows_free(rows);
    return rc;
}

static void *read_rows(void *arg)
{
    int rc = TX_OK;
    txn *t;

    (void)arg;
    for (; rc == TX_OK && !reader.over; reader.rows++) {
        rc = txn_begin(reader.client, &t, &reader.error);
        if (rc != TX_OK)
            break;
        rc = read_row(t);
        if (rc == TX_OK)
            rc = txn_rollback(t, &reader.error);
        txn_free(t);
    }
    return NULL;
}

bool bench_large_begin(const struct bench_setup *setup, const struct tx_client_options *options)
{
    reader.resource = setup->resource[0];
    reader.over = false;
    reader.rows = 0;
    reader.error.code = TX_OK;
    if (tx_client_open(&reader.client, options, &reader.error) != TX_OK) {
        fprintf(stderr, "txbench: %s\n", reader.error.msg);
        return false;
    }
    if (pthread_create(&reader.thread, NULL, read_rows, NULL) == 0)
        return true;
    tx_client_close(reader.client);
    return false;
}

bool bench_large_end(void)
{
    reader.over = true;
    pthread_join(reader.thread, NULL);
    tx_client_close(reader.client);
    if (reader.error.code == TX_OK && reader.rows > 0)
        return true;
    fprintf(stderr, "txbench: large: %s\n", reader.error.msg);
    return false;
}
