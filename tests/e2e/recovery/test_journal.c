/* test_journal: libtx_journal.h with a real group: the SQLite example, and a counter in this process. */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/libtx_journal.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/manual.h"
#include "tests/lib/world/sqlite_stock.h"

static struct world_process *stock;
static tx_client *client;
static struct tx_error e;

FIXTURE(open_stock)
{
    stock = sqlite_stock_open(kit.world);
    client = kit_default_client(&kit);
}

FIXTURE(close_client)
{
    tx_client_close(client);
}

SUITE(.open = open_stock, .close = close_client);
KIT(.nodes = 3);

static void assert_fails(int rc, int code, const char *part)
{
    if (rc != code || strstr(e.msg, part) == NULL)
        fail_msg("expected %d with \"%s\", got %d: %s", code, part, rc, e.msg);
}

static void set_nuts(int n)
{
    char sql[64];

    snprintf(sql, sizeof sql, "REPLACE INTO stock VALUES ('nut', %d)", n);
    sqlite_stock_sql(kit.world, sql);
}

static long long nuts(void)
{
    return sqlite_stock_sql(kit.world, "SELECT n FROM stock WHERE item = 'nut'");
}

/* Takes nuts, and leaves a receipt in bank_a. */
static int order(txn *t, int n, struct tx_error *error)
{
    int rc = sqlite_stock_take(t, "nut", n, error);

    return rc != TX_OK ? rc
                       : txn_exec(t, "bank_a", "INSERT INTO receipts VALUES ($1)", 1, WORLD_ARGS(txn_id(t)),
                                  NULL, error);
}

/* Retries until the service accepts the order. */
static txn *begin_order(int n)
{
    txn *t = kit_begin(client);

    UNTIL (order(t, n, &e) == TX_OK, KIT_SETTLE_MS) {
        txn_free(t);
        world_sleep_ms(20);
        t = kit_begin(client);
    }
    return t;
}

static void await_finished(void)
{
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction is");
}

static void assert_runs(const char *name, const char *item, const char *count, int code, const char *part)
{
    char program[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS(world_program(kit.world, name, program), item, count));

    snprintf(e.msg, sizeof e.msg, "%s%s", o.text, o.error);
    assert_fails(o.code, code, part);
    world_output_release(&o);
}

TEST(test_the_guide)
{
    txn *t;

    set_nuts(10);
    t = begin_order(4);
    assert_runs("examples/buy", "nut", "7", 1, "out of stock");
    assert_runs("examples/buy", "screw", "1", 1, "out of stock");
    assert_runs("examples/buy", "nut", "-1", 1, "n > 0");
    assert_runs("examples/buy", "nut", "1x", 1, "cannot store TEXT");
    assert_runs("examples/buy", "nut", "6", 0, "committed");
    assert_int_equal(nuts(), 4);
    txn_free(t);
    kit_commit(begin_order(4), TXN_COMPLETED);
    assert_int_equal(nuts(), 0);
    assert_runs("examples/stock", "ipc://second", NULL, 1, "already open");
}

TEST(test_a_buyer_without_an_account_gets_nothing)
{
    set_nuts(10);
    world_sql(kit.bank[0], "UPDATE accounts SET id = -1 WHERE id = 1");
    assert_runs("examples/buy", "nut", "6", 1, "bank_a has no account 1");
    world_sql(kit.bank[0], "UPDATE accounts SET id = 1 WHERE id = -1");
    assert_int_equal(nuts(), 10);
}

static void follow_the_guide(const char *heading)
{
    const char *const no_words[] = {NULL};

    manual_follow(&(struct manual){.world = kit.world, .page = "docs/guide/participant.md", .words = no_words},
                  heading);
}

/* A killed service leaves its last writes only in SQLite's -wal file. The journal lacks the delivery of nuts.
 * The second round restores beside the files that the first one has moved away. */
