/* test_stuck: one database has more branches than an agent can track, and the agent cannot finish any of them.
 * They must block nothing else: another database's branches are finished, and remote transactions run in
 * both. */
#include <cjson/cJSON.h>
#include <string.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/load/doubts.h"

enum { STUCK = 3000, HEALTHY = 300, TRANSFERS = 5 };

static struct world *world;
static struct world_server *banks[2];
static struct world_process *agent;

/* The agent's first start registers the resources. */
FIXTURE(open_group)
{
    struct world_options options = {.name = "stuck", .no_fsync = true, .fail = kit_fail};
    const struct world_server_options servers[] = {{.max_prepared_transactions = STUCK + 100},
                                                   {.max_prepared_transactions = HEALTHY + 100}};
    struct world_process *coordinator;

    world = world_new(&options);
    coordinator = world_coordinator_new(world, "coordinator", NULL);
    world_process_start_ready(coordinator, NULL);
    banks[0] = world_server_new(world, "bank_a", &servers[0]);
    banks[1] = world_server_new(world, "bank_b", &servers[1]);
    agent = world_agent_new(world, "agent", banks, 2, NULL);
    for (int i = 0; i < 2; i++)
        world_sql(banks[i], "CREATE TABLE notes (text text); GRANT INSERT ON notes TO assent_agent");
}

static bool both_are_up(void *arg)
{
    (void)arg;
    return world_resources_up(world, NULL) == 2;
}

static void start_agent(void)
{
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, both_are_up, NULL));
}

struct resolving {
    struct world_server *bank;
    struct doubts doubts;
};

static bool are_resolved(void *arg)
{
    const struct resolving *r = arg;

    return doubts_are_resolved(r->bank, &r->doubts);
}

static void write_both(tx_client *client)
{
    struct tx_error e = {0};
    txn *t;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    for (int i = 0; i < 2; i++)
        if (txn_exec(t, world_server_name(banks[i]), "INSERT INTO notes VALUES ('remote')", 0, NULL, NULL,
                     &e) != TX_OK)
            fail_msg("%s: %s", world_server_name(banks[i]), e.msg);
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("commit: %s", e.msg);
    txn_free(t);
}

static void write_remotely(void)
{
    tx_client *client;

    client = kit_open_client(world, (struct tx_client_options){.application_name = "remote"});
    for (int i = 0; i < TRANSFERS; i++)
        write_both(client);
    tx_client_close(client);
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_sql_number(banks[i], "SELECT count(*) FROM notes"), TRANSFERS);
}

/* Asserts that `txadmin doctor` reports the recovery's progress. */
static void assert_doctor_reports(void)
{
    struct world_output o = world_admin(world, WORLD_ARGS("doctor"));

    assert_non_null(strstr(o.text, "branches in doubt are resolved"));
    world_output_release(&o);
}

SUITE(.open = open_group);

TEST(test_stuck_branches_hold_up_nothing_else)
{
    struct resolving stuck = {banks[0], {.commits = STUCK}}, healthy = {banks[1], {.commits = HEALTHY}};

    start_agent();
    assert_int_equal(world_process_stop(agent), 0);
    world_sql(banks[0], "REVOKE app FROM assent_agent");
    doubts_make(world, banks[0], &stuck.doubts);
    doubts_make(world, banks[1], &healthy.doubts);
    start_agent();
    world_process_await(agent, "event=stuck", KIT_SETTLE_MS);
    assert_true(world_wait(KIT_SETTLE_MS, are_resolved, &healthy));
    write_remotely();
    assert_int_equal(world_prepared_count(banks[0]), STUCK);
    assert_doctor_reports();

    world_sql(banks[0], "GRANT app TO assent_agent");
    assert_int_equal(world_process_stop(agent), 0);
    start_agent();
    assert_true(world_wait(2 * KIT_SETTLE_MS, are_resolved, &stuck));
}
