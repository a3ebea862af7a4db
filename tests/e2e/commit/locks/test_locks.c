/* test_locks: named locks through libtx and txadmin, with a group of three and two PostgreSQL servers. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"

static tx_client *client;
static PGconn *conn[2];
static struct tx_error e;

FIXTURE(set_up)
{
    kit_connect_both(&kit, conn);
    client = kit_open_client(kit.world, (struct tx_client_options){.parallel_commit = 1});
}

/* No lock may be left, although the session is still open. */
FIXTURE(tear_down)
{
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "No lock is held.");
    tx_client_close(client);
    kit_disconnect_both(conn);
}

static tx_lock *acquire(const char *name, enum tx_lock_mode mode)
{
    tx_lock *lock = NULL;

    if (tx_lock_acquire(client, name, mode, KIT_SETTLE_MS, &lock, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return lock;
}

static void release(tx_lock *lock)
{
    assert_int_equal(tx_lock_release(lock, &e), TX_OK);
}

static txn *begin_locked(const char *name)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_lock(t, name, TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &e), TX_OK);
    return t;
}

static txn *write_in(txn *t, int n_banks, const char *receipt)
{
    for (int i = 0; i < n_banks; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", conn[i]);
        kit_move(conn[i], receipt, 0);
    }
    return t;
}

static void break_lock(const char *name)
{
    kit_assert_admin(&kit, WORLD_ARGS("unlock", name, "--yes"), 0, "is broken");
}

static void assert_refused(txn *t, enum txn_return when)
{
    assert_int_equal(txn_commit(t, when, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "an operator has broken"));
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "lost"), 0);
}

static struct world_process *start_locked(const char *name, const char *option, const char *script)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], process[32];
    struct world_process *p;

    snprintf(process, sizeof process, "locked_%u", ++kit.n_clients);
    p = world_process_new(kit.world, process,
                          WORLD_ARGS(world_program(kit.world, "txadmin", program), "--identity",
                                     world_identity(kit.world, "client", key), "lock", option, name, "--", "sh",
                                     "-c", script));
    world_process_start(p, NULL);
    return p;
}

static struct world_process *start_waiter(const char *name, const char *script)
{
    struct world_process *p = start_locked(name, "--wait=1h", script);
    char pid[32];

    snprintf(pid, sizeof pid, ".%d ", world_process_pid(p));
    kit_await_admin(&kit, WORLD_ARGS("locks", name), 0, pid);
    return p;
}

static void assert_exits(struct world_process *p, int status)
{
    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), status);
}

KIT(.nodes = 3);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* The five rounds are: read-only, one branch, two branches, parallel commit, and one remote branch. */
TEST(test_no_shortcut_bypasses_the_check)
{
    kit_commit(begin_locked("a"), TXN_COMPLETED);
    kit_commit(write_in(begin_locked("a"), 2, "kept"), TXN_COMPLETED);
    for (int i = 0; i < 5; i++) {
        txn *t = write_in(begin_locked("a"), (const int[]){0, 1, 2, 2, 0}[i], "lost");

        assert_int_equal(txn_set_name(t, i % 2 == 0 ? "named" : NULL), TX_OK);
        if (i == 4)
            assert_int_equal(txn_exec(t, "bank_a", "UPDATE accounts SET balance = 0", 0, NULL, NULL, &e),
                             TX_OK);
        break_lock("a");
        assert_refused(t, i == 3 ? TXN_DECISION_LOGGED : TXN_COMPLETED);
    }
    kit_assert_sound(&kit);
    for (unsigned id = 1; !world_process_logged(kit.node[id], "act=unlock what=a"); id++)
        assert_true(id < 3);
}

