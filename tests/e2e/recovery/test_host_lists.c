/* test_host_lists: with host=db1,db2, the agent bears a slow or briefly absent primary as well as with one
 * host. db1 is the primary, and db2 a standby that answers at once. The firewall of the private network needs
 * root. */
#include <limits.h>

#include "tests/lib/kits/exec_kit.h"
#include "tests/lib/world/secured.h"

enum { LOOK_UP_MS = 5000, BRANCHES = 12, POLL_MS = 20 };

static struct secured primary;
static struct world_server *standby;
static struct world_process *agent;

__attribute__((format(printf, 1, 2))) static void run_nft(const char *format, ...)
{
    char commands[WORLD_LINE_SIZE];
    struct world_output o;
    va_list args;

    va_start(args, format);
    vsnprintf(commands, sizeof commands, format, args);
    va_end(args);
    o = world_run(kit.world, WORLD_ARGS("/usr/bin/env", "nft", commands));
    if (o.code != 0)
        fail_msg("nft: %s", o.error);
    world_output_release(&o);
}

ON_START(open_names)
{
    secured_open_names();
}

FIXTURE(open_servers)
{
    char path[WORLD_PATH_SIZE];

    secured_set_names("db1.db.test db2.db.test");
    secured_open_kit(&kit, "host-lists");
    secured_open(&primary, kit.world, "primary", SECURED_POSTGRESQL);
    standby = world_standby_new(kit.world, "standby", primary.server, true);
    world_sql(standby, "ALTER SYSTEM SET ssl_cert_file = '%s'",
              world_tls_file(kit.world, "server", "crt", path));
    world_sql(standby, "ALTER SYSTEM SET ssl_key_file = '%s'",
              world_tls_file(kit.world, "server", "key", path));
    world_sql(standby, "ALTER SYSTEM SET ssl = on");
    world_sql(standby, "SELECT pg_reload_conf()");
    run_nft("table ip faults { set seen { type inet_service; flags dynamic; };"
            " set lost { type inet_service; flags dynamic, timeout; };"
            " chain in { type filter hook input priority 0; }; }");
}

FIXTURE(close_servers)
{
    run_nft("delete table ip faults");
    secured_close(&primary);
    close_kit(state);
}

SUITE(.set_up = open_servers, .tear_down = close_servers);

static void start_agent(void)
{
    char place[WORLD_PATH_SIZE], flag[SECURED_FLAG_SIZE];

    snprintf(place, sizeof place, "host=db1.db.test,db2.db.test port=%u,%u target_session_attrs=read-write",
             tcp_proxy_port(primary.proxy), world_server_port(standby));
    agent =
        world_agent_new(kit.world, "agent", NULL, 0, WORLD_ARGS(secured_flag(&primary, "bank", place, flag)));
    world_process_start(agent, NULL);
}

static void await_primary(void)
{
    world_process_await(agent, "standing=primary", KIT_SETTLE_MS);
}

/* Drops the SYNs of each connection to the primary for this long. */
static void delay_accepts(unsigned ms)
{
    unsigned port = tcp_proxy_port(primary.proxy);

    run_nft("add rule ip faults in tcp dport %u tcp sport != @seen add @seen { tcp sport }"
            " add @lost { tcp sport timeout %ums }; add rule ip faults in tcp dport %u tcp sport @lost drop",
            port, ms, port);
}

/* Holds `n` branches open at once, so that the pool must grow, and commits them. */
static void commit_branches(int n)
{
    tx_client *client = kit_default_client(&kit);
    txn *t[BRANCHES];
    struct tx_error e;

    for (int i = 0; i < n; i++) {
        t[i] = kit_begin(client);
        if (txn_exec(t[i], "bank", "SELECT 1", 0, NULL, NULL, &e) != TX_OK)
            fail_msg("%s", e.msg);
    }
    for (int i = 0; i < n; i++)
        kit_commit(t[i], TXN_COMPLETED);
    tx_client_close(client);
}

TEST(test_a_branch_that_needs_a_login_outlasts_a_short_cut)
{
    unsigned n_logins;

    start_agent();
    await_primary();
    n_logins = tcp_proxy_connections(primary.proxy);
    run_nft("add rule ip faults in tcp dport @lost drop; add element ip faults lost { %u timeout 2500ms }",
            tcp_proxy_port(primary.proxy));
    commit_branches((int)n_logins);
    assert_true(tcp_proxy_connections(primary.proxy) > n_logins);
}

/* Loopback would accept within connect(), and so before any turn could end. */
TEST(test_a_slow_look_up_does_not_use_up_the_primarys_turn)
{
    secured_set_names("");
    delay_accepts(500);
    start_agent();
    UNTIL (world_process_logged(agent, "event=resource "), 2 * KIT_SETTLE_MS) {
        if (names_is_pending("db")) {
            world_sleep_ms(LOOK_UP_MS);
            names_answer("127.0.0.1");
        }
        world_sleep_ms(POLL_MS);
    }
    assert_false(world_process_logged(agent, "state=down"));
    await_primary();
}

/* The patience is half of DIAL_MEMORY_MS, after which even short turns make way for a long one. */
TEST(test_a_slow_primary_is_reached_beside_a_quick_standby)
{
    delay_accepts(1900);
    start_agent();
    await_primary();
    commit_branches(2);
}

/* New logins work, which must not pass for a sign of life from the old connections. */
TEST(test_connections_that_a_firewall_forgot_are_dropped_together)
{
    start_agent();
    await_primary();
    commit_branches(BRANCHES);
    tcp_proxy_freeze(primary.proxy, UINT_MAX);
    UNTIL (tcp_proxy_abandoned_connections(primary.proxy) >= BRANCHES / 2, 2 * KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    assert_true(world_process_logged(agent, "does not answer"));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank"), 0, "ok");
    commit_branches(BRANCHES);
}
