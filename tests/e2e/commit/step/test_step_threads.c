/* test_step_threads: a transaction that waits in the step-wise interface occupies no thread. */
#include <dirent.h>
#include <poll.h>
#include <sys/param.h>

#include "tests/lib/kits/step_banks_kit.h"

enum { CROWD = 200 };

static txn *crowd[CROWD];
static int idle_threads;

static int count_threads(void)
{
    DIR *tasks = opendir("/proc/self/task");
    int n = 0;

    assert_non_null(tasks);
    while (readdir(tasks) != NULL)
        n++;
    closedir(tasks);
    return n;
}

static void begin_crowd(void)
{
    for (int i = 0; i < CROWD; i++)
        crowd[i] = begin(0);
    idle_threads = count_threads();
}

static void assert_crowd_waits_without_threads(void)
{
    struct tx_request r;

    for (int i = 0; i < CROWD; i++)
        assert_int_equal(txn_step(crowd[i], &r), TX_WAIT);
    assert_in_range(count_threads(), 0, idle_threads);
}

/* Runs all operations on this thread, expects `code` from each, and frees the transactions. */
static void finish_crowd(int code)
{
    struct pollfd fds[CROWD];
    struct tx_request r;

    for (int left = CROWD; left > 0;) {
        int n = 0, wait_ms = KIT_SETTLE_MS;

        for (int i = 0; i < CROWD; i++) {
            if (crowd[i] == NULL)
                continue;
            if (txn_step(crowd[i], &r) == TX_WAIT) {
                fds[n++] = (struct pollfd){txn_fd(crowd[i]), POLLIN, 0};
                wait_ms = MIN(wait_ms, r.wait_ms);
                continue;
            }
            e = r.result;
            assert_error(e.code, code, "");
            txn_free(crowd[i]);
            crowd[i] = NULL;
            left--;
        }
        assert_in_range(count_threads(), 0, idle_threads);
        if (n > 0)
            assert_true(poll(fds, (nfds_t)n, wait_ms) >= 0);
    }
}

static void start_statements(const char *text)
{
    static struct txn_typed_statement statement = {.resource = "bank_b"};

    statement.text = text;
    for (int i = 0; i < CROWD; i++)
        assert_int_equal(txn_start_exec(crowd[i], &statement, 1, 0, &e), TX_OK);
}

KIT();
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_waits_for_a_lock)
{
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, "stock", TX_LOCK_EXCLUSIVE, 0, &lock, &e), TX_OK);
    begin_crowd();
    for (int i = 0; i < CROWD; i++)
        assert_int_equal(txn_start_lock(crowd[i], "stock", TX_LOCK_SHARED, TX_WAIT_FOREVER, &e), TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "waiting");
    assert_crowd_waits_without_threads();
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
    finish_crowd(TX_OK);
}

TEST(test_waits_for_a_row)
{
    kit_exec(conns[1].pg, "BEGIN; SELECT FROM accounts WHERE id = 1 FOR UPDATE");
    begin_crowd();
    start_statements("SELECT FROM accounts WHERE id = 1 FOR SHARE");
    assert_crowd_waits_without_threads();
    kit_exec(conns[1].pg, "ROLLBACK");
    finish_crowd(TX_OK);
}

TEST(test_waits_for_the_leader)
{
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, "job", TX_LOCK_EXCLUSIVE, 0, &lock, &e), TX_OK);
    begin_crowd();
    freeze_coordinator();
    for (int i = 0; i < CROWD; i++) {
        static const struct txn_typed_statement read = {.resource = "bank_b", .text = "SELECT 1"};

        assert_int_equal(i % 2 == 0 ? txn_start_require_lock(crowd[i], lock, &e)
                                    : txn_start_exec(crowd[i], &read, 1, 0, &e),
                         TX_OK);
    }
    assert_crowd_waits_without_threads();
    for (int i = 0; i < CROWD; i++)
        txn_interrupt(crowd[i]);
    world_process_signal(kit.coordinator, SIGCONT);
    finish_crowd(TX_EROLLBACK);
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
}
