/* test_redis_admin: what an operator sees and does with a Redis resource. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/json.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

#define ASSERT_ADMIN(code, part, ...) kit_assert_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define AWAIT_ADMIN(code, part, ...) kit_await_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)

static struct monitored node;
static char id[KIT_ID_SIZE]; /* of the last transaction */

FIXTURE(open_kit)
{
    setenv("HOME", world_dir(kit.world), 1);
}

FIXTURE(settle)
{
    world_redis_do(kit.redis, "ACL SETUSER default +@all ~* &*");
    world_redis_do(kit.redis, "CONFIG SET appendfsync always maxmemory 0");
    kit_settle(&kit);
}

static void push(txn *t, const char *key)
{
    struct tx_error e;

    if (txn_exec(t, "jobs", "LPUSH", 2, (const char *[]){key, "private"}, NULL, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

/* Commits a row and `n` jobs, the first of them under `key`. */
static void commit_jobs(const char *key, int n, enum txn_return when)
{
    tx_client *client = kit_default_client(&kit);
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, "UPDATE accounts SET balance = balance WHERE id = 1");
    for (int i = 0; i < n; i++)
        push(t, i == 0 ? key : "mail");
    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_commit(t, when);
    PQfinish(conn);
    tx_client_close(client);
}

/* The Redis branch stays prepared, because it waits for the database's. */
static void leave_prepared(const char *key, int n)
{
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    commit_jobs(key, n, TXN_DECISION_LOGGED);
}

static bool has_jobs(void *n)
{
    return world_redis_number(kit.redis, "LLEN mail") == *(int *)n;
}

static void await_jobs(int n)
{
    assert_true(world_wait(KIT_SETTLE_MS, has_jobs, &n));
}

static void finish_prepared(int n)
{
    world_process_start_ready(kit.agent[0], NULL);
    await_jobs(n);
    AWAIT_ADMIN(0, "No ", "transactions", "--in-doubt");
}

/* Replaces the coordinator by one that starts from `file`. `point` is its target, or NULL for a backup. */
static void restore(const char *file, const char *point)
{
    static unsigned n;
    char name[32], program[WORLD_PATH_SIZE], data[2 * WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE],
        keys[WORLD_PATH_SIZE];

    world_process_kill(kit.coordinator);
    snprintf(name, sizeof name, "restored_%u", ++n);
    snprintf(data, sizeof data, "%s/%s.data", world_dir(kit.world), name);
    monitored_init(&node, kit.world);
    kit.coordinator = node.process = world_process_new(
        kit.world, name,
        WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--listen", world_coordinators(kit.world),
                   MONITORED_FLAGS(&node), "--keys", world_keys(kit.world, keys), "--snapshot_clients", "*",
                   "--data_dir", data, "--identity", world_identity(kit.world, "node_0", identity), "--restore",
                   file, point != NULL ? "--restore_point" : NULL, point));
    world_process_start_ready(kit.coordinator, NULL);
}

static const char *back_up(char path[2 * WORLD_PATH_SIZE])
{
    snprintf(path, 2 * WORLD_PATH_SIZE, "%s/backup", world_dir(kit.world));
    ASSERT_ADMIN(0, "log index", "backup", path);
    return path;
}

/* show */

KIT(.redis = true, .no_reset = true);
SUITE(.open = open_kit, .set_up = settle);

/* doctor and resource test */

TEST(test_a_fit_server_passes)
{
    AWAIT_ADMIN(0, "never evicted", "doctor");
    AWAIT_ADMIN(0, "done with an empty branch", "resource", "test", "jobs");
    assert_int_equal(world_redis_number(kit.redis, "HLEN assent:jobs:prepared"), 0);
}

TEST(test_show_lists_commands_and_keys_but_no_values)
{
    struct world_output o;

    leave_prepared("a\033[2J\n\\ é", 60);
    AWAIT_ADMIN(0, "in jobs holds no locks and blocks nobody", "show", id);
    AWAIT_ADMIN(0, "LPUSH    a\\x1b[2J\\x0a\\x5c\\x20\\xc3\\xa9\nLPUSH    mail\n", "show", id);
    AWAIT_ADMIN(0, "only the first 50 of 60 commands", "show", id);
    o = world_admin(kit.world, WORLD_ARGS("--json", "show", id));
    assert_null(strstr(o.text, "private"));
    world_output_release(&o);
    finish_prepared(59);
}

TEST(test_an_unfit_server)
{
    world_redis_do(kit.redis, "CONFIG SET appendfsync everysec");
    AWAIT_ADMIN(3, "cannot use it: the server has appendfsync everysec", "doctor");
    AWAIT_ADMIN(3, "and maxmemory-policy noeviction", "resource", "test", "jobs");
    world_redis_do(kit.redis, "CONFIG SET appendfsync always maxmemory 1");
    AWAIT_ADMIN(3, "raise maxmemory", "doctor");
    AWAIT_ADMIN(3, "raise maxmemory", "resource", "test", "jobs");
    world_server_stop(kit.redis);
    AWAIT_ADMIN(3, "start the server", "resource", "test", "jobs");
    world_server_start(kit.redis);
}

TEST(test_missing_rights)
{
    world_redis_do(kit.redis, "ACL SETUSER default -lpush -mset");
    AWAIT_ADMIN(0, "lacks +lpush +mset, so transactions", "doctor");
    AWAIT_ADMIN(0, "ACL SETUSER", "resource", "test", "jobs");
    world_redis_do(kit.redis, "ACL SETUSER default -xinfo");
    AWAIT_ADMIN(3, "lacks +xinfo|stream, so the agent's scripts", "doctor");
    world_redis_do(kit.redis, "ACL SETUSER default -eval");
    AWAIT_ADMIN(3, "run txadmin setup --regrant for this resource", "resource", "test", "jobs");
}

TEST(test_the_acl_rules_of_the_manual_suffice)
{
    char path[WORLD_PATH_SIZE], line[WORLD_LINE_SIZE], rules[256] = "";
    FILE *page = fopen(world_program(kit.world, "../../docs/operations/redis.md", path), "re");

    assert_non_null(page);
    while (rules[0] == '\0' && fgets(line, sizeof line, page) != NULL)
        (void)sscanf(line, "ACL SETUSER assent_agent on >PASSWORD %255[^\n]", rules);
    assert_int_equal(fclose(page), 0);
    snprintf(line, sizeof line, "ACL SETUSER default resetkeys resetchannels -@all %s", rules);
    world_redis_do(kit.redis, line);
    AWAIT_ADMIN(0, "the user may run every command", "doctor");
    AWAIT_ADMIN(0, "done with an empty branch", "resource", "test", "jobs");
}

TEST(test_old_and_foreign_branches)
{
    char gid[GID_SIZE];
    struct txid parsed;

    leave_prepared("mail", 1);
    assert_true(txid_parse(id, &parsed));
    gid_format(&parsed, 2, gid);
    assert_int_equal(world_redis_number(kit.redis, "HSET assent:jobs:prepared %s 1 %s 1", gid, "other\n"), 1);
    AWAIT_ADMIN(3, "they block nobody, but their commands have not run", "doctor");
    AWAIT_ADMIN(3, "another coordinator group: other?", "doctor");
    world_redis_do(kit.redis, "HDEL assent:jobs:prepared %s", "other\n");
    finish_prepared(1);
}

static void assert_point_is_partial(void)
{
    char program[WORLD_PATH_SIZE], listen[32];
    struct world_output o;
    cJSON *point;

    AWAIT_ADMIN(0, "hidden: left out", "restore-point", "r", "--max-pause=5s");
    point = world_admin_json(kit.world, WORLD_ARGS("restore-point", "show", "r"), NULL);
    snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    o = world_run(kit.world,
                  WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--insecure=true", "--listen",
                             listen, "--data_dir", "partial", "--restore", json_text(point, "ledger"),
                             "--restore_point", json_text(point, "target")));
    if (strstr(o.error, "restore_partial = true") == NULL)
        fail_msg("%s", o.error);
    world_output_release(&o);
    cJSON_Delete(point);
}

