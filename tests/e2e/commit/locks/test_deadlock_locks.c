/* test_deadlock_locks: deadlocks that involve named locks or an expired session, with PostgreSQL and MariaDB.
 */
#include "libtx/client/client.h"
#include "libtx/libtx_lock.h"
#include "tests/lib/kits/deadlock_kit.h"
#include "tests/lib/test.h"

enum { PLAYERS = 3, REMOTE = 3, WAIT_MS = 15000 };

static struct player players[PLAYERS], *const older = &players[0], *const younger = &players[1];
static enum tx_lock_mode modes[PLAYERS]; /* how each player asks for the lock "x" */

FIXTURE(open_group)
{
    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    memcpy(banks, kit.bank, sizeof kit.bank);
    world_sql(banks[PG_A], "ALTER DATABASE bank SET lock_timeout = '15s'");
}

FIXTURE(tear_down)
{
    for (int i = 0; i < PLAYERS; i++)
        player_close(&players[i]);
    memset(modes, 0, sizeof modes);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "No lock is held.");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

static int lock_x(struct player *p)
{
    return txn_lock(p->t, "x", modes[p - players], WAIT_MS, &p->error);
}

static void begin_with_x(struct player *p)
{
    player_begin(p);
    assert_int_equal(lock_x(p), TX_OK);
}

static tx_lock *acquire(struct player *p, const char *name)
{
    tx_lock *lock = NULL;

    if (tx_lock_acquire(p->client, name, TX_LOCK_EXCLUSIVE, WAIT_MS, &lock, &p->error) != TX_OK)
        fail_msg("%s", p->error.msg);
    return lock;
}

static void *finish_under_x(void *arg)
{
    struct player *p = arg;

    p->statement_rc = lock_x(p);
    p->rc = txn_commit(p->t, p->when, &p->error);
    txn_free(p->t);
    return NULL;
}

/* Asks for the lock in a thread, which commits even if that fails. */
static void want_x(struct player *p)
{
    assert_int_equal(pthread_create(&p->thread, NULL, finish_under_x, p), 0);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, p->id);
}

/* Plays the cycle in both databases, once with direct and once with remote branches. */
static void play_everywhere(void (*play)(int bank))
{
    for (int i = 0; i < 4; i++) {
        older->remote = younger->remote = i < 2 ? 0 : REMOTE;
        play(i % 2 == 0 ? PG_A : MARIA_B);
    }
}

static void play_victim_in_txn_lock(int bank)
{
    begin_with_x(older);
    player_take(younger, bank, 1);
    want_x(younger);
    player_give(older, bank, 1);
    assert_ptr_equal(players_await(players, 2), younger);
    assert_non_null(strstr(younger->error.msg, "lock \"x\""));
    assert_non_null(strstr(younger->error.msg, older->id));
}

KIT(.mariadb = true, .settings = WORLD_ARGS("innodb-lock-wait-timeout=15"), .no_reset = true);
SUITE(.open = open_group, .tear_down = tear_down);

TEST(test_the_victim_waits_in_txn_lock)
{
    play_everywhere(play_victim_in_txn_lock);
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks", "--limit", "1"), 0, "lock \"x\"");
    assert_true(world_process_logged(kit.coordinator, "lock=\"x\""));
    kit_assert_admin(&kit, WORLD_ARGS("--json", "deadlocks", "--limit", "1"), 0, "\"lock\":");
}

static void play_victim_in_a_statement(int bank)
{
    player_take(older, bank, 1);
    begin_with_x(younger);
    want_x(older);
    player_give(younger, bank, 1);
    assert_ptr_equal(players_await(players, 2), younger);
}

TEST(test_the_victim_waits_in_a_statement)
{
    play_everywhere(play_victim_in_a_statement);
}

/* The reader waits for another reader only because a writer, the youngest of all, queues between them. */
TEST(test_a_writer_that_only_queues_is_spared)
{
    modes[0] = modes[1] = TX_LOCK_SHARED;
    begin_with_x(older);
    player_take(younger, PG_A, 1);
    player_begin(&players[2]);
    want_x(&players[2]);
    want_x(younger);
    player_give(older, PG_A, 1);
    assert_ptr_equal(players_await(players, 3), younger);
}

static void *finish_under_y(void *arg)
{
    struct player *p = arg;

    p->statement_rc = txn_lock(p->t, "y", TX_LOCK_EXCLUSIVE, WAIT_MS, &p->error);
    p->rc = txn_commit(p->t, p->when, &p->error);
    txn_free(p->t);
    return NULL;
}

TEST(test_through_a_transaction_without_a_branch)
{
    struct player *youngest = &players[2];

    player_take(older, MARIA_B, 1);
    player_begin(younger);
    assert_int_equal(txn_lock(younger->t, "y", TX_LOCK_EXCLUSIVE, 0, NULL), TX_OK);
    begin_with_x(youngest);
    want_x(older);
    player_give(younger, MARIA_B, 1);
    assert_int_equal(pthread_create(&youngest->thread, NULL, finish_under_y, youngest), 0);
    assert_ptr_equal(players_await(players, 3), youngest);
}

