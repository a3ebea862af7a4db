/* test_ledger_example: two instances of examples/ledger serve three shards. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/lib/kits/banks_kit.h"

enum { SHARDS = 3, INSTANCES = 2, CUSTOMERS = 9, BALANCE = 100000, PAYMENTS = 300, LINE_SIZE = 64 };

static struct world_server *shards[SHARDS];

static struct instance {
    struct world_process *process;
    char fifo[2 * WORLD_PATH_SIZE];
    FILE *requests;
    unsigned n_sent;
} instances[INSTANCES];

static void start(struct instance *in)
{
    world_process_start(in->process, NULL);
    in->requests = fopen(in->fifo, "we");
    assert_non_null(in->requests);
    setlinebuf(in->requests);
    in->n_sent = 0;
}

static void send_request(struct instance *in, const char *request)
{
    assert_true(fprintf(in->requests, "%s\n", request) > 0);
    in->n_sent++;
}

static void await_answers(const struct instance *in)
{
    UNTIL (world_process_log_lines(in->process) - world_process_count_logged(in->process, "libtx: ") >=
               in->n_sent,
           4 * KIT_SETTLE_MS)
        world_sleep_ms(5);
}

/* Returns the answer, which is valid until the next call. */
static const char *ask(struct instance *in, const char *request)
{
    static char answer[512];
    char *output;

    send_request(in, request);
    await_answers(in);
    output = world_process_output(in->process);
    *strrchr(output, '\n') = '\0';
    snprintf(answer, sizeof answer, "%s", strrchr(output, '\n') != NULL ? strrchr(output, '\n') + 1 : output);
    free(output);
    return answer;
}

static bool is_answer(const char *answer, const char *word)
{
    return strncmp(answer, word, strlen(word)) == 0;
}

/* Repeats the request as a sender would, and returns the final answer. */
static const char *insist(struct instance *in, const char *request)
{
    const char *answer;

    UNTIL (!is_answer(answer = ask(in, request), "retry") && !is_answer(answer, "unknown"), KIT_SETTLE_MS)
        world_sleep_ms(20);
    return answer;
}

#define assert_answer(answer, word, part)                             \
    do {                                                              \
        const char *got = (answer);                                   \
                                                                      \
        if (!is_answer(got, word) || strstr(got, part) == NULL)       \
            fail_msg("got \"%s\", expected %s: %s", got, word, part); \
    } while (0)

static void define_instance(struct instance *in, const char *name)
{
    char program[WORLD_PATH_SIZE], conninfo[SHARDS][WORLD_PATH_SIZE];

    snprintf(in->fifo, sizeof in->fifo, "%s/%s.fifo", world_dir(kit.world), name);
    assert_int_equal(mkfifo(in->fifo, 0600), 0);
    for (int i = 0; i < SHARDS; i++)
        world_server_conninfo(shards[i], "app", conninfo[i]);
    in->process =
        world_process_new(kit.world, name,
                          WORLD_ARGS("/bin/sh", "-c", "exec \"$@\" <\"$0\"", in->fifo,
                                     world_program(kit.world, "examples/ledger/ledger", program), "shard_0",
                                     conninfo[0], "shard_1", conninfo[1], "shard_2", conninfo[2]));
}

FIXTURE(open_shards)
{
    static const char *const names[SHARDS] = {"shard_0", "shard_1", "shard_2"};
    char path[WORLD_PATH_SIZE];
    struct world_output schema;

    kit.world = world_new(&(struct world_options){.name = "ledger_example", .fail = kit_fail});
    schema = world_run(
        kit.world, WORLD_ARGS("/bin/cat", world_program(kit.world, "../../examples/ledger/schema.sql", path)));
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", NULL);
    world_process_start_ready(kit.coordinator, NULL);
    for (int i = 0; i < SHARDS; i++) {
        PGconn *conn;

        shards[i] = world_server_new(kit.world, names[i], NULL);
        conn = world_server_connect(shards[i], "app");
        kit_exec(conn, schema.text);
        PQfinish(conn);
    }
    world_output_release(&schema);
    world_process_start_ready(world_agent_new(kit.world, "agent", shards, SHARDS, NULL), NULL);
    UNTIL (world_resources_up(kit.world, NULL) == SHARDS, KIT_SETTLE_MS)
        world_sleep_ms(50);
    define_instance(&instances[0], "first");
    define_instance(&instances[1], "second");
}

