/* test_participant: this program is a participant on libtx's own thread, beside two PostgreSQL databases and
 * three coordinators. Statements arrive through txn_exec(), and worker threads answer the callbacks later. The
 * store outlives the participant, so closing the participant simulates a crash at a chosen moment. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/client/client.h"
#include "libtx/libtx_participant.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/until.h"

enum {
    BRANCHES = 256,
    WORKERS = 4096,
    DOUBTS = 12,
    LEAVE = 99,
    /* a callback that is never answered */ REFUSE_AT_ONCE = 98
};

enum state { UNUSED, WORKING, PREPARED, COMMITTED, ROLLED_BACK, ARCHIVED /* committed by an earlier test */ };

struct branch {
    char name[TX_BRANCH_SIZE];
    enum state state;
    long amount;
};

struct job {
    const char *what;
    char branch[TX_BRANCH_SIZE];
    long amount;
};

static tx_client *client;
static PGconn *bank;
static tx_participant *participant;
static char address[64];

/* The store, guarded by its mutex; the callbacks run on libtx's thread. */
static pthread_mutex_t store = PTHREAD_MUTEX_INITIALIZER;
static struct branch branches[BRANCHES];
static long total, commits, rollbacks;
static int fail_commits, prepare_answer, leave_commits, forgetful; /* the last two are booleans */
static pthread_t workers[WORKERS];
static unsigned n_workers, n_lines;

static struct branch *find(const char *name, bool make)
{
    for (int i = 0; i < BRANCHES; i++) {
        if (branches[i].state == UNUSED && make) {
            branches[i].state = WORKING;
            snprintf(branches[i].name, sizeof branches[i].name, "%s", name);
        }
        if (branches[i].state != UNUSED && strcmp(branches[i].name, name) == 0)
            return &branches[i];
    }
    return NULL;
}

static int do_exec(const struct job *c, char text[64])
{
    struct branch *b = find(c->branch, true);

    if (b == NULL || b->state != WORKING || c->amount == 0) {
        snprintf(text, 64, "no such amount");
        return TX_ESTATEMENT;
    }
    b->amount += c->amount;
    snprintf(text, 64, "%ld", b->amount);
    return TX_OK;
}

static int do_prepare(const struct job *c, char text[64])
{
    struct branch *b = find(c->branch, false);

    snprintf(text, 64, "%s", prepare_answer == TX_EROLLBACK ? "the till is closed" : "");
    if (b == NULL)
        return TX_EROLLBACK;
    b->state = prepare_answer == TX_OK ? PREPARED : ROLLED_BACK;
    return prepare_answer;
}

static int do_commit(const struct job *c, char text[64])
{
    struct branch *b = find(c->branch, false);

    if (b != NULL && b->state == ARCHIVED)
        return TX_OK;
    if (leave_commits)
        return LEAVE;
    if (fail_commits > 0) {
        fail_commits--;
        snprintf(text, 64, "the disk is full");
        return TX_EIO;
    }
    if (b != NULL && forgetful)
        b->state = ROLLED_BACK; /* or each scan would list the branch, and bring its hazard back */
    if (b == NULL || (b->state != PREPARED && b->state != COMMITTED))
        return TX_ENOTFOUND;
    commits++;
    if (b->state == PREPARED)
        total += b->amount;
    b->state = COMMITTED;
    return TX_OK;
}

static int do_rollback(const struct job *c)
{
    struct branch *b = find(c->branch, false);

    rollbacks++;
    if (b != NULL && b->state == COMMITTED)
        return TX_EHEURISTIC;
    if (b != NULL)
        b->state = ROLLED_BACK;
    return TX_OK;
}

