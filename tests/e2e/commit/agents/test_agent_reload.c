/* test_agent_reload: on SIGHUP, an agent serves the resources that its file has gained. It starts with bank_a
 * (PostgreSQL); bank_b is MariaDB, and jobs is Redis. */
#include <glob.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/net/keys.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

enum { PATIENT_MS = 3600000 };

static struct monitored agent;
static char path[WORLD_PATH_SIZE], key[KEY_TEXT_SIZE];
static tx_client *client;
static txn *neighbour; /* has an open branch in bank_a during each test */

static void append(const char *text)
{
    FILE *f = fopen(path, "ae");

    assert_non_null(f);
    fputs(text, f);
    assert_int_equal(fclose(f), 0);
}

/* Leaves the line open for more settings. */
static void append_resource(const char *name, struct world_server *s)
{
    char line[WORLD_LINE_SIZE], settings[WORLD_PATH_SIZE];

    snprintf(line, sizeof line, "\nresource.%s = %s %s", name, world_server_kind(s),
             world_server_conninfo(s, "assent_agent", settings));
    append(line);
}

static void reset_file(void)
{
    unlink(path);
    append_resource("bank_a", kit.bank[0]);
}

static void reload(const char *expected)
{
    world_process_signal(agent.process, SIGHUP);
    world_process_await(agent.process, expected, KIT_SETTLE_MS);
}

static void allow(const char *resources)
{
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "tenants", "agent", key, resources), 0, "");
}

static void await_up(const char *resource)
{
    char line[WORLD_LINE_SIZE];

    snprintf(line, sizeof line, "assent_agent_resource_up{resource=\"%s\"} 1", resource);
    monitored_await(&agent, "/metrics", line);
}

static void use(const char *resource, const char *statement)
{
    struct tx_error e;

    await_up(resource);
    if (txn_exec(neighbour, resource, statement, 0, NULL, NULL, &e) != TX_OK)
        fail_msg("%s: %s", resource, e.msg);
}

static void define_agent(void)
{
    char identity[WORLD_PATH_SIZE];

    snprintf(path, sizeof path, "%s/txagentd.conf", world_dir(kit.world));
    world_identity_make(kit.world, "tenants", key);
    allow("bank_a,bank_b,jobs,listed");
    monitored_init(&agent, kit.world);
    agent.process =
        world_agent_new(kit.world, "tenants", NULL, 0,
                        WORLD_ARGS("--config", path, "--stop_timeout=60s", "--identity",
                                   world_identity(kit.world, "tenants", identity), MONITORED_FLAGS(&agent)));
}

FIXTURE(set_up)
{
    if (agent.process == NULL)
        define_agent();
    world_process_kill(agent.process);
    reset_file();
    world_process_start_ready(agent.process, NULL);
    client = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = PATIENT_MS});
    neighbour = kit_begin(client);
    use("bank_a", "UPDATE accounts SET balance = balance WHERE id = 1");
}

/* Stops the agent under a stream of SIGHUP. The open branch must still commit. */
FIXTURE(tear_down)
{
    int pid = world_process_pid(agent.process);

    world_process_signal(agent.process, SIGTERM);
    world_process_await(agent.process, "event=draining", KIT_SETTLE_MS);
    reset_file();
    append("\nserve = too_late\n");
    world_process_signal(agent.process, SIGHUP);
    kit_commit(neighbour, TXN_COMPLETED);
    tx_client_close(client);
    UNTIL (!world_process_running(agent.process), KIT_SETTLE_MS)
        kill(pid, SIGHUP);
    assert_int_equal(world_process_wait(agent.process, KIT_SETTLE_MS), 0);
    assert_false(world_process_logged(agent.process, "too_late"));
}

KIT(.mariadb = true, .redis = true, .no_agents = true, .no_reset = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_bad_file_changes_nothing_and_a_good_one_adds_every_kind)
{
    static const char *const mistakes[][2] = {
        {"\nconections = 8\n", "did you mean"},
        {"\nlog_level = loud\n", "state=failed error=\"invalid log_level"},
        {" colour=red\n", "state=failed error=\"resource last"},
    };

    for (size_t i = 0; i < sizeof mistakes / sizeof *mistakes; i++) {
        append_resource("twin", kit.bank[0]);
        append_resource("bank_b", kit.bank[1]);
        append_resource("jobs", kit.redis);
        append_resource("last", kit.bank[1]);
        append(mistakes[i][0]);
        reload(mistakes[i][1]);
        assert_null(strstr(monitored_get(&agent, "/metrics"), "bank_b"));
        reset_file();
    }
    append_resource("jobs", kit.redis);
    append_resource("bank_b", kit.bank[1]);
    reload("state=done added=2 resources=3");
    use("bank_b", "INSERT INTO receipts VALUES ('added')");
    await_up("jobs");
    assert_int_equal(txn_exec(neighbour, "jobs", "LPUSH", 2, WORLD_ARGS("mail", "job"), NULL, NULL), TX_OK);
    reload("state=done added=0 resources=3");
    assert_false(world_process_logged(agent.process, "needs_restart"));
}