/* Several agents, and their metrics */

TEST(test_a_second_agent_finishes_the_branch)
{
    struct monitored second;

    leave_prepared("mail", 1);
    monitored_init(&second, kit.world);
    second.process =
        world_agent_new(kit.world, "agent_second", &kit.redis, 1, WORLD_ARGS(MONITORED_FLAGS(&second)));
    world_process_start_ready(second.process, NULL);
    monitored_await_value(&second, "assent_agent_resource_up{resource=\"jobs\"}", 1, 1);
    AWAIT_ADMIN(0, "agent_second", "resources");
    world_process_kill(kit.redis_agent);
    AWAIT_ADMIN(0, "LPUSH", "show", id);
    finish_prepared(1);
    world_redis_do(kit.redis, "CONFIG SET appendfsync no");
    monitored_await_value(&second, "assent_agent_resource_up{resource=\"jobs\"}", 0, 0);
    assert_int_equal(world_process_stop(second.process), 0);
}

/* Restores */

TEST(test_points_and_snapshots_leave_redis_out)
{
    assert_int_equal(world_process_stop(kit.redis_agent), 0);
    AWAIT_ADMIN(0, "jobs: left out. Redis has no restore points", "restore-point", "p", "--max-pause=5s");
    ASSERT_ADMIN(0, "Left out: jobs\n", "restore-point", "show", "p");
    ASSERT_ADMIN(0, "\"skipped\"", "--json", "restore-point", "show", "p");
    AWAIT_ADMIN(0, "Left out: jobs\n", "restore-point", "p", "--max-pause=5s", "--without=jobs");
    AWAIT_ADMIN(0, "jobs is left out: Redis has no snapshots", "snapshot", "--max-pause=5s", "--", "true",
                "{snapshot}");
    AWAIT_ADMIN(1, "because Redis has no", "snapshot", "--without=bank_a,bank_b");
}