static void *work(void *arg)
{
    struct job *c = arg;
    char text[64] = "";
    int rc;

    pthread_mutex_lock(&store);
    rc = c->what[0] == 'e'   ? do_exec(c, text)
         : c->what[0] == 'p' ? do_prepare(c, text)
         : c->what[0] == 'c' ? do_commit(c, text)
                             : do_rollback(c);
    pthread_mutex_unlock(&store);
    if (rc != LEAVE)
        tx_participant_answer(participant, c->branch, rc, text);
    free(c);
    return NULL;
}

static int later(const char *what, const char *branch, long amount)
{
    struct job *c = calloc(1, sizeof *c);

    c->what = what;
    c->amount = amount;
    snprintf(c->branch, sizeof c->branch, "%s", branch);
    if (n_workers == WORKERS || pthread_create(&workers[n_workers++], NULL, work, c) != 0)
        abort();
    return TX_PARTICIPANT_LATER;
}

static int on_exec(void *arg, const char *branch, const char *statement, int n_values,
                   const char *const *values, char *result, size_t size)
{
    (void)arg;
    if (strcmp(statement, "add") == 0 && n_values == 1)
        return later("exec", branch, atol(values[0]));
    if (strcmp(statement, "return 1") == 0)
        return 1;
    snprintf(result, size, "there is only: add AMOUNT");
    return TX_ESTATEMENT;
}

static int read_answer(void)
{
    int answer;

    pthread_mutex_lock(&store);
    answer = prepare_answer;
    pthread_mutex_unlock(&store);
    return answer;
}

static int on_prepare(void *arg, const char *branch)
{
    char name[TX_BRANCH_SIZE];
    struct tx_error e;

    (void)arg;
    tx_participant_dispatch(participant); /* does nothing inside a callback */
    if (tx_participant_join(participant, "nonsense", name, &e) != TX_EINVAL)
        abort();
    if (read_answer() == REFUSE_AT_ONCE)
        return tx_participant_fail(participant, TX_EROLLBACK, "no more today");
    return later("prepare", branch, 0);
}

static int on_commit(void *arg, const char *branch)
{
    (void)arg;
    return later("commit", branch, 0);
}

/* Answers at once, because tx_participant_close() also rolls back, and does not wait for late answers. */
static int on_rollback(void *arg, const char *branch)
{
    struct job c = {.what = "rollback"};
    int rc;

    (void)arg;
    snprintf(c.branch, sizeof c.branch, "%s", branch);
    pthread_mutex_lock(&store);
    rc = do_rollback(&c);
    pthread_mutex_unlock(&store);
    return rc;
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    pthread_mutex_lock(&store);
    for (int i = 0; i < BRANCHES; i++) {
        if (branches[i].state == PREPARED)
            found(list, branches[i].name, 0);
    }
    pthread_mutex_unlock(&store);
    return TX_OK;
}

static unsigned n_mistakes;
static int ready; /* set when the participant has logged event=ready */

static void on_line(void *arg, const char *line)
{
    if (strstr(line, "event=ready") != NULL)
        __atomic_store_n(&ready, 1, __ATOMIC_RELEASE);
    n_mistakes += strstr(line, "event=mistake") != NULL && strstr(line, "LATER") == NULL;
    ++*(unsigned *)arg;
}

/* Helpers */

/* Also checks `ready`, because the coordinator may still list the previous participant as up. */
static bool is_up(void *arg)
{
    (void)arg;
    return world_resources_up(kit.world, WORLD_ARGS("shop")) > 0 && __atomic_load_n(&ready, __ATOMIC_ACQUIRE);
}

