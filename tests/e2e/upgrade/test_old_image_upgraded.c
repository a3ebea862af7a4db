/* test_old_image_upgraded: an image of a release that ignores the file old-image. If it is upgraded before any
 * of its daemons starts, as backup.md says, a half-committed transaction waits for the operator. */
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static char id[KIT_ID_SIZE];

static void run_on_data(const char *command)
{
    char data[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-ec", command, world_node_data(kit.world, 1, data)));

    if (o.code != 0)
        fail_msg("%s: %s", command, o.error);
    world_output_release(&o);
}

/* Leaves a transaction committed in bank_b and prepared in bank_a, and all daemons dead. */
static void commit_half(tx_client *client)
{
    char sql[KIT_ID_SIZE + 64];
    const struct txn_statement statements[] = {{.resource = "bank_a", .text = sql},
                                               {.resource = "bank_b", .text = sql}};
    struct tx_error e;
    txn *t;

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(kit.agent[0], "ASSENT_CRASH=agent.before_commit=kill");
    kit_await_agents(&kit);
    t = kit_begin(client);
    snprintf(id, sizeof id, "%s", txn_id(t));
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", id);
    assert_int_equal(txn_exec_all(t, statements, 2, false, &e), TX_OK);
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_await_crash(kit.agent[0], "agent.before_commit");
    UNTIL (kit_receipts(&kit, id) == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    tx_client_close(client);
    world_process_kill(kit.agent[1]);
    world_process_kill(kit.node[1]);
}

/* The image knows the client's session, but not its transaction. */
static void go_back_to_image(void)
{
    tx_client *client;

    kit_await_agents(&kit);
    client = kit_client(&kit);
    world_process_kill(kit.node[1]);
    run_on_data("rm -rf \"$0.image\"; cp -a \"$0\" \"$0.image\"");
    world_process_start_ready(kit.node[1], NULL);
    commit_half(client);
    run_on_data("rm -r \"$0\"; mv \"$0.image\" \"$0\"; touch \"$0/old-image\"");
}

FIXTURE(open_group)
{
    versions_open(&kit, "old_image_upgraded", &(struct kit_options){.nodes = 1});
}

SUITE(.open = open_group);

TEST(test_the_branch_waits_for_the_operator)
{
    go_back_to_image();
    versions_use(&kit, CURRENT);
    versions_change_all(&kit, CURRENT);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    assert_true(world_process_logged(kit.node[1], "event=old_image"));
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM pg_prepared_xacts"), 1);
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), 0, "the original group is gone");
    kit_resolve_all(&kit);
    UNTIL (kit_receipts(&kit, id) == 2, KIT_SETTLE_MS)
        world_sleep_ms(10);
}
