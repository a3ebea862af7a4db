/* test_run_within: the report and the deadline of txn_run_within(). No test measures time. Instead, the
 * client's timeouts are an hour, so a test hangs if the library waits for one of them. */
#include <limits.h>
#include <signal.h>
#include <stdio.h>

#include "libtx/libtx_lock.h"
#include "tests/e2e/commit/client/run_kit.h"

enum { HOUR_MS = 3600 * 1000, LIMIT_MS = 1500, OWN_RESULT = 42 };

static const struct tx_client_options patient_options = {
    .connect_timeout_ms = HOUR_MS, .transaction_timeout_ms = HOUR_MS, .commit_timeout_ms = HOUR_MS};

static struct txn_report report;

static int run_on(tx_client *c, txn_work *work, const void *arg, unsigned attempts, unsigned limit_ms)
{
    memset(&report, 0xff, sizeof report);
    return txn_run_within(c, work, (void *)(uintptr_t)arg, attempts, limit_ms, &report, sizeof report, &e);
}

static void assert_rollback(int rc, const char *part, struct tx_cause expected)
{
    if (rc != TX_EROLLBACK || strstr(e.msg, part) == NULL)
        fail_msg("got %d \"%s\", expected a rollback with \"%s\"", rc, rc != TX_OK ? e.msg : "", part);
    assert_string_equal(report.cause.resource, expected.resource);
    assert_string_equal(report.cause.sqlstate, expected.sqlstate);
    assert_int_equal(report.cause.number, expected.number);
    assert_int_equal(report.cause.is_temporary, expected.is_temporary);
}

static void assert_receipts(int n)
{
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "run"), n);
}

/* The report */

struct statement {
    int bank;
    const char *sql;
};

static int write_and_query(txn *t, void *arg, struct tx_error *error)
{
    const struct statement *s = arg;

    return write_both(t, NULL, error) || query(s->bank, s->sql) ? OWN_RESULT : 0;
}

TEST(a_commit_has_no_cause)
{
    assert_int_equal(run_on(client, write_both, NULL, 0, HOUR_MS), TX_OK);
    assert_string_equal(report.cause.resource, "");
    assert_int_equal(report.cause.is_temporary, 0);
    assert_int_equal(report.result, 0);
    assert_int_equal(report.attempts, 1);
    assert_true(strlen(report.id) > 20);
    assert_receipts(2);
}

TEST(reports_a_failed_statement)
{
    static const struct {
        struct statement statement;
        struct tx_cause cause;
    } failures[] = {
        {{A, "SELEKT"}, {"bank_a", "42601", 0, 0}},       {{A, WRITE}, {"bank_a", "23505", 0, 0}},
        {{A, RAISE("40001")}, {"bank_a", "40001", 0, 1}}, {{B, "SELEKT"}, {"bank_b", "42000", 1064, 0}},
        {{B, WRITE}, {"bank_b", "23000", 1062, 0}},       {{B, SIGNAL(1205)}, {"bank_b", "45000", 1205, 1}},
    };

    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        assert_rollback(run_on(client, write_and_query, &failures[i].statement, 2, 0), "", failures[i].cause);
        assert_int_equal(report.result, OWN_RESULT);
        assert_int_equal(report.attempts, 1 + failures[i].cause.is_temporary);
    }
}

static int write_through_agent(txn *t, void *sql, struct tx_error *error)
{
    return txn_exec(t, "bank_a", sql, 0, NULL, NULL, error);
}

TEST(reports_a_failed_remote_statement)
{
    assert_rollback(run_on(client, write_through_agent, "SELEKT", 0, 0), "SELEKT",
                    (struct tx_cause){"bank_a", "42601", 0, 0});
    assert_int_equal(report.result, TX_ESTATEMENT);
}

TEST(reports_a_constraint_that_fails_in_the_commit)
{
    const struct statement twice = {A, "INSERT INTO deferred VALUES (1), (1)"};

    kit_exec(pg, "CREATE TABLE deferred (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    assert_rollback(run_on(client, write_and_query, &twice, 0, 0), "duplicate",
                    (struct tx_cause){"bank_a", "23505", 0, 0});
    assert_int_equal(report.result, 0);
    kit_exec(pg, "DROP TABLE deferred");
}

static int return_own_result(txn *t, void *arg, struct tx_error *error)
{
    assert_int_equal(write_both(t, NULL, error), 0);
    error->code = *(const int *)arg;
    return error->code;
}

TEST(reports_the_functions_own_result)
{
    assert_rollback(run_on(client, return_own_result, &(int){OWN_RESULT}, 0, 0), "42", (struct tx_cause){0});
    assert_int_equal(report.result, OWN_RESULT);
    assert_rollback(run_on(client, return_own_result, &(int){TX_EBUSY}, 3, 0), "after 3 attempts",
                    (struct tx_cause){.is_temporary = 1});
    assert_int_equal(report.attempts, 3);
}

