/* One transaction through Python, Node, Go and C: examples/services under load, while its processes die and
 * HAProxy repeats requests, and then behind nginx. Every test ends with a check of the books. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/e2e/services/shop.h"
#include "tests/lib/kits/kit.h"

enum { NODES = 3, THREADS = 4, PROGRESS = 12, ORDERS_PER_CALLER = 100000 };

static struct shop shop;
static struct world_process *caller; /* NULL between loads */
static long long first_order;        /* of the latest caller */
static struct keys committed, aborted;

/* Logs */

struct sought {
    struct world_process *process;
    const char *text;
    size_t count;
};

static bool is_logged(void *arg)
{
    const struct sought *s = arg;

    return world_process_count_logged(s->process, s->text) >= s->count;
}

static void await_logged(struct sought s)
{
    if (!world_wait(SHOP_WAIT_MS, is_logged, &s))
        fail_msg("%s has not logged \"%s\" %zu times", world_process_name(s.process), s.text, s.count);
}

/* Describes HAProxy's next line about a request that it has sent again, to the service's other replica. The
 * result is valid until the next call. */
static struct sought expect_retry(const struct shop_part *part, int status)
{
    static char text[64];

    snprintf(text, sizeof text, "service=%s status=%d retries=+", part->name, status);
    return (struct sought){shop.proxy, text, world_process_count_logged(shop.proxy, text) + 1};
}

/* The load */

static void await_commits(void)
{
    await_logged(
        (struct sought){caller, "committed ", world_process_count_logged(caller, "committed ") + PROGRESS});
}

static void start_load(int threads)
{
    char texts[2][24];

    snprintf(texts[0], sizeof texts[0], "%d", threads);
    snprintf(texts[1], sizeof texts[1], "%lld", first_order += ORDERS_PER_CALLER);
    caller = shop_start_caller(&shop, "tests/e2e/services/load.py", WORLD_ARGS(texts[0], texts[1]));
    await_commits();
}

