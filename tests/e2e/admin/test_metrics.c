/* test_metrics: the metrics and the readiness of both daemons follow what happens to a real group. */
#include <math.h>
#include <stdio.h>
#include <time.h>

#include "libtx/libtx_lock.h"
#include "tests/lib/kits/kit.h"
#include "tests/lib/load/decisions.h"
#include "tests/lib/load/doubts.h"
#include "tests/lib/proxies/message_proxy.h"
#include "tests/lib/world/monitored.h"

#define BANK "{resource=\"bank_a\"}"

static struct monitored_group group;

FIXTURE(open_group)
{
    monitored_group_open(&group,
                         &(struct world_options){.name = "metrics", .no_fsync = true, .fail = kit_fail});
}

static void await_equal(const struct monitored *m, const char *series, double value)
{
    monitored_await_value(m, series, value, value);
}

static void await_positive(const struct monitored *m, const char *series)
{
    monitored_await_value(m, series, 1e-6, INFINITY);
}

static int sum_of_nodes(const char *series)
{
    double sum = 0;

    for (int id = 1; id <= 3; id++)
        sum += monitored_value(&group.node[id], series);
    assert_true(sum >= 0);
    return (int)sum;
}

/* Asking for the id makes a single branch commit in two phases. */
static int commit_a_note(tx_client *client)
{
    txn *t = kit_begin(client);
    struct tx_error e;
    int rc;

    assert_non_null(txn_id(t));
    assert_int_equal(txn_exec(t, "bank_a", "INSERT INTO notes VALUES (1)", 0, NULL, NULL, &e), TX_OK);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    txn_free(t);
    return rc;
}

SUITE(.open = open_group);

TEST(test_a_commit_and_an_abort)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(group.world)};
    const struct monitored *leader = monitored_leader(&group);
    struct tx_error e;
    tx_client *client;

    world_sql(group.bank, "CREATE TABLE notes (n int UNIQUE INITIALLY DEFERRED); GRANT ALL ON notes TO PUBLIC");
    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    assert_int_equal(commit_a_note(client), TX_OK);
    assert_int_equal(commit_a_note(client), TX_EROLLBACK);
    await_equal(leader, "assent_open_sessions", 1);
    tx_client_close(client);
    assert_int_equal(sum_of_nodes("assent_commits_total{cause=\"application\"}"), 1);
    assert_int_equal(sum_of_nodes("assent_aborts_total{cause=\"vote_no\"}"), 1);
    await_equal(&group.agent, "assent_commit_step_seconds_count{step=\"prepare\"}", 2);
    await_equal(&group.agent, "assent_commit_step_seconds_bucket{step=\"phase_two\",le=\"10\"}", 1);
    await_positive(&group.agent, "assent_received_bytes_total");
    await_positive(leader, "assent_commit_step_seconds_bucket{step=\"log_append\",le=\"10\"}");
    await_positive(leader, "assent_forced_write_seconds_total");
    await_positive(leader, "assent_sent_bytes_total");
    await_positive(leader, "assent_disk_free_bytes");
}

static void run_txadmin(const char *const *args)
{
    struct world_output o = world_admin(group.world, args);

    if (o.code != 0)
        fail_msg("%s", o.error);
    world_output_release(&o);
}