FIXTURE(set_up)
{
    char request[LINE_SIZE];

    for (int i = 0; i < SHARDS; i++)
        world_sql(shards[i], "TRUNCATE customers, payments");
    for (int i = 0; i < INSTANCES; i++)
        start(&instances[i]);
    for (int i = 0; i < CUSTOMERS; i++) {
        snprintf(request, sizeof request, "open %d %d", i, BALANCE);
        (void)insist(&instances[i % INSTANCES], request);
    }
}

FIXTURE(tear_down)
{
    for (int i = 0; i < INSTANCES; i++) {
        assert_int_equal(fclose(instances[i].requests), 0);
        assert_int_equal(world_process_wait(instances[i].process, KIT_SETTLE_MS), 0);
    }
}

SUITE(.open = open_shards, .set_up = set_up, .tear_down = tear_down);

static long long sum(const char *sql, int customer)
{
    long long total = 0;

    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    for (int i = 0; i < SHARDS; i++)
        total += world_sql_number(shards[i], "%s = %d", sql, customer);
    return total;
}

/* Also checks that the customer lives on exactly one shard. */
static long long balance(int customer)
{
    assert_int_equal(sum("SELECT count(*) FROM customers WHERE moved_to IS NULL AND id", customer), 1);
    return sum("SELECT coalesce(sum(balance), 0) FROM customers WHERE id", customer);
}

TEST(only_a_temporary_failure_asks_for_a_retry)
{
    struct instance *in = &instances[0];

    assert_answer(insist(in, "pay 1 0 1 100001"), "refused", "too little money");
    assert_answer(insist(in, "pay 1 0 99 5"), "refused", "no such customer");
    assert_answer(insist(in, "pay 1 0 1 -5"), "refused", "write open");
    assert_answer(insist(in, "pay 1 0 1 5"), "done", "");
    assert_answer(insist(in, "pay 1 0 1 6"), "refused", "another payment has this id");
    world_sql(shards[2], "ALTER TABLE payments RENAME TO hidden");
    assert_answer(insist(in, "pay 2 0 1 5"), "broken", "shard_2: 42P01");
    world_sql(shards[2], "ALTER TABLE hidden RENAME TO payments");
    world_server_stop(shards[2]);
    assert_answer(ask(in, "pay 2 0 1 5"), "retry", "");
    world_server_start(shards[2]);
    assert_int_equal(balance(0), BALANCE - 5);
}

TEST(a_payment_in_doubt_is_made_once)
{
    assert_answer(insist(&instances[0], "pay 2 0 1 5"), "done", "");
    world_process_signal(kit.coordinator, SIGSTOP);
    assert_answer(ask(&instances[0], "pay 5 0 1 7"), "unknown", "look it up by this id");
    assert_answer(ask(&instances[1], "pay 5 0 1 7"), "retry", "");
    world_process_signal(kit.coordinator, SIGCONT);
    (void)insist(&instances[1], "pay 5 0 1 7");
    assert_answer(insist(&instances[0], "pay 5 0 1 7"), "already", "");
    assert_int_equal(balance(0), BALANCE - 12);
    assert_int_equal(balance(1), BALANCE + 12);
}

