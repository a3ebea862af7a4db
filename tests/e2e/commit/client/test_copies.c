/* test_copies: processes that resume from one memory snapshot. Clients that open with the same nonce get the
 * same session, and count from the same number, just as such copies do. Each reaches the leader through a proxy
 * of its own, which breaks the connection when the copy resumes. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "libtx/client/session/session_internal.h"
#include "libtx/libtx_lock.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

KIT(.nodes = 3, .mariadb = true, .redis = true, .stock = true);

enum { COPIES = 3, SESSION_MS = 1500, LONG_SESSION_MS = 60000, POLL_MS = 20 };

static struct copy {
    struct tcp_proxy *proxy;
    tx_client *client;
    uint32_t session_ms; /* for open_patiently() */
    pthread_t thread;
    int rc;
    tx_lock *lock;
} copies[COPIES];

static struct copy *const a = &copies[0], *const b = &copies[1];
static uint64_t shared_session;
static unsigned leader;
static struct tx_error e;

/* What copies have in common */

static atomic_int shared_byte; /* fills the random numbers of an opening; 0: they are random */
static _Thread_local struct {
    time_t wall_s, monotonic_s;
} clock_step;
static atomic_bool is_clock_frozen; /* the wall clock of all threads, as under libfaketime */

ssize_t getrandom(void *data, size_t len, unsigned flags)
{
    if (shared_byte == 0 || len != sizeof(uint64_t) + sizeof(struct txid))
        return syscall(SYS_getrandom, data, len, flags);
    memset(data, shared_byte, len);
    return (ssize_t)len;
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
    int rc = (int)syscall(SYS_clock_gettime, clock, t);

    if (clock == CLOCK_REALTIME && is_clock_frozen)
        *t = (struct timespec){.tv_sec = 1700000000};
    t->tv_sec += clock == CLOCK_REALTIME ? clock_step.wall_s : clock_step.monotonic_s;
    return rc;
}

static void share_random_numbers(void)
{
    static int n_snapshots;

    shared_byte = ++n_snapshots;
}

/* Copies */

static uint64_t session_of(const struct copy *c)
{
    struct app_session *s = &c->client->session;
    uint64_t id;

    pthread_mutex_lock(&s->mutex);
    id = s->lost ? 0 : s->id;
    pthread_mutex_unlock(&s->mutex);
    return id;
}

static struct txid next_id(const struct copy *c)
{
    txn *t = kit_begin(c->client);
    struct txid id = t->id;

    txn_free(t);
    return id;
}

static void open_copy(struct copy *c, uint32_t session_ms)
{
    const char *port = strrchr(world_node_address(kit.world, leader), ':') + 1;
    char address[64];

    c->proxy = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = (unsigned)atoi(port)});
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", tcp_proxy_port(c->proxy));
    c->client = kit_open_client(
        kit.world, (struct tx_client_options){.coordinators = address, .session_timeout_ms = session_ms});
}

static void close_copies(void)
{
    for (struct copy *c = copies; c < copies + COPIES; c++) {
        (void)tx_lock_release(c->lock, NULL);
        tx_client_close(c->client);
        if (c->proxy != NULL)
            tcp_proxy_free(c->proxy);
        *c = (struct copy){0};
    }
}

/* Begins again if a busy machine has delayed an opening, because that is a sign already. */
static void open_copies(size_t n, uint32_t session_ms)
{
    bool are_alike = false;

    UNTIL (are_alike, KIT_SETTLE_MS) {
        close_copies();
        share_random_numbers();
        are_alike = true;
        for (struct copy *c = copies; c < copies + n; c++) {
            open_copy(c, session_ms);
            are_alike &= next_id(c).sequence == 1;
        }
        shared_byte = 0;
    }
    shared_session = session_of(a);
    assert_int_equal(session_of(&copies[n - 1]), shared_session);
}

static void resume(const struct copy *c)
{
    tcp_proxy_cut(c->proxy);
}

