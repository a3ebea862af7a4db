/* test_marker: failovers of a managed server, whose history of timelines nobody can read. All tests run again
 * on a server that also hides its WAL. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define MARKED_XID "SELECT last_value & 4294967295 FROM assent.marker"

static char id[KIT_ID_SIZE];

static void open_as(const char *hosting)
{
    setenv("ASSENT_HOSTING", hosting, 1);
    kit_open(&kit, "marker", NULL);
    kit_await_agents(&kit);
}

FIXTURE(open_managed)
{
    open_as("managed");
}

FIXTURE(open_hidden)
{
    open_as("hidden-wal");
}

static void transfer(const char *crash)
{
    static struct kit_account account;
    struct world_process *client = kit_start_transfers(&kit, KIT_DIRECT, 1, crash);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(account.n, 1);
    strcpy(id, account.results[0].id);
}

/* Commits, and waits until the position is in the log: the end of a new agent's first commit waits for that. */
static void commit_and_check(void)
{
    world_process_kill(kit.agent[1]);
    transfer("ASSENT_CRASH=client.decided=kill");
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("--json", "show", id), 0, "\"finished\"");
}

static void commit_and_mark(void)
{
    long long xid;

    commit_and_check();
    xid = world_sql_number(kit.bank[1], "SELECT xmin FROM receipts WHERE name = '%s'", id);
    UNTIL (world_sql_number(kit.bank[1], MARKED_XID) > xid, KIT_SETTLE_MS)
        world_sleep_ms(10);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

static struct world_server *add_standby(void)
{
    return world_standby_new(kit.world, "standby", kit.bank[1], false);
}

static void spend_xids(struct world_server *s, unsigned n)
{
    world_sql(s, "DO 'BEGIN FOR i IN 1..%u LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END'", n);
}

/* Promotes the standby, and commits other work there, which takes the xids that it has missed. */
static void promote_and_work(struct world_server *standby)
{
    world_server_kill(kit.bank[1]);
    world_standby_promote(standby);
    spend_xids(standby, 200);
}

static void fail_over(struct world_server *standby)
{
    promote_and_work(standby);
    world_server_take_over(standby, kit.bank[1]);
    kit.bank[1] = standby;
}

static void restart_agent(const char *standing)
{
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    world_process_await(kit.agent[1], standing, KIT_SETTLE_MS);
}

SUITE(.set_up = open_managed, .tear_down = close_kit);

TEST(test_a_correct_setup_leaves_no_trace_but_the_marker)
{
    struct world_output o;
    long long marked;

    world_sql(kit.bank[1], "SET client_min_messages = error; CREATE PUBLICATION everything FOR ALL TABLES");
    commit_and_mark();
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_publication_tables WHERE "
                                                   "schemaname = 'assent' AND tablename <> 'witness'"),
                     0);
    marked = world_sql_number(kit.bank[1], MARKED_XID);
    restart_agent("standing=primary");
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    for (char *line = strtok(o.text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        if (strncmp(line, "warning", 7) == 0 && strstr(line, "bank_") != NULL)
            fail_msg("%s", line);
    }
    world_output_release(&o);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0, "keeps a marker");
    assert_int_equal(world_sql_number(kit.bank[1], MARKED_XID), marked);
    world_sql(
        kit.bank[1],
        "SET ROLE app; SELECT setval('assent.marker', last_value) FROM assent.marker"); /* as a dump does */
}

TEST(test_a_lagging_standby_that_has_worked_is_noticed)
{
    struct world_server *standby = add_standby();

    commit_and_mark();
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    commit_and_mark();
    fail_over(standby);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "it lacks the marker");
    restart_agent("standing=behind");
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    commit_and_mark();
}

TEST(test_a_commit_on_the_standby_does_not_hide_the_loss)
{
    struct world_server *standby = add_standby();

    commit_and_mark();
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    world_process_kill(kit.agent[1]);
    spend_xids(kit.bank[1], 1000);
    transfer(NULL);
    fail_over(standby);
    transfer(NULL);
    assert_int_equal(kit_receipts(&kit, id), 2);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "it lacks one of the last commits");
}

TEST(test_a_complete_standby_and_restarts_need_no_operator)
{
    struct world_server *standby = add_standby();

    commit_and_mark();
    world_standby_await(standby, kit.bank[1]);
    fail_over(standby);
    for (int i = 0; i < 4; i++) {
        restart_agent("standing=primary");
        kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0, "");
        if (i != 1)
            commit_and_mark();
        world_server_kill(standby);
        world_server_start(standby);
    }
}

TEST(test_a_reused_xid_is_no_proof)
{
    struct world_server *standby = add_standby();

    commit_and_mark();
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    world_process_kill(kit.agent[1]);
    transfer(NULL);
    transfer("ASSENT_CRASH=client.all_committed=kill");
    fail_over(standby);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "nothing proves that it had the branch");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "nothing proves that it has them");
}

TEST(test_a_later_marker_proves_an_xid)
{
    struct world_server *standby = add_standby();

    commit_and_mark();
    world_process_kill(kit.agent[1]);
    transfer("ASSENT_CRASH=client.all_committed=kill");
    /* Advance the marker, as another group's agent would. */
    world_sql(kit.bank[1],
              "SELECT setval('assent.marker', (last_value >> 32 << 32) + txid_current()) FROM assent.marker");
    world_standby_await(standby, kit.bank[1]);
    fail_over(standby);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("--json", "show", id), 0, "\"finished\"");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

SUITE(.set_up = open_hidden, .tear_down = close_kit, .repeats = true);

SUITE(.set_up = open_managed, .tear_down = close_kit);

TEST(test_a_lagging_standby_is_noticed_across_the_wraparound)
{
    struct world_server *standby;

    world_server_approach_wraparound(kit.bank[1], 100);
    restart_agent("standing=primary");
    standby = add_standby();
    commit_and_mark();
    assert_true(world_sql_number(kit.bank[1], MARKED_XID) > INT32_MAX);
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT last_value >> 32 FROM assent.marker"), 1);
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    spend_xids(kit.bank[1], 100);
    commit_and_check();
    UNTIL (world_sql_number(kit.bank[1], MARKED_XID) < INT32_MAX, KIT_SETTLE_MS)
        world_sleep_ms(10);
    commit_and_mark();
    fail_over(standby);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "it lacks the marker");
}

/* The setup of 0.5.0 left an empty schema. The end of the standby's recovery then shows the loss. */
TEST(test_an_older_setup_works_and_notices_a_promotion)
{
    char conninfo[WORLD_PATH_SIZE], resource[WORLD_PATH_SIZE + 64];
    struct world_server *standby;

    world_sql(kit.bank[1],
              "DROP SEQUENCE assent.marker, assent.inherited_marker; REVOKE ALL ON SCHEMA assent FROM PUBLIC");
    standby = add_standby();
    world_standby_cut(standby);
    commit_and_check();
    commit_and_check();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "run sql/setup-postgresql.sql");
    world_process_kill(kit.agent[1]);
    promote_and_work(standby);
    snprintf(resource, sizeof resource, "--resource.bank_b=postgresql %s",
             world_server_conninfo(standby, "assent_agent", conninfo));
    world_process_start_ready(world_agent_new(kit.world, "moved", NULL, 0, WORLD_ARGS(resource)), NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "its server lacks commits");
}
