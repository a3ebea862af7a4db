/* test_pg_synchronous: branches on a server with a synchronous standby. A branch counts as prepared or
 * committed only when the standby has it on disk, even if the server stops waiting early or the session has
 * switched the wait off. With remote_apply, it counts as committed only when the standby shows it.
 */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/postgresql/driver.h"
#include "tests/lib/kits/banks_kit.h"

enum { COMMIT_MS = 3000 };

static struct world_server *standby; /* bank_b's standby */
static tx_client *client;
static PGconn *conn[2];
static pid_t receiver; /* the standby's WAL receiver, while it is stopped */

static bool is_synchronous(void *arg)
{
    return world_sql_number(arg, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static void require_standby(const char *name)
{
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = '%s'", name);
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
}

static bool takes_report(void *writer)
{
    /* A standby status update with the positions written, flushed and applied (PostgreSQL 15 manual, "Streaming
     * Replication Protocol"). */
    static const char report[34] = {'r', [1] = 0x7f, [16] = 1, [24] = 1};
    bool counts = is_synchronous(kit.bank[1]);

    assert_int_equal(PQputCopyData(writer, report, sizeof report), 1);
    assert_int_equal(PQflush(writer), 0);
    return counts;
}

/* A real standby flushes right after it writes, so remote_write would look like "on". Here a replication client
 * reports once that it has written all future WAL. The server remembers that until it stops, so a commit with
 * remote_write never waits. */
static void satisfy_remote_write(void)
{
    char settings[WORLD_PATH_SIZE + 64], conninfo[WORLD_PATH_SIZE];
    char *lsn = world_sql_text(kit.bank[1], "SELECT pg_current_wal_flush_lsn()");
    PGconn *writer;

    snprintf(settings, sizeof settings, "%s replication=true application_name=writer",
             world_server_conninfo(kit.bank[1], "postgres", conninfo));
    writer = PQconnectdb(settings);
    if (PQstatus(writer) != CONNECTION_OK)
        fail_msg("%s", PQerrorMessage(writer));
    require_standby("writer");
    snprintf(settings, sizeof settings, "START_REPLICATION %s", lsn);
    PQclear(PQexec(writer, settings));
    assert_true(world_wait(KIT_SETTLE_MS, takes_report, writer));
    world_sql(kit.bank[1], "SET synchronous_commit = remote_write; CREATE TABLE written ()");
    PQfinish(writer);
    free(lsn);
}

static bool standby_is_synchronous(void *arg)
{
    return world_sql_number(arg, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'"
                                 " AND application_name = 'standby'") == 1;
}

FIXTURE(open_group)
{
    standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_sql(kit.bank[1], "GRANT EXECUTE ON FUNCTION pg_create_restore_point TO assent_agent");
    world_sql(kit.bank[0], "GRANT EXECUTE ON FUNCTION pg_create_restore_point TO assent_agent");
    satisfy_remote_write();
    require_standby("standby");
    assert_true(world_wait(KIT_SETTLE_MS, standby_is_synchronous, kit.bank[1]));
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

/* *state is NULL unless the test needs a commit to time out. */
FIXTURE(set_up)
{
    client = kit_open_client(
        kit.world, (struct tx_client_options){.commit_timeout_ms = *state != NULL ? COMMIT_MS : KIT_SETTLE_MS});
    kit_connect_both(&kit, conn);
}

FIXTURE(tear_down)
{
    let_run();
    world_sql(standby, "SELECT pg_wal_replay_resume()");
    world_sql(kit.bank[1], "ALTER ROLE app RESET synchronous_commit");
    kit_disconnect_both(conn);
    tx_client_close(client);
}

/* A commit in a thread of its own. */
struct commit_fsm {
    pthread_t thread;
    txn *t;
    int rc;
    struct tx_error e;
};

static void *run_commit(void *arg)
{
    struct commit_fsm *c = arg;

    c->rc = txn_commit(c->t, TXN_COMPLETED, &c->e);
    return NULL;
}

static void start_thread(struct commit_fsm *c)
{
    assert_int_equal(pthread_create(&c->thread, NULL, run_commit, c), 0);
}

static void write_directly(struct commit_fsm *c, const char *receipt, bool alone)
{
    c->t = kit_begin(client);
    if (!alone) {
        kit_enlist(c->t, "bank_a", conn[0]);
        kit_move(conn[0], receipt, -5);
    }
    kit_enlist(c->t, "bank_b", conn[1]);
    kit_move(conn[1], receipt, 5);
}

static void start_commit(struct commit_fsm *c, const char *receipt, bool alone)
{
    write_directly(c, receipt, alone);
    start_thread(c);
}

static void end_commit(struct commit_fsm *c, int want, const char *says)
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

KIT();
SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

/* A failover could lose a branch that the standby lacks, so this PREPARE does not count as a yes vote. */
TEST(test_prepare_that_stops_waiting_is_no_vote, .state = &kit)
{
    struct commit_fsm c;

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
TEST(test_commit_that_stops_waiting_is_left_to_agents, .state = &kit)
{
    struct commit_fsm c;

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

TEST(test_one_phase_waits_until_the_standby_has_it)
{
    struct commit_fsm c;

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

TEST(test_a_standby_that_never_answers_leaves_it_in_doubt, .state = &kit)
{
    struct commit_fsm c;

    hold_up();
    start_commit(&c, "doubt", true);
    await_wait("COMMIT");
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(%d)", PQbackendPID(conn[1]));
    end_commit(&c, TX_EINDOUBT, "synchronous standby");
}

/* A session may turn off waiting for the standby, but its distributed transactions still wait. */
static void waits_in_spite_of(const char *setting)
{
    struct commit_fsm c;

    kit_exec(conn[1], setting);
    hold_up();
    start_commit(&c, setting, false);
    await_wait("pg_current_wal_insert_lsn");
    let_run();
    end_commit(&c, TX_OK, NULL);
    assert_int_equal(kit_receipts(&kit, setting), 2);
}

TEST(test_sessions_that_do_not_wait)
{
    waits_in_spite_of("SET synchronous_commit = off");
    waits_in_spite_of("SET synchronous_commit = local");
    waits_in_spite_of("SET synchronous_commit = remote_write");
    waits_in_spite_of("RESET synchronous_commit");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

static void count_notice(void *arg, const PGresult *res)
{
    (void)res;
    ++*(int *)arg;
}

/* The application has its own notice receiver, which must keep getting the server's notices. */
TEST(test_a_receiver_of_the_application)
{
    struct commit_fsm c;
    int notices = 0;

    PQsetNoticeReceiver(conn[1], count_notice, &notices);
    for (int i = 0; i < 2; i++) {
        start_commit(&c, i == 0 ? "first" : "second", false);
        end_commit(&c, TX_OK, NULL);
    }
    kit_exec(conn[1], "DO $$BEGIN RAISE NOTICE 'heard'; END$$");
    assert_int_equal(notices, 1);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

/* Levels of synchronous_commit. These tests use static commits, whose threads outlive a failure. */

#define APPLY "SET LOCAL synchronous_commit = remote_apply"
#define TRIAL " PREPARED ''assent-%-18446744073709551615-"

static struct commit_fsm commit;

/* Selects the sessions that wait in a statement like %s. The age excludes a wait that is about to end. */
#define WAITERS                                                                   \
    " FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%%%s%%'" \
    " AND query_start < now() - interval '100 ms'"

static bool anybody_waits(void *query)
{
    return world_sql_number(kit.bank[1], "SELECT count(*)" WAITERS, (const char *)query) > 0;
}

static void await_waiter(const char *query)
{
    if (!world_wait(KIT_SETTLE_MS / 2, anybody_waits, (void *)(uintptr_t)query))
        fail_msg("\"%s\" does not wait for the standby", query);
}

static void interrupt_waiter(const char *function, const char *query)
{
    await_waiter(query);
    world_sql(kit.bank[1], "SELECT %s(pid)" WAITERS, function, query);
}

/* The standby goes on flushing, so only remote_apply waits. */
static void pause_replay(void)
{
    world_standby_await(standby, kit.bank[1]);
    world_sql(standby, "SELECT pg_wal_replay_pause()");
}

static void resume_replay(void)
{
    world_sql(standby, "SELECT pg_wal_replay_resume()");
}

static void end_after_replay(const char *query, const char *receipt)
{
    await_waiter(query);
    resume_replay();
    end_commit(&commit, TX_OK, NULL);
    assert_int_equal(world_sql_number(standby, "SELECT count(*) FROM receipts WHERE name = '%s'", receipt), 1);
}

static void write_remotely(const char *receipt, bool alone, const char *setting)
{
    static const char insert[] = "INSERT INTO receipts VALUES ($1)";

    commit.t = kit_begin(client);
    if (!alone)
        assert_int_equal(txn_exec(commit.t, "bank_a", insert, 1, &receipt, NULL, NULL), TX_OK);
    assert_int_equal(txn_exec(commit.t, "bank_b", setting, 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(txn_exec(commit.t, "bank_b", insert, 1, &receipt, NULL, NULL), TX_OK);
}

TEST(test_direct_branches_wait_for_replay)
{
    static const struct {
        const char *session, *local;
        bool has_receiver, by_libtx;
    } cases[] = {
        {"SET synchronous_commit = remote_apply", "SELECT", false, true},
        {"SET synchronous_commit = on", APPLY, false, false},
        {"SET synchronous_commit = off", APPLY, false, false},
        {"SET synchronous_commit = remote_apply", "SELECT", true, false},
    };
    static int notices;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char receipt[] = {(char)('a' + i), '\0'};

        if (cases[i].has_receiver)
            PQsetNoticeReceiver(conn[1], count_notice, &notices);
        kit_exec(conn[1], cases[i].session);
        write_directly(&commit, receipt, false);
        kit_exec(conn[1], cases[i].local);
        pause_replay();
        start_thread(&commit);
        await_waiter("COMMIT PREPARED");
        assert_int_equal(waits("COMMIT PREPARED"), cases[i].by_libtx);
        end_after_replay("COMMIT PREPARED", receipt);
    }
}

TEST(test_remote_branches_wait_for_replay_only_if_they_ask)
{
    for (int i = 0; i < 4; i++) {
        const char asking[] = {(char)('a' + i), '\0'}, other[] = {(char)('A' + i), '\0'};

        write_remotely(asking, i % 2 == 1, APPLY);
        pause_replay();
        start_thread(&commit);
        end_after_replay("COMMIT", asking);
        pause_replay();
        write_remotely(other, i >= 2, "SELECT");
        kit_commit(commit.t, TXN_COMPLETED);
        resume_replay();
    }
}

static void set_agents_level(const char *level)
{
    world_sql(kit.bank[1], "ALTER ROLE assent_agent SET synchronous_commit = %s", level);
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_agents(&kit);
}

TEST(test_the_agents_own_level_does_not_count)
{
    set_agents_level("remote_apply");
    kit_exec(conn[1], "SET synchronous_commit = local");
    pause_replay();
    start_commit(&commit, "own", false);
    end_commit(&commit, TX_OK, NULL);
    resume_replay();
    set_agents_level("DEFAULT");
}

TEST(test_interrupted_waits_for_replay_are_repeated)
{
    static const char *const ways[] = {"pg_cancel_backend", "pg_terminate_backend"};

    for (int i = 0; i < 6; i++) {
        const char receipt[] = {(char)('a' + i), '\0'};
        bool is_direct = i >= 4;

        if (is_direct) {
            write_directly(&commit, receipt, true);
            kit_exec(conn[1], APPLY);
        } else {
            write_remotely(receipt, i >= 2, APPLY);
        }
        pause_replay();
        start_thread(&commit);
        interrupt_waiter(ways[i % 2], "COMMIT");
        end_after_replay(is_direct ? "lo_create" : "COMMIT" TRIAL, receipt);
    }
}

/* The program dies, and the coordinator and the agent restart, so only the log knows the level. */
static void crash_at(enum kit_mode mode, const char *point)
{
    char env[64];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", point);
    kit_await_crash(kit_start_transfers(&kit, mode, 5, env), point);
    assert_true(world_wait(KIT_SETTLE_MS, is_prepared, kit.bank[1])); /* earlier transfers are finished */
    world_process_kill(kit.coordinator);
    world_process_kill(kit.agent[1]);
    pause_replay();
    world_process_start_ready(kit.coordinator, NULL);
    world_process_start_ready(kit.agent[1], NULL);
}

TEST(test_recovery_keeps_the_level)
{
    crash_at(KIT_DIRECT, "client.decided");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    resume_replay();
    world_sql(kit.bank[1], "ALTER ROLE app SET synchronous_commit = remote_apply");
    for (int i = 0; i < 2; i++) {
        crash_at(i == 0 ? KIT_DIRECT : KIT_PARALLEL, i == 0 ? "client.decided" : "client.staged");
        await_waiter("COMMIT PREPARED");
        resume_replay();
        assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    }
}

/* The transaction's level is sufficient, but COMMIT PREPARED would run with the session's. */
TEST(test_the_agent_waits_for_the_flush)
{
    kit_exec(conn[1], "SET synchronous_commit = remote_write");
    write_directly(&commit, "flush", false);
    kit_exec(conn[1], "SET LOCAL synchronous_commit = on");
    world_process_signal(kit.coordinator, SIGSTOP);
    start_thread(&commit);
    assert_true(world_wait(KIT_SETTLE_MS, is_prepared, kit.bank[1]));
    world_sql(kit.bank[1], "SELECT lo_unlink(lo_create(0))"); /* returns after the PREPARE's wait */
    hold_up();
    world_process_signal(kit.coordinator, SIGCONT);
    interrupt_waiter("pg_cancel_backend", "COMMIT PREPARED");
    await_waiter("ROLLBACK" TRIAL);
    let_run();
    end_commit(&commit, TX_OK, NULL);
}

TEST(test_a_remote_prepare_waits_for_the_flush)
{
    write_remotely("remote", false, "SET LOCAL synchronous_commit = remote_write");
    hold_up();
    start_thread(&commit);
    await_waiter("PREPARE TRANSACTION");
    let_run();
    end_commit(&commit, TX_OK, NULL);
}

static void *release_restore_point(void *arg)
{
    PGconn *own = arg;
    char sql[256];
    bool has_waited = false;

    snprintf(sql, sizeof sql, "SELECT" WAITERS, "pg_create_restore_point");
    for (uint64_t end = world_now_ms() + KIT_SETTLE_MS / 2; !has_waited && world_now_ms() < end;) {
        PGresult *r = PQexec(own, sql);

        has_waited = PQntuples(r) > 0;
        PQclear(r);
        world_sleep_ms(20);
    }
    kill(receiver, SIGCONT);
    return has_waited ? arg : NULL;
}

static bool has_no_standby(void *server)
{
    return world_sql_number(server, "SELECT length(current_setting('synchronous_standby_names'))") == 0;
}

/* Lets a new agent prepare branches while the server has no synchronous standby. */
static void prepare_without_standby(void)
{
    require_standby("");
    assert_true(world_wait(KIT_SETTLE_MS, has_no_standby, kit.bank[1]));
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_agents(&kit);
    for (int i = 0; i < 8; i++) {
        const char receipt[] = {(char)('a' + i), '\0'};

        write_remotely(receipt, false, "SELECT");
        kit_commit(commit.t, TXN_COMPLETED);
    }
    require_standby("standby");
    assert_true(world_wait(KIT_SETTLE_MS, standby_is_synchronous, kit.bank[1]));
}

/* The first vote waits for the flush too, and its commit does not wait for replay. */
TEST(test_a_remote_prepare_waits_for_a_new_standby)
{
    prepare_without_standby();
    pause_replay();
    write_remotely("new", false, "SET LOCAL synchronous_commit = off");
    hold_up();
    start_thread(&commit);
    await_waiter("PREPARE");
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts WHERE name = 'new'"), 0);
    let_run();
    end_commit(&commit, TX_OK, NULL);
}

static void *run_last_statement_and_commit(void *arg)
{
    static const struct txn_statement last = {.resource = "bank_b",
                                              .text = "INSERT INTO receipts VALUES ('last')"};
    struct commit_fsm *c = arg;

    c->rc = txn_exec_all(c->t, &last, 1, 1, &c->e);
    return c->rc == TX_OK ? run_commit(c) : NULL;
}

TEST(test_an_early_vote_waits_for_a_new_standby)
{
    prepare_without_standby();
    write_remotely("early", false, "SET LOCAL synchronous_commit = off");
    hold_up();
    assert_int_equal(pthread_create(&commit.thread, NULL, run_last_statement_and_commit, &commit), 0);
    await_waiter("PREPARE");
    world_sleep_ms(1000); /* time for a wrong decision to show */
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts WHERE name = 'early'"), 0);
    let_run();
    end_commit(&commit, TX_OK, NULL);
}

TEST(test_the_agent_knows_its_insufficient_levels)
{
    static const char *const levels[] = {"off", "local", "remote_write", "on", "remote_apply"};

    for (int i = 0; i < 5; i++)
        assert_int_equal(world_sql_number(kit.bank[1],
                                          "SET synchronous_commit = %s; SELECT " PG_SKIPS_STANDBY "::int",
                                          levels[i]),
                         i < 3);
}

TEST(test_a_restore_point_waits_for_the_flush)
{
    char path[WORLD_PATH_SIZE];
    struct world_output o;
    pthread_t thread;
    void *has_waited;

    world_sql(kit.bank[1], "GRANT pg_read_all_stats TO app");
    snprintf(path, sizeof path, "%s/point", world_dir(kit.world));
    hold_up();
    assert_int_equal(pthread_create(&thread, NULL, release_restore_point, conn[1]), 0);
    o = world_admin(kit.world, WORLD_ARGS("restore-point", "point", "--dir", path));
    pthread_join(thread, &has_waited);
    if (o.code != 0)
        fail_msg("%s", o.error);
    world_output_release(&o);
    assert_non_null(has_waited);
}
