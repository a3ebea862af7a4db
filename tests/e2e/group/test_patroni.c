/* test_patroni: bank_b is a real Patroni cluster with etcd, behind HAProxy as the manual configures it. Only
 * `make test-patroni` runs it. It needs root, to give each member a namespace that dies as a whole. */
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/haproxy_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/world/etcd.h"

enum { MEMBERS = 2, ELECTION_MS = 120000 };

static struct member {
    const char *name;
    unsigned port, api_port;
    char file[2 * WORLD_PATH_SIZE];
    struct world_process *patroni;
    struct tcp_proxy *to_etcd, *from_standby;
} members[MEMBERS] = {{.name = "db1"}, {.name = "db2"}};
static unsigned etcd_port;
static bool is_synchronous_mode;
static atomic_uint lag_ms;

/* The first member adopts bank_b's data directory, and the second clones it. */
static void write_settings(struct member *m)
{
    char home[WORLD_PATH_SIZE + 8], data[2 * WORLD_PATH_SIZE];
    FILE *out;

    snprintf(home, sizeof home, "%s/%s", world_dir(kit.world), m->name);
    assert_int_equal(mkdir(home, 0700), 0);
    assert_int_equal(chown(home, kit.world->server_uid, kit.world->server_gid), 0);
    snprintf(data, sizeof data, "%s/data", home);
    snprintf(m->file, sizeof m->file, "%s/patroni.yml", home);
    out = fopen(m->file, "w");
    assert_non_null(out);
    fprintf(out, "scope: bank\nname: %s\nwatchdog: {mode: 'off'}\n", m->name);
    fprintf(out, "etcd3: {hosts: ['127.0.0.1:%u'], use_proxies: true}\n", tcp_proxy_port(m->to_etcd));
    fprintf(out, "restapi: {listen: '127.0.0.1:%u'}\n", m->api_port);
    fprintf(out, "bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, synchronous_mode: %s}}\n",
            is_synchronous_mode ? "true" : "false");
    fprintf(out, "postgresql:\n  listen: 127.0.0.1:%u\n  connect_address: 127.0.0.1:%u\n", m->port,
            tcp_proxy_port(m->from_standby));
    fprintf(out, "  data_dir: %s\n  bin_dir: %s\n", m == members ? kit.bank[1]->data : data, kit.world->pg_bin);
    fprintf(out, "  pgpass: %s/pgpass\n", home);
    fputs("  authentication: {superuser: {username: postgres}, replication: {username: postgres}}\n"
          "  pg_hba: [host all all all trust, host replication all all trust]\n"
          "  basebackup: [{checkpoint: fast}]\n"
          "  parameters: {unix_socket_directories: '', dynamic_shared_memory_type: mmap}\n",
          out);
    assert_int_equal(fclose(out), 0);
}

static void start_member(struct member *m, const char *ready)
{
    char command[4 * WORLD_PATH_SIZE];

    m->port = world_port(kit.world);
    m->api_port = world_port(kit.world);
    m->to_etcd = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = etcd_port});
    m->from_standby = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = m->port, .delay_ms = &lag_ms});
    write_settings(m);
    /* Keep the shell as the namespace's first process, because changing the user would undo --kill-child. */
    snprintf(command, sizeof command,
             "setpriv --reuid %u --regid %u --clear-groups env -i PATH=/usr/bin:/bin patroni %s; exit",
             kit.world->server_uid, kit.world->server_gid, m->file);
    m->patroni = world_process_new(
        kit.world, m->name,
        WORLD_ARGS("/usr/bin/unshare", "--pid", "--ipc", "--kill-child", "--mount-proc", "sh", "-c", command));
    m->patroni->end_signal = SIGKILL;
    world_process_start(m->patroni, NULL);
    world_process_await(m->patroni, ready, ELECTION_MS);
}

static bool run_says(const char *const *argv, const char *part)
{
    struct world_output o = world_run(kit.world, argv);
    bool says = o.code == 0 && strstr(o.text, part) != NULL;

    world_output_release(&o);
    return says;
}

#define PATRONICTL_SAYS(part, ...) \
    run_says(WORLD_ARGS("/usr/bin/patronictl", "-c", members[0].file, __VA_ARGS__), part)

static void await_listed(const char *part)
{
    UNTIL (PATRONICTL_SAYS(part, "list"), ELECTION_MS)
        world_sleep_ms(500);
}

