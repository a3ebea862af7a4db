/* test_hazards: after a restart or failover of a managed server, a branch is a hazard only if nobody can prove
 * its commit. Each test has its own world, because a server can fail over only once. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cjson/cJSON.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

#define HAS_MARKER "SELECT is_called::int FROM assent.marker"

static struct tcp_proxy *address; /* leads from the dead primary's port to the promoted standby */
static struct kit_account account;

static void open_as(const char *hosting, const struct kit_options *options)
{
    setenv("ASSENT_HOSTING", hosting, 1);
    kit_open(&kit, "hazards", options);
    kit_await_agents(&kit);
}

FIXTURE(open_managed)
{
    open_as("managed", NULL);
}

FIXTURE(open_hidden)
{
    open_as("hidden-wal", NULL);
}

FIXTURE(open_mariadb)
{
    open_as("managed", &(struct kit_options){.mariadb = true});
}

static void close_world(bool has_failed)
{
    int rc = kit.world != NULL ? kit_close(&kit, has_failed) : 0;

    kit.world = NULL;
    if (address != NULL)
        tcp_proxy_free(address);
    address = NULL;
    assert_int_equal(rc, 0);
}

FIXTURE(close_all)
{
    close_world(test_has_failed());
}

static int read_status(const char *group, const char *field)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    const cJSON *number = cJSON_GetObjectItem(cJSON_GetObjectItem(status, group), field);
    int value = cJSON_IsNumber(number) ? number->valueint : -1;

    cJSON_Delete(status);
    return value;
}

