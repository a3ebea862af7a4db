/* test_broker_admin: what operators see of a message broker and can do with it, with and without instances. */
#include <fcntl.h>
#include <math.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/kits/brokers_kit.h"
#include "tests/lib/world/monitored.h"
#include "tests/lib/world/world_internal.h"

#define ADMIN(code, part, ...) kit_assert_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define AWAIT_ADMIN(code, part, ...) kit_await_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)

static struct monitored node;

FIXTURE(open_bank)
{
    kit.world = world_new(&(struct world_options){.name = "broker_admin", .no_fsync = true, .fail = kit_fail});
    kit.bank[0] = world_server_new(kit.world, "bank_a", NULL);
    world_accounts(kit.bank[0], KIT_ACCOUNTS, KIT_BALANCE);
    world_sql(kit.bank[0], "CREATE TABLE IF NOT EXISTS receipts (id text); GRANT ALL ON receipts TO app");
    setenv("HOME", world_dir(kit.world), 1);
}

static void start_own(void)
{
    assert_ok(xa_instance_start(&own, client, "broker", &broker, &e));
}

static void stop_own(void)
{
    xa_instance_stop(&own);
    AWAIT_ADMIN(0, "no application that uses the broker", "transactions");
}

FIXTURE(open_node)
{
    open_bank(NULL);
    monitored_init(&node, kit.world);
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&node)));
    world_process_start_ready(kit.coordinator, NULL);
    kit.agent[0] = world_agent_new(kit.world, "agent_a", kit.bank, 1, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    AWAIT(world_resources_up(kit.world, WORLD_ARGS("bank_a")) == 1);
    open_broker(NULL);
    start_own();
}

FIXTURE(close_node)
{
    close_broker(NULL);
    close_kit(NULL);
}

SUITE(.set_up = open_node, .tear_down = close_node);

/* Commits, but leaves the broker's branch prepared. */
static void leave_committed(txn *t)
{
    broker.finish_code = XA_RETRY;
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    (void)run_until(t, "commit");
    txn_free(t);
}

static void commit_in_both(void)
{
    txn *t = begin_in_both();

    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    assert_ok(run_and_free(t));
}

/* Views */

TEST(test_a_broker_without_instances_is_no_fault)
{
    xa_instance_stop(&own);
    AWAIT_ADMIN(0, " idle ", "resources");
    ADMIN(0, "1 idle broker\nIn doubt      none known\n", "status");
    ADMIN(0, "can neither see nor finish", "doctor");
    ADMIN(0, "may be incomplete: no application", "transactions");
    ADMIN(1, "only an application can test", "resource", "test", "broker");
    assert_true(isnan(monitored_value(&node, "assent_resource_up{resource=\"broker\"}")));
    assert_true(isnan(monitored_value(&node, "assent_resource_agents{resource=\"broker\"}")));
}

TEST(test_a_branch_that_waits_for_an_instance_is_a_fault)
{
    leave_committed(begin_in_both());
    stop_own();
    AWAIT_ADMIN(0, "start an instance of an application", "show", id);
    ADMIN(3, "no instance runs", "doctor");
    monitored_await_value(&node, "assent_resource_agents{resource=\"broker\"}", 0, 0);
    ADMIN(1, "resource abandon broker", "resource", "remove", "broker");
    ADMIN(0, "1 of committed", "resource", "abandon", "broker", "--yes");
    broker.finish_code = XA_OK;
    start_own();
    AWAIT_ADMIN(0, "was given up, but is still prepared", "show", id);
    ADMIN(0, "Decided", "resolve", id, "commit", "--yes");
    AWAIT(broker.n_commits == 1);
}

TEST(test_metrics_count_instances_without_naming_them)
{
    monitored_await_value(&node, "assent_resource_agents{resource=\"broker\"}", 1, 1);
    assert_null(strstr(monitored_get(&node, "/metrics"), "jms:"));
}

TEST(test_doctor_reports_a_broker_that_is_down)
{
    broker.is_down = true;
    AWAIT_ADMIN(3, "connection factory", "doctor");
    ADMIN(3, "connection factory", "resource", "test", "broker");
}

TEST(test_a_broker_that_has_just_hung_fails_its_test)
{
    await_scans(&broker, 1);
    broker.delay_ms = KIT_SETTLE_MS;
    ADMIN(3, "the broker does not answer", "resource", "test", "broker");
}

TEST(test_a_slow_broker_is_up_but_its_old_list_answers_no_question)
{
    txn *t = begin_in_both();

    broker.delay_ms = 1200;
    leave_committed(t);
    AWAIT_ADMIN(0, "too slow to answer now", "show", id);
    monitored_await_value(&node, "assent_resource_up{resource=\"broker\"}", 1, 1);
    broker.delay_ms = 0;
    broker.finish_code = XA_OK;
    AWAIT(broker.n_commits == 1);
}

