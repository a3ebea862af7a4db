/* test_crash: kills a process at each crash point of libtx/shared/util/crash_point.h during transfers, and
 * restarts it. Four properties must then hold: both branches commit or neither, the client's result matches
 * what happened, nothing stays prepared, and a repeated lookup gives the same answer.
 *
 * The table has one row for each point. A point without a row fails its test. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/crash_point.h"
#include "tests/lib/kits/banks_kit.h"

static bool mariadb; /* bank_b is MariaDB, and its agent is the one to crash */

enum load {
    A_FEW = 12,
    MANY = 600,   /* enough for a snapshot of the smallest size */
    MORE = 14000, /* enough to fill a log file of the smallest size */
};

struct crash_case {
    enum kit_mode mode;
    int passage;      /* crash when the point is reached for the n-th time; never 0 */
    int count;        /* transfers; 0: A_FEW */
    const char *lost; /* if set, a client also dies at this point, so that its session expires */
};

/* A coordinator already passes the log's crash points while it starts, so those rows use a later passage. */
static const struct crash_case cases[CRASH_POINT_COUNT] = {
    [CRASH_CLIENT_BEFORE_PREPARE] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_ONE_PREPARED] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_ALL_PREPARED] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_COMMIT_SENT] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_DECIDED] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_ONE_COMMITTED] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_ALL_COMMITTED] = {KIT_DIRECT, 3},
    [CRASH_CLIENT_ONE_PHASE_SENT] = {KIT_SINGLE, 3},
    [CRASH_CLIENT_STAGE_SENT] = {KIT_PARALLEL, 3},
    [CRASH_CLIENT_STAGED] = {KIT_PARALLEL, 3},
    [CRASH_CLIENT_PARALLEL_TOLD] = {KIT_PARALLEL, 3},
    [CRASH_COORD_COMMIT_RECEIVED] = {KIT_DIRECT, 3},
    [CRASH_COORD_PREPARE_SENT] = {KIT_REMOTE, 3},
    [CRASH_COORD_ALL_VOTED] = {KIT_REMOTE, 3},
    [CRASH_COORD_BEFORE_WRITE] = {KIT_DIRECT, 5},
    [CRASH_COORD_WRITTEN] = {KIT_MIXED, 5},
    [CRASH_COORD_SYNCED] = {KIT_DIRECT, 5},
    [CRASH_COORD_APPLIED] = {KIT_MIXED, 5},
    [CRASH_COORD_STAGED] = {KIT_PARALLEL, 3},
    [CRASH_COORD_INSPECTING] = {KIT_DIRECT, 1, .lost = "client.stage_sent"},
    [CRASH_COORD_ANSWERED] = {KIT_DIRECT, 3},
    [CRASH_COORD_COMMIT_WORK_SENT] = {KIT_REMOTE, 3},
    [CRASH_COORD_BEFORE_END] = {KIT_MIXED, 2},
    [CRASH_COORD_SESSION_OPENED] = {KIT_DIRECT, 1},
    [CRASH_COORD_BEFORE_EXPIRE] = {KIT_DIRECT, 1, .lost = "client.before_prepare"},
    [CRASH_COORD_SNAPSHOT_WRITTEN] = {KIT_CROWD, 1, .count = MANY},
    [CRASH_COORD_SNAPSHOT_RENAMED] = {KIT_CROWD, 1, .count = MANY},
    [CRASH_COORD_SEGMENT_RECYCLED] = {KIT_CROWD, 1, .count = MORE},
    [CRASH_AGENT_EXEC_DONE] = {KIT_REMOTE, 3},
    [CRASH_AGENT_BEFORE_PREPARE] = {KIT_REMOTE, 3},
    [CRASH_AGENT_PREPARED] = {KIT_REMOTE, 3},
    [CRASH_AGENT_VOTED] = {KIT_REMOTE, 3},
    [CRASH_AGENT_RESOLVING] = {KIT_DIRECT, 1, .lost = "client.stage_sent"},
    [CRASH_AGENT_BEFORE_COMMIT] = {KIT_LOGGED, 3},
    [CRASH_AGENT_COMMITTED] = {KIT_REMOTE, 3},
    [CRASH_AGENT_REPORTED] = {KIT_LOGGED, 3},
    [CRASH_AGENT_BEFORE_ROLLBACK] = {KIT_REFUSED, 1},
    [CRASH_AGENT_ROLLED_BACK] = {KIT_REFUSED, 1},
    [CRASH_AGENT_SCANNED] = {KIT_DIRECT, 2},
};

