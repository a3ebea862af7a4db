/*
 * test_stored: this version opens everything that a release stored: its log, snapshot, backup and restore
 * point, with each kind of record that the release can write.
 */
#include "libtx/libtx_lock.h"
#include "libtx/shared/protocol/call_context.h"
#include "tests/lib/kits/calls_kit.h"
#include "tests/lib/kits/points_kit.h"
#include "tests/lib/test.h"
#include "tests/lib/world/versions.h"

enum { TRANSFERS = 600 /* more than a snapshot's worth of log */ };

static tx_client *client;
static tx_lock *lock;
static cJSON *point;
static uint64_t join_term;
static char backup[WORLD_PATH_SIZE + 16];

/* The first release has no locks and no restore points, and cannot give a key more resources. */
static bool has_version_7(void)
{
    return !versions_release_is("0.1.0");
}

static void add_key(const char *name)
{
    char key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, name, key);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, "agent", key, "bank_a"), 0, "");
    if (has_version_7())
        kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, "agent", key, "bank_b"), 0, "bank_a,bank_b");
}

static void assert_keys(void)
{
    kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "in_snapshot");
    kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "in_log");
    if (has_version_7())
        kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "bank_a,bank_b");
}

static void assert_commits(void)
{
    tx_client *fresh;

    kit_await_agents(&kit);
    fresh = kit_client(&kit);
    kit_transfer(&kit, fresh);
    tx_client_close(fresh);
    kit_assert_sound(&kit);
}

/* Commits a call, which makes a new leader log its join term. That must exceed the stored one. */
static void assert_next_join_term(const char *receipt)
{
    struct call_context context;
    struct tx_error e;
    tx_client *fresh;
    tx_call *call;
    PGconn *conn;
    txn *t;

    if (!versions_release_since("0.4.0"))
        return;
    kit_await_agents(&kit);
    fresh = kit_client(&kit);
    conn = kit_connect(&kit, 0);
    t = kit_begin(fresh);
    kit_enlist(t, "bank_a", conn);
    kit_move(conn, receipt, 0);
    if (call_stock(fresh, t, receipt, &e) != TX_OK)
        fail_msg("%s", e.msg);
    kit_commit(t, TXN_COMPLETED);
    t = kit_begin(fresh);
    assert_int_equal(txn_call(t, "stock", &call, NULL), TX_OK);
    assert_true(call_context_parse(tx_call_context(call), &context));
    assert_true(context.term > join_term);
    join_term = context.term;
    txn_free(t);
    PQfinish(conn);
    tx_client_close(fresh);
}

FIXTURE(store_with_the_release)
{
    static const char *const flags[] = {"--snapshot_size", "64k", NULL};
    static struct kit_account account;

    versions_open(&kit, "stored", &(struct kit_options){.nodes = 1, .coordinator_flags = flags});
    setenv("HOME", world_dir(kit.world), 1);
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world),
                                                                .session_timeout_ms = 10 * KIT_SETTLE_MS},
                                    NULL),
                     TX_OK);
    add_key("in_snapshot");
    assert_next_join_term("in_snapshot");
    if (has_version_7())
        assert_int_equal(tx_lock_acquire(client, "kept", TX_LOCK_EXCLUSIVE, 0, &lock, NULL), TX_OK);
    kit_hear(kit_start_transfers(&kit, KIT_DIRECT, TRANSFERS, NULL), &account, 4 * KIT_SETTLE_MS);
    world_process_await(kit.node[1], "event=snapshot", KIT_SETTLE_MS);
    add_key("in_log");
    if (versions_release_since("0.4.0"))
        versions_change(&kit, kit.node[1], RELEASED);
    assert_next_join_term("in_log");
    snprintf(backup, sizeof backup, "%s/backup", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", backup), 0, "log index");
    if (has_version_7())
        point = txadmin_answer(WORLD_ARGS("restore-point", "old", PATIENT));
}

FIXTURE(free_point)
{
    cJSON_Delete(point);
}

SUITE(.open = store_with_the_release, .close = free_point);

/* An operator may run the new script before upgrading the agents. It can remove what the old one created. */
TEST(test_the_release_works_with_the_new_setup)
{
    char conninfo[WORLD_PATH_SIZE];

    versions_use(&kit, CURRENT);
    for (int i = 0; i < 2; i++) {
        struct world_output o = world_psql(kit.world, world_server_conninfo(kit.bank[i], "postgres", conninfo),
                                           "sql/setup-postgresql.sql", WORLD_ARGS("applications=app"));

        assert_string_equal(o.error, "");
        world_output_release(&o);
        assert_int_equal(world_sql_number(kit.bank[i], "SELECT count(to_regclass('assent.marker'))"), 0);
    }
    versions_use(&kit, RELEASED);
    assert_commits();
    versions_change(&kit, kit.agent[0], RELEASED);
    assert_commits();
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), 0, "can be read");
}

TEST(test_log_and_snapshot)
{
    versions_change_all(&kit, CURRENT);
    assert_keys();
    if (has_version_7()) {
        kit_assert_admin(&kit, WORLD_ARGS("locks"), 0, "kept");
        assert_int_equal(tx_lock_watch(lock, 0, NULL), TX_OK);
        assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    }
    tx_client_close(client);
    assert_next_join_term("upgraded");
    assert_commits();
}

TEST(test_backup)
{
    world_process_kill(kit.node[1]);
    world_node_restore(kit.world, kit.node[1], 1, backup);
    assert_keys();
    assert_commits();
}

static void restore_point_with(enum version v)
{
    struct world_process *restored;

    world_process_kill(kit.node[1]);
    world_node_wipe(kit.world, 1);
    versions_set(&kit, kit.node[1], v);
    restored = world_process_make(
        kit.world, "restored", (const char *const *)kit.node[1]->argv,
        WORLD_ARGS("--restore", json_text(point, "ledger"), "--restore_point", json_text(point, "target")));
    world_process_start_ready(restored, NULL);
    assert_int_equal(world_process_stop(restored), 0);
    versions_change(&kit, kit.node[1], CURRENT);
    assert_keys();
    assert_commits();
}

/* If the release restores the point, this version finds the record of that restore in the log. */
TEST(test_restore_point, .only_if = has_version_7)
{
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "show", "old"), 0, json_text(point, "target"));
    restore_point_with(CURRENT);
    restore_point_with(RELEASED);
}