TEST(test_the_backup_of_the_guide)
{
    for (int is_killed = 0; is_killed < 2; is_killed++) {
        set_nuts(70 + is_killed);
        kit_commit(begin_order(3), TXN_COMPLETED);
        await_finished();
        if (is_killed)
            world_process_kill(stock);
        else
            assert_int_equal(world_process_stop(stock), 0);
        follow_the_guide("## Back up and restore");

        world_process_start_ready(stock, NULL);
        set_nuts(0);
        world_process_kill(stock);
        follow_the_guide("To restore,");
        world_process_start_ready(stock, NULL);
        assert_int_equal(nuts(), 67 + is_killed);
        kit_commit(begin_order(67 + is_killed), TXN_COMPLETED);
        assert_int_equal(nuts(), 0);
    }
}

TEST(test_a_sale_waits_for_its_deleted_item)
{
    char id[TXN_ID_SIZE];
    txn *t;

    set_nuts(5);
    t = begin_order(2);
    strcpy(id, txn_id(t));
    sqlite_stock_sql(kit.world, "DELETE FROM stock WHERE item = 'nut'");
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "the item is not in the table");
    set_nuts(5);
    await_finished();
    assert_int_equal(nuts(), 3);
}

enum { NUTS = 600, BUYERS = 6, CROWD = 100 };

static pthread_t buyers[CROWD];
static int n_buyers;
static atomic_int sold;
static atomic_bool is_closing;

static void *buy_nuts(void *arg)
{
    for (txn *t; !is_closing; world_sleep_ms(5)) {
        if (txn_begin(client, &t, NULL) != TX_OK)
            continue;
        sold += order(t, 1, NULL) == TX_OK && txn_commit(t, TXN_COMPLETED, NULL) == TX_OK;
        txn_free(t);
    }
    return arg;
}

FIXTURE(stop_buyers)
{
    is_closing = true;
    while (n_buyers > 0)
        pthread_join(buyers[--n_buyers], NULL);
    is_closing = false;
}

TEST(test_crashes_and_a_failover_sell_each_nut_once, .tear_down = stop_buyers)
{
    const char *const crashes[] = {"ASSENT_CRASH=agent.prepared:9=kill",
                                   "ASSENT_CRASH=agent.before_commit:9=kill",
                                   "ASSENT_CRASH=agent.committed:9=kill"};
    struct world_process *leader = kit.node[kit_await_group(&kit)];

    set_nuts(NUTS);
    world_process_kill(stock);
    for (; n_buyers < BUYERS; n_buyers++)
        assert_int_equal(pthread_create(&buyers[n_buyers], NULL, buy_nuts, NULL), 0);
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++) {
        world_process_start(stock, crashes[i]);
        kit_await_crash(stock, "agent.");
    }
    world_process_start(stock, NULL);
    UNTIL (sold > NUTS / 4, KIT_SETTLE_MS)
        world_sleep_ms(1);
    world_process_kill(leader);
    UNTIL (nuts() == 0, 3 * KIT_SETTLE_MS)
        world_sleep_ms(100);
    stop_buyers(NULL);
    await_finished();
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), NUTS);
    assert_false(world_process_logged(stock, "event=mistake"));
}

TEST(test_a_failing_disk_votes_no_until_it_works)
{
    const struct world_fault faults[] = {{WORLD_WRITE, "stock.journal", ENOSPC},
                                         {WORLD_SYNC, "stock.journal", EIO}};

    world_process_kill(stock);
    world_process_watch(stock);
    world_process_start_ready(stock, NULL);
    for (int i = 0; i < 2; i++) {
        txn *t;

        set_nuts(5);
        t = begin_order(5);
        world_process_fault(stock, faults[i]);
        assert_fails(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EROLLBACK, strerror(faults[i].error));
        txn_free(t);
        world_process_fault(stock, (struct world_fault){0});
        kit_commit(begin_order(5), TXN_COMPLETED);
        assert_int_equal(nuts(), 0);
    }
    await_finished();
}