static const char *const names[CRASH_POINT_COUNT] = {
#define CRASH_NAME(symbol, name) name,
    CRASH_POINT_LIST(CRASH_NAME)
#undef CRASH_NAME
};

static double status_of(const char *part, const char *name)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    double value = cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, part), name));

    cJSON_Delete(status);
    assert_true(value >= 0); /* a missing field gives NaN */
    return value;
}

static struct world_process *latest_client;

static struct world_process *start_client(enum kit_mode mode, int count, const char *env)
{
    latest_client = kit_start_transfers(&kit, mode, count, env);
    return latest_client;
}

/* Kills the client of a failed case, whose transfers or locks would make the next cases fail too. */
FIXTURE(stop_client)
{
    if (latest_client != NULL)
        world_process_kill(latest_client);
    latest_client = NULL;
}

/* kill -9 at the point */

/* Kills a client at `point`, so that its session expires. It runs two transfers, because the first is never
 * staged. The request to stage may be lost when the client dies; then another client tries. */
static void lose_a_client(const char *point)
{
    bool stages = strcmp(point, "client.stage_sent") == 0;
    double staged = status_of("counters", "staged");
    char env[96];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", point);
    kit_await_crash(start_client(stages ? KIT_PARALLEL : KIT_DIRECT, 2, env), point);
    UNTIL (!stages || status_of("counters", "staged") != staged, KIT_SETTLE_MS)
        kit_await_crash(start_client(KIT_PARALLEL, 2, env), point);
}

static void crash_client(const struct crash_case *c, const char *point, const char *env,
                         struct kit_account *account)
{
    struct world_process *client = start_client(c->mode, A_FEW, env);

    kit_hear(client, account, KIT_SETTLE_MS);
    kit_await_crash(client, point);
}

/* Reads the client's output while waiting, because a full pipe would block the client. */
static void await_crash_of_daemon(struct world_process *daemon, const char *point, struct world_process *client,
                                  struct kit_account *account)
{
    uint64_t end = world_now_ms() + 4 * KIT_SETTLE_MS; /* some points need many transfers */

    while (world_process_running(daemon) && world_now_ms() < end) {
        kit_hear(client, account, 50);
        world_sleep_ms(5);
    }
    if (world_process_running(daemon))
        fail_msg("%s never came to %s", world_process_name(daemon), point);
    kit_await_crash(daemon, point);
}

static void crash_daemon(const struct crash_case *c, const char *point, const char *env,
                         struct kit_account *account)
{
    struct world_process *daemon = strncmp(point, "coord", 5) == 0 ? kit.coordinator : kit.agent[mariadb],
                         *client;
    bool resolves = c == &cases[CRASH_AGENT_RESOLVING];