/* The application asks for a commit, and the ledger turns it into an abort. */
TEST(test_an_abort_for_a_broken_lock)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(group.world)};
    tx_client *client;
    txn *t;

    assert_int_equal(tx_client_open(&client, &options, NULL), TX_OK);
    t = kit_begin(client);
    assert_int_equal(txn_lock(t, "a", TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, NULL), TX_OK);
    run_txadmin(WORLD_ARGS("unlock", "a", "--yes"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
    txn_free(t);
    tx_client_close(client);
    assert_int_equal(sum_of_nodes("assent_aborts_total{cause=\"application\"}"), 0);
    assert_int_equal(sum_of_nodes("assent_aborts_total{cause=\"refused\"}"), 1);
}

TEST(test_branches_that_the_agent_may_not_finish)
{
    const struct monitored *leader = monitored_leader(&group);

    assert_int_equal(world_process_stop(group.agent.process), 0);
    world_sql(group.bank, "REVOKE app FROM assent_agent");
    doubts_make(group.world, group.bank, &(struct doubts){.commits = 2, .aborts = 1});
    world_sql(group.bank, "BEGIN; PREPARE TRANSACTION 'foreign'");
    world_process_start_ready(group.agent.process, NULL);
    await_equal(leader, "assent_in_doubt_branches" BANK, 3);
    monitored_await_value(leader, "assent_in_doubt_oldest_seconds" BANK, 1, 900);
    await_equal(leader, "assent_recovery_found_branches" BANK, 3);
    await_equal(&group.agent, "assent_prepared_max_slots" BANK, 200);
    await_equal(&group.agent, "assent_prepared_free_slots" BANK, 196);
    await_positive(&group.agent, "assent_phase_two_retries_total" BANK);
    world_sql(group.bank, "GRANT app TO assent_agent");
    await_equal(leader, "assent_in_doubt_branches" BANK, 0);
    await_equal(leader, "assent_in_doubt_oldest_seconds" BANK, 0);
    await_equal(&group.agent, "assent_agent_rollbacks_total", 1);
}

TEST(test_a_heuristic_outcome)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(group.world)};
    const struct monitored *leader = monitored_leader(&group);
    PGconn *conn = world_server_connect(group.bank, "app");
    char id[KIT_ID_SIZE];
    tx_client *client;
    txn *t;

    assert_int_equal(tx_client_open(&client, &options, NULL), TX_OK);
    t = kit_begin(client);
    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, "INSERT INTO accounts VALUES (-1, 0)");
    world_sql(group.bank, "REVOKE app FROM assent_agent");
    kit_commit(t, TXN_DECISION_LOGGED);
    world_sql(group.bank, "ROLLBACK PREPARED 'assent-%s-1'", id);
    world_sql(group.bank, "GRANT app TO assent_agent");
    await_equal(leader, "assent_heuristic_transactions", 1);
    for (int node = 1; node <= 3; node++)
        await_equal(&group.node[node], "assent_suspect_transactions", 1);
    await_equal(leader, "assent_transactions_in_flight", 0);
    assert_int_equal(sum_of_nodes("assent_heuristic_outcomes_total"), 1);
    run_txadmin(WORLD_ARGS("forget", id, "--yes"));
    await_equal(leader, "assent_heuristic_transactions", 0);
    tx_client_close(client);
    PQfinish(conn);
}

TEST(test_figures_of_a_dead_database_are_absent)
{
    const struct monitored *leader = monitored_leader(&group);
    double now_s = (double)time(NULL);

    world_server_kill(group.bank);
    await_equal(leader, "assent_resource_up" BANK, 0);
    await_equal(leader, "assent_resource_agents" BANK, 1);
    monitored_await_value(&group.agent,
                          "assent_resource_last_error_time_seconds{resource=\"bank_a\",kind=\"connection\"}",
                          now_s, now_s + 900);
    assert_true(isnan(monitored_value(leader, "assent_in_doubt_branches" BANK)) != 0);
    assert_true(isnan(monitored_value(&group.agent, "assent_prepared_free_slots" BANK)) != 0);
}

TEST(test_nodes_fail)
{
    struct monitored *first = monitored_leader(&group), *second;
    char series[64];

    world_process_kill(first->process);
    second = monitored_leader(&group);
    monitored_await_value(second, "assent_elections_total", 2, INFINITY);
    snprintf(series, sizeof series, "assent_node_up{node=\"%td\"}", first - group.node);
    await_equal(second, series, 0);
    world_process_start_ready(first->process, NULL);
    snprintf(series, sizeof series, "assent_node_lag_entries{node=\"%td\"}", first - group.node);
    await_equal(second, series, 0);
    world_process_kill(first->process);
    run_txadmin(WORLD_ARGS("--coordinators", world_node_address(group.world, (unsigned)(second - group.node)),
                           "resource", "add", "unserved", "postgresql", "dbname=none"));
    await_equal(second, "assent_resource_agents{resource=\"unserved\"}", 0);
    await_positive(second, series);
    world_process_start_ready(first->process, NULL);
}