/* Waits until every transaction has ended. */
static int count_hazards(void)
{
    UNTIL (read_status("counters", "in_flight") == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    return read_status("ledger", "suspect");
}

/* Waits for the end of a client that makes one transfer, and returns its result. */
static int await_result(struct world_process *client)
{
    account.n = 0;
    kit_hear(client, &account, 2 * KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(account.n, 1);
    return account.results[0].rc;
}

static void await_marker(void)
{
    assert_int_equal(await_result(kit_start_patient(&kit, NULL)), TX_OK);
    UNTIL (world_sql_number(kit.bank[1], HAS_MARKER) == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
}

static void restart_server(void)
{
    world_server_stop(kit.bank[1]);
    world_server_start(kit.bank[1]);
}

static void promote(struct world_server *standby)
{
    world_server_kill(kit.bank[1]);
    world_standby_promote(standby);
}

static void move_address(struct world_server *standby)
{
    address = tcp_proxy_new(&(struct tcp_proxy_options){.port = world_server_port(kit.bank[1]),
                                                        .target_port = world_server_port(standby)});
    kit.bank[1] = standby;
}

/* What the client knows */

/* Lets the client find bank_a's branch committed by its agent. Nobody but the client can finish bank_b's. */
static void commit_after_the_first_agent(struct world_process *client)
{
    UNTIL (world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts") == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_process_signal(client, SIGCONT);
    assert_int_equal(await_result(client), TX_OK);
    assert_int_equal(count_hazards(), 0);
    kit_assert_sound(&kit);
}

SUITE(.set_up = open_mariadb, .tear_down = close_all);

TEST(test_a_client_reports_its_mariadb_branch)
{
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.decided=stop");

    kit_await_stop(client);
    world_process_kill(kit.agent[1]);
    commit_after_the_first_agent(client);
}

SUITE(.set_up = open_hidden, .tear_down = close_all);

TEST(test_a_client_reports_its_commit_through_a_pooler)
{
    char a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    struct world_process *client;
    struct world_pooler pooler;

    world_pooler_open(&pooler, kit.bank[1], "pooler", "transaction", 1);
    client = world_client_start(kit.world, "pooled", "ASSENT_CRASH=client.all_prepared=stop",
                                WORLD_ARGS("transfer", "direct", "1", "3600000",
                                           world_server_conninfo(kit.bank[0], "app", a),
                                           world_pooler_conninfo(&pooler, "app", b), "0"));
    kit_await_stop(client);
    world_process_kill(kit.agent[1]);
    restart_server();
    world_process_signal(client, SIGCONT);
    commit_after_the_first_agent(client);
    world_pooler_close(&pooler);
}

TEST(test_a_client_reports_a_branch_while_another_hangs)
{
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=stop");
    pid_t backend;

    kit_await_stop(client);
    world_process_kill(kit.agent[1]);
    backend = (pid_t)world_sql_number(kit.bank[0], "SELECT pid FROM pg_stat_activity WHERE usename = 'app'");
    assert_int_equal(kill(backend, SIGSTOP), 0);
    world_process_signal(client, SIGCONT);
    UNTIL (world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts") == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    restart_server();
    world_process_start_ready(kit.agent[1], NULL);
    assert_int_equal(count_hazards(), 0);
    assert_int_equal(kill(backend, SIGCONT), 0);
    assert_int_equal(await_result(client), TX_OK);
}

/* What the server shows */

/* Commits a transfer in both banks. Its client dies before it reports that, and bank_b's agent is down. */
static void commit_unreported(void)
{
    world_process_kill(kit.agent[1]);
    (void)await_result(kit_start_patient(&kit, "ASSENT_CRASH=client.all_committed=kill"));
}

static void leave_prepared(void)
{
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.decided=kill");

    kit_await_crash(client, "client.decided");
}

static int count_hazards_of_new_agent(void)
{
    world_process_start_ready(kit.agent[1], NULL);
    return count_hazards();
}

TEST(test_a_later_prepared_branch_proves_an_xid)
{
    commit_unreported();
    leave_prepared();
    restart_server();
    assert_int_equal(count_hazards_of_new_agent(), 0);
    kit_assert_sound(&kit);
}

/* Commits other work on a promoted standby, which takes the xids that it has missed. */
static void reuse_xids(struct world_server *standby)
{
    world_sql(standby, "DO 'BEGIN FOR i IN 1..200 LOOP INSERT INTO checked VALUES (i); COMMIT; END LOOP; END'");
}

TEST(test_an_earlier_prepared_branch_proves_nothing)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);

    world_process_kill(kit.agent[1]);
    leave_prepared();
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    setenv("KIT_ROW", "2", 1);
    commit_unreported();
    unsetenv("KIT_ROW");
    promote(standby);
    reuse_xids(standby);
    move_address(standby);
    assert_int_equal(count_hazards_of_new_agent(), 1);
}

SUITE(.set_up = open_managed, .tear_down = close_all);

static struct world_server *add_standby_with_marker(void)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);

    await_marker();
    world_standby_await(standby, kit.bank[1]);
    return standby;
}

TEST(test_the_end_of_a_standbys_recovery_proves_an_xid)
{
    struct world_server *standby = add_standby_with_marker();

    commit_unreported();
    world_standby_await(standby, kit.bank[1]);
    promote(standby);
    move_address(standby);
    assert_int_equal(count_hazards_of_new_agent(), 0);
    assert_false(world_process_logged(kit.agent[1], "nothing proves"));
}

static struct world_server *lose_a_commit(void)
{
    struct world_server *standby = add_standby_with_marker();

    world_standby_cut(standby);
    commit_unreported();
    promote(standby);
    reuse_xids(standby);
    return standby;
}

TEST(test_a_commit_that_the_standby_lacks_is_a_hazard)
{
    move_address(lose_a_commit());
    assert_int_equal(count_hazards_of_new_agent(), 1);
    kit_assert_admin(&kit, WORLD_ARGS("show", account.results[0].id), 0, "lost in a failover");
}

/* The recovery after a crash ends beyond the vote's position. */
TEST(test_the_end_of_a_later_recovery_proves_nothing)
{
    struct world_server *standby = lose_a_commit();

    world_server_kill(standby);
    world_server_start(standby);
    move_address(standby);
    assert_int_equal(count_hazards_of_new_agent(), 1);
}

/* A planned restart */

SUITE(.set_up = open_hidden, .tear_down = close_all);

TEST(test_a_drain_waits_for_the_marker)
{
    tx_client *client = kit_default_client(&kit);

    world_sleep_ms(3000); /* a new leader's drain waits for late agents, which would hide a missing wait */
    await_marker();
    kit_transfer(&kit, client);
    tx_client_close(client);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "drain", "bank_b"), 0, "is drained");
    assert_int_equal(world_sql_number(kit.bank[1],
                                      "SELECT (max(xmin::text::int8) < (SELECT last_value & 4294967295"
                                      " FROM assent.marker))::int FROM receipts"),
                     1);
    restart_server();
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_b"), 0, "in service again");
    kit_await_agents(&kit);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
    assert_false(world_process_logged(kit.agent[1], "nothing proves"));
}

