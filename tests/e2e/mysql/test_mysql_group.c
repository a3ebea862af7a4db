/* test_mysql_group: bank_b is the only member of a replication group. MySQL executes XA COMMIT even after a
 * member has left, and that member could never rejoin. */
#include "tests/lib/kits/mariadb_direct_kit.h"

static void start_group(void)
{
    world_sql(kit.bank[1], "START GROUP_REPLICATION");
    UNTIL (world_sql_number(kit.bank[1], "SELECT @@read_only") == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    kit_await_agents(&kit);
}

KIT(.mariadb = true, .settings = WORLD_ARGS("server-id=1", "log-bin=binlog", "relay-log=relay", "gtid-mode=ON",
                                            "enforce-gtid-consistency=ON"));
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_client_does_not_commit_on_a_member_that_has_left)
{
    struct tx_request request;
    struct step_reply reply;
    struct step_conn conn;
    bool is_prepared = false;
    txn *t;

    world_sql(kit.bank[1],
              "INSTALL PLUGIN group_replication SONAME 'group_replication.so';"
              "SET GLOBAL group_replication_group_name = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa',"
              " GLOBAL group_replication_local_address = '127.0.0.1:%u',"
              " GLOBAL group_replication_bootstrap_group = ON",
              world_port(kit.world));
    start_group();
    (void)txn_id(t = begin_single()); /* forces two phases */
    assert_committed(t);

    step_open_mariadb(&conn, kit_connect_mariadb(world_server_port(kit.bank[1])), false);
    (void)txn_id(t = begin_steps(&conn));
    step_work(&conn, "INSERT INTO receipts VALUES ('left')", &reply);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, NULL), TX_OK);
    while (txn_step(t, &request) != TX_DONE) {
        bool prepares = request.action == TX_QUERY && strstr(request.sql, "XA PREPARE") != NULL;

        step_serve(t, &request);
        if (prepares)
            world_sql(kit.bank[1], "STOP GROUP_REPLICATION");
        is_prepared |= prepares;
    }
    txn_free(t);
    assert_true(is_prepared);
    assert_int_equal(kit_receipts(&kit, "left"), 0);
    start_group();
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "left"), 1);
    step_close(&conn);
}