TEST(test_doctor_compares_the_brokers_of_instances)
{
    xa_instance_stop(&own);
    broker.identity = "right";
    wrong_broker.identity = "wrong";
    start_own();
    assert_ok(xa_instance_start(&other, other_client, "broker", &wrong_broker, &e));
    AWAIT_ADMIN(3, "reach different brokers", "doctor");
    xa_instance_stop(&other);
    assert_ok(xa_instance_start(&other, other_client, "broker", &broker, &e));
    AWAIT_ADMIN(0, "only one healthy agent for bank_a:", "doctor");
}

TEST(test_a_branch_that_only_its_client_reports_is_direct)
{
    txn *t = begin_in_both();

    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    (void)run_until(t, "prepare");
    AWAIT_ADMIN(0, "broker    direct", "show", id);
    txn_free(t);
}

TEST(test_a_forgotten_branch_shows_no_verdict)
{
    commit_in_both();
    AWAIT(look_up() == TX_OUTCOME_FORGOTTEN);
    prepare_in_broker(gid);
    AWAIT_ADMIN(0, "in doubt\nVerdict      none", "show", id);
    ADMIN(0, "no abort is presumed", "show", id);
    ADMIN(0, "Advice: commit: the history shows that it was committed", "show", id);
    ADMIN(0, "Decided", "resolve", id, "abort", "--yes");
    AWAIT(broker.n_rollbacks == 1);
    AWAIT_ADMIN(0, "Nothing is left", "resolve", "--all", "--yes");
}

TEST(test_a_forgotten_branch_without_history_gets_no_verdict)
{
    txn *t = begin_in_both();

    assert_ok(txn_start_rollback(t, &e));
    (void)run_until(t, NULL);
    txn_free(t);
    AWAIT(look_up() == TX_OUTCOME_FORGOTTEN);
    prepare_in_broker(gid);
    AWAIT_ADMIN(0, "no abort is presumed", "show", id);
    ADMIN(1, "no verdict to recommend", "resolve", id, "--yes");
    ADMIN(3, "look at the branch's messages", "resolve", "--all", "--yes");
    ADMIN(0, "Decided", "resolve", id, "abort", "--yes");
    AWAIT_ADMIN(0, "Nothing is left", "resolve", "--all", "--yes");
}

/* Commands */

TEST(test_a_broker_takes_no_settings_or_statements)
{
    char key[WORLD_PATH_SIZE];

    ADMIN(1, "no settings", "resource", "alter", "broker", "host=mq");
    ADMIN(1, "no settings", "resource", "add", "second", "jms", "host=mq");
    ADMIN(0, "applications that use this broker", "resource", "add", "second", "jms");
    world_identity(kit.world, "client", key);
    ADMIN(1, "is a message broker", "--identity", key, "exec", "--on", "broker", "-c", "SELECT 1");
    ADMIN(1, "is a message broker", "--identity", key, "exec", "--on", "second", "-c", "SELECT 1");
}

TEST(test_a_broker_is_drained_and_then_removed)
{
    leave_committed(begin_in_both());
    ADMIN(1, "stop the broker's applications", "resource", "remove", "broker");
    broker.finish_code = XA_OK;
    ADMIN(0, "its instances found no branch left", "resource", "drain", "broker");
    assert_int_equal(broker.n_prepared, 0);
    xa_instance_stop(&own);
    AWAIT_ADMIN(0, "removed", "resource", "remove", "broker");
}

TEST(test_a_drain_ends_without_instances)
{
    ADMIN(0, "is drained", "resource", "drain", "broker");
    xa_instance_stop(&own);
    ADMIN(0, "in service again", "resource", "resume", "broker");
}

/* Keys */

static int try_key(const char *who, const char *resource)
{
    tx_client *c = open_client_as(who);
    int rc = xa_instance_start(&other, c, resource, &broker, &e);

    xa_instance_stop(&other);
    tx_client_close(c);
    return rc;
}

TEST(test_the_remedy_for_a_key_works)
{
    char old[KEY_TEXT_SIZE], key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, "old", old);
    world_identity_make(kit.world, "new", key);
    ADMIN(0, "", "key", "add", "shop", "client", old);
    assert_int_equal(try_key("old", "broker"), TX_EDENIED);
    assert_non_null(strstr(e.msg, "with a new name and a new key, or with its own if they have these roles"));
    ADMIN(1, "choose another name", "key", "add", "shop", "client,agent", key, "broker");
    ADMIN(0, "", "key", "add", "shop2", "client,agent", key, "broker");
    assert_int_equal(try_key("new", "second"), TX_EDENIED);
    ADMIN(0, "", "key", "add", "shop2", "client,agent", key, "second");
    assert_ok(try_key("new", "second"));
    assert_ok(try_key("new", "broker"));
}

