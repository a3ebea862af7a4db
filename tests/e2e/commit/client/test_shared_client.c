/* test_shared_client: hundreds of threads share one client, and run statements through agents with few
 * connections. Most threads must wait, without blocking those that hold a connection. Another test opens
 * clients up to the coordinator's limit. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "libtx/shared/util/err.h"
#include "tests/lib/kits/banks_kit.h"

#define LARGE_ROW "16000000"

enum {
    THREADS = 500,
    CONNECTIONS = 6, /* size of each agent's pool */
    HOLDERS = 4,     /* connections of the pool that are available for statements */
    STATEMENTS = 50,
    READERS = 4,
    CLIENTS = 600,
    FILES = 16384,
    QUEUE_MS = 300000, /* the last thread waits for all others, also under the sanitizers on a busy machine */
};

struct teller {
    tx_client *client;
    int number;
    pthread_t thread;
    int rc;
    struct tx_error error; /* checked later, because only the main thread may assert */
};

static int begun; /* atomic */

static int write_receipt(txn *t, const char *resource, int number, struct tx_error *e)
{
    char sql[64];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%d')", number);
    return txn_exec(t, resource, sql, 0, NULL, NULL, e);
}

static void *run_teller(void *arg)
{
    struct teller *w = arg;
    txn *t;

    w->rc = txn_begin(w->client, &t, &w->error);
    if (w->rc != TX_OK)
        return NULL;
    __atomic_add_fetch(&begun, 1, __ATOMIC_RELAXED);
    w->rc = write_receipt(t, "bank_a", w->number, &w->error);
    if (w->rc == TX_OK)
        w->rc = write_receipt(t, "bank_b", w->number, &w->error);
    if (w->rc == TX_OK)
        w->rc = txn_commit(t, TXN_COMPLETED, &w->error);
    txn_free(t);
    return NULL;
}

static bool all_have_begun(void *arg)
{
    (void)arg;
    return __atomic_load_n(&begun, __ATOMIC_RELAXED) == THREADS;
}

static int try_open_client(tx_client **out, struct tx_error *e)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .transaction_timeout_ms = QUEUE_MS};

    return tx_client_open(out, &options, e);
}

static tx_client *open_client(void)
{
    struct tx_error e;
    tx_client *client;

    if (try_open_client(&client, &e) != TX_OK)
        fail_msg("tx_client_open: %s", e.msg);
    return client;
}

static void expect(int rc, const struct tx_error *e)
{
    if (rc != TX_OK)
        fail_msg("%s: %s", tx_strerror(rc), e->msg);
}

FIXTURE(open_group)
{
    const struct rlimit files = {FILES, FILES};
    char connections[32];
    const char *const agent[] = {connections, NULL};
    const struct kit_options options = {.coordinator_flags = WORLD_ARGS("--max_sessions=600"),
                                        .agent_flags = agent};

    snprintf(connections, sizeof connections, "--connections=%d", CONNECTIONS);
    (void)setrlimit(RLIMIT_NOFILE, &files);
    kit_open(&kit, "shared", &options);
}

SUITE(.open = open_group, .set_up = set_up_banks);

/* The holders occupy all connections that bank_a's agent has for statements, while the other threads queue. */
TEST(test_those_who_hold_connections_go_on)
{
    static struct teller tellers[THREADS];
    tx_client *client = open_client();
    txn *holders[HOLDERS];
    struct tx_error e = {0, ""};

    for (int i = 0; i < HOLDERS; i++) {
        holders[i] = kit_begin(client);
        expect(write_receipt(holders[i], "bank_a", THREADS + i, &e), &e);
    }
    for (int i = 0; i < THREADS; i++) {
        tellers[i] = (struct teller){.client = client, .number = i};
        assert_int_equal(pthread_create(&tellers[i].thread, NULL, run_teller, &tellers[i]), 0);
    }
    assert_true(world_wait(KIT_SETTLE_MS, all_have_begun, NULL));
    /* Take turns, so that no holder is idle for its whole timeout on a slow machine. */
    for (int n = 0; n < HOLDERS * STATEMENTS; n++)
        expect(txn_exec(holders[n % HOLDERS], "bank_a", "SELECT 1", 0, NULL, NULL, &e), &e);
    for (int i = 0; i < HOLDERS; i++) {
        if (i % 2 == 0) {
            expect(write_receipt(holders[i], "bank_b", THREADS + i, &e), &e);
            expect(txn_commit(holders[i], TXN_COMPLETED, &e), &e);
        } else {
            expect(txn_rollback(holders[i], &e), &e);
        }
        txn_free(holders[i]);
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(tellers[i].thread, NULL);
        expect(tellers[i].rc, &tellers[i].error);
    }
    tx_client_close(client);
    kit_assert_sound(&kit);
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), THREADS + HOLDERS / 2);
}

static void *read_large_row(void *arg)
{
    struct teller *w = arg;
    txn_rows *rows = NULL;
    txn *t;

    w->rc = txn_begin(w->client, &t, &w->error);
    if (w->rc != TX_OK)
        return NULL;
    w->rc = txn_exec(t, "bank_a", "SELECT repeat('x', " LARGE_ROW ")", 0, NULL, &rows, &w->error);
    if (w->rc == TX_OK && txn_rows_length(rows, 0, 0) != strtoul(LARGE_ROW, NULL, 10))
        w->rc = err_set(&w->error, TX_EPROTO, "%zu bytes", txn_rows_length(rows, 0, 0));
    txn_rows_free(rows);
    (void)txn_rollback(t, NULL);
    txn_free(t);
    return NULL;
}

/* The readers' answers share one connection, which sends one message at a time. */
TEST(test_large_rows_at_the_same_time)
{
    struct teller readers[READERS];
    tx_client *client = open_client();

    for (int i = 0; i < READERS; i++) {
        readers[i] = (struct teller){.client = client, .number = i};
        assert_int_equal(pthread_create(&readers[i].thread, NULL, read_large_row, &readers[i]), 0);
    }
    for (int i = 0; i < READERS; i++)
        pthread_join(readers[i].thread, NULL);
    for (int i = 0; i < READERS; i++)
        expect(readers[i].rc, &readers[i].error);
    tx_client_close(client);
}

/* A client beyond the limit is refused at once with the reason, which `txadmin doctor` also reports. */
TEST(test_as_many_clients_as_may_be)
{
    static tx_client *clients[CLIENTS], *more;
    struct tx_error e;

    for (int i = 0; i < CLIENTS; i++)
        clients[i] = open_client();
    assert_int_equal(try_open_client(&more, &e), TX_EBUSY);
    assert_non_null(strstr(e.msg, "600 sessions are open, and that is the limit (max_sessions)"));
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, e.msg + strlen("open a session: "));
    for (int i = 0; i < CLIENTS; i++)
        tx_client_close(clients[i]);
}