TEST(test_a_second_process_with_an_empty_store_gets_no_work)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *second = world_process_new(
        kit.world, "second",
        WORLD_ARGS("/bin/sh", "-c", "mkdir empty && cd empty && ASSENT_IDENTITY=$1 exec $0 ipc://$PWD/socket",
                   world_program(kit.world, "examples/stock", program),
                   world_identity(kit.world, "service", key)));

    set_nuts(5);
    world_process_start_ready(second, NULL);
    sqlite_stock_sql(kit.world, "ATTACH 'empty/stock.db' AS e; INSERT INTO e.stock VALUES ('nut', 5)");
    for (int i = 0; i < 5; i++) {
        tx_client_close(client); /* a new client asks the leader for the service's address */
        client = kit_default_client(&kit);
        kit_commit(begin_order(1), TXN_COMPLETED);
    }
    world_process_kill(second);
    assert_int_equal(nuts(), 0);
}

static void await_unlocked_journal(void)
{
    char path[WORLD_PATH_SIZE + 16];
    int directory;

    snprintf(path, sizeof path, "%s/stock.journal", world_dir(kit.world));
    directory = open(path, O_RDONLY | O_CLOEXEC);
    UNTIL (flock(directory, LOCK_EX | LOCK_NB) == 0, KIT_SETTLE_MS)
        world_sleep_ms(1);
    close(directory);
}

/* The guide's standby. The first process dies between a vote and its commit. */
TEST(test_a_standby_takes_over_the_journal)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *standby = world_process_new(
        kit.world, "standby",
        WORLD_ARGS("/bin/sh", "-c", "until ASSENT_IDENTITY=$1 $0 ipc://$PWD/standby; do sleep 1; done",
                   world_program(kit.world, "examples/stock", program),
                   world_identity(kit.world, "service", key)));

    set_nuts(5);
    world_process_kill(stock);
    world_process_start_ready(stock, "ASSENT_CRASH=agent.before_commit=kill");
    world_process_start(standby, NULL);
    world_process_await(standby, "already open", KIT_SETTLE_MS);
    kit_commit(begin_order(3), TXN_DECISION_LOGGED);
    kit_await_crash(stock, "agent.");
    kit_commit(begin_order(2), TXN_COMPLETED);
    await_finished();
    assert_int_equal(nuts(), 0);

    world_process_kill(standby);
    await_unlocked_journal();
    world_process_start_ready(stock, NULL);
}

/* Commits an order for nuts that somebody has removed behind the service's back. */
static void block_the_store(char id[TXN_ID_SIZE])
{
    txn *t;

    set_nuts(5);
    t = begin_order(5);
    strcpy(id, txn_id(t));
    set_nuts(1);
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "CHECK constraint failed");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "in the journal's directory");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "the service refuses new work");
}

TEST(test_an_operator_mends_or_skips_a_change)
{
    char id[TXN_ID_SIZE], path[WORLD_PATH_SIZE + 64];
    long long commits;

    block_the_store(id);
    set_nuts(7);
    await_finished();
    assert_int_equal(nuts(), 2);

    block_the_store(id);
    commits = sqlite_stock_sql(kit.world, "SELECT substr(position, 18) FROM applied");
    snprintf(path, sizeof path, "%s/stock.journal/skip-%lld", world_dir(kit.world), commits + 1);
    assert_int_equal(close(creat(path, 0600)), 0);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "heuristic");
    assert_true(world_process_logged(stock, "value_1=\"nut\""));
    world_process_kill(stock);
    world_process_start_ready(stock, NULL);
    kit_commit(begin_order(1), TXN_COMPLETED);
    assert_int_equal(nuts(), 0);
}

/* A service with its own protocol */

static tx_journal *journal;
static struct counter {
    int value, held;
    char position[TX_POSITION_SIZE];
} counter;
static atomic_int n_refused, n_unlocked;

static int copy_counter(void *arg, struct tx_error *error)
{
    (void)error;
    *(struct counter *)arg = counter;
    return 0;
}

static int reserve(void *arg, const struct tx_change *c, struct tx_error *error)
{
    if (strcmp(c->statement, "nest") == 0)
        return tx_journal_access(journal, copy_counter, arg, error);
    if (strcmp(c->statement, "wait") == 0)
        return error->code = TX_EBUSY;
    if (strcmp(c->statement, "sold out") == 0) {
        world_sleep_ms(3); /* a read from the disk */
        n_refused++;
        return 1;
    }
    counter.held++;
    return 0;
}

