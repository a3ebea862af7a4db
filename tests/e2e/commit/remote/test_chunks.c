/* test_chunks: a real agent takes large statements and returns large rows in chunks, with encryption. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/client.h"
#include "tests/lib/kits/banks_kit.h"

enum { LARGE = 8 * CHUNK_BYTES, THREADS = 4 };

static tx_client *client;
static char text[LARGE + 1];

/* Returns whether a value of this size comes back unchanged. */
static bool echoes(txn *t, size_t size)
{
    const char *const values[] = {text + LARGE - size};
    struct tx_error e;
    txn_rows *rows;
    bool same;

    if (txn_exec(t, "bank_a", "SELECT $1::text", 1, values, &rows, &e) != TX_OK) {
        print_error("%zu bytes: %s\n", size, e.msg);
        return false;
    }
    same = strcmp(txn_rows_value(rows, 0, 0), values[0]) == 0;
    txn_rows_free(rows);
    return same;
}

FIXTURE(open_group)
{
    for (size_t i = 0; i < LARGE; i++)
        text[i] = (char)('a' + i % 23);
    client = kit_default_client(&kit);
}

FIXTURE(close_group)
{
    tx_client_close(client);
}

KIT(.no_reset = true);
SUITE(.open = open_group, .close = close_group);

/* Both the statement and the reply cross the size of one part. */
TEST(test_sizes_around_one_part)
{
    txn *t = kit_begin(client);

    for (size_t size = CHUNK_BYTES - 110; size < CHUNK_BYTES - 40; size++)
        assert_true(echoes(t, size));
    kit_commit(t, TXN_COMPLETED);
}

static void *echo_some(void *t)
{
    return echoes(t, LARGE) && echoes(t, 1) && echoes(t, LARGE / 3) ? t : NULL;
}

TEST(test_threads_share_a_client)
{
    pthread_t threads[THREADS];
    void *t[THREADS];

    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, echo_some, kit_begin(client)), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], &t[i]);
    for (int i = 0; i < THREADS; i++) {
        assert_non_null(t[i]);
        kit_commit(t[i], TXN_COMPLETED);
    }
}

/* The client asks again while the statement sleeps. */
TEST(test_a_slow_statement_is_executed_once)
{
    const char *const values[] = {text};
    txn *t = kit_begin(client);
    txn_rows *rows;

    assert_int_equal(txn_exec(t, "bank_a",
                              "SELECT set_config('test.runs', concat(current_setting('test.runs', true), 'x'), "
                              "true), $1::text, pg_sleep(0.6)",
                              1, values, NULL, NULL),
                     TX_OK);
    assert_int_equal(txn_exec(t, "bank_a", "SELECT current_setting('test.runs')", 0, NULL, &rows, NULL), TX_OK);
    assert_string_equal(txn_rows_value(rows, 0, 0), "x");
    txn_rows_free(rows);
    kit_commit(t, TXN_COMPLETED);
}

/* A branch that only read ends with its last statement, before its rows are fetched. */
TEST(test_rows_of_last_statements)
{
    const char *const values[] = {text};
    txn_rows *rows[2];
    const struct txn_statement both[] = {{"bank_a", "SELECT $1::text", 1, values, &rows[0]},
                                         {"bank_b", "SELECT $1::text", 1, values, &rows[1]}};
    txn *t = kit_begin(client);

    assert_true(echoes(t, 1));
    assert_int_equal(txn_exec_all(t, both, 2, 1, NULL), TX_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(strcmp(txn_rows_value(rows[i], 0, 0), text), 0);
        txn_rows_free(rows[i]);
    }
    kit_commit(t, TXN_COMPLETED);
}

/* A fetch has its own connection, which no other thread polls, so a test can pause between two chunks. */
struct fetch {
    struct rpcs *calls;
    struct rpc_server *agent;
    struct waiter *waiter;
    struct wire_message request;
    struct rpc call;
    txn *t;
};

static void fetch_connect(struct fetch *f, uint64_t deadline_ms)
{
    const struct wire_message locate = {.type = WIRE_LOCATE, .locate = {.resource = "bank_a"}};
    const struct wire_message *m;

    assert_int_equal(rpcs_new(&f->calls, world_coordinators(kit.world), &client->security, NULL), TX_OK);
    assert_int_equal(rpc_sync(&f->call, f->calls, &locate, NULL, deadline_ms, &m, NULL), TX_OK);
    assert_int_equal(rpcs_agent(f->calls, m->located.agents->address, m->located.agents->key, &f->agent, NULL),
                     TX_OK);
    rpc_end(&f->call);
    f->waiter = rpcs_waiter_take(f->calls);
}

/* Returns when the first part of 16 MB has arrived. */
static void fetch_begin(struct fetch *f)
{
    uint64_t deadline_ms = clock_now_ms() + KIT_SETTLE_MS;

    fetch_connect(f, deadline_ms);
    f->t = kit_begin(client);
    f->request = (struct wire_message){.type = WIRE_EXEC,
                                       .exec = {.branch = 1,
                                                .number = 1,
                                                .timeout_ms = KIT_SETTLE_MS,
                                                .resource = "bank_a",
                                                .statement = "SELECT repeat('x', 16000000)"}};
    assert_true(txid_parse(txn_id(f->t), &f->request.exec.id));
    assert_int_equal(rpc_start(&f->call, f->calls, f->waiter, &f->request, f->agent, deadline_ms, NULL), TX_OK);
    while (f->call.chunk.offset == 0) {
        assert_false(rpc_step(&f->call));
        rpcs_wait(f->calls, f->waiter, NULL, 0, rpc_due_ms(&f->call));
    }
}

static void fetch_end(struct fetch *f, int code)
{
    const struct wire_message *m;

    while (!rpc_step(&f->call))
        rpcs_wait(f->calls, f->waiter, NULL, 0, rpc_due_ms(&f->call));
    assert_int_equal(rpc_result(&f->call, &m, NULL), TX_OK);
    assert_int_equal(m->rows.code, code);
    assert_int_equal(m->rows.n_rows, code == TX_OK);
    rpc_end(&f->call);
    rpcs_waiter_give(f->calls, f->waiter);
    rpcs_free(f->calls);
    txn_free(f->t);
}

/* The agent answers the small request without a database, so nothing else decides the order. */
TEST(test_a_small_request_waits_for_one_part)
{
    const struct wire_message *m;
    struct rpc small;
    struct fetch f;

    fetch_begin(&f);
    f.request.exec.branch = 2;
    f.request.exec.resource = "nowhere";
    assert_int_equal(rpc_sync(&small, f.calls, &f.request, f.agent, f.call.deadline_ms, &m, NULL), TX_OK);
    assert_int_equal(m->rows.code, TX_ENOTFOUND);
    rpc_end(&small);
    /* The second part was already requested. The third may be read together with the answer. */
    assert_in_range(f.call.chunk.offset / CHUNK_BYTES, 1, 3);
    fetch_end(&f, TX_OK);
}

TEST(test_the_agent_restarts_between_chunks)
{
    struct fetch f;

    fetch_begin(&f);
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(kit.agent[0], NULL);
    fetch_end(&f, TX_EREFUSED);
    kit_assert_sound(&kit);
}