static void open_participant_at(const char *listen)
{
    char identity[WORLD_PATH_SIZE];
    const struct tx_participant_options options = {.resource = "shop",
                                                   .coordinators = world_coordinators(kit.world),
                                                   .listen = listen,
                                                   .identity = world_identity(kit.world, "service", identity),
                                                   .scan_interval_ms = 300,
                                                   .log = on_line,
                                                   .log_arg = &n_lines};
    const struct tx_participant_callbacks callbacks = {.prepare = on_prepare,
                                                       .commit = on_commit,
                                                       .rollback = on_rollback,
                                                       .list_in_doubt = on_list,
                                                       .exec = on_exec};
    struct tx_error e;

    pthread_mutex_lock(&store);
    fail_commits = 0;
    prepare_answer = TX_OK;
    leave_commits = forgetful = 0;
    pthread_mutex_unlock(&store);
    __atomic_store_n(&ready, 0, __ATOMIC_RELEASE);
    if (tx_participant_open(&participant, &options, &callbacks, &e) != TX_OK ||
        tx_participant_start(participant, &e) != TX_OK)
        fail_msg("%s", e.msg);
    if (!world_wait(KIT_SETTLE_MS, is_up, NULL))
        fail_msg("no coordinator knows the service");
}

static void open_participant(void)
{
    open_participant_at(address);
}

/* Stops libtx's thread before joining the workers, because its callbacks start new ones. */
static void close_participant(void)
{
    tx_participant_stop(participant);
    for (unsigned i = 0; i < n_workers; i++)
        pthread_join(workers[i], NULL);
    n_workers = 0;
    tx_participant_close(participant);
    participant = NULL;
}

static long read_count(const long *from)
{
    long n;

    pthread_mutex_lock(&store);
    n = *from;
    pthread_mutex_unlock(&store);
    return n;
}

static unsigned count(enum state s)
{
    unsigned n = 0;

    pthread_mutex_lock(&store);
    for (int i = 0; i < BRANCHES; i++)
        n += branches[i].state == s;
    pthread_mutex_unlock(&store);
    return n;
}

static bool nothing_open(void *arg)
{
    (void)arg;
    return count(WORKING) == 0 && count(PREPARED) == 0;
}

static bool rolled_back_more(void *arg)
{
    return read_count(&rollbacks) > *(long *)arg;
}

/* Takes the mutex, because the service's threads read these settings. */
static void set(int *what, int value)
{
    pthread_mutex_lock(&store);
    *what = value;
    pthread_mutex_unlock(&store);
}

static void add(txn *t, int amount, long sum)
{
    char text[16], want[16];
    const struct txn_value value = {.type = TXN_NUMBER, .data = text};
    struct tx_error e;
    txn_rows *rows;

    snprintf(text, sizeof text, "%d", amount);
    snprintf(want, sizeof want, "%ld", sum);
    if (txn_exec_typed(t, "shop", "add", 1, &value, &rows, &e) != TX_OK)
        fail_msg("add %d: %s", amount, e.msg);
    assert_string_equal(txn_rows_value(rows, 0, 0), want);
    txn_rows_free(rows);
}

/* Begins a transaction that writes to the service, directly to bank_a, and remotely to bank_b. */
static txn *begin_all(const char *receipt)
{
    struct tx_error e;
    char sql[96];
    txn *t = kit_begin(client);

    add(t, 1, 1);
    assert_int_equal(txn_enlist_pg(t, "bank_a", bank, &e), TX_OK);
    kit_move(bank, receipt, 0);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    assert_int_equal(txn_exec(t, "bank_b", sql, 0, NULL, NULL, &e), TX_OK);
    return t;
}

static int commit(txn *t)
{
    struct tx_error e;
    int rc = txn_commit(t, TXN_COMPLETED, &e);

    if (rc != TX_OK)
        print_message("# txn_commit: %s\n", e.msg);
    txn_free(t);
    return rc;
}

static tx_client *patient(void)
{
    return kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = KIT_SETTLE_MS,
                                                                 .session_timeout_ms = 2 * KIT_SETTLE_MS});
}

FIXTURE(set_up)
{
    size_t n = 0;

    for (size_t i = 0; i < BRANCHES; i++) {
        if (branches[i].state == COMMITTED || branches[i].state == ARCHIVED) {
            branches[n] = branches[i];
            branches[n++].state = ARCHIVED;
        }
    }
    memset(branches + n, 0, (BRANCHES - n) * sizeof *branches);
    total = 0;
    commits = rollbacks = 0;
    open_participant();
    client = patient();
    bank = kit_connect(&kit, 0);
}

