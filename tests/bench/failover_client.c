/*
 * failover_client: the bystander of the failover measurement. Its threads move money continuously, and print
 * when each transfer began and ended.
 *
 * It knows nothing of failovers. After a slow commit it looks the outcome up again, and a different answer
 * counts as an error.
 */
#include <inttypes.h>
#include <libpq-fe.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/libtx_lock.h"
#include "tests/bench/failover.h"
#include "tests/lib/load/transfer.h"

enum { PAUSE_US = 2000, SLOW_US = 50000, RETRY_US = 20000 };

static volatile sig_atomic_t stopping;

struct mover {
    pthread_t thread;
    unsigned number;
    enum failover_mode mode;
    tx_client *client;
    const char *conninfo[2], *lock;
    PGconn *conn[2];
    long long key;
};

static void stop(int sig)
{
    (void)sig;
    stopping = 1;
}

static int ask_again(struct mover *m, const char *id)
{
    enum tx_outcome outcome;
    struct tx_error e;

    return tx_client_outcome(m->client, id, &outcome, &e) == TX_OK ? (int)outcome : -1;
}

static int run_transaction(const struct mover *m, const struct transfer *work, struct tx_error *e)
{
    txn *t = NULL;
    int rc = txn_begin(m->client, &t, e);

    if (rc == TX_OK)
        snprintf(work->id, TRANSFER_ID_SIZE, "%s", txn_id(t));
    if (rc == TX_OK && m->lock[0] != '\0')
        rc = txn_lock(t, m->lock, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, e);
    if (rc == TX_OK)
        rc = transfer_run_branches(t, work, e);
    rc = rc == TX_OK ? txn_commit(t, work->when, e) : TX_EROLLBACK;
    txn_free(t);
    return rc;
}

/* Each side updates the thread's own account and inserts a receipt, in one statement. Returns false after
 * printing the reason to stderr if the transfer fails. */
static bool transfer(struct mover *m)
{
    struct attempt attempt = {.thread = m->number, .key = ++m->key, .again = -1, .begin_us = transfer_now_us()};
    char id[TRANSFER_ID_SIZE] = "";
    struct transfer t = {
        .n_branches = 2, .when = m->mode == FAILOVER_LOGGED ? TXN_DECISION_LOGGED : TXN_COMPLETED, .id = id};
    struct tx_error e = {0};

    for (int i = 0; i < 2; i++) {
        if (PQstatus(m->conn[i]) != CONNECTION_OK)
            PQreset(m->conn[i]);
        t.branch[i].is_remote = m->mode == FAILOVER_REMOTE || (m->mode == FAILOVER_MIXED && i == 1);
        t.branch[i].conn = m->conn[i];
        snprintf(t.branch[i].sql, TRANSFER_SQL_SIZE,
                 "WITH money AS (UPDATE accounts SET balance = balance + (%d) WHERE id = %u) "
                 "INSERT INTO receipts VALUES (%lld)",
                 i == 0 ? -1 : 1, m->number + 1, attempt.key);
    }
    attempt.rc = run_transaction(m, &t, &e);
    attempt.end_us = transfer_now_us();
    if (id[0] != '\0' && (attempt.rc != TX_OK || attempt.end_us - attempt.begin_us > SLOW_US))
        attempt.again = ask_again(m, id);
    if (attempt.rc != TX_OK)
        fprintf(stderr, "transfer %lld: %s: %s\n", attempt.key, tx_strerror(attempt.rc), e.msg);
    world_client_report("%u %lld %d %d %" PRIu64 " %" PRIu64, attempt.thread, attempt.key, attempt.rc,
                        attempt.again, attempt.begin_us, attempt.end_us);
    return attempt.rc == TX_OK;
}

bool failover_parse(const char *line, struct attempt *out)
{
    return sscanf(line, "%u %lld %d %d %" SCNu64 " %" SCNu64, &out->thread, &out->key, &out->rc, &out->again,
                  &out->begin_us, &out->end_us) == 6 &&
           out->thread < FAILOVER_THREADS;
}

static void *mover_run(void *arg)
{
    struct mover *m = arg;

    for (int i = 0; i < 2; i++)
        m->conn[i] = PQconnectdb(m->conninfo[i]);
    while (!stopping)
        usleep(transfer(m) ? PAUSE_US : RETRY_US);
    for (int i = 0; i < 2; i++)
        PQfinish(m->conn[i]);
    return NULL;
}

int failover_main(int argc, char **argv)
{
    struct tx_client_options options = {.application_name = "failover"};
    struct mover movers[FAILOVER_THREADS];
    struct tx_error e;
    tx_client *client;

    if (argc != 6)
        return 2;
    signal(SIGTERM, stop);
    if (tx_client_open(&client, &options, &e) != TX_OK) {
        fprintf(stderr, "tx_client_open: %s\n", e.msg);
        return 1;
    }
    for (unsigned i = 0; i < FAILOVER_THREADS; i++) {
        movers[i] = (struct mover){.number = i,
                                   .mode = (enum failover_mode)atoi(argv[1]),
                                   .client = client,
                                   .conninfo = {argv[3], argv[4]},
                                   .lock = i == 0 ? argv[5] : "",
                                   .key = (atoll(argv[2]) * FAILOVER_THREADS + i) * 1000000000};
        if (pthread_create(&movers[i].thread, NULL, mover_run, &movers[i]) != 0)
            return 1;
    }
    for (unsigned i = 0; i < FAILOVER_THREADS; i++)
        pthread_join(movers[i].thread, NULL);
    tx_client_close(client);
    return 0;
}