/* Rolling back the younger would not free the lock, because its handle stays. */
static void play_under_a_handle(bool is_required)
{
    tx_lock *lock;

    player_take(older, PG_A, 1);
    player_begin(younger);
    lock = acquire(younger, "x");
    if (is_required)
        assert_int_equal(txn_require_lock(younger->t, lock, NULL), TX_OK);
    want_x(older);
    younger->bank = PG_A;
    younger->row = 1;
    player_finish(younger);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    pthread_join(older->thread, NULL);
    assert_int_equal(younger->rc, TX_OK);
    assert_int_equal(older->statement_rc, TX_EDEADLOCK);
}

TEST(test_through_the_owner_of_a_handle)
{
    play_under_a_handle(true);
    younger->remote = REMOTE;
    play_under_a_handle(false);
}

TEST(test_through_a_thread_that_waits_for_a_handle)
{
    struct player *waiter = &players[2];
    tx_lock *held, *wanted = NULL;

    player_take(older, PG_A, 1);
    assert_int_equal(txn_lock(older->t, "y", TX_LOCK_EXCLUSIVE, 0, NULL), TX_OK);
    player_begin(waiter);
    txn_free(waiter->t);
    held = acquire(waiter, "x");
    player_take(younger, PG_A, 2);
    want_x(younger);
    player_give(older, PG_A, 2);
    assert_int_equal(tx_lock_acquire(waiter->client, "y", TX_LOCK_EXCLUSIVE, WAIT_MS, &wanted, NULL), TX_OK);
    assert_ptr_equal(players_await(players, 2), younger);
    assert_int_equal(tx_lock_release(wanted, NULL), TX_OK);
    assert_int_equal(tx_lock_release(held, NULL), TX_OK);
}

static void *finish_under_a_handle(void *arg)
{
    struct player *p = arg;
    tx_lock *lock = NULL;

    p->statement_rc = tx_lock_acquire(p->client, "x", TX_LOCK_EXCLUSIVE, WAIT_MS, &lock, &p->error);
    if (p->statement_rc == TX_OK)
        (void)player_finish(p);
    (void)tx_lock_release(lock, NULL);
    return NULL;
}

/* Each thread stalls the other through a handle, so neither member is a better victim. Only the call fails: the
 * thread's transaction can still commit. */
TEST(test_the_victim_waits_in_tx_lock_acquire)
{
    tx_lock *wanted = NULL;
    struct tx_error e;

    player_take(older, PG_A, 1);
    assert_int_equal(txn_lock(older->t, "y", TX_LOCK_EXCLUSIVE, 0, NULL), TX_OK);
    younger->remote = REMOTE;
    player_take(younger, PG_A, 2);
    younger->bank = PG_A;
    younger->row = 1;
    assert_int_equal(pthread_create(&younger->thread, NULL, finish_under_a_handle, younger), 0);
    kit_await_admin(&kit, WORLD_ARGS("locks", "x"), 0, "exclusive");
    assert_int_equal(tx_lock_acquire(older->client, "x", TX_LOCK_EXCLUSIVE, WAIT_MS, &wanted, &e),
                     TX_EDEADLOCK);
    assert_null(wanted);
    assert_non_null(strstr(e.msg, younger->id));
    kit_commit(older->t, TXN_COMPLETED);
    pthread_join(younger->thread, NULL);
    assert_int_equal(younger->statement_rc, TX_OK);
    assert_int_equal(younger->rc, TX_OK);
}

/* The lock's owner waits for a row, but that row's holder waits for nobody. */
TEST(test_a_chain_has_no_victim)
{
    struct player *idle = &players[2];

    player_take(idle, PG_A, 1);
    begin_with_x(older);
    player_take(younger, PG_A, 2);
    player_give(older, PG_A, 1);
    assert_int_equal(txn_lock(younger->t, "x", TX_LOCK_EXCLUSIVE, 3000, NULL), TX_ELOCKED);
    kit_commit(idle->t, TXN_COMPLETED);
    kit_commit(younger->t, TXN_COMPLETED);
    pthread_join(older->thread, NULL);
    assert_int_equal(older->rc, TX_OK);
}

/* Ends the session behind its client's back, as the leader does with a silent one. */
static void end_session(const struct player *p)
{
    struct wire_message m = {.type = WIRE_CLOSE_SESSION};
    const struct wire_message *reply;
    struct rpc rpc;
    struct txid id;

    assert_true(txid_parse(p->id, &id));
    m.heartbeat = (struct wire_heartbeat){.session = id.session, .nonce = id.nonce};
    assert_int_equal(rpc_sync(&rpc, p->client->rpcs, &m, NULL, clock_now_ms() + WAIT_MS, &reply, NULL), TX_OK);
    rpc_end(&rpc);
}

/* The older transaction is the victim, because it cannot commit anyway. Its branches are direct: agents would
 * roll back remote ones as soon as the session has ended. */
static void play_after_the_session(int bank)
{
    older->remote = 0;
    player_take(older, bank, 1);
    end_session(older);
    player_take(younger, 1 - bank, 2);
    player_give(older, 1 - bank, 2);
    player_give(younger, bank, 1);
    assert_ptr_equal(players_await(players, 2), older);
}

TEST(test_a_member_has_lost_its_session)
{
    play_everywhere(play_after_the_session);
}
