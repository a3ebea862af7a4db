/* test_haproxy: programs reach PostgreSQL, or the coordinators, only through a real HAProxy. It runs the
 * configurations of examples/haproxy, with this world's addresses. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/haproxy_kit.h"

enum { NODES = 3, SLOW_CHECKS_MS = 8000 };

/* In front of PostgreSQL */

static struct world_server *add_synchronous_standby(struct world_server *primary)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", primary, false);

    world_sql(primary, "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(primary, "SELECT pg_reload_conf()");
    assert_true(world_wait(KIT_SETTLE_MS, is_synchronous, primary));
    return standby;
}

static void balance_servers(unsigned port, struct world_server *primary, const struct world_server *standby)
{
    char *check = realpath("examples/haproxy/is-primary", NULL);

    assert_non_null(check);
    world_sql(primary, "CREATE ROLE haproxy LOGIN");
    replace("/usr/local/bin/is-primary", check);
    free(check);
    replace_address("10.0.0.10:5432", port);
    replace_address("10.0.0.11:5432", world_server_port(primary));
    replace_address("10.0.0.12:5432", world_server_port(standby));
    configure("examples/haproxy/postgresql.cfg");
    start_haproxy("haproxy", "postgresql/db2 is DOWN");
}

/* Takes a dead server out of the world, so that the checks of the books don't ask it. */
static void discard_server(struct world_server *dead)
{
    struct world *w = kit.world;
    size_t i = 0;

    while (w->servers[i] != dead)
        i++;
    w->servers[i] = w->servers[--w->n_servers];
    world_server_release(dead);
}

SUITE(.set_up = open_banks, .tear_down = close_kit);

TEST(test_the_primary_is_switched_under_load)
{
    struct world_server *primary = kit.bank[1], *standby = add_synchronous_standby(primary);
    struct world_server front = *primary; /* bank_b as the programs see it */

    front.port = world_port(kit.world);
    balance_servers(front.port, primary, standby);
    kit.bank[1] = &front;
    start_load();
    kit.bank[1] = standby;
    await_commits();

    world_server_kill(primary);
    world_standby_promote(standby);
    discard_server(primary);
    world_process_await(haproxy, "postgresql/db2 is UP", KIT_SETTLE_MS);
    await_commits();

    end_load();
}

/* In front of the coordinators */

static int walls[NODES + 1]; /* by node id; 0 if the node advertises its real address */

static void set_flag(struct world_process *p, const char *flag, const char *value)
{
    char **arg = p->argv;

    while (*arg != NULL && strcmp(*arg, flag) != 0)
        arg++;
    if (*arg == NULL)
        *arg = strdup(flag);
    free(arg[1]);
    arg[1] = strdup(value);
}

/* Makes the node advertise an address that never answers, like one behind a firewall. */
static void hide_node(unsigned id)
{
    unsigned port = world_port(kit.world);
    char address[WORLD_NAME_SIZE];

    walls[id] = world_listen(kit.world, port, 0);
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", port);
    set_flag(kit.node[id], "--advertise", address);
}

/* Gives the stopped node an HTTP endpoint, and puts its addresses into the example. */
static void balance_node(unsigned id)
{
    const char *address = world_node_address(kit.world, id) + strlen("tcp://");
    char from[WORLD_NAME_SIZE], to[WORLD_PATH_SIZE];
    struct monitored http;

    monitored_init(&http, kit.world);
    set_flag(kit.node[id], "--http_listen", http.listen);
    set_flag(kit.node[id], "--http_token_file", http.token_file);
    snprintf(from, sizeof from, "10.0.0.%u:7401 check port 7480", id);
    snprintf(to, sizeof to, "%s check port %u", address, http.port);
    replace(from, to);
    snprintf(from, sizeof from, "10.0.0.%u:7401", id);
    replace(from, address);
}

/* From here on, agents, clients and txadmin get only HAProxy's address. */
static void open_group(bool is_hidden)
{
    unsigned port;

    kit_open(&kit, "haproxy", &(struct kit_options){.nodes = NODES, .no_agents = true});
    for (unsigned id = 1; id <= NODES; id++) {
        world_process_kill(kit.node[id]);
        balance_node(id);
        if (is_hidden)
            hide_node(id);
        world_process_start(kit.node[id], NULL);
    }
    port = world_port(kit.world);
    replace_address("10.0.0.10:7401", port);
    configure("examples/haproxy/coordinators.cfg");
    start_haproxy("haproxy", "is DOWN");
    snprintf(kit.world->coordinators, sizeof kit.world->coordinators, "tcp://127.0.0.1:%u", port);
    kit_await_admin(&kit, WORLD_ARGS("node", "list", "--wait"), 0, "leader");
    start_agents();
}