TEST(test_the_next_owner_sees_the_commit)
{
    tx_lock *lock = acquire("a", TX_LOCK_EXCLUSIVE);
    txn *t = kit_begin(client);

    assert_int_equal(txn_require_lock(t, lock, &e), TX_OK);
    release(lock);
    world_process_kill(kit.agent[1]);
    kit_commit(write_in(t, 2, "late"), TXN_DECISION_LOGGED);
    kit_assert_admin(&kit, WORLD_ARGS("locks"), 0, "finishing");
    kit_assert_admin(&kit, WORLD_ARGS("unlock", "a", "--yes"), 1, "until its branches are finished");
    assert_int_equal(tx_lock_acquire(client, "a", TX_LOCK_SHARED, 100, &lock, &e), TX_ELOCKED);
    world_process_start(kit.agent[1], NULL);
    release(acquire("a", TX_LOCK_SHARED));
    assert_int_equal(kit_receipts(&kit, "late"), 2);
}

TEST(test_a_lost_handle)
{
    tx_lock *lock = acquire("jobs/über \"all\"", TX_LOCK_EXCLUSIVE);
    txn *before = kit_begin(client), *after = kit_begin(client);

    assert_int_equal(txn_require_lock(before, lock, &e), TX_OK);
    assert_int_equal(tx_lock_watch(lock, 20, &e), TX_OK);
    break_lock("jobs/über \"all\"");
    assert_int_equal(tx_lock_watch(lock, TX_WAIT_FOREVER, &e), TX_ELOCKLOST);
    assert_int_equal(txn_require_lock(after, lock, &e), TX_ELOCKLOST);
    assert_refused(write_in(before, 2, "lost"), TXN_COMPLETED);
    assert_refused(write_in(after, 2, "lost"), TXN_COMPLETED);
    release(lock);
}

TEST(test_waits_that_fail)
{
    txn *owner = begin_locked("a"), *t = begin_locked("b");
    tx_lock *lock;

    assert_int_equal(txn_lock(t, "a", TX_LOCK_SHARED, 0, &e), TX_ELOCKED);
    assert_int_equal(txn_lock(t, "a", TX_LOCK_SHARED, 50, &e), TX_ELOCKED);
    assert_int_equal(tx_lock_acquire(client, "a", TX_LOCK_SHARED, TX_WAIT_FOREVER, &lock, &e), TX_EDEADLOCK);
    kit_commit(t, TXN_COMPLETED);
    assert_int_equal(txn_lock(owner, "two\nlines", TX_LOCK_SHARED, 0, &e), TX_EINVAL);
    assert_int_equal(txn_commit(owner, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(owner);
}

TEST(test_the_limit_of_a_session)
{
    txn *t = kit_begin(client);
    char name[16];

    for (int i = 0; i <= 1024; i++) {
        snprintf(name, sizeof name, "%d", i);
        assert_int_equal(txn_lock(t, name, TX_LOCK_SHARED, 0, &e), i < 1024 ? TX_OK : TX_EBUSY);
    }
    txn_free(t);
}

TEST(test_owner_and_queue_survive_a_failover)
{
    tx_lock *lock = acquire("a", TX_LOCK_EXCLUSIVE);
    struct world_process *waiters[3];
    char script[64];

    for (unsigned i = 0; i < 3; i++) {
        snprintf(script, sizeof script, "test $ASSENT_LOCK_TOKEN = %llu", tx_lock_token(lock) + i + 1ULL);
        waiters[i] = start_waiter("a", script);
    }
    world_process_kill(kit.node[kit_await_group(&kit)]);
    assert_int_equal(tx_lock_watch(lock, 0, &e), TX_OK);
    assert_exits(start_locked("a", "--nonblock", "true"), 1);
    assert_true(world_process_running(waiters[0]));
    release(lock);
    for (unsigned i = 0; i < 3; i++)
        assert_exits(waiters[i], 0);
}

TEST(test_command_status_and_signals)
{
    struct world_process *p =
        start_locked("a", "--shared", "trap 'exit 9' USR1; echo running; while :; do sleep 0.1; done");

    world_process_await(p, "running", KIT_SETTLE_MS);
    assert_exits(start_locked("a", "--shared", "exit 42"), 42);
    assert_exits(start_locked("a", "--shared", "kill -9 $$"), 128 + SIGKILL);
    assert_exits(start_locked("a", "--wait=50ms", "true"), 1);
    assert_int_equal(world_process_stop(start_waiter("a", "true")), 128 + SIGTERM);
    world_process_signal(p, SIGUSR1);
    assert_exits(p, 9);
    assert_exits(start_locked("a", "--nonblock", "true"), 0);
}

TEST(test_command_ends_with_its_lock)
{
    struct world_process *p = start_locked("a", "--wait=1h", "echo running; exec sleep 600");

    world_process_await(p, "running", KIT_SETTLE_MS);
    break_lock("a");
    assert_exits(p, 6);
    assert_true(world_process_logged(p, "an operator has broken"));
    p = start_locked("a", "--lease=3s", "trap '' TERM; echo running; exec sleep 600");
    world_process_await(p, "running", KIT_SETTLE_MS);
    for (unsigned id = 1; id <= 3; id++)
        world_process_kill(kit.node[id]);
    assert_exits(p, 6);
    for (unsigned id = 1; id <= 3; id++)
        world_process_start(kit.node[id], NULL);
}

/* script(1) provides the terminal. The grandchild ignores SIGTERM, outlives its parent, and holds a file lock
 * for as long as it lives. */
TEST(test_children_end_with_the_lock_on_a_terminal)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], line[4 * WORLD_PATH_SIZE];
    struct world_process *p;

    snprintf(
        line, sizeof line,
        "'%s' --identity '%s' lock --lease=8s a -- flock alive sh -c 'trap \"\" TERM; echo running; sleep 60'; "
        "test $? = 6 && flock --nonblock alive true",
        world_program(kit.world, "txadmin", program), world_identity(kit.world, "client", key));
    p = world_process_new(kit.world, "terminal", WORLD_ARGS("/usr/bin/script", "-qec", line, "/dev/null"));
    world_process_start(p, "SHELL=/bin/sh");
    world_process_await(p, "running", KIT_SETTLE_MS);
    break_lock("a");
    assert_exits(p, 0);
}

