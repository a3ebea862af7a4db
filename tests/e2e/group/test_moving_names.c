/* test_moving_names: daemons return at other addresses under their old names, as pods do, and names resolve
 * late or to several addresses.
 *
 * The tests print how long commits pause, but assert no time. $STALE_MS sets how long names stay out of date.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/names.h"
#include "tests/lib/world/world_net.h"

enum { NODES = 3, HOSTS = NODES + 2, STALE_MS = 2500, PATIENCE_MS = 60000 };

static unsigned address_of[HOSTS] = {1, 2, 3, 4, 5}; /* the last byte of each host's address */
static unsigned unused_address = 100;

/* Makes the hosts' names right, and adds the lines in `more`. */
static void publish(const char *more)
{
    char lines[1024];
    int n = 0;

    for (int i = 0; i < HOSTS; i++)
        n += sprintf(lines + n, "10.77.0.%u host%d.test\n", address_of[i], i + 1);
    snprintf(lines + n, sizeof lines - (size_t)n, "%s", more);
    names_set(lines);
}

static struct world_process *daemon_on(int host)
{
    return host < NODES ? kit.node[host + 1] : kit.agent[host - NODES];
}

FIXTURE(begin)
{
    static const struct kit_options options = {.nodes = NODES, .network = true, .named = true};
    const char *why_not = names_open();

    if (why_not != NULL)
        fail_msg("%s", why_not);
    publish("");
    kit_open(&kit, "moving", &options);
    kit_await_agents(&kit);
}

/* The load: one application with direct branches and one with remote branches, both with default settings */

static struct application {
    pthread_t thread;
    tx_client *client;
    PGconn *conn[2]; /* NULL: the branches are remote */
    _Atomic bool must_stop;
    _Atomic uint64_t since_ms, first_ms; /* first_ms: when the first commit after since_ms returned; 0: none */
} applications[2];

static bool work(struct application *a, txn *t, int bank)
{
    const char *resource = bank == 0 ? "bank_a" : "bank_b";
    PGresult *result;
    char sql[256];
    bool is_done;

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", txn_id(t));
    if (a->conn[bank] == NULL)
        return txn_exec(t, resource, sql, 0, NULL, NULL, NULL) == TX_OK;
    if (PQstatus(a->conn[bank]) != CONNECTION_OK)
        PQreset(a->conn[bank]);
    if (txn_enlist_pg(t, resource, a->conn[bank], NULL) != TX_OK)
        return false;
    result = PQexec(a->conn[bank], sql);
    is_done = PQresultStatus(result) == PGRES_COMMAND_OK;
    PQclear(result);
    return is_done;
}

static void *application_run(void *arg)
{
    struct application *a = arg;
    txn *t;

    for (; !a->must_stop; world_sleep_ms(10)) {
        if (txn_begin(a->client, &t, NULL) != TX_OK)
            continue;
        if (!work(a, t, 0) || !work(a, t, 1))
            (void)txn_rollback(t, NULL);
        else if (txn_commit(t, TXN_COMPLETED, NULL) == TX_OK && a->first_ms == 0)
            a->first_ms = world_now_ms();
        txn_free(t);
    }
    return NULL;
}

static bool both_have_committed(void *arg)
{
    (void)arg;
    return applications[0].first_ms != 0 && applications[1].first_ms != 0;
}

static void await_commits(void)
{
    for (int i = 0; i < 2; i++) {
        applications[i].since_ms = world_now_ms();
        applications[i].first_ms = 0;
    }
    if (!world_wait(PATIENCE_MS, both_have_committed, NULL))
        fail_msg("%s branches do not commit", applications[0].first_ms == 0 ? "direct" : "remote");
}

static bool has_opened(void *client)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world)};

    return tx_client_open(client, &options, NULL) == TX_OK;
}

