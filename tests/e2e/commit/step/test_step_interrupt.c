/* test_step_interrupt: owners, interrupts and the time limit of a request. Deadlock detection is off, so that
 * only an interrupt can end these waits. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include "libtx/client/session/open_txns.h"
#include "tests/lib/kits/step_banks_kit.h"

enum { TASK = 7, OTHER_TASK = 8 };

#define WAITING "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"

static void await_number(int bank, const char *sql, long long number)
{
    UNTIL (world_sql_number(kit.bank[bank], "%s", sql) == number, KIT_SETTLE_MS)
        world_sleep_ms(10);
}

static void await_waiter(void)
{
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "waiting");
}

/* Interrupts the operation, and checks its result. */
static void interrupt(txn *t)
{
    struct tx_cause cause;

    txn_interrupt(t);
    assert_error(step_run(t, &e), TX_EROLLBACK, "interrupted");
    txn_cause(t, &cause, sizeof cause);
    assert_false(cause.is_temporary);
    assert_error(txn_check(t, &e), TX_EROLLBACK, "interrupted");
}

static void roll_back(txn *t)
{
    assert_int_equal(txn_start_rollback(t, &e), TX_OK);
    assert_done(t);
    txn_free(t);
}

static void start_lock(txn *t, uint64_t owner)
{
    tx_set_owner(owner);
    assert_int_equal(txn_start_lock(t, "stock", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e), TX_OK);
    tx_set_owner(0);
}

/* A handle that a thread of its own acquires for an owner */

struct acquirer {
    pthread_t thread;
    uint64_t owner;
    tx_lock *lock;
    struct tx_error error;
    atomic_bool is_done;
};

static void *acquirer_run(void *arg)
{
    struct acquirer *a = arg;

    tx_set_owner(a->owner);
    a->error.code = tx_lock_acquire(client, "stock", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &a->lock, &a->error);
    a->is_done = true;
    return NULL;
}

static void acquirer_start(struct acquirer *a, uint64_t owner)
{
    *a = (struct acquirer){.owner = owner};
    assert_int_equal(pthread_create(&a->thread, NULL, acquirer_run, a), 0);
}

static int acquirer_join(struct acquirer *a)
{
    pthread_join(a->thread, NULL);
    e = a->error;
    return e.code;
}

static void acquirer_interrupt(struct acquirer *a)
{
    for (int ms = 0; !a->is_done; ms += 10) {
        assert_true(ms < KIT_SETTLE_MS / 2); /* less than any time limit of the call */
        tx_lock_interrupt(client, a->owner);
        world_sleep_ms(10);
    }
    assert_error(acquirer_join(a), TX_ELOCKED, "interrupted");
}

static tx_lock *acquire(uint64_t owner)
{
    struct acquirer a;

    acquirer_start(&a, owner);
    assert_error(acquirer_join(&a), TX_OK, "");
    return a.lock;
}

KIT(.coordinator_flags = WORLD_ARGS("--deadlock_timeout", "0s"));
SUITE(.set_up = set_up, .tear_down = tear_down);

/* Owners */

TEST(test_owner_waits_for_itself)
{
    tx_lock *lock = acquire(TASK);
    txn *t = begin(0);
    struct acquirer again;

    acquirer_start(&again, TASK);
    assert_error(acquirer_join(&again), TX_EDEADLOCK, "a lock of the caller");
    start_lock(t, TASK);
    assert_error(step_run(t, &e), TX_EDEADLOCK, "a lock of the caller");
    roll_back(t);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
}

/* This thread has the handle. Neither an operation nor an owner with the same number counts as this thread. */
TEST(test_others_wait_for_a_thread)
{
    const uint64_t owners[] = {0, open_txns_thread()};

    for (size_t i = 0; i < 2; i++) {
        txn *t = begin(0);
        tx_lock *lock;

        assert_int_equal(tx_lock_acquire(client, "stock", TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &lock, &e), TX_OK);
        start_lock(t, owners[i]);
        await_waiter();
        assert_int_equal(tx_lock_release(lock, &e), TX_OK);
        assert_done(t);
        assert_error(commit(t), TX_OK, "");
    }
}

TEST(test_owner_cannot_start_a_second_operation)
{
    tx_lock *lock = acquire(OTHER_TASK);
    txn *t = begin(0);

    start_lock(t, TASK);
    await_waiter();
    tx_set_owner(TASK);
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_EINVAL, "operation in progress");
    tx_set_owner(0);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
    assert_done(t);
    assert_error(commit(t), TX_OK, "");
}

/* Interrupted handles */

TEST(test_interrupted_acquire_withdraws)
{
    tx_lock *lock = acquire(OTHER_TASK);
    struct acquirer a;

    acquirer_start(&a, TASK);
    await_waiter();
    acquirer_interrupt(&a);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "No lock is held.");
}

TEST(test_interrupt_hits_only_its_owner)
{
    tx_lock *lock = acquire(OTHER_TASK);
    struct acquirer a;

    tx_lock_interrupt(client, TASK);
    acquirer_start(&a, TASK);
    await_waiter();
    tx_lock_interrupt(client, OTHER_TASK);
    tx_lock_interrupt(client, 0);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
    assert_error(acquirer_join(&a), TX_OK, "");
    assert_int_equal(tx_lock_release(a.lock, &e), TX_OK);
}

TEST(test_interrupted_acquire_without_coordinator)
{
    struct acquirer a;

    txn_free(begin(0));
    freeze_coordinator();
    for (int i = 0; i < 2; i++) { /* the second one waits for the first one's withdrawal */
        acquirer_start(&a, TASK);
        acquirer_interrupt(&a);
    }
    world_process_signal(kit.coordinator, SIGCONT);
    assert_int_equal(tx_lock_release(acquire(OTHER_TASK), &e), TX_OK);
}