static void await_leaving(const struct copy *c)
{
    UNTIL (session_of(c) != shared_session, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

static void await_forgotten(const struct txid *id)
{
    tx_client *observer = kit_default_client(&kit);
    enum tx_outcome outcome = TX_OUTCOME_PENDING;
    char text[TXID_TEXT_SIZE];

    txid_format(id, text);
    UNTIL (outcome == TX_OUTCOME_FORGOTTEN, KIT_SETTLE_MS) {
        world_sleep_ms(POLL_MS);
        assert_int_equal(tx_client_outcome(observer, text, &outcome, &e), TX_OK);
    }
    tx_client_close(observer);
}

/* Resumes b, and waits until it has acknowledged the next numbers of a, which has seen no sign. Begins again if
 * a busy machine has delayed a, because that is a sign too. */
static void let_b_take_over(void)
{
    bool is_unaware = false;

    UNTIL (is_unaware, KIT_SETTLE_MS) {
        struct txid skipped;

        open_copies(2, SESSION_MS);
        resume(b);
        skipped = next_id(b);
        skipped.sequence = 2;
        await_forgotten(&skipped);
        is_unaware = session_of(a) == shared_session;
    }
}

static void run_in_all(void *(*run)(void *copy))
{
    for (struct copy *c = copies; c < copies + COPIES; c++)
        assert_int_equal(pthread_create(&c->thread, NULL, run, c), 0);
    for (struct copy *c = copies; c < copies + COPIES; c++)
        assert_int_equal(pthread_join(c->thread, NULL), 0);
}

FIXTURE(set_up)
{
    leader = kit_await_group(&kit);
}

FIXTURE(tear_down)
{
    shared_byte = 0;
    clock_step.wall_s = clock_step.monotonic_s = 0;
    is_clock_frozen = false;
    close_copies();
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Work */

/* Writes to every kind of resource. With a connection, the branch in bank_a is direct. */
static int book(txn *t, void *conn, struct tx_error *error)
{
    char sql[160];
    int rc;

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", txn_id(t));
    rc = conn != NULL ? txn_enlist_pg(t, "bank_a", conn, error)
                      : txn_exec(t, "bank_a", sql, 0, NULL, NULL, error);
    if (rc == TX_OK && conn != NULL)
        PQclear(PQexec(conn, sql));
    if (rc == TX_OK)
        rc = txn_exec(t, "bank_b", sql, 0, NULL, NULL, error);
    if (rc == TX_OK)
        rc = txn_exec(t, "jobs", "RPUSH", 2, WORLD_ARGS("queue", txn_id(t)), NULL, error);
    return rc == TX_OK ? stock_take(kit.stock.port, t, 1, error) : rc;
}

static void assert_booked(long long n)
{
    kit_assert_sound(&kit);
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), n);
    UNTIL (world_redis_number(kit.redis, "LLEN queue") == n, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

/* Signs */

enum { BOOKINGS = 5 };

static void *book_several(void *copy)
{
    struct copy *c = copy;
    PGconn *conn = c == a ? NULL : world_server_connect(kit.bank[0], "app");

    for (int i = 0; i < BOOKINGS && c->rc == TX_OK; i++)
        c->rc = txn_run(c->client, book, conn, 0, NULL, NULL);
    PQfinish(conn);
    return NULL;
}

static size_t count_in_shared_session(void)
{
    size_t n = 0;

    for (struct copy *c = copies; c < copies + COPIES; c++)
        n += next_id(c).session == shared_session;
    return n;
}

TEST(test_copies_commit_under_ids_of_their_own_and_at_most_one_keeps_the_session)
{
    open_copies(COPIES, LONG_SESSION_MS);
    for (struct copy *c = copies; c < copies + COPIES; c++)
        resume(c);
    run_in_all(book_several);
    for (struct copy *c = copies; c < copies + COPIES; c++)
        assert_int_equal(c->rc, TX_OK);
    assert_booked(COPIES * BOOKINGS);
    UNTIL (count_in_shared_session() <= 1, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

static void assert_ids_differ(void)
{
    const struct txid of_a = next_id(a), of_b = next_id(b);

    assert_false(txid_equal(&of_a, &of_b));
}

TEST(test_a_step_of_the_clock_is_a_sign)
{
    open_copies(2, LONG_SESSION_MS);
    clock_step.wall_s = 1;
    assert_ids_differ();
}

TEST(test_a_long_silence_is_a_sign)
{
    open_copies(2, LONG_SESSION_MS);
    clock_step.wall_s = clock_step.monotonic_s = 7;
    assert_ids_differ();
}

static void *open_patiently(void *copy)
{
    struct copy *c = copy;
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .session_timeout_ms = c->session_ms,
                                              .connect_timeout_ms = KIT_SETTLE_MS};

    c->rc = tx_client_open(&c->client, &options, NULL);
    return NULL;
}

static void signal_nodes(int signal)
{
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_signal(kit.node[id], signal);
}

static void open_slowly(size_t n, uint32_t session_ms)
{
    signal_nodes(SIGSTOP);
    share_random_numbers();
    for (struct copy *c = copies; c < copies + n; c++) {
        c->session_ms = session_ms;
        assert_int_equal(pthread_create(&c->thread, NULL, open_patiently, c), 0);
    }
    world_sleep_ms(1000); /* the outage */
    signal_nodes(SIGCONT);
    for (struct copy *c = copies; c < copies + n; c++) {
        assert_int_equal(pthread_join(c->thread, NULL), 0);
        assert_int_equal(c->rc, TX_OK);
    }
    shared_byte = 0;
}

TEST(test_copies_that_resend_one_opening_part_ways)
{
    open_slowly(2, 4 * SESSION_MS);
    assert_ids_differ();
    UNTIL (next_id(a).session != next_id(b).session, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

TEST(test_copies_without_a_session_share_no_private_id)
{
    char address[64];

    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
    share_random_numbers();
    for (struct copy *c = a; c <= b; c++) {
        const struct tx_client_options options = {.coordinators = address, .connect_timeout_ms = 50};

        assert_int_equal(tx_client_new(&c->client, &options, &e), TX_OK);
    }
    assert_ids_differ();
}

/* False alarms */

TEST(test_a_failover_keeps_the_session_its_lock_and_its_open_transaction)
{
    struct txid before, after;
    txn *t;

    open_copies(1, 2 * SESSION_MS);
    assert_int_equal(tx_lock_acquire(a->client, "job", TX_LOCK_EXCLUSIVE, 0, &a->lock, &e), TX_OK);
    t = kit_begin(a->client);
    assert_int_equal(txn_require_lock(t, a->lock, &e), TX_OK);
    before = next_id(a);
    world_process_kill(kit.node[leader]);
    UNTIL ((after = next_id(a)).sequence > UINT32_MAX, KIT_SETTLE_MS) {
        before = after;
        world_sleep_ms(POLL_MS);
    }
    assert_int_equal(txn_run(a->client, book, NULL, 0, NULL, &e), TX_OK);

    before.sequence++;
    await_forgotten(&before); /* the gap in the ledger has closed */
    assert_int_equal(tx_lock_watch(a->lock, 0, &e), TX_OK);
    assert_int_equal(book(t, NULL, &e), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    assert_int_equal(next_id(a).session, shared_session);
    assert_booked(2);
}

static bool has_claimed(struct copy *c)
{
    struct app_session *s = &c->client->session;
    uint64_t unclaimed;

    pthread_mutex_lock(&s->mutex);
    unclaimed = s->copies.unclaimed;
    pthread_mutex_unlock(&s->mutex);
    return unclaimed == 0;
}

/* In a burst, the look-ups of the first clients would make the openings of the others time out. */
TEST(test_a_slow_opening_postpones_the_claim_until_a_lock_needs_it)
{
    open_slowly(1, 10 * LONG_SESSION_MS);
    assert_true(next_id(a).sequence > UINT32_MAX);
    world_sleep_ms(500); /* time for a wrong claim */
    assert_false(has_claimed(a));
    assert_int_equal(tx_lock_acquire(a->client, "job", TX_LOCK_EXCLUSIVE, 0, &a->lock, &e), TX_OK);
    UNTIL (has_claimed(a), KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

static bool is_contested(void)
{
    return session_is_contested(&a->client->session, shared_session);
}

/* Steps the clock, and counts the skips and the claims that begin. The caller holds the mutex. */
static void step_clock(struct app_session *s, unsigned *n_skips, unsigned *n_claims)
{
    uint64_t sequence = s->sequence;

    clock_step.wall_s++;
    copies_look_for_signs(s);
    *n_skips += s->sequence - sequence > UINT32_MAX;
    *n_claims += copies_is_contested(&s->copies);
    s->copies.unclaimed = 0; /* stands for a claim that has passed */
}

TEST(test_each_step_skips_but_only_the_first_ones_in_a_row_start_a_claim)
{
    unsigned n_skips = 0, n_claims = 0, n_later_claims = 0;
    struct app_session *s;

    open_copies(1, LONG_SESSION_MS);
    s = &a->client->session;
    pthread_mutex_lock(&s->mutex);
    for (int i = 0; i < 10; i++)
        step_clock(s, &n_skips, &n_claims);
    s->copies.signs.stepped_ms -= LONG_SESSION_MS / 2;
    step_clock(s, &n_skips, &n_later_claims);
    pthread_mutex_unlock(&s->mutex);
    assert_int_equal(n_skips, 11);
    assert_int_equal(n_claims, 2);
    assert_int_equal(n_later_claims, 1);
}

/* The snapshot is from the middle of a row of steps. */
TEST(test_copies_whose_steps_are_merged_still_part_ways)
{
    open_copies(2, 4 * SESSION_MS);
    for (struct copy *c = copies; c < copies + 2; c++) {
        pthread_mutex_lock(&c->client->session.mutex);
        c->client->session.copies.signs.n_steps = 3;
        c->client->session.copies.signs.stepped_ms = clock_now_ms();
        pthread_mutex_unlock(&c->client->session.mutex);
    }
    clock_step.wall_s = 1;
    assert_ids_differ();
    UNTIL (session_of(a) != shared_session || session_of(b) != shared_session, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

/* Claims must be rare, because each one is a log entry and delays locks. The client sees twenty clock jumps,
 * and may claim after the first two. A reconnect causes a claim too, so the test allows four in all. */
TEST(test_a_frozen_clock_causes_few_claims)
{
    uint64_t latest = 0;
    unsigned n_claims = 0;
    struct app_session *s;

    open_copies(1, 10 * LONG_SESSION_MS);
    s = &a->client->session;
    is_clock_frozen = true;
    for (int i = 0; i < 20; i++) {
        (void)next_id(a);
        for (int ms = 0; ms < 150; ms++, world_sleep_ms(1)) {
            pthread_mutex_lock(&s->mutex);
            n_claims += s->copies.claim.from > latest;
            latest = MAX(latest, s->copies.claim.from);
            pthread_mutex_unlock(&s->mutex);
        }
    }
    assert_in_range(n_claims, 0, 4);
}

/* The client acknowledges skipped numbers only after their claim has passed. */
TEST(test_a_frozen_clock_keeps_the_session_and_closes_its_gaps)
{
    open_copies(1, SESSION_MS);
    is_clock_frozen = true;
    assert_int_equal(tx_lock_acquire(a->client, "job", TX_LOCK_EXCLUSIVE, 0, &a->lock, &e), TX_OK);
    for (int i = 0; i < 3; i++) {
        struct txid skipped = next_id(a);

        skipped.sequence++;
        await_forgotten(&skipped);
    }
    assert_int_equal(session_of(a), shared_session);
}

/* The keeper cannot clear a suspicion while the nodes are stopped. */
TEST(test_an_ordinary_refusal_raises_no_suspicion)
{
    txn *t;

    open_copies(1, LONG_SESSION_MS);
    t = kit_begin(a->client);
    assert_int_equal(txn_exec(t, "jobs", "SET", 2, WORLD_ARGS("text", "x"), NULL, &e), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    t = kit_begin(a->client);
    assert_int_equal(txn_exec(t, "jobs", "RPUSH", 2, WORLD_ARGS("text", "x"), NULL, &e), TX_OK);
    signal_nodes(SIGSTOP);
    a->rc = txn_commit(t, TXN_COMPLETED, &e);
    b->rc = is_contested();
    signal_nodes(SIGCONT);
    txn_free(t);
    assert_int_equal(a->rc, TX_EROLLBACK);
    assert_false(b->rc);
}

/* Each skip is a range that the client and the ledger must keep. */
TEST(test_a_long_outage_causes_few_skips)
{
    enum { HOUR_S = 3600 };
    struct app_session *s;
    size_t n_skips;

    open_copies(1, LONG_SESSION_MS);
    s = &a->client->session;
    pthread_mutex_lock(&s->mutex);
    for (int second = 0; second < HOUR_S; second++) {
        clock_step.wall_s = clock_step.monotonic_s = second;
        copies_look_for_signs(s);
        s->sequence++;
    }
    n_skips = s->copies.skipped.n;
    pthread_mutex_unlock(&s->mutex);
    assert_in_range(n_skips, 10, 100);
}

TEST(test_a_client_without_a_sign_counts_on)
{
    open_copies(1, LONG_SESSION_MS);
    for (uint64_t sequence = 2; sequence < 10; sequence += 2) {
        assert_int_equal(txn_run(a->client, book, NULL, 1, NULL, &e), TX_OK);
        assert_int_equal(next_id(a).sequence, sequence + 1);
    }
}

/* Locks */

static void *try_lock(void *copy)
{
    struct copy *c = copy;

    c->rc = tx_lock_acquire(c->client, "job", TX_LOCK_EXCLUSIVE, 0, &c->lock, NULL);
    return NULL;
}

TEST(test_one_copy_gets_a_lock_and_no_other_takes_it_away)
{
    const struct copy *owner = NULL;

    open_copies(COPIES, SESSION_MS);
    for (struct copy *c = copies; c < copies + COPIES; c++)
        resume(c);
    run_in_all(try_lock);
    for (const struct copy *c = copies; c < copies + COPIES; c++) {
        if (owner == NULL && c->rc == TX_OK)
            owner = c;
        else
            assert_int_equal(c->rc, TX_ELOCKED);
    }
    assert_non_null(owner);
    assert_int_equal(tx_lock_watch(owner->lock, SESSION_MS + 500, &e), TX_OK);
}

TEST(test_an_idle_copy_does_not_keep_a_dead_copys_lock)
{
    struct copy *heir = &copies[2];

    open_copies(2, SESSION_MS);
    resume(a);
    try_lock(a);
    assert_int_equal(a->rc, TX_OK);
    assert_int_equal(session_of(a), shared_session);
    session_lost(&a->client->session, shared_session); /* it sends no more heartbeats */
    resume(b);
    open_copy(heir, SESSION_MS);
    assert_int_equal(tx_lock_acquire(heir->client, "job", TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &heir->lock, &e),
                     TX_OK);
}

TEST(test_a_copy_that_leaves_the_session_loses_the_lock_from_the_snapshot)
{
    open_copies(2, SESSION_MS);
    for (struct copy *c = a; c <= b; c++) {
        try_lock(c);
        assert_int_equal(c->rc, TX_OK);
    }
    (void)next_id(a);
    resume(b);
    assert_int_equal(tx_lock_watch(b->lock, KIT_SETTLE_MS, &e), TX_ELOCKLOST);
    assert_non_null(strstr(e.msg, "another copy of this process"));
    assert_int_equal(tx_lock_watch(a->lock, 0, &e), TX_OK);
}

/* An original, which sees no sign */

TEST(test_an_original_that_has_taken_a_lock_keeps_the_session)
{
    open_copies(2, LONG_SESSION_MS);
    try_lock(a);
    assert_int_equal(a->rc, TX_OK);
    resume(b);
    try_lock(b);
    assert_int_equal(b->rc, TX_ELOCKED);
    assert_int_not_equal(session_of(b), shared_session);
    assert_int_equal(tx_lock_watch(a->lock, 0, &e), TX_OK);
}

TEST(test_a_copy_yields_to_an_original_that_wakes_up_soon)
{
    open_copies(2, LONG_SESSION_MS);
    resume(b);
    try_lock(b);
    assert_int_equal(session_of(b), shared_session);
    assert_int_equal(txn_run(a->client, book, NULL, 1, NULL, &e), TX_OK);
    await_leaving(b);
    assert_int_equal(session_of(a), shared_session);
}

TEST(test_a_copy_does_not_close_the_originals_session)
{
    struct txid used;

    open_copies(2, LONG_SESSION_MS);
    used = next_id(a);
    await_forgotten(&used);
    resume(b);
    tx_client_close(b->client);
    b->client = NULL;
    assert_int_equal(txn_run(a->client, book, NULL, 1, NULL, &e), TX_OK);
    assert_int_equal(session_of(a), shared_session);
}

static int book_directly(txn *t, void *arg, struct tx_error *error)
{
    (void)txn_id(t); /* makes it ask for a decision */
    assert_int_equal(txn_enlist_pg(t, "bank_a", arg, error), TX_OK);
    kit_exec(arg, "UPDATE accounts SET balance = balance WHERE id = 1");
    return TX_OK;
}

TEST(test_a_commit_after_the_takeover_is_rolled_back_and_can_be_repeated)
{
    PGconn *conn = kit_connect(&kit, 0);

    let_b_take_over();
    assert_int_equal(txn_run(a->client, book_directly, conn, 1, NULL, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "another copy of this process"));
    assert_int_equal(world_prepared_count(kit.bank[0]), 0);
    assert_int_equal(txn_run(a->client, book, conn, 1, NULL, &e), TX_OK);
    assert_int_not_equal(session_of(a), shared_session);
    assert_booked(1);
    PQfinish(conn);
}

TEST(test_a_lock_after_the_takeover_is_granted_in_a_new_session)
{
    let_b_take_over();
    try_lock(a);
    assert_int_equal(a->rc, TX_OK);
    assert_int_not_equal(session_of(a), shared_session);
}

struct pastime {
    const char *resource, *sql;
};

/* Keeps a remote branch open until its agent rolls it back, unless the session is a new one. */
static int dawdle(txn *t, void *arg, struct tx_error *error)
{
    const struct pastime *p = arg;
    int rc =
        txn_exec(t, p->resource, "UPDATE accounts SET balance = balance WHERE id = 1", 0, NULL, NULL, error);

    UNTIL (rc != TX_OK || t->id.session != shared_session, KIT_SETTLE_MS) {
        world_sleep_ms(POLL_MS);
        rc = txn_exec(t, p->resource, p->sql, 0, NULL, NULL, error);
    }
    return rc;
}

TEST(test_an_agents_refusal_reveals_the_takeover_to_a_client_that_commits_in_one_phase)
{
    /* The rollback comes between two statements, or interrupts one. */
    struct pastime pastimes[] = {
        {"bank_a", "SELECT 1"}, {"bank_a", "SELECT pg_sleep(20)"}, {"bank_b", "SELECT SLEEP(20)"}};

    for (size_t i = 0; i < sizeof pastimes / sizeof *pastimes; i++) {
        let_b_take_over();
        assert_int_equal(txn_run(a->client, dawdle, &pastimes[i], 1, NULL, &e), TX_EROLLBACK);
        await_leaving(a);
        assert_int_equal(txn_run(a->client, dawdle, &pastimes[i], 1, NULL, &e), TX_OK);
    }
}