/* Kills the caller if it still runs, and notes the outcomes that it has reported. */
static void end_load(void)
{
    char *log, *rest = NULL;
    long long order;

    world_process_kill(caller);
    log = world_process_output(caller);
    for (char *line = strtok_r(log, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        if (sscanf(line, "committed %lld", &order) == 1)
            keys_add(&committed, order);
        else if (sscanf(line, "aborted %lld", &order) == 1)
            keys_add(&aborted, order);
    }
    free(log);
    caller = NULL;
}

/* A lock on a part's table, which stops requests after their join and before their vote */

static struct {
    const struct shop_part *part;
    PGconn *pg;
    MYSQL *my;
} hold;

static bool has_waiters(void *arg)
{
    const char *sql = hold.pg != NULL ? "SELECT count(*) FROM pg_locks WHERE NOT granted"
                                      : "SELECT count(*) FROM information_schema.processlist"
                                        " WHERE state = 'Waiting for table metadata lock'";

    return world_sql_number(hold.part->server, "%s", sql) >= *(int *)arg;
}

static void await_waiters(int count)
{
    if (!world_wait(SHOP_WAIT_MS, has_waiters, &count))
        fail_msg("fewer than %d statements wait for the table %s", count, hold.part->table);
}

static void hold_requests(const struct shop_part *part, int count)
{
    char sql[96];

    hold.part = part;
    if (world_server_is_mariadb(part->server)) {
        hold.my = kit_connect_mariadb(world_server_port(part->server));
        assert_non_null(hold.my);
        snprintf(sql, sizeof sql, "LOCK TABLES %s READ", part->table);
        assert_int_equal(mysql_query(hold.my, sql), 0);
    } else {
        hold.pg = world_server_connect(part->server, "app");
        snprintf(sql, sizeof sql, "BEGIN; LOCK %s IN SHARE MODE", part->table);
        kit_exec(hold.pg, sql);
    }
    await_waiters(count);
}

static void release_requests(void)
{
    PQfinish(hold.pg);
    mysql_close(hold.my);
    memset(&hold, 0, sizeof hold);
}

/* The books */

static void assert_same_orders(const struct keys *orders, const struct shop_part *part)
{
    struct keys found = shop_read_orders(part);

    for (size_t i = 0; i < found.n; i++) {
        if (i > 0 && found.items[i] == found.items[i - 1])
            fail_msg("order %lld is in %s twice", found.items[i], part->table);
        if (!keys_contain(orders, found.items[i]))
            fail_msg("order %lld is in %s, but not in orders", found.items[i], part->table);
    }
    for (size_t i = 0; i < orders->n; i++) {
        if (!keys_contain(&found, orders->items[i]))
            fail_msg("order %lld is missing from %s", orders->items[i], part->table);
    }
    keys_release(&found);
}

/* A request whose caller has given up may still run, and prepare later. */
static bool is_quiet(void *arg)
{
    struct world_server *server = arg;
    const char *open = world_server_is_mariadb(server)
                           ? "SELECT count(*) FROM performance_schema.events_transactions_current"
                             " WHERE state = 'ACTIVE' AND xa_state = 'ACTIVE'"
                           : "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND state <> 'idle'";

    return world_sql_number(server, "%s", open) == 0 && world_prepared_count(server) == 0;
}

static void assert_books(void)
{
    struct keys orders;

    for (enum shop_part_id id = ORDERS; id < SHOP_PARTS; id++) {
        struct world_server *server = shop.part[id].server;

        if (!world_wait(SHOP_WAIT_MS, is_quiet, server))
            fail_msg("%s keeps an open or prepared branch; %lld are prepared", world_server_name(server),
                     world_prepared_count(server));
    }
    orders = shop_read_orders(&shop.part[ORDERS]);
    for (enum shop_part_id id = ORDERS; id < SHOP_PARTS; id++)
        assert_same_orders(&orders, &shop.part[id]);
    assert_int_equal(world_sql_number(shop.part[STOCK].server, "SELECT sum(available) FROM items"),
                     (size_t)SHOP_ITEMS * SHOP_PIECES - orders.n);
    for (size_t i = 0; i < committed.n; i++) {
        if (!keys_contain(&orders, committed.items[i]))
            fail_msg("order %lld was reported as committed, but is missing", committed.items[i]);
    }
    for (size_t i = 0; i < aborted.n; i++) {
        if (keys_contain(&orders, aborted.items[i]))
            fail_msg("order %lld was reported as rolled back, but exists", aborted.items[i]);
    }
    keys_release(&orders);
}

/* Asserts that orders commit again, stops the load, and checks the books. */
static void finish_load(void)
{
    await_commits();
    assert_int_equal(world_process_stop(caller), 0);
    end_load();
    assert_books();
}

static bool has_leader(void *arg)
{
    return (*(unsigned *)arg = world_group_leader(shop.world, NODES)) != 0;
}

static struct world_process *find_leader(void)
{
    unsigned id = 0;

    assert_true(world_wait(SHOP_WAIT_MS, has_leader, &id));
    return shop.deployment.node[id];
}

FIXTURE(open_shop)
{
    shop_open(&shop, NODES, false);
}

FIXTURE(close_shop)
{
    print_message("%s: %zu orders committed and %zu rolled back; %u repeated requests were refused\n",
                  world_server_kind(shop.part[STOCK].server), committed.n, aborted.n,
                  world_process_count_logged(shop.proxy, "status=409 retries=+"));
    keys_release(&committed);
    keys_release(&aborted);
}

/* Keeps a failed test from blocking the next one. */
FIXTURE(clean_up)
{
    release_requests();
    if (caller != NULL)
        end_load();
}

SUITE(.open = open_shop, .close = close_shop, .tear_down = clean_up);

/* Services. *state is the service's part. */

#define TEST_EACH_SERVICE(function)                                      \
    TEST_AS(#function "_node", function, .state = &shop.part[CHECKOUT]); \
    TEST_AS(#function "_go", function, .state = &shop.part[STOCK]);      \
    TEST_AS(#function "_c", function, .state = &shop.part[BILLING])

/* The first replica dies in the middle of its requests, so HAProxy gets empty responses. The second one dies at
 * any moment. */
static void test_replicas_are_killed(void **state)
{
    struct shop_part *part = *state;
    struct sought refusal;

    start_load(THREADS);
    refusal = expect_retry(part, 409);
    hold_requests(part, THREADS);
    world_process_kill(part->replica[0]);
    await_logged(refusal);
    release_requests();
    shop_start_replica(part, 0);
    await_commits();
    world_process_kill(part->replica[1]);
    await_commits();
    shop_start_replica(part, 1);
    finish_load();
}
TEST_EACH_SERVICE(test_replicas_are_killed);

/* The other replica answers after HAProxy's timeout. The frozen one then gets the same requests late. */
static void test_replica_freezes(void **state)
{
    struct shop_part *part = *state;
    struct sought answer;

    start_load(THREADS);
    answer = expect_retry(part, 200);
    world_process_signal(part->replica[0], SIGSTOP);
    await_logged(answer);
    world_process_signal(part->replica[0], SIGCONT);
    finish_load();
}
TEST_EACH_SERVICE(test_replica_freezes);

/* HAProxy's timeout repeats requests that still run. They prepare afterwards, and nobody hears their votes. */
TEST(test_slow_requests_are_repeated)
{
    struct sought refusal;

    start_load(THREADS);
    refusal = expect_retry(&shop.part[BILLING], 409);
    hold_requests(&shop.part[BILLING], THREADS);
    await_logged(refusal);
    release_requests();
    finish_load();
}

/* The new leader does not know the first join, so both replicas do the work. */
TEST(test_duplicate_runs_after_an_election)
{
    struct world_process *leader = find_leader();

    start_load(1);
    hold_requests(&shop.part[BILLING], 1);
    world_process_kill(leader);
    await_waiters(2);
    release_requests();
    world_process_start_ready(leader, NULL);
    finish_load();
}

/* The caller writes to its own table after the call, so all services have voted when it waits there. */
TEST(test_order_commits_after_all_services_have_died)
{
    long long order = first_order += ORDERS_PER_CALLER;

    hold_requests(&shop.part[ORDERS], 0);
    caller = shop_start_order(&shop, order, 1, 20);
    await_waiters(1);
    for (enum shop_part_id id = CHECKOUT; id < SHOP_PARTS; id++) {
        assert_true(world_prepared_count(shop.part[id].server) > 0);
        for (int replica = 0; replica < SHOP_REPLICAS; replica++)
            world_process_kill(shop.part[id].replica[replica]);
    }
    release_requests();
    assert_int_equal(world_process_wait(caller, SHOP_WAIT_MS), 0);
    keys_add(&committed, order);
    assert_books();
    for (enum shop_part_id id = CHECKOUT; id < SHOP_PARTS; id++) {
        for (int replica = 0; replica < SHOP_REPLICAS; replica++)
            shop_start_replica(&shop.part[id], replica);
    }
}

static void assert_refused(int item, int price, const char *cause)
{
    long long order = first_order += ORDERS_PER_CALLER;
    struct world_process *refused = shop_start_order(&shop, order, item, price);

    assert_int_equal(world_process_wait(refused, SHOP_WAIT_MS), 1);
    assert_true(world_process_logged(refused, "not committed: "));
    assert_true(world_process_logged(refused, cause));
    keys_add(&aborted, order);
}

TEST(test_nested_refusal_reaches_the_caller)
{
    assert_refused(0, 20, "in_stock");
    assert_refused(SHOP_ITEMS + 1, 20, "answered 422"); /* no such item */
    assert_refused(1, SHOP_PRICE_LIMIT + 1, "credit_limit");
    assert_books();
}

/* The other processes */

/* The first caller dies after its services have prepared, and the second one at any moment. */
TEST(test_caller_is_killed)
{
    start_load(THREADS);
    hold_requests(&shop.part[ORDERS], THREADS);
    end_load();
    release_requests();
    start_load(THREADS);
    end_load();
    assert_books();
}

TEST(test_agents_are_killed)
{
    start_load(THREADS);
    for (enum shop_part_id id = ORDERS; id < SHOP_PARTS; id++) {
        world_process_kill(shop.part[id].agent);
        world_process_start_ready(shop.part[id].agent, NULL);
        await_commits();
    }
    finish_load();
}

TEST(test_leader_is_killed)
{
    start_load(THREADS);
    for (int i = 0; i < NODES; i++) {
        struct world_process *leader = find_leader();

        world_process_kill(leader);
        await_commits();
        world_process_start_ready(leader, NULL);
    }
    finish_load();
}

/* nginx */

FIXTURE(open_shop_behind_nginx)
{
    shop_open(&shop, 0, true);
}

SUITE(.open = open_shop_behind_nginx, .close = close_shop, .tear_down = clean_up);

/* Sends a request without a context or an order, which changes nothing. */
static void ask_as_outsider(const struct shop_part *part, const char *path)
{
    static const char program[] =
        "import httpx, sys; sys.exit('assent-vote' in httpx.post(sys.argv[1]).headers)";
    struct world_process *outsider;
    char url[64];

    snprintf(url, sizeof url, "%s%s", part->url, path);
    outsider = world_process_new(shop.world, "outsider", WORLD_ARGS(getenv("PYTHON"), "-c", program, url));
    world_process_start(outsider, NULL);
    assert_int_equal(world_process_wait(outsider, SHOP_WAIT_MS), 0);
}

/* Outsiders come after calls, whose votes they must not get, and before calls, which must not get their pages.
 */
TEST(test_cache_keeps_calls_and_outsiders_apart)
{
    static const char *const paths[] = {
        [CHECKOUT] = "/checkout", [STOCK] = "/reservations", [BILLING] = "/charges"};

    start_load(THREADS);
    for (enum shop_part_id id = CHECKOUT; id < SHOP_PARTS; id++) {
        ask_as_outsider(&shop.part[id], paths[id]);
        ask_as_outsider(&shop.part[id], paths[id]);
    }
    finish_load();
    assert_int_equal(aborted.n, 0);
    await_logged((struct sought){shop.nginx, "cache=HIT", SHOP_PARTS - CHECKOUT});
    assert_int_equal(world_process_count_logged(shop.nginx, "status=200 cache=HIT"), 0);
    assert_true(world_process_logged(shop.nginx, "status=200 cache=MISS gzip=gzip"));
}

/* nginx's own answer has no vote, so the hook must not follow it. */
static void test_redirect_of_nginx_commits_nothing(void **state)
{
    const struct shop_part *part = *state;
    long long order = first_order += ORDERS_PER_CALLER;
    const struct sought redirect = {shop.nginx, "status=307",
                                    world_process_count_logged(shop.nginx, "status=307") + 1};
    char flag[WORLD_PATH_SIZE];

    snprintf(flag, sizeof flag, "%s/moved-%s", world_dir(shop.world), part->name);
    assert_int_equal(symlink("nginx.conf", flag), 0);
    assert_int_equal(world_process_wait(shop_start_order(&shop, order, 1, 20), SHOP_WAIT_MS), 1);
    assert_int_equal(unlink(flag), 0);
    await_logged(redirect);
    keys_add(&aborted, order);
    assert_books();
}
TEST_EACH_SERVICE(test_redirect_of_nginx_commits_nothing);