TEST(another_instance_follows_a_customer_who_has_moved)
{
    assert_answer(insist(&instances[0], "move 0 1"), "done", "");
    assert_answer(insist(&instances[0], "move 0 2"), "done", "");
    assert_answer(insist(&instances[1], "pay 1 0 1 5"), "done", "");
    assert_answer(insist(&instances[1], "move 0 2"), "already", "");
    kit_await_admin(&kit, WORLD_ARGS("history"), 0, "move 0");
    kit_await_admin(&kit, WORLD_ARGS("history"), 0, "pay 1");
    assert_answer(insist(&instances[0], "move 0 0"), "done", "");
    assert_answer(insist(&instances[1], "pay 1 0 1 5"), "already", "");
    assert_answer(insist(&instances[1], "pay 2 0 1 5"), "done", "");
    assert_int_equal(world_sql_number(shards[0], "SELECT balance FROM customers WHERE id = 0"), BALANCE - 10);
}

TEST(customers_who_share_a_hint_can_pay_each_other)
{
    struct instance *in = &instances[0];

    assert_answer(insist(in, "open 65536 0"), "done", "");
    assert_answer(insist(in, "move 0 2"), "done", "");
    assert_answer(insist(in, "pay 1 0 65536 5"), "done", "");
    assert_int_equal(balance(65536), 5);
}

/* The payment and its payer are on the last shard, and its payee is on the first. */
TEST(takes_connections_in_the_order_of_the_shards)
{
    const char *rolled_back =
        "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND query = 'ROLLBACK'";
    long long before = world_sql_number(shards[2], "%s", rolled_back);

    world_server_stop(shards[0]);
    assert_answer(ask(&instances[0], "pay 2 2 3 5"), "retry", "shard_0");
    assert_int_equal(world_sql_number(shards[2], "%s", rolled_back), before);
    world_server_start(shards[0]);
}

/* Under load */

static int payer(int payment)
{
    return payment % CUSTOMERS;
}

static int payee(int payment)
{
    return (payer(payment) + 1 + payment / CUSTOMERS % (CUSTOMERS - 1)) % CUSTOMERS;
}

static const char *write_payment(int payment, char out[LINE_SIZE])
{
    snprintf(out, LINE_SIZE, "pay %d %d %d %d", payment * 2 + payment / 7, payer(payment), payee(payment),
             payment + 1);
    return out;
}

/* Sends each payment to both instances, and a move after every fifth. */
static void send_load(int from, int to)
{
    char request[LINE_SIZE];

    for (int p = from; p < to; p++) {
        for (int i = 0; i < INSTANCES; i++)
            send_request(&instances[i], write_payment(p, request));
        snprintf(request, sizeof request, "move %d %d", p / 5 % 4, p / 20 % SHARDS);
        if (p % 5 == 0)
            send_request(&instances[p % INSTANCES], request);
    }
}

/* Each instance has twice as many threads as each of its pools has connections. */
TEST(duplicates_moves_and_a_crash_leave_exact_books)
{
    long long expected[CUSTOMERS] = {0};
    char request[LINE_SIZE], done[LINE_SIZE + 8];

    send_load(0, PAYMENTS / 2);
    UNTIL (world_process_count_logged(instances[0].process, "done pay") >= 10, KIT_SETTLE_MS)
        world_sleep_ms(1);
    world_process_kill(instances[0].process);
    (void)fclose(instances[0].requests);
    start(&instances[0]);
    send_load(PAYMENTS / 2, PAYMENTS);
    for (int i = 0; i < INSTANCES; i++)
        await_answers(&instances[i]);
    assert_true(world_process_logged(instances[1].process, "done move"));
    for (int p = 0; p < PAYMENTS; p++) {
        unsigned n_done = 0;

        snprintf(done, sizeof done, "done %s\n", write_payment(p, request));
        for (int i = 0; i < INSTANCES; i++)
            n_done += world_process_logged(instances[i].process, done);
        assert_true(n_done <= 1);
        if (n_done == 0)
            (void)insist(&instances[0], request);
        expected[payer(p)] -= p + 1;
        expected[payee(p)] += p + 1;
    }
    for (int i = 0; i < INSTANCES; i++)
        assert_false(world_process_logged(instances[i].process, "broken") ||
                     world_process_logged(instances[i].process, "refused"));
    for (int c = 0; c < CUSTOMERS; c++)
        assert_int_equal(balance(c), BALANCE + expected[c]);
}
