/* test_right_server: an agent works only on its resource's present, writable primary. Each test covers all
 * kinds at once. There are two unrelated servers of each kind, and each test has new resources and agents. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/world/names.h"

enum kind { POSTGRESQL, MARIADB, REDIS, KINDS };
enum server { RIGHT, OTHER };
enum route {
    BY_PROXY,
    BY_NAME,
    TO_RIGHT,
    TO_OTHER,
    TO_OTHER_DATABASE
}; /* the proxies lead to RIGHT at first */
enum phases { ONE_PHASE, TWO_PHASES };
enum { ROUNDS = 12, AGENTS = 2, SETTING_SIZE = 256 };

#define EACH_KIND(k) for (enum kind k = POSTGRESQL; (k) < KINDS; (k)++)

static struct world_server *servers[KINDS][2];
static struct tcp_proxy *proxies[KINDS];
static char resources[KINDS][16];
static struct world_process *agents[AGENTS];
static unsigned test_number;
static tx_client *client;
static struct tx_error error;

/* Servers and agents */

static void open_servers(enum server s)
{
    servers[POSTGRESQL][s] = world_server_new(kit.world, s == RIGHT ? "pg" : "other_pg", NULL);
    servers[MARIADB][s] = world_server_new(kit.world, s == RIGHT ? "maria" : "other_maria",
                                           &(struct world_server_options){.mariadb = true});
    servers[REDIS][s] = world_redis_new(kit.world, s == RIGHT ? "redis" : "other_redis", NULL);
    world_sql(servers[POSTGRESQL][s], "SET ROLE app; CREATE TABLE marks (test int)");
    world_sql(servers[MARIADB][s], "CREATE TABLE marks (test int)");
}

ON_START(open_names)
{
    const char *obstacle = names_open();

    if (obstacle != NULL) {
        fprintf(stderr, "%s\n", obstacle);
        exit(1);
    }
    names_set("127.0.0.1 localhost\n");
}

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "right-server", .no_fsync = true, .fail = kit_fail});
    open_servers(RIGHT);
    open_servers(OTHER);
    kit.coordinator = world_coordinator_new(kit.world, "txcoordd", NULL);
    world_process_start_ready(kit.coordinator, NULL);
}

static void open_client(void)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = KIT_SETTLE_MS});
}

FIXTURE(set_up)
{
    test_number++;
    EACH_KIND(k)
    {
        snprintf(resources[k], sizeof *resources, "%.5s%u", world_server_name(servers[k][RIGHT]), test_number);
        proxies[k] =
            tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(servers[k][RIGHT])});
    }
    open_client();
}

static void set_read_only(const char *value)
{
    world_sql(servers[POSTGRESQL][RIGHT], "ALTER SYSTEM SET default_transaction_read_only = %s", value);
    world_sql(servers[POSTGRESQL][RIGHT], "SELECT pg_reload_conf()");
    world_sql(servers[MARIADB][RIGHT], "SET GLOBAL read_only = %s", value);
}

FIXTURE(tear_down)
{
    tx_client_close(client);
    for (int i = 0; i < AGENTS && agents[i] != NULL; i++) {
        world_process_kill(agents[i]);
        agents[i] = NULL;
    }
    EACH_KIND(k)
    {
        tcp_proxy_free(proxies[k]);
    }
    world_sql(servers[POSTGRESQL][RIGHT], "BEGIN READ WRITE; ALTER DATABASE bank RESET ALL; COMMIT");
    set_read_only("OFF");
    world_redis_do(servers[REDIS][RIGHT], "REPLICAOF NO ONE");
}

static void start_agent(int i, enum route route)
{
    static const char *const databases[KINDS][2] = {
        {"dbname=bank", "dbname=postgres"}, {"dbname=bank", "dbname=assent"}, {"db=0", "db=1"}};
    char name[32], settings[KINDS][SETTING_SIZE];

    EACH_KIND(k)
    {
        snprintf(settings[k], SETTING_SIZE, "--resource.%.15s=%s host=%s port=%u %s %s", resources[k],
                 world_server_kind(servers[k][RIGHT]), route == BY_NAME ? "db.test" : "127.0.0.1",
                 route <= BY_NAME ? tcp_proxy_port(proxies[k])
                                  : world_server_port(servers[k][route == TO_OTHER]),
                 k == REDIS ? "" : "user=assent_agent", databases[k][route == TO_OTHER_DATABASE]);
    }
    snprintf(name, sizeof name, "agent%u_%d", test_number, i);
    agents[i] = world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS(settings[0], settings[1], settings[2]));
    world_process_start_ready(agents[i], NULL);
}

/* Waits until the agent has logged "BEFORE=RESOURCE AFTER" for each resource. */
static void await_logged(int i, const char *before, const char *after)
{
    char text[SETTING_SIZE];

    EACH_KIND(k)
    {
        snprintf(text, sizeof text, "%s=%.15s %s", before, resources[k], after);
        world_process_await(agents[i], text, KIT_SETTLE_MS);
    }
}

