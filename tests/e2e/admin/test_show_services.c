/* test_show_services: what operators see of calls: the service of each branch, and denied joins. */
#include "tests/lib/kits/calls_kit.h"

KIT(.no_reset = true);

TEST(test_show_names_the_service)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    char id[KIT_ID_SIZE];
    struct tx_error e;

    snprintf(id, sizeof id, "%s", txn_id(t));
    if (call_stock(client, t, "shown", &e) != TX_OK)
        fail_msg("%s", e.msg);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "bank_b    stock    direct  prepared");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 1, "it has called services");

    world_process_kill(kit.agent[1]);
    kit_commit(t, TXN_DECISION_LOGGED);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "bank_b    stock    direct  committing");
    kit_assert_admin(&kit, WORLD_ARGS("--json", "show", id), 0, "\"service\":\t\"stock\"");

    world_process_start_ready(kit.agent[1], NULL);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "shown"), 1);
    tx_client_close(client);
}

/* The leader has no join: a new one would not have it either. Only the caller's report shows the call. */
TEST(test_no_forced_commit_with_an_open_call)
{
    const struct txn_statement write = {"bank_a", "INSERT INTO receipts VALUES ('half')", 0, NULL, NULL};
    tx_client *client = kit_default_client(&kit);
    PGconn *conn = kit_connect(&kit, 1);
    txn *t = kit_begin(client);
    const char *id = txn_id(t);
    tx_call *call;

    assert_int_equal(txn_call(t, "stock", &call, NULL), TX_OK);
    kit_enlist(t, "bank_b", conn);
    assert_int_equal(txn_exec(t, "bank_a", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(txn_exec_all(t, &write, 1, 1, NULL), TX_OK);
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "  prepared  ");
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 1, "it has called services");
    txn_free(t);
    PQfinish(conn);
    tx_client_close(client);
}

TEST(test_a_denied_join_is_audited)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client), *joined;
    tx_call *call;

    assert_int_equal(txn_call(t, "stock", &call, NULL), TX_OK);
    assert_int_equal(txn_join(client, tx_call_context(call), "nobody", &joined, NULL), TX_EDENIED);
    world_process_await(kit.coordinator, "act=join outcome=denied", KIT_SETTLE_MS);
    txn_free(joined);
    txn_free(t);
    tx_client_close(client);
}