/* Counts a callback that runs without the journal's lock. With the lock, the journal refuses its call. */
static void check_lock(void)
{
    struct counter unused;

    n_unlocked += tx_journal_access(journal, copy_counter, &unused, NULL) != TX_EINVAL;
}

static void release(void *arg, const struct tx_change *c)
{
    (void)arg, (void)c;
    check_lock();
    counter.held--;
}

static int apply(void *arg, tx_changes *changes, const char *position, struct tx_error *error)
{
    (void)arg, (void)error;
    check_lock();
    strcpy(counter.position, position);
    while (tx_changes_next(changes) != NULL)
        counter.value++;
    return 0;
}

static int get_position(void *arg, char *position, struct tx_error *error)
{
    (void)arg, (void)error;
    strcpy(position, counter.position);
    return 0;
}

static int add(txn *t, const char *statement, char context[TXN_CONTEXT_SIZE])
{
    int rc;

    if (t != NULL)
        assert_int_equal(txn_export(t, "counter", context, &e), TX_OK);
    UNTIL ((rc = tx_journal_add(journal, context, statement, 0, NULL, &e)) != TX_EUNREACHABLE, KIT_SETTLE_MS)
        world_sleep_ms(10);
    return rc;
}

FIXTURE(open_counter)
{
    char key[WORLD_PATH_SIZE], path[WORLD_PATH_SIZE + 16], address[WORLD_PATH_SIZE + 32];
    const struct tx_participant_options options = {.resource = "counter",
                                                   .listen = address,
                                                   .coordinators = world_coordinators(kit.world),
                                                   .identity = world_identity(kit.world, "service", key)};
    const struct tx_store store = {path, &counter, reserve, release, apply, get_position, NULL, 0};

    snprintf(path, sizeof path, "%s/counter", world_dir(kit.world));
    snprintf(address, sizeof address, "ipc://%s.socket", path);
    assert_int_equal(tx_journal_open(&journal, &options, &store, sizeof store, &e), TX_OK);
    /* Wait for the registration, because the leader refuses a commit in a resource that is not in its log. */
    kit_await_admin(&kit, WORLD_ARGS("resource", "list"), 0, "counter");
}

FIXTURE(close_counter)
{
    tx_journal_close(journal);
    journal = NULL;
    assert_int_equal(counter.held, 0);
    assert_int_equal(n_unlocked, 0);
}