TEST(test_permissions)
{
    tx_lock *lock = acquire("a", TX_LOCK_SHARED);
    char key[WORLD_PATH_SIZE];

    world_identity(kit.world, "observer", key);
    kit_assert_admin(&kit, WORLD_ARGS("--identity", key, "locks", "--json"), 0, "\"shared\"");
    kit_assert_admin(&kit, WORLD_ARGS("--identity", key, "unlock", "a", "--yes"), 5, "may not break a lock");
    kit_assert_admin(&kit, WORLD_ARGS("--identity", key, "lock", "b", "--", "true"), 5, "a client's key");
    kit_assert_admin(&kit, WORLD_ARGS("unlock", "a"), 2, "--yes");
    kit_assert_admin(&kit, WORLD_ARGS("unlock", "b", "--yes"), 1, "nobody holds");
    release(lock);
}

/* The release is resent in the background, so the thread's next request could reach the new leader first. */
TEST(test_a_late_release_is_no_deadlock)
{
    for (int i = 0; i < 3; i++) {
        struct world_process *leader = kit.node[kit_await_group(&kit)];
        txn *t = begin_locked("a");

        world_process_kill(leader);
        txn_free(t);
        release(acquire("a", TX_LOCK_EXCLUSIVE));
        world_process_start_ready(leader, NULL);
    }
}

TEST(test_the_wait_for_a_release_ends_without_a_leader)
{
    tx_lock *lock = NULL;
    txn *t;

    tx_client_close(client);
    client = kit_open_client(kit.world, (struct tx_client_options){.commit_timeout_ms = 2000});
    t = begin_locked("a");
    for (int id = 1; id <= 3; id++)
        world_process_kill(kit.node[id]);
    txn_free(t);
    assert_int_equal(tx_lock_acquire(client, "b", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &lock, &e), TX_ETIMEOUT);
    assert_non_null(strstr(e.msg, "earlier requests"));
    for (int id = 1; id <= 3; id++)
        world_process_start(kit.node[id], NULL);
    (void)kit_await_group(&kit);
}