static size_t count_threads(void)
{
    char pattern[WORLD_PATH_SIZE];
    glob_t threads;
    size_t n;

    snprintf(pattern, sizeof pattern, "/proc/%d/task/*", world_process_pid(agent.process));
    assert_int_equal(glob(pattern, 0, NULL, &threads), 0);
    n = threads.gl_pathc;
    globfree(&threads);
    return n;
}

/* libuv's pool must not start, because it aborts the agent if a limit on tasks forbids a thread. */
TEST(test_no_threads_are_started_for_later_resources)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), 0, "");
    UNTIL (count_threads() <= 6, KIT_SETTLE_MS) /* the loop's, the log's, a login's, and those of libraries */
        ;
}

TEST(test_a_resource_from_the_registry_is_added)
{
    char settings[WORLD_PATH_SIZE];

    world_server_conninfo(kit.bank[0], "assent_agent", settings);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "listed", "postgresql", settings), 0, "");
    append("\nserve = \"listed\"\r\n");
    reload("state=added resource=listed");
    use("listed", "INSERT INTO receipts VALUES ('listed')");
    monitored_await(&agent, "/metrics", "assent_prepared_max_slots{resource=\"listed\"} 200");
}

TEST(test_other_changes_need_a_restart_unless_a_flag_overrides_them)
{
    unlink(path);
    append_resource("bank_b", kit.bank[1]);
    append("\nconnections = 8\nstatements = none\nstop_timeout = 1s\nscan_interval = 1000ms\n");
    reload("state=done added=1 resources=2");
    assert_true(world_process_logged(agent.process, "needs_restart setting=connections"));
    assert_true(world_process_logged(agent.process, "needs_restart setting=statements"));
    assert_true(world_process_logged(agent.process, "needs_restart resource=bank_a change=removed"));
    assert_false(world_process_logged(agent.process, "setting=stop_timeout"));
    assert_false(world_process_logged(agent.process, "setting=scan_interval"));
    append_resource("bank_a", kit.bank[0]);
    append(" application_name=other");
    reload("needs_restart resource=bank_a change=altered");
    use("bank_a", "SELECT 1");
}

TEST(test_a_resource_that_the_key_lacks_waits_without_harming_the_others)
{
    append_resource("denied", kit.bank[0]);
    reload("may not serve resource denied");
    monitored_await(&agent, "/readyz", "200 OK");
    allow("denied");
    use("denied", "SELECT 1");
}

TEST(test_an_agent_is_not_ready_if_its_key_allows_nothing_or_is_revoked)
{
    char identity[WORLD_PATH_SIZE], other_key[KEY_TEXT_SIZE];
    struct monitored other;

    world_identity_make(kit.world, "other", other_key);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "other", "agent", other_key, "jobs"), 0, "");
    monitored_init(&other, kit.world);
    other.process =
        world_agent_new(kit.world, "other", &kit.bank[1], 1,
                        WORLD_ARGS("--serve=never", "--identity", world_identity(kit.world, "other", identity),
                                   MONITORED_FLAGS(&other)));
    world_process_start(other.process, NULL);
    world_process_await(other.process, "may not serve", KIT_SETTLE_MS);
    monitored_await(&other, "/readyz", "No leader serves");
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "other", "agent", other_key, "bank_b"), 0, "");
    monitored_await(&other, "/readyz", "200 OK");
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", other_key, "--yes"), 0, "");
    monitored_await(&other, "/readyz", "No leader serves");
    world_process_kill(other.process);
}

TEST(test_removed_resources_count_towards_the_limit)
{
    char name[16];

    unlink(path);
    append("serve = t1");
    for (int i = 2; i < RESOURCE_LIMIT; i++) {
        snprintf(name, sizeof name, ",t%d", i);
        append(name);
    }
    reload("state=done added=63 resources=64");
    append(",one_more");
    reload("removed ones count until it restarts");
}

/* The file is a pipe at first, which holds the agent in its start. */
TEST(test_a_signal_during_the_start_takes_effect_later)
{
    struct world_process *starting =
        world_agent_new(kit.world, "starting", NULL, 0, WORLD_ARGS("--config", path));
    FILE *fifo;

    unlink(path);
    assert_int_equal(mkfifo(path, 0600), 0);
    world_process_start(starting, NULL);
    fifo = fopen(path, "we");
    assert_non_null(fifo);
    unlink(path);
    append("serve = first, second\n");
    world_process_signal(starting, SIGHUP);
    fputs("serve = first\n", fifo);
    assert_int_equal(fclose(fifo), 0);
    world_process_await(starting, "state=added resource=second", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(starting), 0);
}

TEST(test_a_pipe_is_not_read_again)
{
    unlink(path);
    assert_int_equal(mkfifo(path, 0600), 0);
    reload("state=failed");
}