    if (resolves) /* the other agent's "no" would abort the transaction before this agent has resolved */
        world_process_signal(kit.agent[1], SIGSTOP);
    world_process_kill(daemon);
    world_process_start(daemon, env);
    client = start_client(c->mode, c->count != 0 ? c->count : A_FEW, NULL);
    await_crash_of_daemon(daemon, point, client, account);
    if (resolves)
        world_process_signal(kit.agent[1], SIGCONT);
    world_process_start_ready(daemon, NULL);
    kit_hear(client, account, 4 * KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
}

static void test_kill(void **state)
{
    const struct crash_case *c = *state;
    const char *point = names[c - cases];
    static struct kit_account account;
    char env[96];

    account.n = 0;
    assert_int_not_equal(c->passage, 0); /* a point without a row */
    snprintf(env, sizeof env, "ASSENT_CRASH=%s:%d=kill", point, c->passage);
    if (c->lost != NULL)
        lose_a_client(c->lost);
    if (strncmp(point, "client", 6) == 0)
        crash_client(c, point, env, &account);
    else
        crash_daemon(c, point, env, &account);
    assert_true(account.n > 0);
    kit_assert_results(&kit, &account);
}

/* A client stops at the point, and a server is killed meanwhile */

static void stop_and_kill_server(const char *point, enum kit_mode mode)
{
    static struct kit_account account;
    struct world_process *client;
    char env[96];

    account.n = 0;
    snprintf(env, sizeof env, "ASSENT_CRASH=%s:2=stop", point);
    client = start_client(mode, 4, env);
    kit_await_stop(client);
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    world_process_signal(client, SIGCONT);
    kit_hear(client, &account, 2 * KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_true(account.n >= 4);
    kit_assert_results(&kit, &account);
}

static void add_kill(int point)
{
    test_add(&(struct test){.name = names[point], .run = test_kill, .state = &cases[point]});
}

#define SMALL_LOG WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "64k")

/* This suite has only PostgreSQL, so a run for MySQL leaves it out. */
SUITE(.only_if = world_lacks_mysql, .tear_down = stop_client);
KIT(.coordinator_flags = SMALL_LOG);

MORE_TESTS(add_kills)
{
    for (int i = 0; i < CRASH_POINT_COUNT; i++)
        add_kill(i);
}

TEST(test_server_dies_before_prepare)
{
    stop_and_kill_server("client.before_prepare", KIT_DIRECT);
}

TEST(test_server_dies_between_prepares)
{
    stop_and_kill_server("client.one_prepared", KIT_DIRECT);
}

TEST(test_server_dies_when_all_are_prepared)
{
    stop_and_kill_server("client.all_prepared", KIT_MIXED);
}

TEST(test_server_dies_when_decided)
{
    stop_and_kill_server("client.decided", KIT_DIRECT);
}

TEST(test_server_dies_between_commits)
{
    stop_and_kill_server("client.one_committed", KIT_DIRECT);
}

/* Size of the ledger and the log after all crashes */

/* The ledger grows only with open transactions, and the log only with entries since the last snapshot. */
TEST(test_ledger_and_disk_stay_small)
{
    static struct kit_account account;
    struct world_process *client = start_client(KIT_DIRECT, MANY, NULL);
    double decisions, bytes;

    account.n = 0;
    decisions = status_of("ledger", "decisions");
    kit_hear(client, &account, 2 * KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, MANY);
    assert_true(status_of("ledger", "decisions") <= decisions);
    bytes = status_of("log", "bytes");
    if (bytes > 8 << 20)
        fail_msg("the log takes %.0f bytes", bytes);
}

/* The groups */

/* Selects the cases in which the kind of database matters. MariaDB branches are never staged. */
static bool is_for_mariadb(const struct crash_case *c)
{
    bool coordinator = strncmp(names[c - cases], "coord", 5) == 0;

    if (c->lost != NULL)
        return false;
    return (c->mode == KIT_DIRECT && !coordinator) || c->mode == KIT_SINGLE || c->mode == KIT_REMOTE ||
           c->mode == KIT_REFUSED || c->mode == KIT_MIXED || c->mode == KIT_LOGGED;
}

FIXTURE(use_mariadb)
{
    mariadb = true;
}

SUITE(.open = use_mariadb, .tear_down = stop_client);
KIT(.coordinator_flags = SMALL_LOG, .mariadb = true);

MORE_TESTS(add_kills_with_mariadb)
{
    for (int i = 0; i < CRASH_POINT_COUNT; i++) {
        if (is_for_mariadb(&cases[i]))
            add_kill(i);
    }
}

TEST_AGAIN(test_server_dies_before_prepare);
TEST_AGAIN(test_server_dies_between_prepares);
TEST_AGAIN(test_server_dies_when_all_are_prepared);
TEST_AGAIN(test_server_dies_when_decided);
TEST_AGAIN(test_server_dies_between_commits);