FIXTURE(load_begin)
{
    memset(applications, 0, sizeof applications);
    kit_connect_both(&kit, applications[0].conn);
    for (struct application *a = applications; a < applications + 2; a++) {
        assert_true(world_wait(PATIENCE_MS, has_opened, &a->client));
        assert_int_equal(pthread_create(&a->thread, NULL, application_run, a), 0);
    }
    await_commits();
}

FIXTURE(load_end)
{
    for (struct application *a = applications; a < applications + 2; a++) {
        a->must_stop = true;
        pthread_join(a->thread, NULL);
        tx_client_close(a->client);
    }
    kit_disconnect_both(applications[0].conn);
    kit_assert_sound(&kit);
}

/* Names that move */

/* Replaces the daemons of the first n hosts at once. No connection is closed: the old addresses fall silent. */
static void move(int n, const unsigned *addresses, unsigned stale_ms)
{
    for (int i = 0; i < n; i++)
        world_host_unplug(world_process_host(daemon_on(i)));
    for (int i = 0; i < n; i++)
        world_process_kill(daemon_on(i));
    for (int i = 0; i < n; i++) {
        address_of[i] = addresses[i];
        world_host_plug(world_process_host(daemon_on(i)), addresses[i]);
    }
    for (int i = 0; i < n; i++)
        world_process_start(daemon_on(i), NULL);
    world_sleep_ms(stale_ms);
    publish("");
    await_commits();
    print_message("names stale for %u ms: first direct commit after %d ms, first remote commit after %d ms\n",
                  stale_ms, (int)(applications[0].first_ms - applications[0].since_ms),
                  (int)(applications[1].first_ms - applications[1].since_ms));
    (void)kit_await_group(&kit);
    await_commits();
}

static unsigned stale_ms(void)
{
    const char *text = getenv("STALE_MS");

    return text != NULL ? (unsigned)atoi(text) : STALE_MS;
}

static void move_to_unused_addresses(unsigned ms)
{
    const unsigned addresses[NODES] = {unused_address, unused_address + 1, unused_address + 2};

    unused_address += NODES;
    move(NODES, addresses, ms);
}

SUITE(.open = begin, .set_up = load_begin, .tear_down = load_end);

TEST(test_new_addresses_at_once)
{
    move_to_unused_addresses(0);
}

TEST(test_new_addresses_behind_a_cache)
{
    move_to_unused_addresses(stale_ms());
}

/* Each stale name leads to a healthy node, but to the wrong one. */
TEST(test_nodes_swap_addresses)
{
    move(NODES, (const unsigned[]){address_of[1], address_of[2], address_of[0]}, stale_ms());
}

/* Stale names of coordinators lead to agents, and the other way round. The agents listen on their names. */
TEST(test_nodes_and_agents_swap_addresses)
{
    move(HOSTS, (const unsigned[]){address_of[3], address_of[4], address_of[0], address_of[1], address_of[2]},
         stale_ms());
}

/* Names that do not resolve yet */

static struct world_process *start_waiting(const char *program, const char *const *flags)
{
    struct world_process *p = strcmp(program, "txcoordd") == 0
                                  ? world_coordinator_new(kit.world, "late_node", flags)
                                  : world_agent_new(kit.world, "late_agent", kit.bank, 1, flags);

    world_process_start(p, NULL);
    world_process_await(p, "event=unresolved setting=listen address=tcp://late.test:7401", KIT_SETTLE_MS);
    return p;
}

TEST(test_daemons_wait_for_their_own_names, .set_up = no_fixture, .tear_down = no_fixture)
{
    static const char *const programs[] = {"txcoordd", "txagentd"};
    char line[64];

    for (int i = 0; i < 2; i++) {
        struct world_process *p = start_waiting(programs[i], WORLD_ARGS("--listen", "tcp://late.test:7401"));

        assert_int_equal(world_process_stop(p), 0);
        publish("10.77.0.99 late.test\n");
        world_process_start(p, NULL);
        world_process_await(p, "event=unresolved", KIT_SETTLE_MS);
        snprintf(line, sizeof line, "10.77.0.%d late.test\n", HOSTS + 1 + i);
        publish(line);
        world_process_await_ready(p);
        assert_int_equal(world_process_stop(p), 0);
        publish("");
    }
}