FIXTURE(tear_down)
{
    PQfinish(bank);
    tx_client_close(client);
    close_participant();
    assert_int_equal(n_mistakes, 0);
}

FIXTURE(open_group)
{
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
}

KIT(.nodes = 3);
SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

/* Tests */

/* This comes first, because a resource's first commit always waits for a check of its store. */
TEST(test_closing_right_after_a_commit_leaves_nothing_unfinished)
{
    txn *t = kit_begin(client);

    assert_non_null(txn_id(t));
    add(t, 1, 1);
    assert_int_equal(commit(t), TX_OK);
    close_participant();
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
    open_participant();
}

TEST(three_resources)
{
    assert_int_equal(commit(begin_all("all")), TX_OK);
    assert_int_equal(read_count(&total), 1);
    assert_int_equal(kit_receipts(&kit, "all"), 2);
    assert_true(n_lines > 0);
}

TEST(two_at_once)
{
    struct tx_error e;
    char context[TXN_CONTEXT_SIZE], name[TX_BRANCH_SIZE];
    txn *one = kit_begin(client), *two = kit_begin(client);

    add(one, 1, 1);
    add(two, 10, 10);
    add(one, 1, 2);
    assert_int_equal(txn_export(two, "shop", context, &e), TX_OK); /* one branch, by statement and context */
    assert_int_equal(tx_participant_join(participant, context, name, &e), TX_OK);
    assert_int_equal(tx_participant_join(participant, context, name, &e), TX_EREFUSED);
    add(two, 10, 20);
    assert_int_equal(txn_rollback(two, &e), TX_OK);
    txn_free(two);
    assert_int_equal(commit(one), TX_OK);
    assert_int_equal(read_count(&total), 2);
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
}

/* The participant prepares as soon as it has executed its last statement. */
TEST(last_statements)
{
    const char *one[] = {"1"};

    assert_int_equal(commit(begin_all("before")), TX_OK);
    for (int i = 0; i < 4; i++) {
        char insert[64];
        const struct txn_statement s[] = {{"shop", "add", 1, one, NULL}, {"bank_b", insert, 0, NULL, NULL}};
        struct tx_error e;
        txn *t = kit_begin(client);

        snprintf(insert, sizeof insert, "INSERT INTO receipts VALUES ('last %d')", i);
        if (txn_exec_all(t, s, 2, 1, &e) != TX_OK)
            fail_msg("%s", e.msg);
        if (i % 2 == 0) {
            assert_int_equal(commit(t), TX_OK);
        } else {
            assert_int_equal(txn_rollback(t, NULL), TX_OK);
            txn_free(t);
        }
    }
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(read_count(&total), 3);
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT count(*) FROM receipts WHERE name LIKE 'last%%'"),
                     2);
}