FIXTURE(set_up_reachable)
{
    open_group(false);
}

FIXTURE(set_up_hidden)
{
    open_group(true);
}

FIXTURE(tear_down_hidden)
{
    for (unsigned id = 1; id <= NODES; id++)
        close(walls[id]);
    close_kit(state);
}

static void await_progress(void)
{
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
}

TEST(test_the_leader_hands_over_and_dies, .set_up = set_up_reachable)
{
    unsigned leader = kit_await_group(&kit) % NODES + 1;

    kit_load_begin(&kit, KIT_MIXED);
    kit_make_leader(&kit, leader);
    await_progress();
    world_process_kill(kit.node[leader]);
    await_progress();
    kit_load_end(&kit);
    assert_nothing_in_doubt();
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, "down");
    world_process_start_ready(kit.node[leader], NULL);
}

SUITE(.open = set_up_hidden, .close = tear_down_hidden);

TEST_AGAIN(test_the_leader_hands_over_and_dies);

/* The client's session of two seconds may expire before HAProxy has noticed. */
TEST(test_the_leader_freezes)
{
    unsigned leader = kit_await_group(&kit);

    kit_load_begin(&kit, KIT_MIXED);
    world_process_signal(kit.node[leader], SIGSTOP);
    await_progress();
    assert_int_not_equal(world_group_leader(kit.world, NODES), leader);
    world_process_signal(kit.node[leader], SIGCONT);
    kit_load_end_mixed(&kit);
    assert_nothing_in_doubt();
}

/* After a reload the old process keeps its connections, but checks the nodes no more. */
TEST(test_the_leader_changes_after_a_reload)
{
    unsigned leader = kit_await_group(&kit);
    struct world_process *old = haproxy;

    kit_load_begin(&kit, KIT_MIXED);
    start_haproxy("reloaded", "is DOWN");
    world_process_signal(old, SIGUSR1);
    world_process_await(old, "Proxy coordinators stopped", KIT_SETTLE_MS);
    kit_make_leader(&kit, leader % NODES + 1);
    await_progress();
    kit_await_agents(&kit);
    kit_load_end_mixed(&kit);
    assert_nothing_in_doubt();
}

TEST(test_doctor_reports_a_lost_majority)
{
    unsigned leader = kit_await_group(&kit);

    world_process_kill(kit.node[leader]);
    world_process_kill(kit.node[leader % NODES + 1]);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "no majority");
}

/* At HAProxy's default pace, the former leader gets requests for up to six seconds more. */
FIXTURE(set_up_slow)
{
    replace("inter 100ms fall 2 rise 1", "inter 2s fall 3 rise 2");
    set_up_hidden(state);
}

SUITE(.open = set_up_slow, .close = tear_down_hidden);

static unsigned count_lines(const char *text)
{
    unsigned n = 0;

    for (unsigned id = 1; id <= NODES; id++)
        n += world_process_count_logged(kit.node[id], text);
    return n;
}

/* Returns the leader once commits reach it. The election at the group's start may have caused a handover. */
static unsigned begin_load(unsigned *handovers)
{
    kit_load_begin(&kit, KIT_MIXED);
    await_progress();
    *handovers = count_lines("event=unreachable");
    return kit_await_group(&kit);
}

/* Commits until the balancer has settled, and returns how often the lead was handed over since begin_load(). */
static unsigned count_handovers(unsigned before)
{
    await_progress();
    for (uint64_t end_ms = world_now_ms() + SLOW_CHECKS_MS; world_now_ms() < end_ms;)
        await_progress();
    kit_load_end_mixed(&kit);
    return count_lines("event=unreachable") - before;
}

TEST(test_a_slow_balancer_does_not_undo_a_transfer)
{
    unsigned handovers, leader = begin_load(&handovers);

    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 0, "");
    assert_int_equal(count_handovers(handovers), 0);
    assert_int_not_equal(kit_await_group(&kit), leader);
}

/* The new leader may hand over to the old leader. If the program cannot reach that node, the node gives the
 * lead back. The log shows both moves as handovers. */
TEST(test_a_slow_balancer_causes_at_most_one_handover_after_an_election)
{
    unsigned handovers, leader = begin_load(&handovers), elections = count_lines("state=leader");
    unsigned asked = count_lines("it hands the lead");

    world_process_signal(kit.node[leader], SIGSTOP);
    UNTIL (count_lines("state=leader") > elections, KIT_SETTLE_MS)
        world_sleep_ms(20);
    world_process_signal(kit.node[leader], SIGCONT);
    assert_in_range(count_handovers(handovers), 0, 2);
    assert_in_range(count_lines("it hands the lead") - asked, 0, 1);
}
