/* test_large: statements and rows near the message size limit arrive over a slow connection, and the agent
 * releases their memory afterwards. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "participant/postgresql/input.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

#ifdef __SANITIZE_ADDRESS__ /* AddressSanitizer holds on to 256 MiB of freed memory */
enum { PEAK_MIB = 512, RESTING_MIB = 512 };
#else
enum { PEAK_MIB = 100, RESTING_MIB = 40 };
#endif

enum {
    READERS = 3,
    LARGE = 3 << 20,
    BYTES_PER_SECOND = 400000, /* a message then takes longer than an agent may stay silent */
};

static struct tcp_proxy *proxies[2]; /* a throttled connection to each agent */

FIXTURE(close_group)
{
    for (int i = 0; i < 2; i++)
        tcp_proxy_free(proxies[i]);
}

TEST(test_large_messages_take_their_time)
{
    char *text = malloc(LARGE + 1), size[16];
    const char *const values[] = {text};
    tx_client *client = kit_default_client(&kit);
    struct tx_error e = {0, ""};
    txn_rows *rows;
    txn *t;

    memset(text, 'x', LARGE);
    text[LARGE] = '\0';
    snprintf(size, sizeof size, "%d", LARGE);
    t = kit_begin(client);
    if (txn_exec(t, "bank_a", "SELECT length($1)", 1, values, &rows, &e) != TX_OK)
        fail_msg("a large value: %s", e.msg);
    assert_string_equal(txn_rows_value(rows, 0, 0), size);
    txn_rows_free(rows);
    if (txn_exec(t, "bank_a", "SELECT repeat('x', $1::int)", 1, (const char *const[]){size}, &rows, &e) !=
        TX_OK)
        fail_msg("a large row: %s", e.msg);
    assert_string_equal(txn_rows_value(rows, 0, 0), text);
    txn_rows_free(rows);
    kit_commit(t, TXN_COMPLETED);
    assert_int_equal(tcp_proxy_connections(proxies[0]), 1);
    tx_client_close(client);
    free(text);
}

static long resident_mib(struct world_process *agent)
{
    char path[64], text[4096] = "";
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/status", world_process_pid(agent));
    f = fopen(path, "r");
    assert_non_null(f);
    (void)!fread(text, 1, sizeof text - 1, f);
    fclose(f);
    assert_non_null(strstr(text, "VmRSS:"));
    return strtol(strstr(text, "VmRSS:") + 6, NULL, 10) >> 10;
}

static bool has_given_memory_back(void *arg)
{
    return resident_mib(arg) < RESTING_MIB;
}

static void assert_memory_comes_back(struct world_process *agent)
{
    if (!world_wait(KIT_SETTLE_MS, has_given_memory_back, agent))
        fail_msg("%s keeps %ld MiB", world_process_name(agent), resident_mib(agent));
}

struct reader {
    tx_client *client;
    pthread_t thread;
    int rc;
    struct tx_error error; /* saved, because only the main thread may assert */
};

static void *read_row(void *arg)
{
    struct reader *r = arg;
    txn_rows *rows;
    txn *t;

    r->rc = txn_begin(r->client, &t, &r->error);
    if (r->rc != TX_OK)
        return NULL;
    r->rc = txn_exec(t, "bank_b", "SELECT repeat('x', 15000000)", 0, NULL, &rows, &r->error);
    if (r->rc == TX_OK)
        txn_rows_free(rows);
    (void)txn_rollback(t, NULL);
    txn_free(t);
    return NULL;
}

/* Expects the agent to refuse an oversized row within its memory limit. `n` is the number of parameters of
 * `sql`. */
static void refuse_row(int bank, const char *sql, int n)
{
    const char *const values[] = {"300000000"};
    tx_client *client = kit_default_client(&kit);
    struct tx_error e = {0, ""};
    txn *t = kit_begin(client);

    if (txn_exec(t, bank == 0 ? "bank_a" : "bank_b", sql, n, values, NULL, &e) != TX_ETOOBIG)
        fail_msg("not refused for its size: %s: %s", tx_strerror(e.code), e.msg);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    txn_free(t);
    assert_in_range(world_process_peak_kib(kit.agent[bank]) >> 10, 1, PEAK_MIB);
    assert_memory_comes_back(kit.agent[bank]);
    tx_client_close(client);
}

TEST(test_a_row_that_is_too_large)
{
    refuse_row(0, "SELECT repeat('x', 300000000)", 0);
    /* The small row hides that libpq has allocated room for the next one. */
    refuse_row(0, "SELECT repeat('x', n) FROM unnest(ARRAY[1, 300000000]) AS n", 0);
    refuse_row(1, "SELECT repeat('x', 300000000)", 0);
    refuse_row(1, "SELECT repeat('x', ?)", 1);
    kit_assert_sound(&kit);
}

/* The pauses let the server fill the socket. The total shows that no read of libpq escapes the limit. */
TEST(test_libpq_reads_a_row_in_portions)
{
    PGconn *conn = kit_connect(&kit, 0);
    uint64_t total = 0;

    assert_true(PQsendQuery(conn, "SELECT repeat('x', 20000000)"));
    while (PQisBusy(conn)) {
        uint64_t before = total;

        world_sleep_ms(2);
        assert_true(pg_input_consume(conn, &total));
        assert_true(total - before <= PG_INPUT_MAX_BYTES);
    }
    assert_true(total > 20000000);
    PQfinish(conn);
}

/* The second answer is ready while the agent still sends the first on the same connection. */
TEST(test_answers_meet)
{
    struct reader readers[READERS];
    tx_client *client = kit_default_client(&kit);

    for (int i = 0; i < READERS; i++) {
        readers[i] = (struct reader){.client = client};
        assert_int_equal(pthread_create(&readers[i].thread, NULL, read_row, &readers[i]), 0);
    }
    for (int i = 0; i < READERS; i++)
        pthread_join(readers[i].thread, NULL);
    for (int i = 0; i < READERS; i++) {
        if (readers[i].rc != TX_OK)
            fail_msg("%s: %s", tx_strerror(readers[i].rc), readers[i].error.msg);
    }
    tx_client_close(client);
    assert_memory_comes_back(kit.agent[1]);
}

static void open_agent(int i, const char *name, unsigned bytes_per_second)
{
    unsigned port = world_port(kit.world);
    char listen[64], advertise[96];

    proxies[i] =
        tcp_proxy_new(&(struct tcp_proxy_options){.target_port = port, .bytes_per_second = bytes_per_second});
    snprintf(listen, sizeof listen, "--listen=tcp://127.0.0.1:%u", port);
    snprintf(advertise, sizeof advertise, "--advertise=tcp://127.0.0.1:%u", tcp_proxy_port(proxies[i]));
    kit.agent[i] = world_agent_new(kit.world, name, &kit.bank[i], 1, WORLD_ARGS(listen, advertise));
    world_process_start_ready(kit.agent[i], NULL);
}

FIXTURE(open_group)
{
    open_agent(0, "agent_a", BYTES_PER_SECOND);
    open_agent(1, "agent_b", 16 * BYTES_PER_SECOND);
}

KIT(.no_agents = true, .mariadb = true, .settings = WORLD_ARGS("max_allowed_packet=1G"), .no_reset = true);
SUITE(.open = open_group, .close = close_group);