TEST(test_a_repeated_request_counts_once, .set_up = open_counter, .tear_down = close_counter)
{
    char first[TXN_CONTEXT_SIZE], second[TXN_CONTEXT_SIZE];
    txn *t = kit_begin(client);
    struct counter seen;

    assert_int_equal(add(t, "count", first), TX_OK);
    assert_fails(add(NULL, "count", first), TX_EREFUSED, "duplicate");
    assert_int_equal(add(t, "count", second), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    close_counter(NULL);
    open_counter(NULL);
    assert_fails(add(NULL, "count", first), TX_EREFUSED, "duplicate");
    assert_int_equal(tx_journal_access(journal, copy_counter, &seen, &e), TX_OK);
    assert_int_equal(seen.value, 2);
    assert_int_equal(seen.held, 0);
}

TEST(test_an_ignored_refusal_rolls_back, .set_up = open_counter, .tear_down = close_counter)
{
    char context[TXN_CONTEXT_SIZE];
    txn *t = kit_begin(client);

    assert_int_equal(add(t, "count", context), TX_OK);
    assert_fails(add(t, "nest", context), TX_ESTATEMENT, "must not call it");
    assert_fails(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "must not call it");
    txn_free(t);
    t = kit_begin(client);
    assert_int_equal(add(t, "wait", context), TX_EBUSY);
    txn_free(t);
}

TEST(test_a_no_vote_elsewhere_releases_the_changes, .set_up = open_counter, .tear_down = close_counter)
{
    char context[TXN_CONTEXT_SIZE];
    txn *t = kit_begin(client);
    struct counter seen;

    assert_int_equal(add(t, "count", context), TX_OK);
    assert_int_equal(txn_exec(t, "bank_a", "CREATE TEMP TABLE t (a int)", 0, NULL, NULL, &e), TX_OK);
    assert_fails(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "temporary");
    txn_free(t);
    UNTIL (tx_journal_access(journal, copy_counter, &seen, &e) == TX_OK && seen.held == 0, KIT_SETTLE_MS)
        world_sleep_ms(10);
}

/* Crowds that never leave the service idle */

static int exec_sold_out(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    return txn_exec(t, "counter", "sold out", 0, NULL, NULL, error);
}

static int add_sold_out(txn *t, void *arg, struct tx_error *error)
{
    char context[TXN_CONTEXT_SIZE];
    int rc = txn_export(t, "counter", context, error);

    (void)arg;
    return rc != TX_OK ? rc : tx_journal_add(journal, context, "sold out", 0, NULL, error);
}

static const struct crowd {
    const char *name;
    int (*request)(txn *t, void *arg, struct tx_error *error);
} crowds[] = {
    {"test_refused_statements_starve_no_commit", exec_sold_out},
    {"test_refused_requests_of_the_own_protocol_starve_no_commit", add_sold_out},
};

/* Pauses at random, because clients that move in step would all wait for the leader at once. */
static void *ask_for_sold_out(void *arg)
{
    const struct crowd *crowd = arg;

    for (; !is_closing; world_sleep_ms((unsigned)(random() % 200)))
        (void)!txn_run(client, crowd->request, NULL, 0, NULL, NULL);
    return NULL;
}

static void commit_beside(void **state)
{
    char context[TXN_CONTEXT_SIZE];
    struct counter before, after;

    assert_int_equal(tx_journal_access(journal, copy_counter, &before, &e), TX_OK);
    n_refused = 0;
    for (; n_buyers < CROWD; n_buyers++)
        assert_int_equal(pthread_create(&buyers[n_buyers], NULL, ask_for_sold_out, *state), 0);
    UNTIL (n_refused > 2 * CROWD, KIT_SETTLE_MS)
        world_sleep_ms(1);
    for (int i = 0; i < 3; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(add(t, "count", context), TX_OK);
        kit_commit(t, TXN_COMPLETED);
    }
    assert_int_equal(tx_journal_access(journal, copy_counter, &after, &e), TX_OK);
    assert_int_equal(after.value, before.value + 3);
}

FIXTURE(close_crowded_counter)
{
    stop_buyers(NULL);
    close_counter(NULL);
}

TEST_ROWS(crowds, commit_beside, .set_up = open_counter, .tear_down = close_crowded_counter);

TEST(test_a_child_leaves_the_journal_alone, .set_up = open_counter, .tear_down = close_counter)
{
    char context[TXN_CONTEXT_SIZE];
    txn *t = kit_begin(client);
    pid_t child;
    int status;

    assert_int_equal(add(t, "count", context), TX_OK);
    child = fork();
    if (child == 0) {
        tx_journal_close(journal);
        _exit(add(NULL, "count", context) != TX_EINVAL ||
              tx_journal_access(journal, copy_counter, NULL, &e) != TX_EINVAL);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    kit_commit(t, TXN_COMPLETED);
}

TEST(test_wrong_stores_are_refused)
{
    const struct tx_participant_options options = {.resource = "counter"};
    struct tx_store stores[2] = {{"/dev/null/journal", NULL, reserve, release, apply, get_position, NULL, 0}};

    assert_fails(tx_journal_open(&journal, &options, stores, sizeof(void *), &e), TX_EINVAL, "sizeof");
    assert_fails(tx_journal_open(&journal, &options, stores, sizeof stores, &e), TX_EIO, "Check store.journal");
    stores[1].journal = "a later field";
    assert_fails(tx_journal_open(&journal, &options, stores, sizeof stores, &e), TX_EINVAL, "upgrade");
    assert_fails(tx_journal_open(&journal, &options, &stores[1], sizeof *stores, &e), TX_EINVAL,
                 "store.reserve");
    stores->retention_s = 24;
    assert_fails(tx_journal_open(&journal, &options, stores, sizeof *stores, &e), TX_EINVAL, "at least");
}