static int connect_to_dead_server(txn *t, void *is_pooled, struct tx_error *error)
{
    if (is_pooled != NULL && txn_defer(t, free, NULL, error) != TX_OK)
        return -1;
    return txn_enlist_pg(t, "bank_a", pg, error);
}

TEST(a_dead_server_is_temporary)
{
    const struct tx_cause dead = {"bank_a", .is_temporary = 1};
    tx_client *strict = kit_open_client(kit.world, (struct tx_client_options){.reconnect = "never"});

    PQfinish(pg);
    pg = PQconnectdb("host=/nonexistent");
    assert_rollback(run_on(strict, connect_to_dead_server, "pooled", 2, 0), "after 2 attempts", dead);
    assert_rollback(run_on(strict, connect_to_dead_server, NULL, 2, 0), "txn_defer()", dead);
    assert_int_equal(report.attempts, 1); /* the function would bring the same connection again */
    assert_rollback(run_on(client, connect_to_dead_server, NULL, 2, 0), "cannot connect", dead);
    tx_client_close(strict);
}

TEST(writes_only_as_much_as_the_caller_has)
{
    memset(&report, 0xff, sizeof report);
    assert_int_equal(txn_run_within(client, write_both, NULL, 0, 0, &report, sizeof report.id, NULL), TX_OK);
    assert_int_equal(report.result, -1);
    assert_int_equal(txn_run_within(client, NULL, NULL, 0, 0, NULL, 0, NULL), TX_EINVAL);
}

/* The deadline */

static tx_client *open_patient_client(void)
{
    tx_client *patient = kit_open_client(kit.world, patient_options);

    assert_int_equal(run_on(patient, write_both, NULL, 0, 0), TX_OK);
    forget_receipts();
    return patient;
}

TEST(the_deadline_cancels_a_statement)
{
    tx_client *patient = open_patient_client();
    const struct statement sleeps[] = {{A, "SELECT pg_sleep(3600)"}, {B, "DO SLEEP(3600)"}};

    assert_rollback(run_on(patient, write_and_query, &sleeps[A], 0, LIMIT_MS),
                    "the deadline has passed while waiting for bank_a",
                    (struct tx_cause){"bank_a", .is_temporary = 1});
    assert_int_equal(report.attempts, 1);
    assert_int_equal(run_on(patient, write_and_query, &sleeps[B], 0, LIMIT_MS), TX_EROLLBACK);
    assert_true(report.cause.is_temporary);
    assert_rollback(run_on(patient, write_through_agent, sleeps[A].sql, 0, LIMIT_MS), "the deadline has passed",
                    (struct tx_cause){"bank_a", .is_temporary = 1});
    assert_run(write_both, NULL, 0, TX_OK, ""); /* needs the locks */
    tx_client_close(patient);
}

TEST(the_deadline_ends_the_retries)
{
    int rc = run_on(client, write_and_query, &(struct statement){A, RAISE("40001")}, UINT_MAX, LIMIT_MS);

    assert_int_equal(rc, TX_EROLLBACK);
    assert_true(report.cause.is_temporary);
    assert_int_equal(report.attempts, n_calls);
}

static int use_up_the_time(txn *t, void *commits, struct tx_error *error)
{
    int rc = write_both(t, NULL, error);

    assert_true(txn_time_left_ms(t) <= SHORT_MS);
    while (txn_time_left_ms(t) > 0)
        world_sleep_ms(10);
    return rc == 0 && commits != NULL ? txn_commit(t, TXN_COMPLETED, error) : rc;
}

TEST(nothing_commits_after_the_deadline)
{
    for (int commits = 0; commits <= 1; commits++) {
        assert_int_equal(run_on(client, use_up_the_time, commits ? "" : NULL, 0, SHORT_MS), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "the deadline has passed"));
        assert_true(report.cause.is_temporary);
        assert_receipts(0);
    }
}

static int freeze_coordinator_before_commit(txn *t, void *arg, struct tx_error *error)
{
    world_process_signal(kit.coordinator, SIGSTOP);
    return write_both(t, arg, error);
}

TEST(frozen_coordinators_leave_doubt_with_the_id)
{
    tx_client *patient = open_patient_client();
    int rc = run_on(patient, freeze_coordinator_before_commit, NULL, 0, 3 * LIMIT_MS);

    world_process_signal(kit.coordinator, SIGCONT);
    assert_int_equal(rc, TX_EINDOUBT);
    assert_false(report.cause.is_temporary);
    assert_receipts(kit_await_outcome(client, report.id) == TX_OUTCOME_COMMITTED ? 2 : 0);
    tx_client_close(patient);
}