TEST(test_resolve_and_forget_after_a_restore)
{
    char path[2 * WORLD_PATH_SIZE];

    back_up(path);
    leave_prepared("mail", 1);
    restore(path, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    monitored_await_value(&node, "assent_in_doubt_branches{resource=\"jobs\"}", 1, 1);
    snprintf(path, sizeof path, "/api/show/%s", id);
    monitored_await(&node, path, "\"key\":\"mail\"");
    AWAIT_ADMIN(0, "Advice: look", "show", id);
    AWAIT_ADMIN(0, "commit", "resolve", id, "commit", "--yes");
    await_jobs(1);
    AWAIT_ADMIN(0, "Forgotten", "forget", id, "--yes");
}

/* A further branch of a finished transaction turns up. Only Redis's receipt proves the decision. */
TEST(test_a_receipt_is_a_witness)
{
    char path[2 * WORLD_PATH_SIZE], gid[GID_SIZE];
    struct txid parsed;

    back_up(path);
    commit_jobs("mail", 1, TXN_COMPLETED);
    await_jobs(1);
    restore(path, NULL);
    assert_true(txid_parse(id, &parsed));
    gid_format(&parsed, 3, gid);
    world_sql(kit.bank[1],
              "SET ROLE app; BEGIN; UPDATE accounts SET balance = balance; PREPARE TRANSACTION '%s'", gid);
    AWAIT_ADMIN(0, "Advice: commit: it is committed in jobs", "show", id);
    AWAIT_ADMIN(0, "Nothing is left", "resolve", "--all", "--yes");
    AWAIT_ADMIN(0, "Forgotten", "forget", id, "--yes");
    await_jobs(1);
}

/* The test aborts the row's branch by hand, as the database's restore would. */
TEST(test_a_job_that_was_prepared_after_the_point)
{
    char gid[GID_SIZE];
    struct txid parsed;
    cJSON *point;

    AWAIT_ADMIN(0, "Target", "restore-point", "q", "--max-pause=5s");
    point = world_admin_json(kit.world, WORLD_ARGS("restore-point", "show", "q"), NULL);
    leave_prepared("mail", 1);
    assert_true(txid_parse(id, &parsed));
    gid_format(&parsed, 1, gid);
    world_sql(kit.bank[0], "ROLLBACK PREPARED '%s'", gid);
    restore(json_text(point, "ledger"), json_text(point, "target"));
    cJSON_Delete(point);
    world_process_kill(kit.redis_agent);
    world_process_start_ready(kit.redis_agent, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    AWAIT_ADMIN(0, "Advice: look", "show", id);
    AWAIT_ADMIN(0, "", "resolve", id, "abort", "--yes");
    AWAIT_ADMIN(0, "Forgotten", "forget", id, "--yes");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    await_jobs(0);
}

/* restore() starts a coordinator that lets clients open snapshots. */
TEST(test_tx_snapshot_refuses_redis)
{
    char path[2 * WORLD_PATH_SIZE];
    PGconn *conn = kit_connect(&kit, 0);
    struct tx_error e;
    tx_client *client;
    tx_snapshot *s;

    restore(back_up(path), NULL);
    kit_await_agents(&kit);
    client = kit_default_client(&kit);
    assert_int_equal(tx_snapshot_new(client, &s, NULL), TX_OK);
    assert_int_equal(tx_snapshot_add_pg(s, "jobs", conn, NULL), TX_OK);
    assert_int_equal(tx_snapshot_open(s, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "Redis has no snapshots"));
    tx_snapshot_free(s);
    PQfinish(conn);
    tx_client_close(client);
}

TEST(test_a_broker_beside_redis_makes_a_point_partial)
{
    ASSERT_ADMIN(0, "added", "resource", "add", "hidden", "jms");
    assert_point_is_partial();
    AWAIT_ADMIN(0, "removed", "resource", "remove", "hidden");
}

TEST(test_a_declared_resource_that_is_vouched_for)
{
    struct world_process *agent =
        world_agent_new(kit.world, "agent_hidden", NULL, 0, WORLD_ARGS("--serve", "hidden"));
    char settings[128];
    int n =
        snprintf(settings, sizeof settings, "host=127.0.0.1 port=%u user=blind", world_server_port(kit.redis));

    world_redis_do(kit.redis, "ACL SETUSER blind on nopass ~* &* +@all -config");
    ASSERT_ADMIN(0, "added", "resource", "add", "hidden", "redis", settings);
    world_process_start_ready(agent, NULL);
    AWAIT_ADMIN(3, "add assume_durable=yes (txadmin resource alter)", "resource", "test", "hidden");
    snprintf(settings + n, sizeof settings - (size_t)n, " assume_durable=yes");
    ASSERT_ADMIN(0, "hidden", "resource", "alter", "hidden", settings);
    AWAIT_ADMIN(0, "the agent trusts the settings", "resource", "test", "hidden");
    AWAIT_ADMIN(0, "the agent trusts the settings", "doctor");
    assert_point_is_partial(); /* there are two Redis resources now */
    AWAIT_ADMIN(0, "hidden", "resource", "remove", "hidden", "--yes");
    assert_int_equal(world_process_stop(agent), 0);
}