/* Failovers under load */

static void make_synchronous(void)
{
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    UNTIL (world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'"),
           KIT_SETTLE_MS)
        world_sleep_ms(10);
}

static void assert_nothing_lost(void)
{
    char *receipts[2];

    UNTIL (world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(10);
    for (int i = 0; i < 2; i++)
        receipts[i] = kit_all_receipts(&kit, i);
    assert_string_equal(receipts[0], receipts[1]);
    free(receipts[0]);
    free(receipts[1]);
}

static size_t count_results(size_t first, int rc)
{
    size_t n = 0;

    for (size_t i = first; i < account.n; i++)
        n += account.results[i].rc == rc;
    return n;
}

/* Counts those of the first `n` transfers that have no result yet. */
static size_t count_unanswered(size_t n)
{
    return count_results(0, 1) - count_results(n, 1);
}

static void await_commits(struct world_process *client)
{
    const size_t first = account.n;

    UNTIL (count_results(first, TX_OK) >= 100, KIT_SETTLE_MS)
        kit_hear(client, &account, 10);
}

/* Fails over to the synchronous standby while four threads commit. Returns the number of hazards. */
static int fail_over_under_load(bool restarts)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    struct world_process *client;
    size_t n_before;
    int n;

    make_synchronous();
    await_marker();
    account.n = 0;
    client = kit_start_transfers(&kit, KIT_CROWD, KIT_RESULT_LIMIT / 2, NULL);
    await_commits(client);
    promote(standby);
    if (restarts) {
        world_server_stop(standby);
        world_server_start(standby);
    }
    move_address(standby);
    kit_hear(client, &account, 10);
    n_before = account.n;
    await_commits(client);
    UNTIL (count_unanswered(n_before) == 0, KIT_SETTLE_MS)
        kit_hear(client, &account, 10);
    world_process_kill(client);
    n = count_hazards();
    assert_nothing_lost();
    /* Each hazard's client has lost its answer, and so has no proof either. */
    assert_in_range(n, 0, count_results(0, TX_EHAZARD) + count_results(0, TX_ETIMEOUT));
    return n;
}

/* Prints and returns the number of hazards. No failover may lose anything. */
static int count_over_failovers(const char *hosting, bool restarts, int n_failovers)
{
    int n = 0;

    for (int i = 0; i < n_failovers; i++) {
        open_as(hosting, NULL);
        n += fail_over_under_load(restarts);
        close_world(false);
    }
    printf("%s%s: %d hazards in %d failovers\n", hosting, restarts ? ", restarted" : "", n, n_failovers);
    return n;
}

SUITE(.tear_down = close_all);

/* $ASSENT_FAILOVERS sets the number of failovers. It also adds the servers that cannot prove every commit. */
TEST(test_load)
{
    const char *wanted = getenv("ASSENT_FAILOVERS");
    int n = count_over_failovers("managed", false, wanted != NULL ? atoi(wanted) : 1);

    if (wanted != NULL) {
        (void)count_over_failovers("managed", true, atoi(wanted));
        (void)count_over_failovers("hidden-wal", false, atoi(wanted));
    }
    assert_int_equal(n, 0);
}