TEST(refused_statement)
{
    struct tx_error e;
    txn *t = begin_all("refused");

    assert_int_equal(txn_exec(t, "shop", "subtract", 0, NULL, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "there is only"));
    assert_int_equal(commit(t), TX_EROLLBACK);
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(read_count(&total), 0);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* Returns TX_ESTATEMENT if the change has reached the participant. */
static int try_subtract(struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc = txn_exec(t, "shop", "subtract", 0, NULL, NULL, e);

    txn_free(t);
    return rc;
}

TEST(test_a_change_needs_a_grant)
{
    struct tx_error e;

    kit_assert_admin(&kit, WORLD_ARGS("key", "withdraw", "client", "*"), 0, "no statements");
    UNTIL (try_subtract(&e) == TX_EDENIED, KIT_SETTLE_MS)
        usleep(10000);
    assert_non_null(strstr(e.msg, "txadmin key grant client shop"));
    kit_assert_admin(&kit, WORLD_ARGS("key", "grant", "client", "*"), 0, "");
    UNTIL (try_subtract(&e) == TX_ESTATEMENT, KIT_SETTLE_MS)
        usleep(10000);
}

TEST(votes)
{
    txn *t = begin_all("read_only");

    set(&prepare_answer, TX_PARTICIPANT_READ_ONLY);
    assert_int_equal(commit(t), TX_OK);
    assert_int_equal(read_count(&commits), 0);
    assert_int_equal(kit_receipts(&kit, "read_only"), 2);
}

/* Commits, and expects this text in the error. Frees the transaction. */
static void assert_refused(txn *t, const char *reason)
{
    struct tx_error e;

    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    if (strstr(e.msg, reason) == NULL)
        fail_msg("the application reads: %s", e.msg);
}

/* Leaves acknowledgements to the client's next request. Until then, the group keeps a transaction's record. */
static void hold_heartbeats(void)
{
    pthread_mutex_lock(&client->session.mutex);
    client->session.retry_ms = clock_now_ms() + KIT_SETTLE_MS;
    pthread_mutex_unlock(&client->session.mutex);
}

/* The service's reason for voting no reaches the application and the operator. This holds for immediate and
 * late answers, and if the service has the only branch. */
TEST(refused_with_a_reason)
{
    static const int answers[] = {TX_EROLLBACK, REFUSE_AT_ONCE};
    static char *const reasons[] = {"the till is closed", "no more today"};
    char id[KIT_ID_SIZE];

    hold_heartbeats();
    for (int i = 0; i < 2; i++) {
        txn *t = begin_all("no");

        snprintf(id, sizeof id, "%s", txn_id(t));
        set(&prepare_answer, answers[i]);
        assert_refused(t, reasons[i]);
        kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, reasons[i]);
        t = kit_begin(client);
        add(t, 5, 5);
        assert_refused(t, reasons[i]);
    }
    assert_int_equal(read_count(&commits), 0);
    assert_int_equal(kit_receipts(&kit, "no"), 0);
}

TEST(commit_fails_for_a_while)
{
    txn *t = begin_all("slow");

    set(&fail_commits, 3);
    assert_int_equal(commit(t), TX_OK);
    assert_int_equal(read_count(&total), 1);
    assert_int_equal(kit_receipts(&kit, "slow"), 2);
    t = kit_begin(client); /* now the service has the only branch */
    add(t, 5, 5);
    set(&fail_commits, 2);
    assert_int_equal(commit(t), TX_OK);
    assert_int_equal(read_count(&total), 6);
}

static bool shows_the_disk(void *id)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("show", id));
    bool shown = strstr(o.text, "the disk is full") != NULL;

    world_output_release(&o);
    return shown;
}

/* txadmin shows why a service cannot commit. */
TEST(stuck_with_a_reason)
{
    char id[KIT_ID_SIZE];
    txn *t = begin_all("stuck");

    snprintf(id, sizeof id, "%s", txn_id(t));
    set(&fail_commits, BRANCHES);
    kit_commit(t, TXN_DECISION_LOGGED);
    assert_true(world_wait(KIT_SETTLE_MS, shows_the_disk, id));
    set(&fail_commits, 0);
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(kit_receipts(&kit, "stuck"), 2);
}

TEST(test_a_lone_participant_is_stuck_with_a_reason)
{
    tx_client *c = kit_open_client(kit.world, (struct tx_client_options){.commit_timeout_ms = 1500});
    txn *t = kit_begin(c);

    add(t, 1, 1);
    set(&fail_commits, BRANCHES);
    assert_int_not_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("show", txn_id(t)), 0, "the disk is full");
    txn_free(t);
    set(&fail_commits, 0);
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(read_count(&total), 1);
    tx_client_close(c);
}