TEST(the_deadline_ends_the_wait_for_a_session)
{
    struct tx_client_options options = patient_options;
    tx_client *lazy;
    int rc;

    options.coordinators = world_coordinators(kit.world);
    assert_int_equal(tx_client_new(&lazy, &options, NULL), TX_OK);
    world_process_signal(kit.coordinator, SIGSTOP);
    rc = run_on(lazy, write_both, NULL, 0, SHORT_MS);
    world_process_signal(kit.coordinator, SIGCONT);
    assert_rollback(rc, "no coordinator has answered", (struct tx_cause){.is_temporary = 1});
    assert_int_equal(n_calls, 0);
    assert_int_equal(run_on(lazy, write_both, NULL, 0, 0), TX_OK);
    tx_client_close(lazy);
}

static int freeze_backend_before_commit(txn *t, void *result, struct tx_error *error)
{
    int rc = write_both(t, NULL, error);

    kill(PQbackendPID(pg), SIGSTOP);
    return rc != 0 ? rc : *(const int *)result;
}

TEST(the_deadline_ends_the_vote_and_the_rollback_of_a_frozen_server)
{
    tx_client *patient = open_patient_client();

    for (int result = 0; result <= 1; result++) {
        pid_t backend = PQbackendPID(pg);
        int rc = run_on(patient, freeze_backend_before_commit, &result, 0, LIMIT_MS);

        kill(backend, SIGCONT);
        if (result == 0)
            assert_rollback(rc, "no answer before the deadline",
                            (struct tx_cause){"bank_a", .is_temporary = 1});
        else
            assert_rollback(rc, "the function has returned 1", (struct tx_cause){0});
        open_anew();
        world_sql(kit.bank[A], WRITE); /* waits for the branch's rollback, and fails if it has committed */
        assert_receipts(1);
        forget_receipts();
    }
    tx_client_close(patient);
}

static int write_directly_and_remotely(txn *t, void *freezes_agent, struct tx_error *error)
{
    int rc = txn_enlist_pg(t, "bank_a", pg, error) || query(A, WRITE) ||
             txn_exec(t, "bank_b", WRITE, 0, NULL, NULL, error);

    if (freezes_agent != NULL)
        world_process_signal(kit.agent[B], SIGSTOP);
    return rc;
}

TEST(a_frozen_agents_vote_leaves_doubt_with_the_id)
{
    tx_client *patient = open_patient_client();
    int rc = run_on(patient, write_directly_and_remotely, "freezes", 0, LIMIT_MS);

    world_process_signal(kit.agent[B], SIGCONT);
    assert_int_equal(rc, TX_EINDOUBT);
    assert_receipts(kit_await_outcome(client, report.id) == TX_OUTCOME_COMMITTED ? 2 : 0);
    tx_client_close(patient);
}

static int write_only_remotely(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    return txn_exec(t, "bank_a", WRITE, 0, NULL, NULL, error) ||
           txn_exec(t, "bank_b", WRITE, 0, NULL, NULL, error);
}

TEST(a_decided_commit_is_a_commit_at_the_deadline)
{
    txn_work *const works[] = {write_directly_and_remotely, write_only_remotely};
    tx_client *patient = open_patient_client();

    for (size_t i = 0; i < sizeof works / sizeof *works; i++) {
        world_process_kill(kit.agent[B]);
        world_process_start_ready(kit.agent[B], "ASSENT_CRASH=agent.before_commit=kill");
        kit_await_agents(&kit);
        assert_int_equal(run_on(patient, works[i], NULL, 0, 2000), TX_OK);
        world_process_kill(kit.agent[B]);
        world_process_start_ready(kit.agent[B], NULL);
        assert_receipts(2);
        forget_receipts();
    }
    tx_client_close(patient);
}

/* A timeout that the coordinators have caused */

static int freeze_coordinator_before_lock(txn *t, void *arg, struct tx_error *error)
{
    int rc = write_both(t, arg, error);

    world_process_signal(kit.coordinator, SIGSTOP);
    return rc != 0 ? rc : txn_lock(t, "free", TX_LOCK_EXCLUSIVE, -1, error);
}

TEST(a_timeout_blames_silent_coordinators)
{
    /* The first commit of a client asks the coordinators about its resources. */
    txn_work *const works[] = {freeze_coordinator_before_commit, freeze_coordinator_before_lock};

    timeout_ms = LIMIT_MS;
    for (size_t i = 0; i < sizeof works / sizeof *works; i++) {
        int rc = run_on(client, works[i], NULL, 0, 0);

        world_process_signal(kit.coordinator, SIGCONT);
        assert_int_equal(rc, TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "the coordinators do not answer"));
        assert_null(strstr(e.msg, "shorten"));
        assert_int_equal(report.attempts, 1);
        assert_true(report.cause.is_temporary);
    }
}

TEST(a_slow_transaction_is_to_blame_itself)
{
    const struct statement sleep = {A, "SELECT pg_sleep(3600)"};

    timeout_ms = LIMIT_MS;
    assert_rollback(run_on(client, write_and_query, &sleep, 0, HOUR_MS), "shorten it",
                    (struct tx_cause){.resource = "bank_a"});
}
