/* test_first_point: restore points and snapshots work while programs of the released version are running. */
#include "tests/lib/kits/points_kit.h"
#include "tests/lib/test.h"
#include "tests/lib/world/versions.h"

enum { READS = 10 };

static PGconn *conn[2];
static tx_client *client;
static tx_snapshot *snapshot;

FIXTURE(open_group)
{
    versions_open(&kit, "first_point", &(struct kit_options){.nodes = 1});
    versions_use(&kit, CURRENT);
    setenv("HOME", world_dir(kit.world), 1);
    client = kit_client(&kit);
    kit_connect_both(&kit, conn);
    assert_int_equal(tx_snapshot_new(client, &snapshot, NULL), TX_OK);
    for (int i = 0; i < 2; i++)
        assert_int_equal(tx_snapshot_add_pg(snapshot, world_server_name(kit.bank[i]), conn[i], NULL), TX_OK);
}

FIXTURE(close_reader)
{
    tx_snapshot_free(snapshot);
    kit_disconnect_both(conn);
    tx_client_close(client);
}

SUITE(.open = open_group, .close = close_reader);

TEST(test_each_old_part_is_named)
{
    const char *const *create = WORLD_ARGS("restore-point", "first", PATIENT);
    struct tx_error e;

    kit_assert_admin(&kit, create, 1, "upgrade");
    assert_int_equal(tx_snapshot_open(snapshot, &e), TX_EPROTO);
    assert_non_null(strstr(e.msg, "too old for snapshots"));
    assert_int_equal(world_process_stop(kit.node[1]), 0);
    kit.node[1] = world_process_make(kit.world, "upgraded", (const char *const *)kit.node[1]->argv,
                                     WORLD_ARGS("--snapshot_clients=*"));
    versions_change(&kit, kit.node[1], CURRENT);
    kit_await_admin(&kit, create, 1, "bank_b: its agent is too old");
    for (int i = 0; i < 2; i++) {
        versions_change(&kit, kit.agent[i], CURRENT);
        world_sql(kit.bank[i], "GRANT EXECUTE ON FUNCTION pg_create_restore_point TO assent_agent");
    }
    kit_await_admin(&kit, create, 0, "recovery_target_name");
}

static bool snapshot_opens(void *arg)
{
    return tx_snapshot_open(arg, NULL) == TX_OK;
}

static long long money_in(PGconn *bank)
{
    PGresult *r = PQexec(bank, "SELECT sum(balance) FROM accounts");
    long long sum;

    assert_int_equal(PQntuples(r), 1);
    sum = atoll(PQgetvalue(r, 0, 0));
    PQclear(r);
    return sum;
}

/* Released clients do not understand the request to report finished branches at once. */
TEST(test_snapshots_while_old_clients_write)
{
    versions_use(&kit, RELEASED);
    setenv("KIT_PAUSE_MS", "5", 1);
    load_start();
    for (int i = 0; i < READS; i++) {
        assert_true(load_goes_on(KIT_SETTLE_MS));
        assert_true(world_wait(KIT_SETTLE_MS, snapshot_opens, snapshot));
        assert_int_equal(money_in(conn[0]) + money_in(conn[1]), ALL_MONEY);
        assert_int_equal(tx_snapshot_close(snapshot, NULL), TX_OK);
    }
    load_kill();
    kit_assert_sound(&kit);
}