TEST(test_a_lone_participant_commits_during_an_outage)
{
    tx_client *c = kit_default_client(&kit);

    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(c);

        add(t, 1, 1);
        kit_commit(t, TXN_COMPLETED);
        for (unsigned id = 1; id <= kit.n_nodes; id++)
            world_process_kill(kit.node[id]);
    }
    assert_int_equal(read_count(&total), 2);
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_start(kit.node[id], NULL);
    (void)kit_await_group(&kit);
    tx_client_close(c);
}

TEST(nothing_known_is_a_hazard)
{
    char id[KIT_ID_SIZE];
    txn *t = begin_all("hazard");

    snprintf(id, sizeof id, "%s", txn_id(t));
    set(&forgetful, 1);
    assert_int_equal(commit(t), TX_EHAZARD);
    assert_int_equal(kit_receipts(&kit, "hazard"), 2);
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "knows nothing of this branch");
    kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, "heuristic");
    kit_assert_admin(&kit, WORLD_ARGS("forget", id, "--yes"), 0, "");
}

/* The service dies before it commits several decided branches. After its restart, it lists and commits them
 * all. */
TEST(many_in_doubt_at_start)
{
    struct tx_error e;

    set(&leave_commits, 1);
    for (int i = 0; i < DOUBTS; i++) {
        txn *t = kit_begin(client);
        char receipt[32];

        add(t, 1, 1);
        snprintf(receipt, sizeof receipt, "doubt_%d", i);
        assert_int_equal(txn_enlist_pg(t, "bank_a", bank, &e), TX_OK);
        kit_move(bank, receipt, 0);
        assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_OK);
        txn_free(t);
    }
    close_participant();
    assert_int_equal(count(PREPARED), DOUBTS);
    assert_int_equal(read_count(&total), 0);
    open_participant();
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(read_count(&total), DOUBTS);
    assert_int_equal(count(COMMITTED), DOUBTS);
}

static tx_client *impatient(void)
{
    tx_client *c;

    c = kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                              .transaction_timeout_ms = 1500,
                                                              .commit_timeout_ms = 1500});
    return c;
}

/* Prepares the branch with its last statement, and never asks for a commit. Closes the participant and `c`. */
static void leave_undecided(tx_client *c)
{
    const char *one[] = {"1"};
    const struct txn_statement last = {"shop", "add", 1, one, NULL};
    txn *t = kit_begin(c);

    add(t, 1, 1);
    assert_int_equal(txn_exec_all(t, &last, 1, 1, NULL), TX_OK);
    UNTIL (count(PREPARED) == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    close_participant();
    txn_free(t);
    tx_client_close(c);
}

/* The only branch is prepared but never committed. The coordinator has no COMMIT, so it is rolled back. */
TEST(lost_between_the_phases)
{
    leave_undecided(impatient());
    assert_int_equal(count(PREPARED), 1);
    open_participant();
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(count(ROLLED_BACK), 1);
    assert_int_equal(read_count(&total), 0);
}

TEST(the_leader_dies_meanwhile)
{
    txn *t;

    for (int i = 0; i < 2; i++) {
        char receipt[32];
        unsigned leader = kit_await_group(&kit);

        snprintf(receipt, sizeof receipt, "leader_%d", i);
        t = begin_all(receipt);
        world_process_kill(kit.node[leader]);
        add(t, 1, 2);
        assert_int_equal(commit(t), TX_OK);
        assert_int_equal(kit_receipts(&kit, receipt), 2);
        world_process_start_ready(kit.node[leader], NULL);
    }
    assert_int_equal(read_count(&total), 4);
}

/* The application goes silent after its first statement. */
TEST(idle_branches_are_rolled_back)
{
    tx_client *c = impatient();
    txn *t = kit_begin(c);
    long before = read_count(&rollbacks);
    char context[TXN_CONTEXT_SIZE], name[TX_BRANCH_SIZE];
    struct tx_error e;

    add(t, 1, 1);
    assert_true(world_wait(KIT_SETTLE_MS, rolled_back_more, &before));
    assert_int_equal(count(ROLLED_BACK), 1);
    assert_int_equal(txn_export(t, "shop", context, &e), TX_OK);
    assert_int_equal(tx_participant_join(participant, context, name, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "silent"));
    assert_int_equal(commit(t), TX_EROLLBACK);
    tx_client_close(c);
}

TEST(closed_while_at_work)
{
    txn *t = begin_all("closed");

    assert_int_equal(count(WORKING), 1);
    close_participant();
    assert_int_equal(count(WORKING), 0);
    assert_int_equal(read_count(&rollbacks), 1);
    open_participant();
    assert_int_equal(commit(t), TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "closed"), 0);
    assert_int_equal(read_count(&total), 0);
}