static void start_serving_agent(int i, enum route route)
{
    start_agent(i, route);
    await_logged(i, "resource", "standing=primary");
}

static void redirect_proxies(void)
{
    EACH_KIND(k)
    {
        tcp_proxy_redirect(proxies[k], world_server_port(servers[k][OTHER]));
    }
}

/* Transactions */

static int write_mark(txn *t, enum kind k)
{
    char number[16], sql[64];

    snprintf(number, sizeof number, "%u", test_number);
    snprintf(sql, sizeof sql, "INSERT INTO marks VALUES (%s)", number);
    if (k == REDIS)
        return txn_exec(t, resources[k], "RPUSH", 2, WORLD_ARGS(number, "mark"), NULL, &error);
    return txn_exec(t, resources[k], sql, 0, NULL, NULL, &error);
}

static txn *begin(enum phases phases)
{
    txn *t = kit_begin(client);

    if (phases == TWO_PHASES)
        assert_non_null(txn_id(t));
    return t;
}

static int commit_mark(enum kind k, enum phases phases)
{
    txn *t = begin(phases);
    int rc = write_mark(t, k);

    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, &error);
    txn_free(t);
    return rc;
}

static long long count_marks(enum kind k, enum server s)
{
    if (k == REDIS)
        return world_redis_number(servers[k][s], "LLEN %u", test_number);
    return world_sql_number(servers[k][s], "SELECT count(*) FROM marks WHERE test = %u", test_number);
}

/* A new client has the newest list of agents. */
static void assert_commits_reach(enum server s, enum phases phases)
{
    tx_client_close(client);
    open_client();
    EACH_KIND(k)
    {
        long long before = count_marks(k, s);

        for (int i = 0; i < ROUNDS; i++) {
            if (commit_mark(k, phases) != TX_OK)
                fail_msg("%s: %s", resources[k], error.msg);
        }
        assert_int_equal(count_marks(k, s), before + ROUNDS);
    }
}

static bool commit_reaches_other(void *arg)
{
    enum kind k = *(enum kind *)arg;

    return commit_mark(k, ONE_PHASE) == TX_OK && count_marks(k, OTHER) > 0;
}

static void await_move(void)
{
    EACH_KIND(k)
    {
        if (!world_wait(KIT_SETTLE_MS, commit_reaches_other, &k))
            fail_msg("%s stays on its old server: %s", resources[k], error.msg);
    }
}

static void assert_commits_fail(const char *why)
{
    tx_client_close(client);
    open_client();
    EACH_KIND(k)
    {
        assert_int_not_equal(commit_mark(k, ONE_PHASE), TX_OK);
        if (strstr(error.msg, why) == NULL)
            fail_msg("%s: %s", resources[k], error.msg);
        assert_int_equal(count_marks(k, OTHER), 0);
    }
}

/* Gives each resource a position. The first commit's record waits until that is in the log. */
static void use_right_servers(void)
{
    start_serving_agent(0, BY_PROXY);
    assert_commits_reach(RIGHT, TWO_PHASES);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
}

/* Second agents */

static void assert_second_agent_is_refused(enum route route)
{
    char alarm[SETTING_SIZE];

    start_agent(1, route);
    await_logged(1, "resource", "standing=other");
    snprintf(alarm, sizeof alarm, "agent %s reaches another server or database", world_process_name(agents[1]));
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, alarm);
    assert_commits_reach(RIGHT, ONE_PHASE);
}

/* Kills the first agent, and leaves it a branch in PostgreSQL to commit. */
static void leave_a_commit(char id[KIT_ID_SIZE])
{
    txn *t = begin(TWO_PHASES);
    PGconn *conn;

    kit.bank[0] = servers[POSTGRESQL][RIGHT];
    conn = kit_connect(&kit, 0);
    kit_enlist(t, resources[POSTGRESQL], conn);
    kit_exec(conn, "INSERT INTO marks VALUES (0)");
    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    world_process_kill(agents[0]);
    kit_commit(t, TXN_DECISION_LOGGED);
    PQfinish(conn);
}

SUITE(.open = open_world, .set_up = set_up, .tear_down = tear_down);

/* Without a position, only the first agent shows which server is right. That must outlast it, and the leader.
 */
TEST(test_a_second_agent_on_another_server_gets_no_work)
{
    char id[KIT_ID_SIZE];

    start_serving_agent(0, TO_RIGHT);
    assert_second_agent_is_refused(TO_OTHER);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", resources[POSTGRESQL]), 3, "wrong server");
    leave_a_commit(id);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "reaches another server");
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "Next: waits for an agent on the right server");
    kit_assert_admin(&kit, WORLD_ARGS("status"), 0, "In doubt      1 prepared and not finished");
    assert_commits_fail("wrong server");
    world_process_start_ready(agents[0], NULL);
    await_logged(0, "resource", "standing=primary");
    assert_commits_reach(RIGHT, TWO_PHASES);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
}