TEST(test_doctor_names_a_key_that_cannot_recover)
{
    char old[KEY_TEXT_SIZE], key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, "old", old);
    world_identity_make(kit.world, "new", key);
    ADMIN(0, "", "key", "add", "shop", "client", old);
    ADMIN(0, "", "key", "add", "shop2", "client,agent", key, "second");
    assert_int_equal(try_key("old", "broker"), TX_EDENIED);
    AWAIT_ADMIN(0, "warning  locked out", "doctor");
    assert_int_equal(try_key("new", "broker"), TX_EDENIED);
    AWAIT_ADMIN(0, "add it to the application's key", "doctor");
}

/* Backups */

static void assert_backups_work(void)
{
    ADMIN(0, "broker: left out", "restore-point", "nightly", "--max-pause=5s");
    ADMIN(0, "broker is left out", "snapshot", "--max-pause=5s", "--", "true", "{snapshot}");
    ADMIN(0, "", "backup", "ledger.backup");
}

TEST(test_a_refused_instance_fails_no_backup)
{
    char key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, "new", key);
    ADMIN(0, "", "key", "add", "shop", "client,agent", key, "broker");
    assert_int_equal(try_key("new", "second"), TX_EDENIED);
    assert_backups_work();
}

TEST(test_a_stuck_branch_fails_no_backup)
{
    leave_committed(begin_in_both());
    assert_backups_work();
    xa_instance_stop(&own);
    assert_backups_work();
    ADMIN(0, "loses the messages consumed since", "restore-point", "show", "nightly");
}

/* Replaces the coordinator with one that has an empty directory and these flags. */
static void restore(const char *const *flags)
{
    const char *all[WORLD_ARG_LIMIT] = {"--data_dir", "restored"};

    xa_instance_stop(&own);
    world_process_kill(kit.coordinator);
    for (size_t i = 0; flags[i] != NULL; i++)
        all[i + 2] = flags[i];
    kit.coordinator =
        world_process_make(kit.world, "restored", (const char *const *)kit.coordinator->argv, all);
    world_process_start_ready(kit.coordinator, NULL);
    ADMIN(0, "", "confirm-restore", "--yes");
}

static void restore_to_point_before_a_commit(void)
{
    cJSON *point = world_admin_json(kit.world, WORLD_ARGS("restore-point", "p", "--max-pause=5s"), NULL);

    leave_committed(begin_in_both());
    restore(WORLD_ARGS("--restore", json_text(point, "ledger"), "--restore_point", json_text(point, "target")));
    cJSON_Delete(point);
}

TEST(test_a_restore_to_a_point_rolls_back_no_later_commit)
{
    restore_to_point_before_a_commit();
    broker.finish_code = XA_OK;
    start_own();
    await_scans(&broker, 5);
    assert_int_equal(broker.n_rollbacks, 0);
    AWAIT_ADMIN(0, "no abort is presumed", "show", id);
}

TEST(test_two_brokers_need_no_partial_restore)
{
    ADMIN(0, "", "resource", "add", "second", "jms");
    restore_to_point_before_a_commit();
}

TEST(test_a_restore_leaves_a_brokers_branch_to_the_operator)
{
    txn *t = begin_in_broker();
    char in_bank[GID_SIZE];
    struct txid txid;

    assert_true(txid_parse(id, &txid));
    gid_format(&txid, 2, in_bank);
    ADMIN(0, "", "backup", "ledger.backup");
    prepare_in_broker(gid);
    world_sql(kit.bank[0], "BEGIN; SET LOCAL ROLE app; PREPARE TRANSACTION '%s'", in_bank);
    restore(WORLD_ARGS("--restore", "ledger.backup"));
    ADMIN(3, "start one", "resolve", "--all", "--yes");
    start_own();
    AWAIT_ADMIN(3, "each session has its own branch", "resolve", "--all", "--yes");
    stop_own();
    ADMIN(0, "Decided", "resolve", id, "commit", "--yes");
    AWAIT_ADMIN(1, "a branch there needs this record", "forget", id, "--yes");
    start_own();
    AWAIT(broker.n_commits == 1);
    AWAIT_ADMIN(0, "Forgotten", "forget", id, "--yes");
    txn_free(t);
}

