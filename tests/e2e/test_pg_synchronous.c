/* test_pg_synchronous: direct branches on a server with a synchronous standby. A branch
 * counts as prepared or committed only when the standby has it, even if the server stops waiting early or the
 * session has switched the wait off.
 */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kit.h"

enum { COMMIT_MS = 3000 };

static struct kit kit;
static struct world_server *standby; /* bank_b's standby */
static tx_client *client;
static PGconn *conn[2];
static pid_t receiver; /* the standby's WAL receiver, while it is stopped */

static bool is_synchronous(void *arg)
{
    return world_sql_number(arg, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static int open_group(void **state)
{
    (void)state;
    kit_open(&kit, "pg-synchronous", NULL);
    standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    assert_true(world_wait(KIT_SETTLE_MS, is_synchronous, kit.bank[1]));
    return 0;
}

static void hold_up(void)
{
    receiver = (pid_t)world_sql_number(standby, "SELECT pid FROM pg_stat_wal_receiver");
    assert_int_equal(kill(receiver, SIGSTOP), 0);
}

static void let_run(void)
{
    if (receiver != 0)
        kill(receiver, SIGCONT);
    receiver = 0;
}

static int set_up(void **state)
{
    struct tx_client_options o = {.coordinators = world_coordinators(kit.world),
                                  .commit_timeout_ms = COMMIT_MS};
    struct tx_error e;

    (void)state;
    kit_settle(&kit);
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    kit_connect_both(&kit, conn);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    let_run();
    kit_disconnect_both(conn);
    tx_client_close(client);
    return 0;
}

/* A commit in a thread of its own. */
struct commit {
    pthread_t thread;
    txn *t;
    int rc;
    struct tx_error e;
};

static void *run_commit(void *arg)
{
    struct commit *c = arg;

    c->rc = txn_commit(c->t, TXN_COMPLETED, &c->e);
    return NULL;
}

static void start_commit(struct commit *c, const char *receipt, bool alone)
{
    c->t = kit_begin(client);
    if (!alone) {
        kit_enlist(c->t, "bank_a", conn[0]);
        kit_move(conn[0], receipt, -5);
    }
    kit_enlist(c->t, "bank_b", conn[1]);
    kit_move(conn[1], receipt, 5);
    assert_int_equal(pthread_create(&c->thread, NULL, run_commit, c), 0);
}

static void end_commit(struct commit *c, int want, const char *says)
{
    pthread_join(c->thread, NULL);
    if (c->rc != want || (says != NULL && strstr(c->e.msg, says) == NULL))
        fail_msg("told %d %s", c->rc, c->rc != TX_OK ? c->e.msg : "");
    txn_free(c->t);
}

/* Returns whether conn[1] waits for the standby in a statement that contains `query`. */
static bool waits(void *query)
{
    return world_sql_number(kit.bank[1],
                            "SELECT count(*) FROM pg_stat_activity WHERE pid = %d AND wait_event = 'SyncRep'"
                            " AND query LIKE '%%%s%%'",
                            PQbackendPID(conn[1]), (const char *)query) == 1;
}

static void await_wait(const char *query)
{
    if (!world_wait(KIT_SETTLE_MS, waits, (void *)(uintptr_t)query))
        fail_msg("\"%s\" does not wait for the standby", query);
}

/* A failover could lose a branch that the standby lacks, so this PREPARE does not count as a yes vote. */
static void test_prepare_that_stops_waiting_is_no_vote(void **state)
{
    struct commit c;

    (void)state;
    hold_up();
    start_commit(&c, "prepare", false);
    await_wait("pg_current_wal_insert_lsn");
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(%d)", PQbackendPID(conn[1]));
    end_commit(&c, TX_EROLLBACK, "bank_b: prepare: its synchronous standby");
    let_run();
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "prepare"), 0);
}

static bool is_prepared(void *server)
{
    return world_prepared_count(server) == 1;
}

/* The branch is committed only on the primary. The decision must stay on record until an agent confirms that
 * the standby has it. */
static void test_commit_that_stops_waiting_is_left_to_agents(void **state)
{
    struct commit c;

    (void)state;
    world_process_kill(kit.agent[1]);
    kit_exec(conn[1], "SET statement_timeout = '300ms'");
    world_process_signal(kit.coordinator, SIGSTOP);
    start_commit(&c, "commit", false);
    for (int i = 0; i < 2; i++)
        assert_true(world_wait(KIT_SETTLE_MS, is_prepared, kit.bank[i]));
    hold_up();
    world_process_signal(kit.coordinator, SIGCONT);
    end_commit(&c, TX_ETIMEOUT, "bank_b");
    let_run();
    world_process_start_ready(kit.agent[1], NULL);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "commit"), 2);
}

static void test_one_phase_waits_until_the_standby_has_it(void **state)
{
    struct commit c;

    (void)state;
    hold_up();
    start_commit(&c, "alone", true);
    await_wait("COMMIT");
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(%d)", PQbackendPID(conn[1]));
    await_wait("lo_create");
    let_run();
    end_commit(&c, TX_OK, NULL);
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
    kit_assert_usable(conn[1]);
}

static void test_a_standby_that_never_answers_leaves_it_in_doubt(void **state)
{
    struct commit c;

    (void)state;
    hold_up();
    start_commit(&c, "doubt", true);
    await_wait("COMMIT");
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(%d)", PQbackendPID(conn[1]));
    end_commit(&c, TX_EINDOUBT, "synchronous standby");
}

/* A session may turn off waiting for the standby, but its distributed transactions still wait. */
static void waits_in_spite_of(const char *setting)
{
    struct commit c;

    kit_exec(conn[1], setting);
    hold_up();
    start_commit(&c, setting, false);
    await_wait("pg_current_wal_insert_lsn");
    let_run();
    end_commit(&c, TX_OK, NULL);
    assert_int_equal(kit_receipts(&kit, setting), 2);
}

static void test_sessions_that_do_not_wait(void **state)
{
    (void)state;
    waits_in_spite_of("SET synchronous_commit = off");
    waits_in_spite_of("SET synchronous_commit = local");
    waits_in_spite_of("RESET synchronous_commit");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

static void count_notice(void *arg, const PGresult *res)
{
    (void)res;
    ++*(int *)arg;
}

/* The application has its own notice receiver, which must keep getting the server's notices. */
static void test_a_receiver_of_the_application(void **state)
{
    struct commit c;
    int notices = 0;

    (void)state;
    PQsetNoticeReceiver(conn[1], count_notice, &notices);
    for (int i = 0; i < 2; i++) {
        start_commit(&c, i == 0 ? "first" : "second", false);
        end_commit(&c, TX_OK, NULL);
    }
    kit_exec(conn[1], "DO $$BEGIN RAISE NOTICE 'heard'; END$$");
    assert_int_equal(notices, 1);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(test_prepare_that_stops_waiting_is_no_vote),
        TEST(test_commit_that_stops_waiting_is_left_to_agents),
        TEST(test_one_phase_waits_until_the_standby_has_it),
        TEST(test_a_standby_that_never_answers_leaves_it_in_doubt),
        TEST(test_sessions_that_do_not_wait),
        TEST(test_a_receiver_of_the_application),
    };

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