/* Whatever sets the name up may still be fetching the backup. */
TEST(test_a_restore_reads_its_file_after_the_wait, .set_up = no_fixture, .tear_down = no_fixture)
{
    char file[WORLD_PATH_SIZE];
    struct world_process *p;

    snprintf(file, sizeof file, "%s/late.backup", world_dir(kit.world));
    p = world_coordinator_new(kit.world, "restored",
                              WORLD_ARGS("--listen", "tcp://late.test:7401", "--restore", file));
    world_host_unplug(world_process_host(p));
    world_host_plug(world_process_host(p), 51);
    world_process_start(p, NULL);
    world_process_await(p, "event=unresolved", KIT_SETTLE_MS);
    kit_await_admin(&kit, WORLD_ARGS("backup", file), 0, "log index");
    publish("10.77.0.51 late.test\n");
    world_process_await(p, "event=ready", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(p), 0);
    publish("");
}

/* On a busy machine, the timeout may pass before the look-up has failed or counts as slow. */
static bool client_names_the_cause(void *options)
{
    struct tx_error e;
    tx_client *client;

    assert_int_equal(tx_client_open(&client, options, &e), TX_EUNREACHABLE);
    return strstr(e.msg, "tcp://typo.test:7401 (its host name") != NULL;
}

static bool txadmin_names_the_cause(void *address)
{
    struct world_output o =
        world_admin(kit.world, WORLD_ARGS("--coordinators", address, "--timeout", "1s", "status"));
    bool is_named = strstr(o.error, "tcp://typo.test:7401: its host name") != NULL;

    world_output_release(&o);
    return is_named;
}

TEST(test_errors_name_the_cause, .set_up = no_fixture, .tear_down = no_fixture)
{
    char address[] = "tcp://typo.test:7401";
    struct tx_client_options options = {.coordinators = address, .connect_timeout_ms = 1000};
    struct world_process *agent = world_agent_new(
        kit.world, "typo", kit.bank, 1, WORLD_ARGS("--listen", "none", "--coordinators", options.coordinators));

    world_process_start(agent, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, client_names_the_cause, &options));
    assert_true(world_wait(KIT_SETTLE_MS, txadmin_names_the_cause, address));
    world_process_await(agent, "tcp://typo.test:7401 (its host name", KIT_SETTLE_MS);
    world_process_kill(agent);
}

/* One name for all coordinators */

/* The name's first address belongs to a node that waits to be added, so it answers but knows no leader. */
TEST(test_one_name_for_the_group, .set_up = no_fixture, .tear_down = no_fixture)
{
    const struct tx_client_options options = {.coordinators = "tcp://all.test:7401",
                                              .connect_timeout_ms = KIT_SETTLE_MS};
    struct world_process *agent;
    struct tx_error e;
    tx_client *client;
    char lines[256];

    kit_new_node(&kit, 4, false);
    world_host_unplug(world_process_host(kit.node[4]));
    world_host_plug(world_process_host(kit.node[4]), 50);
    world_process_start(kit.node[4], NULL);
    world_process_await(kit.node[4], "event=waiting", KIT_SETTLE_MS);
    snprintf(lines, sizeof lines, "10.77.0.50 all.test\n10.77.0.%u all.test\n10.77.0.%u all.test\n",
             address_of[0], address_of[1]);
    publish(lines);
    agent = world_agent_new(kit.world, "one_name", kit.bank, 1,
                            WORLD_ARGS("--listen", "none", "--coordinators", options.coordinators));
    world_process_start(agent, NULL);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
    tx_client_close(client);
    kit_await_admin(&kit, WORLD_ARGS("--coordinators", options.coordinators, "resources"), 0, "bank_a");
    world_process_await(agent, "event=ready", KIT_SETTLE_MS);
    world_process_kill(agent);
    world_process_kill(kit.node[4]);
}
