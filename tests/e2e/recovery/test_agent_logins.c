/* test_agent_logins: the agent names the cause of a failed login to each kind of server, and needs no restart
 * once that is mended. test_tls has wrong certificates, test_access passwords, and test_addresses several
 * hosts. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/exec_kit.h"
#include "tests/lib/world/secured.h"

enum { KINDS = SECURED_REDIS + 1 };

static const char *const resources[KINDS] = {"pg", "maria", "redis"};
static struct secured servers[KINDS];
static struct world_process *agent;

ON_START(open_names)
{
    secured_open_names();
    secured_set_names("a.db.test");
}

FIXTURE(open_servers)
{
    secured_open_kit(&kit, "logins");
    for (enum secured_kind k = 0; k <= SECURED_REDIS; k++)
        secured_open(&servers[k], kit.world, resources[k], k);
}

FIXTURE(close_servers)
{
    for (int k = 0; k < KINDS; k++)
        secured_close(&servers[k]);
}

FIXTURE(stop_agent)
{
    for (int k = 0; k < KINDS; k++)
        tcp_proxy_thaw(servers[k].proxy);
    world_process_kill(agent);
}

SUITE(.open = open_servers, .close = close_servers, .tear_down = stop_agent);

/* Starts an agent for the first `n` kinds. */
static void serve(int n, const char *place, const char *env)
{
    char texts[KINDS][SECURED_FLAG_SIZE];
    const char *flags[KINDS + 1] = {0};

    for (int k = 0; k < n; k++)
        flags[k] = secured_flag(&servers[k], resources[k], place, texts[k]);
    agent = world_agent_new(kit.world, "agent", NULL, 0, flags);
    world_process_start(agent, env);
}

static bool has_logged(int kind, const char *text)
{
    char *log = world_process_output(agent), *rest = log, *line, name[32];
    bool is_found = false;

    snprintf(name, sizeof name, "=%s ", resources[kind]);
    while (!is_found && (line = strsep(&rest, "\n")) != NULL)
        is_found = strstr(line, name) != NULL && strstr(line, text) != NULL;
    free(log);
    return is_found;
}

/* Waits for a text about each kind in turn. Meanwhile the name server answers with `address`. */
static void await_logged(const char *const *texts, const char *address)
{
    for (int k = 0; texts[k] != NULL; k++) {
        UNTIL (has_logged(k, texts[k]), KIT_SETTLE_MS) {
            names_answer(address);
            world_sleep_ms(20);
        }
    }
}

static void await_all_up(void)
{
    await_logged(WORLD_ARGS("state=up", "state=up", "state=up"), "127.0.0.1");
}

TEST(test_an_unknown_name)
{
    serve(KINDS, "host=new.db.test", NULL);
    await_logged(WORLD_ARGS("'new.db.test' cannot be resolved", "'new.db.test' cannot be resolved",
                            "cannot connect to new.db.test"),
                 NULL);
    await_all_up();
}

TEST(test_a_refused_port)
{
    serve(KINDS, "host=a.db.test port=1", NULL);
    await_logged(WORLD_ARGS("port 1 failed: Connection refused", "Can't connect to server on 'a.db.test'",
                            "a.db.test port 1: Connection refused"),
                 NULL);
}

TEST(test_a_login_times_out)
{
    for (int k = 0; k < KINDS; k++)
        tcp_proxy_freeze(servers[k].proxy, 0);
    serve(KINDS, "host=a.db.test", NULL);
    await_logged(WORLD_ARGS("failed: no answer", "state=down", "the server does not answer"), NULL);
    for (int k = 0; k < KINDS; k++)
        tcp_proxy_thaw(servers[k].proxy);
    await_all_up();
}

static void swap_authorities(void)
{
    char ca[WORLD_PATH_SIZE], other[WORLD_PATH_SIZE];

    world_tls_file(kit.world, "ca", "crt", ca);
    world_tls_file(kit.world, "other", "crt", other);
    assert_int_equal(renameat2(AT_FDCWD, ca, AT_FDCWD, other, RENAME_EXCHANGE), 0);
}

TEST(test_a_new_authority)
{
    world_tls_authority(kit.world, "other");
    swap_authorities();
    serve(KINDS, "host=a.db.test", NULL);
    await_logged(WORLD_ARGS("certificate verify failed", "SSL error", "the server's certificate"), NULL);
    swap_authorities();
    await_all_up();
}

TEST(test_pghost_with_a_list_that_begins_with_an_unknown_name)
{
    serve(1, "", "PGHOST=gone.db.test,a.db.test");
    await_logged(WORLD_ARGS("state=up"), NULL);
    assert_false(has_logged(SECURED_POSTGRESQL, "state=down"));
}

/* The server notices no closed connection while it sleeps, so only a cancel ends the statement. */
TEST(test_a_cancel_reaches_postgresql)
{
    struct world_server *pg = servers[SECURED_POSTGRESQL].server;
    struct world_process *sleeper;

    serve(1, "host=a.db.test", NULL);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "pg"), 0, "ok");
    sleeper = start_exec("--on pg -c 'SELECT pg_sleep(600)'", NULL);
    UNTIL (world_sql_number(pg, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == 1,
           KIT_SETTLE_MS)
        world_sleep_ms(20);
    world_process_signal(sleeper, SIGINT);
    UNTIL (world_server_logged(pg, "canceling statement due to user request"), KIT_SETTLE_MS)
        world_sleep_ms(20);
}