static long long restart_and_count_slots(void)
{
    struct world_server first = *kit.bank[1];

    first.port = members[0].port;
    assert_true(PATRONICTL_SAYS("Success", "restart", "bank", "--force"));
    return world_sql_number(&first, "SHOW max_prepared_transactions");
}

static void balance_members(void)
{
    char from[WORLD_NAME_SIZE], to[WORLD_NAME_SIZE];

    replace("option external-check", "option httpchk GET /primary");
    replace("external-check", "#");
    replace("insecure-fork-wanted", "#");
    replace_address("10.0.0.10:5432", kit.bank[1]->port);
    for (int i = 0; i < MEMBERS; i++) {
        snprintf(from, sizeof from, "10.0.0.1%d:5432", i + 1);
        snprintf(to, sizeof to, "127.0.0.1:%u port %u", members[i].port, members[i].api_port);
        replace(from, to);
    }
    configure("examples/haproxy/postgresql.cfg");
    start_haproxy("haproxy", "postgresql/db2 is DOWN");
}

static void await_synchronous_standby(void)
{
    assert_true(world_wait(ELECTION_MS, is_synchronous, kit.bank[1]));
    await_listed("Sync Standby");
}

static void start_cluster(void)
{
    etcd_port = etcd_start(kit.world);
    lag_ms = 0;
    world_sql(kit.bank[1], "ALTER SYSTEM SET max_prepared_transactions = 100");
    world_server_stop(kit.bank[1]);
    start_member(&members[0], "the leader with the lock");
    assert_int_equal(restart_and_count_slots(), 0);
    assert_true(PATRONICTL_SAYS("changed", "edit-config", "--pg", "max_prepared_transactions=200", "--force",
                                "--quiet"));
    await_listed("Pending restart");
    assert_int_equal(restart_and_count_slots(), 200);
    start_member(&members[1], "following a leader");
    balance_members();
    setenv("KIT_PAUSE_MS", "30", 1); /* such clients keep trying through an election */
}

static void check_books(void)
{
    await_commits();
    end_load();
    kit_await_admin(&kit, WORLD_ARGS("status", "--json"), 0, "\"heuristic\":\t0");
}

FIXTURE(tear_down)
{
    for (struct member *m = members; m < members + MEMBERS && m->patroni != NULL; m++) {
        world_process_kill(m->patroni);
        tcp_proxy_free(m->to_etcd);
        tcp_proxy_free(m->from_standby);
        m->patroni = NULL;
    }
    memset(loads, 0, sizeof loads);
    close_kit(state);
}

SUITE(.set_up = open_banks, .tear_down = tear_down);

TEST(test_a_switchover_and_a_lost_primary_need_nobody)
{
    is_synchronous_mode = true;
    start_cluster();
    await_synchronous_standby();
    start_load();
    await_commits();

    assert_true(PATRONICTL_SAYS("Success", "switchover", "--candidate", "db2", "--force"));
    world_process_await(haproxy, "postgresql/db1 is DOWN", ELECTION_MS);
    await_commits();
    await_synchronous_standby();
    await_commits();

    world_process_kill(members[1].patroni);
    world_process_await(haproxy, "postgresql/db1 is UP", ELECTION_MS);
    check_books();
}

/* Patroni's default: asynchronous replication */

static bool streams(void *primary)
{
    return world_sql_number(primary, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 1;
}

static void lag_under_load(void)
{
    is_synchronous_mode = false;
    start_cluster();
    assert_true(world_wait(ELECTION_MS, streams, kit.bank[1]));
    lag_ms = 50;
    start_load();
    await_commits();
}

static void check_books_after_failover(void)
{
    world_process_await(haproxy, "postgresql/db2 is UP", ELECTION_MS);
    check_books();
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0, "");
}

TEST(test_a_lost_primary_with_a_lagging_standby_splits_nothing)
{
    lag_under_load();
    tcp_proxy_freeze(members[0].from_standby, 0);
    world_sleep_ms(1500);
    world_process_kill(members[0].patroni);
    check_books_after_failover();
}

/* Programs and agents reach the old primary until Patroni demotes it. */
TEST(test_a_primary_that_is_cut_off_splits_nothing)
{
    lag_under_load();
    tcp_proxy_freeze(members[0].from_standby, 0);
    tcp_proxy_freeze(members[0].to_etcd, 0);
    check_books_after_failover();
}