TEST(test_only_the_leader_says_that_it_leads)
{
    const struct monitored *leader = monitored_leader(&group);

    for (struct monitored *m = &group.node[1]; m <= &group.node[3]; m++)
        monitored_await(m, "/leaderz", m == leader ? " 200 OK" : " 503 ");
}

TEST(test_readiness_needs_a_majority)
{
    world_process_kill(group.node[1].process);
    world_process_kill(group.node[2].process);
    monitored_await(&group.node[3], "/readyz", " 503 ");
    monitored_await(&group.agent, "/readyz", " 503 ");
    monitored_await(&group.node[3], "/healthz", " 200 OK");
    monitored_await(&group.agent, "/healthz", " 200 OK");
    world_process_start_ready(group.node[2].process, NULL);
    monitored_await(&group.node[2], "/readyz", " 200 OK");
    monitored_await(&group.node[3], "/readyz", " 200 OK");
    monitored_await(&group.agent, "/readyz", " 200 OK");
}

TEST(test_a_refused_agent_is_not_ready)
{
    const char *node = world_node_address(group.world, 3);

    run_txadmin(WORLD_ARGS("--coordinators", node, "key", "revoke", "agent", "--yes"));
    monitored_await(&group.agent, "/readyz", " 503 ");
    assert_int_equal(world_process_stop(group.agent.process), 0);
}

static bool pass_small_messages(void *ctx, struct message_proxy *p, struct proxied_message *m)
{
    (void)ctx;
    (void)p;
    return m->len < 4096;
}

/* Node 3 knows its leader and gets the others' greetings, but not the entries that it has missed. The
 * world is insecure, so that the proxy can drop single messages. */
TEST(test_a_node_is_ready_only_after_catching_up)
{
    struct world *w = world_new(&(struct world_options){
        .name = "catch_up", .no_fsync = true, .insecure = true, .proxies = true, .fail = kit_fail});
    struct decisions_options load = {.outstanding = 1, .count = 1100}; /* one at a time: an entry each */
    struct monitored node[4];
    struct tx_error e;
    uint64_t done;

    for (unsigned id = 1; id <= 3; id++) {
        monitored_init(&node[id], w);
        node[id].process =
            world_node_new(w, id, id < 3, WORLD_ARGS(MONITORED_FLAGS(&node[id]), "--election=1min"));
        (id == 1 ? world_node_begin : world_node_add)(w, node[id].process, id);
    }
    monitored_await(&node[3], "/readyz", " 200 OK");
    message_proxy_set_faults(world_proxy(w, 3, true), &(struct message_faults){.lose = 1000});
    load.coordinators = world_coordinators(w);
    assert_int_equal(decisions_register(w, &e), TX_OK);
    assert_int_equal(decisions_run(&load, &done, &e), TX_OK);

    message_proxy_set_faults(world_proxy(w, 3, true), &(struct message_faults){.hook = pass_small_messages});
    monitored_await(&node[3], "/readyz", "catching up");
    message_proxy_set_faults(world_proxy(w, 3, true), NULL);
    monitored_await(&node[3], "/readyz", " 200 OK");
    assert_true(world_free(w, false));
}

TEST(test_a_snapshot)
{
    struct world *w = world_new(&(struct world_options){.name = "snapshot", .fail = kit_fail});
    const struct decisions_options load = {
        .coordinators = world_coordinators(w), .outstanding = 32, .count = 2000};
    struct monitored m;
    struct tx_error e;
    uint64_t done;

    monitored_init(&m, w);
    m.process = world_coordinator_new(w, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&m), "--snapshot_size=64k"));
    world_process_start_ready(m.process, NULL);
    await_equal(&m, "assent_snapshot_size_bytes", 0);
    assert_int_equal(decisions_register(w, &e), TX_OK);
    assert_int_equal(decisions_run(&load, &done, &e), TX_OK);
    await_positive(&m, "assent_snapshot_size_bytes");
    await_equal(&m, "assent_commits_total{cause=\"application\"}", (double)done);
    assert_int_equal(world_process_stop(m.process), 0);
    world_process_start_ready(m.process, NULL);
    await_equal(&m, "assent_commits_total{cause=\"application\"}", 0);
    assert_true(world_free(w, false));
}
