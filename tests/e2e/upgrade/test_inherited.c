/*
 * test_inherited: one version takes over the other's staged transactions, data directories and backups. The
 * tests use a single coordinator and PostgreSQL.
 */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"
#include "tests/lib/world/world_internal.h"

enum { A_FEW = 4 /* transfers; a client uses parallel commit from the second one on */ };

FIXTURE(set_up)
{
    kit_settle(&kit);
}

/* Waits for the client to die at the crash point, and collects the results that it has printed. */
static void leave(struct world_process *client, const char *point, struct kit_account *account)
{
    kit_await_crash(client, point);
    account->n = 0;
    kit_hear(client, account, KIT_SETTLE_MS);
    assert_true(account->n > 0);
}

/* Changes the coordinator or the agents. With both in this version, the log would get a position, and there
 * would be no way back. */
static void leave_staged(enum version from, enum version to, const char *point, bool changes_agents)
{
    static struct kit_account account;
    char env[64];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:2=kill", point);
    versions_use(&kit, from);
    leave(kit_start_transfers(&kit, KIT_PARALLEL, A_FEW, env), point, &account);
    /* Kill the agents, or they would settle the staged transaction when its session expires in two seconds. */
    for (int i = 0; i < 2; i++)
        world_process_kill(kit.agent[i]);
    versions_change(&kit, kit.node[1], changes_agents ? RELEASED : to);
    for (int i = 0; i < 2; i++)
        versions_change(&kit, kit.agent[i], changes_agents ? to : RELEASED);
    versions_use(&kit, to);
    kit_assert_results(&kit, &account);
}

/* Begins a named transaction with a remote branch in bank_a and a direct one in bank_b. */
static txn *begin_named(tx_client *client, PGconn *conn)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_set_name(t, "checkout 4711"), TX_OK);
    assert_int_equal(
        txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance - 1 WHERE id = 1", 0, NULL, NULL, NULL),
        TX_OK);
    kit_enlist(t, "bank_b", conn);
    kit_exec(conn, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    return t;
}

FIXTURE(open_group)
{
    versions_open(&kit, "inherited", &(struct kit_options){.nodes = 1});
}

SUITE(.open = open_group, .set_up = set_up);

/* The agents are the released ones throughout. */
TEST(test_business_names_beside_released_programs)
{
    PGconn *conn = kit_connect(&kit, 1);
    char id[KIT_ID_SIZE];
    tx_client *client;
    txn *t;

    client = kit_default_client(&kit);
    kit_commit(begin_named(client, conn), TXN_COMPLETED);
    versions_change(&kit, kit.node[1], CURRENT);
    kit_await_agents(&kit);
    kit_commit(begin_named(client, conn), TXN_COMPLETED); /* the client notices the restart */
    t = begin_named(client, conn);
    snprintf(id, sizeof id, "%s", txn_id(t));
    world_process_kill(kit.agent[1]);
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "Name         checkout 4711");
    versions_change(&kit, kit.node[1], RELEASED);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0,
                    versions_release_is("0.1.0") ? "name: checkout 4711" : "Name         checkout 4711");
    world_process_start_ready(kit.agent[1], NULL);
    kit_assert_sound(&kit);
    tx_client_close(client);
    PQfinish(conn);
}

TEST(test_staged_by_the_other_version)
{
    static const char *const points[] = {"client.stage_sent", "client.staged", "client.parallel_told"};

    for (size_t i = 0; i < sizeof points / sizeof *points; i++) {
        for (int changes_agents = 0; changes_agents < 2; changes_agents++) {
            leave_staged(RELEASED, CURRENT, points[i], changes_agents);
            leave_staged(CURRENT, RELEASED, points[i], changes_agents);
        }
    }
}

/* Wipes the node and restores the backup. Transactions decided since the backup are left to an operator. */
static void restore(const char *file, enum version v)
{
    struct world_process *restored;

    world_process_kill(kit.node[1]);
    world_node_wipe(kit.world, 1);
    versions_set(&kit, kit.node[1], v);
    restored = world_process_make(kit.world, "restored", (const char *const *)kit.node[1]->argv,
                                  WORLD_ARGS("--restore", file));
    world_process_start_ready(restored, NULL);
    assert_int_equal(world_process_stop(restored), 0);
    world_process_start_ready(kit.node[1], NULL);
}

/* The released leader rolls a branch back if a scan reports it while the operator's decision is being logged.
 */
static void resolve_lost(const char *id, enum version v)
{
    for (int i = 0; v == RELEASED && i < 2; i++)
        world_process_kill(kit.agent[i]);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 0, "commit");
    for (int i = 0; v == RELEASED && i < 2; i++)
        world_process_start_ready(kit.agent[i], NULL);
}

static void restore_with(enum version from, enum version to)
{
    static struct kit_account account;
    char file[WORLD_PATH_SIZE];
    const char *id = account.results[0].id;

    versions_change_all(&kit, from);
    kit_await_agents(&kit);
    snprintf(file, sizeof file, "%.*s/backup-%s", WORLD_PATH_SIZE - 32, world_dir(kit.world),
             versions_name(from));
    leave(kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=kill"), "client.all_prepared", &account);
    kit_assert_admin(&kit, WORLD_ARGS("backup", file), 0, "log index");
    restore(file, to);
    versions_change_all(&kit, to);
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--in-doubt"), 0, id);
    resolve_lost(id, to);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

TEST(test_backup_of_the_other_version)
{
    restore_with(RELEASED, CURRENT);
    restore_with(CURRENT, RELEASED);
}

/* A release refuses a log with a record that it cannot read, but can restore a backup. From 0.3.0 on, it reads
 * all of this test's records. */
TEST(test_the_way_back_with_the_newest_records)
{
    char file[WORLD_PATH_SIZE], key[KEY_TEXT_SIZE];
    static struct kit_account account;

    versions_change_all(&kit, CURRENT);
    kit_await_agents(&kit);
    kit_hear(kit_start_transfers(&kit, KIT_REMOTE, 1, NULL), &account, KIT_SETTLE_MS);
    kit_await_admin(&kit, WORLD_ARGS("show", account.results[0].id), 1, ""); /* it ends after the positions */
    world_identity_make(kit.world, "branch", key);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_a"), 0, "serve bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_b"), 0,
                     "serve bank_a,bank_b");
    snprintf(file, sizeof file, "%.*s/backup-granted", WORLD_PATH_SIZE - 32, world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", file), 0, "log index");
    assert_int_equal(world_process_stop(kit.node[1]), 0);
    versions_set(&kit, kit.node[1], RELEASED);
    world_process_start(kit.node[1], NULL);
    if (versions_release_since("0.3.0"))
        kit_await_admin(&kit, WORLD_ARGS("key", "list"), 0, "bank_a,bank_b");
    else
        world_process_await(kit.node[1], "upgrade this node", KIT_SETTLE_MS);
    restore(file, RELEASED);
    kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "bank_a,bank_b");
}