/* Interrupted operations */

TEST(test_interrupted_lock)
{
    tx_lock *lock = acquire(OTHER_TASK);
    txn *t = begin(2);

    move("interrupted lock");
    start_lock(t, TASK);
    await_waiter();
    interrupt(t);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "No lock is held.");
    assert_error(txn_lock(t, "other", TX_LOCK_SHARED, 0, &e), TX_EROLLBACK, "interrupted");
    assert_error(commit(t), TX_EROLLBACK, "interrupted");
    assert_int_equal(kit_receipts(&kit, "interrupted lock"), 0);
}

TEST(test_interrupted_statement_lets_go)
{
    const struct txn_typed_statement wait = {"bank_b", "UPDATE accounts SET balance = 0 WHERE id = 1", 0, NULL,
                                             NULL};
    txn *holder = begin(2), *t = begin(0);

    move("holder");
    assert_int_equal(txn_exec(t, "bank_b", "UPDATE accounts SET balance = 0 WHERE id = 2", 0, NULL, NULL, &e),
                     TX_OK);
    assert_int_equal(txn_start_exec(t, &wait, 1, 0, &e), TX_OK);
    await_number(1, WAITING, 1);
    interrupt(t);
    roll_back(t);
    kit_exec(conns[1].pg, "SELECT FROM accounts WHERE id = 2 FOR UPDATE NOWAIT");
    assert_int_equal(world_sql_number(kit.bank[1], WAITING), 0);
    assert_error(commit(holder), TX_OK, "");
}

TEST(test_interrupt_after_the_statement)
{
    txn_rows *rows = NULL;
    const struct txn_typed_statement read = {"bank_b", "SELECT pg_advisory_xact_lock(1)", 0, NULL, &rows};
    struct tx_request r;
    txn *t = begin(0);

    assert_int_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    kit_exec(conns[1].pg, "SELECT pg_advisory_lock(1)");
    assert_int_equal(txn_start_exec(t, &read, 1, 0, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    kit_exec(conns[1].pg, "SELECT pg_advisory_unlock(1)");
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, KIT_SETTLE_MS), 1);
    interrupt(t);
    assert_null(rows);
    assert_error(commit(t), TX_EROLLBACK, "interrupted");
}

TEST(test_interrupted_search_for_an_agent)
{
    const struct txn_typed_statement read = {"bank_b", "SELECT 1", 0, NULL, NULL};
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .transaction_timeout_ms = 3600000};
    struct tx_request r;
    txn *t;

    tx_client_close(client);
    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
    t = begin(0);
    freeze_coordinator();
    assert_int_equal(txn_start_exec(t, &read, 1, 0, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, 200), 0);
    interrupt(t);
    roll_back(t);
}

TEST(test_interrupted_wait_for_a_session)
{
    struct tx_request r;
    txn *t;

    freeze_coordinator();
    t = start(2);
    run_until_waiting(t);
    txn_interrupt(t);
    assert_int_equal(txn_step(t, &r), TX_DONE);
    e = r.result;
    assert_error(e.code, TX_EROLLBACK, "interrupted");
    txn_free(t);
    world_process_signal(kit.coordinator, SIGCONT);
    transfer("after the session");
}

/* Without a limit of its own, closing would take an hour. */
TEST(test_close_does_not_wait_for_a_session)
{
    txn *t;

    freeze_coordinator();
    new_client(3600000);
    t = start(0);
    run_until_waiting(t);
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, 200), 0);
    txn_free(t);
    tx_client_close(client);
    client = NULL;
}

TEST(test_interrupted_begin)
{
    struct tx_request r[2];
    struct step_reply answered;
    txn *t;

    transfer("before the begin");
    t = start(2);
    for (int i = 0; i < 2; i++)
        assert_int_equal(txn_step(t, &r[i]), TX_SCRIPT);
    step_execute(&conns[0], r[0].action, r[0].sql, &answered);
    txn_interrupt(t);
    assert_int_equal(txn_reply(t, r[0].id, &answered.reply, &e), TX_OK);
    interrupt(t);
    roll_back(t);
    kit_assert_usable(conns[0].pg);
    assert_null(conns[1].pg);
}

TEST(test_other_interrupts_do_nothing)
{
    txn *t = begin(2);

    move("unaffected");
    txn_interrupt(t);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    txn_interrupt(t);
    assert_done(t);
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "unaffected"), 2);
}

/* The time limit of a request */

static void assert_limit(txn *t, const char *sql, int more_than_ms, int limit_ms)
{
    struct tx_request r;

    while (txn_step(t, &r) == TX_WAIT || r.action == TX_DONE || strstr(r.sql, sql) == NULL) {
        assert_int_not_equal(r.action, TX_DONE);
        step_serve(t, &r);
    }
    assert_in_range(r.wait_ms, more_than_ms, limit_ms);
    step_serve(t, &r);
}

TEST(test_requests_have_the_limit_of_their_phase)
{
    enum { HOUR_MS = 3600000 };
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .transaction_timeout_ms = HOUR_MS,
                                              .commit_timeout_ms = HOUR_MS / 3};
    txn *t;

    tx_client_close(client);
    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
    t = start(2);
    assert_limit(t, "BEGIN", HOUR_MS / 2, HOUR_MS);
    assert_done(t);
    move("limits");
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_limit(t, "PREPARE TRANSACTION", HOUR_MS / 2, HOUR_MS);
    assert_limit(t, "COMMIT PREPARED", HOUR_MS / 12, HOUR_MS / 6);
    assert_done(t);
    txn_free(t);
}
