/* test_witness_writes: what the writes of a witness count cost a database, and who is told if they fail. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/recovery/coverage.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

enum { DONE, IDLE_QUESTION_MS = 5000 };

#define SESSIONS "FROM information_schema.PROCESSLIST WHERE USER = 'assent_agent'"
#define STALLED(resource) "assent_resource_witness_stalled{resource=\"" resource "\"}"

static long long count_in(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT COALESCE(SUM(count), 0) FROM assent.witness");
}

static void await_higher_count(int bank)
{
    long long count = count_in(bank);

    UNTIL (count_in(bank) > count, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, KIT_LOAD_PROGRESS);
}

SUITE();
KIT(.mariadb = true);

static long long count_sessions_up_to(long long last_id)
{
    return world_sql_number(kit.bank[1], "SELECT COUNT(*) " SESSIONS " AND ID <= %lld", last_id);
}

TEST(test_mariadb_without_dbname_gets_counts_on_the_same_connections)
{
    struct world_process *named = kit_drop_dbname(&kit);
    const long long last_id = world_sql_number(kit.bank[1], "SELECT MAX(ID) " SESSIONS);
    const long long n_sessions = count_sessions_up_to(last_id);

    kit_load_begin(&kit, KIT_DIRECT);
    for (int i = 0; i < 4; i++)
        await_higher_count(1);
    assert_int_equal(count_sessions_up_to(last_id), n_sessions);

    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    kit.agent[1] = named;
    world_process_start_ready(named, NULL);
    await_higher_count(1);
    await_higher_count(1);
    kit_load_end(&kit);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "0 errors");
}

/* A trigger for each statement counts even the writes that change no row. */
TEST(test_postgresql_gets_one_write_for_each_count)
{
    kit_load_begin(&kit, KIT_DIRECT);
    await_higher_count(0);
    world_sql(kit.bank[0],
              "CREATE TABLE writes (n bigint); GRANT ALL ON writes TO PUBLIC;"
              "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN"
              " INSERT INTO public.writes SELECT sum(count) FROM assent.witness; RETURN NULL; END$$;"
              "CREATE TRIGGER note AFTER INSERT OR UPDATE ON assent.witness EXECUTE FUNCTION note()");
    await_higher_count(0);
    kit_load_end(&kit);
    world_sleep_ms(2 * IDLE_QUESTION_MS);
    assert_true(world_sql_number(kit.bank[0], "SELECT count(*) FROM writes") > 0);
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) - count(DISTINCT n) FROM writes"), 0);
}

/* Stalls */

static struct monitored node;

FIXTURE(open_monitored)
{
    kit = (struct kit){.world = world_new(&(struct world_options){
                           .name = "witness_stall", .no_fsync = true, .fail = kit_fail})};
    kit.bank[0] = world_server_new(kit.world, "bank_a", NULL);
    kit.bank[1] = world_server_new(kit.world, "bank_b", &(struct world_server_options){.mariadb = true});
    setenv("HOME", world_dir(kit.world), 1);
    monitored_init(&node, kit.world);
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&node)));
    world_process_start_ready(kit.coordinator, NULL);
    kit.agent[0] = world_agent_new(kit.world, "agent", kit.bank, 2, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    UNTIL (world_resources_up(kit.world, NULL) == 2, KIT_SETTLE_MS)
        world_sleep_ms(20);
}

SUITE(.set_up = open_monitored, .tear_down = close_kit);

static void commit_in_both(void)
{
    static const char sql[] = "INSERT INTO accounts VALUES (-1, 0)";
    const struct txn_statement statements[] = {{.resource = "bank_a", .text = sql},
                                               {.resource = "bank_b", .text = sql}};
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec_all(t, statements, 2, false, NULL), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    tx_client_close(client);
}

TEST(test_refused_writes_are_reported_until_they_succeed_mariadb_too)
{
    world_sql(kit.bank[0], "ALTER TABLE assent.witness ENABLE ROW LEVEL SECURITY");
    world_sql(kit.bank[1], "ALTER TABLE assent.witness ADD CONSTRAINT no_rows CHECK (count = 0)");
    commit_in_both();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE,
                    "off in bank_a (42501: new row violates row-level security");
    UNTIL (world_process_count_logged(kit.coordinator, "event=witness_stalled") == 2,
           COVERAGE_MS + KIT_SETTLE_MS)
        world_sleep_ms(200);
    assert_true(world_process_logged(kit.coordinator, "no_rows"));
    assert_true(monitored_value(&node, STALLED("bank_a")) == 1 &&
                monitored_value(&node, STALLED("bank_b")) == 1);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "stalled in bank_a (42501: new row violates");

    world_sql(kit.bank[0], "ALTER TABLE assent.witness DISABLE ROW LEVEL SECURITY");
    monitored_await_value(&node, STALLED("bank_a"), 0, 0);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "no_rows");
    world_sql(kit.bank[1], "ALTER TABLE assent.witness DROP CONSTRAINT no_rows");
    monitored_await_value(&node, STALLED("bank_b"), 0, 0);
    assert_true(count_in(0) > 0 && count_in(1) > 0);
    assert_int_equal(world_process_count_logged(kit.coordinator, "event=witness_stalled"), 2);
}

TEST(test_a_revoked_right_is_named_mariadb_too)
{
    world_sql(kit.bank[1], "REVOKE INSERT ON assent.witness FROM assent_agent@'127.0.0.1'");
    commit_in_both();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "INSERT command denied");
    world_sql(kit.bank[0], "REVOKE UPDATE ON assent.witness FROM assent_agent");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "may not write");
}

TEST(test_a_changed_row_is_named_and_a_deleted_one_returns)
{
    commit_in_both();
    UNTIL (count_in(0) > 0, KIT_SETTLE_MS)
        world_sleep_ms(50);
    world_sql(kit.bank[0], "UPDATE assent.witness SET count = count + 1000000");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "somebody has changed its row");
    world_sql(kit.bank[0], "TRUNCATE assent.witness");
    UNTIL (count_in(0) > 0, KIT_SETTLE_MS)
        world_sleep_ms(50);
}