TEST(test_an_exec_that_returns_1_is_named)
{
    struct tx_error e;
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec(t, "shop", "return 1", 0, NULL, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "exec returned 1;"));
    txn_free(t);
}

static bool is_told_to_listen(void *arg)
{
    struct tx_error e;
    txn *t = kit_begin(client);
    int rc = txn_exec(t, "shop", "anything", 0, NULL, NULL, &e);

    (void)arg;
    txn_free(t);
    return rc != TX_OK && strstr(e.msg, "set options.listen") != NULL;
}

/* Repeats the request, because the coordinator may still have the previous participant's address. */
TEST(test_advice_for_a_participant_that_does_not_listen)
{
    close_participant();
    open_participant_at(NULL);
    assert_true(world_wait(KIT_SETTLE_MS, is_told_to_listen, NULL));
}

/* A restored store */

static void await_forgotten(const char *id)
{
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    tx_client_close(client);
    client = patient();
    kit_await_forgotten(&kit, id);
}

/* Takes a backup in which a branch is prepared, commits that branch, and restores the backup. */
static void restore_store(const char *receipt, bool has_later_commit)
{
    static struct branch backup[BRANCHES];
    char id[KIT_ID_SIZE], later_id[KIT_ID_SIZE];
    txn *t = begin_all(receipt);

    snprintf(id, sizeof id, "%s", txn_id(t));
    set(&leave_commits, 1);
    kit_commit(t, TXN_DECISION_LOGGED);
    close_participant();
    memcpy(backup, branches, sizeof backup);
    open_participant();
    await_forgotten(id);
    if (has_later_commit) {
        close_participant();
        open_participant();
        t = begin_all("later");
        snprintf(later_id, sizeof later_id, "%s", txn_id(t));
        kit_commit(t, TXN_COMPLETED);
        await_forgotten(later_id);
    }
    close_participant();
    memcpy(branches, backup, sizeof backup);
    open_participant();

    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "its server lacks commits");
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "accept", "shop", "--yes"), 1, id);
    assert_int_equal(count(PREPARED), 1);
    kit_await_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), 0,
                    "the history shows that it was committed");
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(count(COMMITTED), 1);
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "shop", "--yes"), 0, "accepted");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

TEST(test_a_restored_store_has_the_last_commit_prepared)
{
    restore_store("restored", false);
}

TEST(test_a_restored_store_does_not_know_the_last_commit)
{
    restore_store("restored_older", true);
}

/* The service dies with a branch that was never decided, and that the ledger has forgotten. */
TEST(test_a_crash_needs_no_operator)
{
    tx_client *c = impatient();
    txn *t = kit_begin(c);
    char name[TX_BRANCH_SIZE];

    assert_int_equal(commit(begin_all("before_crash")), TX_OK);
    snprintf(name, sizeof name, "assent-%s-1", txn_id(t));
    txn_free(t);
    close_participant();
    tx_client_close(c);
    find(name, true)->state = PREPARED;
    assert_int_equal(count(PREPARED), 1);
    open_participant();
    assert_true(world_wait(KIT_SETTLE_MS, nothing_open, NULL));
    assert_int_equal(count(ROLLED_BACK), 1);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}
