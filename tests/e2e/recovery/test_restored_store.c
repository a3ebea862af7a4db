/* test_restored_store: the SQLite example is restored from a backup that lacks only its last sale. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"
#include "tests/lib/world/sqlite_stock.h"

static struct kit group;
static struct world_process *coordinator, *stock;
static tx_client *client;
static struct tx_error error;

static void run_shell(const char *command)
{
    struct world_output o = world_run(group.world, WORLD_ARGS("/bin/sh", "-c", command));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

static int take(txn *t, void *arg, struct tx_error *e)
{
    (void)arg;
    return sqlite_stock_take(t, "bolt", 1, e);
}

static void sell(void)
{
    UNTIL (txn_run(client, take, NULL, 1, NULL, &error) == TX_OK, KIT_SETTLE_MS)
        world_sleep_ms(20);
    kit_await_admin(&group, WORLD_ARGS("transactions"), 0, "No transaction");
}

/* Sells right after a check of the store, so that the next regular check is a second away. */
FIXTURE(sell_after_a_backup)
{
    group.world = world_new(&(struct world_options){.name = "restored", .fail = kit_fail});
    coordinator = world_coordinator_new(group.world, "coordinator", NULL);
    world_process_start_ready(coordinator, NULL);
    stock = sqlite_stock_open(group.world);
    client = kit_open_client(group.world, (struct tx_client_options){0});
    sell();
    assert_int_equal(world_process_stop(stock), 0);
    run_shell("mkdir backup && cp -a stock.db* stock.journal backup");
    world_process_start_ready(stock, NULL);
    world_process_await(stock, "standing=primary", KIT_SETTLE_MS);
    kit_await_admin(&group, WORLD_ARGS("resource", "test", "stock"), 0, "");
    sell();
}

FIXTURE(tear_down)
{
    tx_client_close(client);
    assert_true(world_free(group.world, false));
}

SUITE(.set_up = sell_after_a_backup, .tear_down = tear_down);

static void assert_backup_needs_acceptance(void)
{
    struct world_output o;

    run_shell("rm -r stock.db* stock.journal && cp -a backup/* .");
    world_process_start_ready(stock, NULL);
    world_process_await(stock, "standing=behind", KIT_SETTLE_MS);
    assert_int_equal(txn_run(client, take, NULL, 1, NULL, &error), TX_EROLLBACK);
    kit_await_admin(&group, WORLD_ARGS("doctor"), 3, "its server lacks commits");
    o = world_admin(group.world, WORLD_ARGS("doctor"));
    assert_non_null(strstr(o.text, "txadmin resource accept stock"));
    assert_null(strstr(o.text, "remember"));
    world_output_release(&o);
    kit_await_admin(&group, WORLD_ARGS("resource", "accept", "stock", "--yes"), 0, "accepted");
    sell();
}

TEST(test_a_clean_stop_leaves_the_last_commit_in_the_ledger)
{
    assert_int_equal(world_process_stop(stock), 0);
    /* Wait for a later entry of the log, so that the position is on the disk. */
    kit_await_admin(&group, WORLD_ARGS("resource", "add", "later", "service"), 0, "added");
    world_process_kill(coordinator);
    world_process_start_ready(coordinator, NULL);
    assert_backup_needs_acceptance();
}

TEST(test_after_a_kill_the_leader_remembers_the_last_commit)
{
    world_process_kill(stock);
    assert_backup_needs_acceptance();
}

TEST(test_a_new_leader_admits_only_the_complete_store)
{
    world_process_kill(stock);
    run_shell("mkdir complete && mv stock.db* stock.journal complete && cp -a backup/* .");
    world_process_start_ready(stock, NULL);
    kit_await_admin(&group, WORLD_ARGS("doctor"), 3, "its server lacks commits");
    kit_await_admin(&group, WORLD_ARGS("resource", "add", "later", "service"), 0, "added");
    world_process_kill(stock);
    world_process_kill(coordinator);
    world_process_start_ready(coordinator, NULL);
    world_process_start_ready(stock, NULL);
    world_process_await(stock, "standing=behind", KIT_SETTLE_MS);
    world_process_kill(stock);
    run_shell("rm -r stock.db* stock.journal && mv complete/* .");
    world_process_start_ready(stock, NULL);
    world_process_await(stock, "standing=primary", KIT_SETTLE_MS);
}

TEST(test_a_killed_service_with_all_commits_sells_on)
{
    world_process_kill(stock);
    run_shell("touch stock.journal/commit-BRANCH");
    world_process_start_ready(stock, NULL);
    sell();
    world_process_await(stock, "state=ignored file=\"commit-BRANCH\"", KIT_SETTLE_MS);
}