TEST(test_a_second_agent_in_another_database_gets_no_work)
{
    use_right_servers();
    assert_second_agent_is_refused(TO_OTHER_DATABASE);
}

TEST(test_the_position_names_the_database)
{
    use_right_servers();
    assert_int_equal(world_process_stop(agents[0]), 0);
    start_agent(1, TO_OTHER_DATABASE);
    await_logged(1, "resource", "standing=behind");
    assert_commits_fail("lacks commits");
}

/* Addresses that move */

TEST(test_a_server_that_answers_at_once_is_checked)
{
    use_right_servers();
    redirect_proxies();
    EACH_KIND(k)
    {
        tcp_proxy_cut(proxies[k]);
    }
    await_logged(0, "resource", "standing=behind");
    assert_commits_fail("lacks commits");
    EACH_KIND(k)
    {
        kit_await_admin(&kit, WORLD_ARGS("resource", "accept", resources[k], "--yes"), 0, "accepted");
    }
    await_move();
}

/* The first agent's connections still lead to the old server, which is writable. */
TEST(test_a_second_agent_makes_the_first_follow_the_address)
{
    start_serving_agent(0, BY_PROXY);
    assert_commits_reach(RIGHT, ONE_PHASE);
    redirect_proxies();
    start_serving_agent(1, BY_PROXY);
    assert_commits_reach(OTHER, ONE_PHASE);
}

TEST(test_an_agent_follows_a_host_name)
{
    struct tcp_proxy *moved[KINDS];

    names_set("127.0.0.1 localhost db.test\n");
    start_serving_agent(0, BY_NAME);
    assert_commits_reach(RIGHT, ONE_PHASE);
    EACH_KIND(k)
    {
        moved[k] =
            tcp_proxy_new(&(struct tcp_proxy_options){.port = tcp_proxy_port(proxies[k]),
                                                      .target_port = world_server_port(servers[k][OTHER]),
                                                      .has_second_address = true});
    }
    names_set("127.0.0.1 localhost\n127.0.0.2 db.test\n");
    await_move();
    EACH_KIND(k)
    {
        tcp_proxy_free(moved[k]);
    }
}

TEST(test_an_agent_behind_a_hung_proxy_loses_its_share)
{
    txn *open = begin(ONE_PHASE);

    start_serving_agent(0, BY_PROXY);
    assert_int_equal(write_mark(open, MARIADB), TX_OK);
    start_serving_agent(1, TO_RIGHT);
    EACH_KIND(k)
    {
        tcp_proxy_hold_at(proxies[k], 1);
    }
    await_logged(0, "name", "state=down");
    assert_int_equal(txn_commit(open, TXN_COMPLETED, &error), TX_EROLLBACK);
    txn_free(open);
    assert_commits_reach(RIGHT, TWO_PHASES);
}

TEST(test_an_agent_leaves_a_server_that_became_read_only)
{
    start_serving_agent(0, BY_PROXY);
    assert_commits_reach(RIGHT, ONE_PHASE);
    set_read_only("ON");
    world_redis_do(servers[REDIS][RIGHT], "REPLICAOF 127.0.0.1 %u", world_server_port(servers[REDIS][OTHER]));
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "read_only is ON");
    redirect_proxies();
    await_move();
}

static bool commit_fails(void *kind)
{
    return commit_mark(*(enum kind *)kind, ONE_PHASE) != TX_OK;
}

/* A switchover by logical replication. The setting does not reach the sessions that are open. */
TEST(test_an_agent_leaves_a_database_that_became_read_only)
{
    enum kind k = POSTGRESQL;

    start_serving_agent(0, BY_PROXY);
    assert_int_equal(commit_mark(k, ONE_PHASE), TX_OK);
    world_sql(servers[k][RIGHT], "ALTER DATABASE bank SET default_transaction_read_only = on");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "default_transaction_read_only is on");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", resources[k]), 3, "move the resource's address");
    assert_true(world_wait(KIT_SETTLE_MS, commit_fails, &k)); /* after the agent's next probe */
    tcp_proxy_redirect(proxies[k], world_server_port(servers[k][OTHER]));
    assert_true(world_wait(KIT_SETTLE_MS, commit_reaches_other, &k));
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", resources[k]), 0, "prepare and roll back");
}

/* On MySQL, the agent's privileges would let it commit. */
TEST(test_a_running_branch_fails_when_its_server_becomes_read_only)
{
    txn *open[] = {begin(ONE_PHASE), begin(TWO_PHASES)};

    start_serving_agent(0, TO_RIGHT);
    for (int i = 0; i < 2; i++)
        assert_int_equal(write_mark(open[i], MARIADB), TX_OK);
    set_read_only("ON");
    for (int i = 0; i < 2; i++) {
        assert_int_not_equal(txn_commit(open[i], TXN_COMPLETED, &error), TX_OK);
        txn_free(open[i]);
    }
    assert_int_equal(count_marks(MARIADB, RIGHT), 0);
    assert_int_equal(world_prepared_count(servers[MARIADB][RIGHT]), 0);
}