TEST(test_an_old_image_is_confirmed_without_instances)
{
    char path[2 * WORLD_PATH_SIZE];

    leave_committed(begin_in_both());
    xa_instance_stop(&own);
    world_process_kill(kit.coordinator);
    snprintf(path, sizeof path, "%s/coordinator.data/old-image", world_dir(kit.world));
    assert_int_equal(close(creat(path, 0600)), 0);
    world_process_start_ready(kit.coordinator, NULL);
    AWAIT_ADMIN(0, "", "confirm-restore", "--yes");
    ADMIN(3, "start one", "resolve", "--all", "--yes");
    /* A rehearsal has no instance. */
    ADMIN(0, "1 of committed", "resource", "abandon", "broker", "--yes");
    AWAIT_ADMIN(0, "removed", "resource", "remove", "broker");
    AWAIT_ADMIN(0, "Nothing is left", "resolve", "--all", "--yes");
}

/* txadmin dev */

static struct world_process *dev;
static char dev_listen[32], dev_keys[2 * WORLD_PATH_SIZE];

static void start_dev(void)
{
    char tmpdir[2 * WORLD_PATH_SIZE];

    snprintf(tmpdir, sizeof tmpdir, "TMPDIR=%s", world_dir(kit.world));
    world_process_start(dev, tmpdir);
    world_process_await(dev, "Assent is running", KIT_SETTLE_MS);
}

FIXTURE(open_dev)
{
    char program[WORLD_PATH_SIZE], url[96], key[2 * WORLD_PATH_SIZE];

    open_bank(NULL);
    snprintf(url, sizeof url, "bank_a=postgresql://app@127.0.0.1:%u/bank", world_server_port(kit.bank[0]));
    snprintf(dev_listen, sizeof dev_listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    snprintf(dev_keys, sizeof dev_keys, "%s/assent-dev-%u/keys", world_dir(kit.world), geteuid());
    snprintf(key, sizeof key, "%s/assent-dev-%u/app.key", world_dir(kit.world), geteuid());
    dev = world_process_make(kit.world, "dev", WORLD_ARGS(world_program(kit.world, "txadmin", program)),
                             WORLD_ARGS("dev", "--timeout=30s", "--listen", dev_listen, url));
    start_dev();
    broker = (struct xa_mock){.identity = ""};
    client = kit_open_client(
        kit.world, (struct tx_client_options){.coordinators = dev_listen, .keys = dev_keys, .identity = key});
    other_client = kit_open_client(
        kit.world, (struct tx_client_options){.coordinators = dev_listen, .keys = dev_keys, .identity = key});
    step_open_pg(&bank, kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    assert_ok(xa_conn_new(&session, &e));
}

SUITE(.set_up = open_dev, .tear_down = close_node);

TEST(test_dev_finishes_a_brokers_branch_before_it_stops)
{
    start_own();
    leave_committed(begin_in_both());
    world_process_signal(dev, SIGINT);
    world_process_await(dev, "Stopping", KIT_SETTLE_MS);
    await_scans(&broker, 3);
    broker.finish_code = XA_OK;
    assert_int_equal(world_process_wait(dev, KIT_SETTLE_MS), 0);
    assert_int_equal(broker.n_commits, 1);
    assert_false(world_process_logged(dev, "own tools"));
}

TEST(test_dev_hides_idle_listeners_and_reports_a_broker_without_one)
{
    char ops[2 * WORLD_PATH_SIZE];
    txn *t;

    start_own();
    t = begin_in_broker();
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    assert_ok(run_and_free(t));
    world_process_await(dev, "no more local transactions", KIT_SETTLE_MS);
    t = begin_in_broker();
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    assert_ok(run_and_free(t));
    AWAIT(look_up() == TX_OUTCOME_FORGOTTEN);
    xa_instance_stop(&own);
    snprintf(ops, sizeof ops, "%s/assent-dev-%u/ops.key", world_dir(kit.world), geteuid());
    AWAIT_ADMIN(0, "no instance runs", "--coordinators", dev_listen, "--keys", dev_keys, "--identity", ops,
                "doctor");
    assert_int_equal(world_process_stop(dev), 0);
    assert_false(world_process_logged(dev, id));
    assert_true(world_process_logged(dev, "could check broker"));
}

TEST(test_dev_names_a_branch_that_is_left_and_starts_again)
{
    char advice[GID_SIZE + 16];

    start_own();
    leave_committed(begin_in_both());
    xa_instance_stop(&own);
    assert_int_equal(world_process_stop(dev), 0);
    snprintf(advice, sizeof advice, "commit %s", gid);
    assert_true(world_process_logged(dev, advice));
    start_dev();
    assert_int_equal(world_process_stop(dev), 0);
}
