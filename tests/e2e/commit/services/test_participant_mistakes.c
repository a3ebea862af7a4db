/* test_participant_mistakes: participants with seeded mistakes, and second processes of one resource. Each test
 * has a new group. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "libtx/libtx_participant.h"
#include "tests/lib/kits/kit.h"
#include "tests/lib/until.h"

enum { BRANCHES = 256, PATIENCE_MS = 60000 };

enum state { UNKNOWN, ACTIVE, PREPARED, COMMITTED };

enum mistake {
    NONE,
    FAILS,
    IGNORES_FAIL,
    RETURNS,
    RETURNS_TRUE,
    OMITS,
    LISTS_PATHS,
    COMMITS_ONCE,
    CANNOT_COMMIT,
    CALLS_ITSELF
};

struct store {
    char names[BRANCHES][TX_BRANCH_SIZE];
    _Atomic enum state states[BRANCHES];
};

struct process {
    tx_participant *participant;
    struct store *store;
    atomic_int n_statements;
    char log[1 << 15];
};

static struct kit group;
static struct world_process *coordinator;
static tx_client *client;
static const char resource[] = "stock";
static char id[TXN_ID_SIZE];
static struct tx_error error;
static struct store right, empty;
static struct process first, second;
static _Atomic enum mistake mistake;
static atomic_int code;                                   /* for FAILS, IGNORES_FAIL and RETURNS */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the names and the logs */

/* The service */

static _Atomic enum state *state_of(const struct process *p, const char *branch)
{
    size_t i = 0;

    pthread_mutex_lock(&mutex);
    while (i < BRANCHES - 1 && p->store->names[i][0] != '\0' && strcmp(p->store->names[i], branch) != 0)
        i++;
    strcpy(p->store->names[i], branch);
    pthread_mutex_unlock(&mutex);
    return &p->store->states[i];
}

static int take(txn *t, void *arg, struct tx_error *e)
{
    (void)arg;
    return txn_exec(t, resource, "take", 0, NULL, NULL, e);
}

static int on_exec(void *arg, const char *branch, const char *statement, int n, const char *const *values,
                   char *result, size_t size)
{
    struct process *p = arg;

    (void)values;
    snprintf(result, size, "%s with %d values", statement, n);
    p->n_statements++;
    *state_of(p, branch) = ACTIVE;
    return TX_OK;
}

static int on_prepare(void *arg, const char *branch)
{
    struct process *p = arg;

    if (mistake == FAILS)
        return tx_participant_fail(p->participant, code, "the store refuses");
    if (mistake == IGNORES_FAIL)
        tx_participant_fail(p->participant, TX_EROLLBACK, "the store refuses");
    if (mistake == IGNORES_FAIL || mistake == RETURNS)
        return code;
    if (mistake == CALLS_ITSELF)
        return txn_run(client, take, NULL, 1, NULL, NULL);
    *state_of(p, branch) = PREPARED;
    return mistake == RETURNS_TRUE;
}

static int on_commit(void *arg, const char *branch)
{
    struct process *p = arg;
    char reason[2000];

    snprintf(reason, sizeof reason, "constraint failed \xff%01500d", 0);
    if (*state_of(p, branch) < PREPARED)
        return TX_ENOTFOUND;
    if (mistake == CANNOT_COMMIT || (mistake == COMMITS_ONCE && *state_of(p, branch) == COMMITTED))
        return tx_participant_fail(p->participant, 1, reason);
    *state_of(p, branch) = COMMITTED;
    return TX_OK;
}

static int on_rollback(void *arg, const char *branch)
{
    if (*state_of(arg, branch) == COMMITTED)
        return TX_EHEURISTIC;
    *state_of(arg, branch) = UNKNOWN;
    return TX_OK;
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    const struct store *s = ((struct process *)arg)->store;

    if (mistake == LISTS_PATHS)
        found(list, "prepared/\xff\n", 0);
    pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < BRANCHES && mistake != OMITS; i++) {
        if (s->states[i] == PREPARED)
            found(list, s->names[i], 0);
    }
    pthread_mutex_unlock(&mutex);
    return TX_OK;
}

static void on_line(void *arg, const char *line)
{
    struct process *p = arg;

    pthread_mutex_lock(&mutex);
    snprintf(p->log + strlen(p->log), sizeof p->log - strlen(p->log), "%s\n", line);
    pthread_mutex_unlock(&mutex);
}

/* Helpers */

static bool has_logged(const struct process *p, const char *part)
{
    bool has;

    pthread_mutex_lock(&mutex);
    has = strstr(p->log, part) != NULL;
    pthread_mutex_unlock(&mutex);
    return has;
}

static void await_line(const struct process *p, const char *part)
{
    UNTIL (has_logged(p, part), PATIENCE_MS)
        world_sleep_ms(10);
}

/* Starts the process, and waits until it logs `line`. */
static void start(struct process *p, struct store *store, const char *name, const char *line)
{
    char key[WORLD_PATH_SIZE], address[64];
    const struct tx_participant_options options = {resource,
                                                   world_coordinators(group.world),
                                                   name,
                                                   address,
                                                   .scan_interval_ms = 200,
                                                   .log = on_line,
                                                   .log_arg = p,
                                                   .identity = world_identity(group.world, "service", key)};
    const struct tx_participant_callbacks callbacks = {p, on_prepare, on_commit, on_rollback, on_list, on_exec};

    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(group.world));
    *p = (struct process){.store = store};
    assert_int_equal(tx_participant_open(&p->participant, &options, &callbacks, NULL), TX_OK);
    assert_int_equal(tx_participant_start(p->participant, NULL), TX_OK);
    await_line(p, line);
}

static void stop(struct process *p)
{
    tx_participant_close(p->participant);
    p->participant = NULL;
}

static int run_once(void)
{
    return txn_run(client, take, NULL, 1, id, &error);
}

/* Commits, and waits until the ledger has the store's position. */
static void await_commit(void)
{
    UNTIL (run_once() == TX_OK, PATIENCE_MS)
        world_sleep_ms(100);
    kit_await_admin(&group, WORLD_ARGS("transactions"), 0, "No transaction");
}

static void await_report(int exit_code, const char *part)
{
    await_line(&first, part);
    kit_await_admin(&group, WORLD_ARGS("doctor"), exit_code, part);
}

FIXTURE(set_up)
{
    group.world = world_new(&(struct world_options){.name = "mistakes", .fail = kit_fail});
    coordinator = world_coordinator_new(group.world, "coordinator", NULL);
    world_process_start_ready(coordinator, NULL);
    memset(&right, 0, sizeof right);
    memset(&empty, 0, sizeof empty);
    mistake = NONE;
    start(&first, &right, NULL, "standing=primary");
    client = kit_open_client(group.world, (struct tx_client_options){.commit_timeout_ms = 4000});
}

FIXTURE(tear_down)
{
    stop(&first);
    stop(&second);
    tx_client_close(client);
    assert_true(world_free(group.world, false));
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Callbacks */

TEST(test_every_failure_votes_no_and_is_rolled_back)
{
    static const struct {
        enum mistake mistake;
        int code;
        const char *reason;
    } rows[] = {
        {FAILS, 0, "the store refuses"},
        {FAILS, 1, "the store refuses"},
        {FAILS, 2, "the store refuses"},
        {IGNORES_FAIL, 1, "the store refuses"},
        {FAILS, TX_EBUSY, "the store refuses"},
        {RETURNS, TX_EROLLBACK, "voted no"},
        {RETURNS, -EINVAL, "prepare returned -22"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        mistake = rows[i].mistake;
        code = rows[i].code;
        assert_int_equal(run_once(), TX_EROLLBACK);
        assert_non_null(strstr(error.msg, rows[i].reason));
        UNTIL (right.states[i] == UNKNOWN, PATIENCE_MS)
            world_sleep_ms(10);
    }
    assert_false(has_logged(&first, "event=mistake"));
}

TEST(test_a_wrong_list_is_reported)
{
    mistake = LISTS_PATHS;
    await_report(0, "a name that libtx has not issued");
    mistake = OMITS;
    await_commit();
    await_report(3, "omits a branch that has voted yes");
    mistake = RETURNS_TRUE;
    assert_int_equal(run_once(), TX_OK);
    await_report(3, "names a branch that has voted read-only");
}

TEST(test_a_missing_answer_is_reported)
{
    mistake = RETURNS;
    code = ENOENT;
    assert_int_not_equal(run_once(), TX_OK);
    await_report(0, "has no answer yet");
}

TEST(test_a_transaction_that_waits_for_itself_is_logged)
{
    mistake = CALLS_ITSELF;
    assert_int_not_equal(run_once(), TX_OK);
    await_line(&first, "event=stalled");
}

TEST(test_the_operator_sees_why_a_lone_commit_fails)
{
    mistake = CANNOT_COMMIT;
    assert_int_equal(run_once(), TX_OK); /* COMMIT is logged */
    kit_await_admin(&group, WORLD_ARGS("show", id), 0, "constraint failed");
}

TEST(test_a_commit_that_cannot_be_repeated_is_reported)
{
    mistake = COMMITS_ONCE;
    await_commit();
    stop(&first);
    start(&first, &right, NULL, "event=ready");
    await_report(3, "commit fails for a branch that was committed before");
    mistake = NONE;
    await_commit();
    kit_await_admin(&group, WORLD_ARGS("doctor"), 0, "");
}

/* Second processes */

TEST(test_an_empty_store_does_not_displace_the_right_one)
{
    await_commit();
    start(&second, &empty, NULL, "event=ready");
    await_commit();
    await_line(&second, "store lacks commits; stop it");
    kit_await_admin(&group, WORLD_ARGS("doctor"), 3, "two agents use the name");
    world_process_kill(coordinator);
    world_process_start_ready(coordinator, NULL);
    await_commit();
    assert_int_equal(second.n_statements, 0);
}

TEST(test_an_empty_store_works_only_after_it_is_accepted)
{
    await_commit();
    stop(&first);
    start(&second, &empty, NULL, "standing=behind");
    UNTIL (run_once() != TX_OK && strstr(error.msg, "lacks commits") != NULL, PATIENCE_MS)
        world_sleep_ms(100);
    kit_await_admin(&group, WORLD_ARGS("doctor"), 3, "redo nothing");
    assert_int_equal(second.n_statements, 0);
    kit_await_admin(&group, WORLD_ARGS("resource", "accept", resource, "--yes"), 0, "accepted");
    await_commit();
}

TEST(test_only_a_standby_with_all_commits_takes_over)
{
    static struct process third;
    struct world_output o;

    await_commit();
    start(&second, &empty, "empty", "standing=other");
    start(&third, &right, "standby", "standing=other");
    kit_await_admin(&group, WORLD_ARGS("doctor"), 0, "only if no other process runs");
    o = world_admin(group.world, WORLD_ARGS("transactions"));
    assert_string_equal(o.text, "No transaction is in flight, in doubt or unfinished.\n");
    world_output_release(&o);
    stop(&first);
    await_line(&third, "standing=primary");
    await_commit();
    stop(&third);
    assert_int_equal(second.n_statements, 0);
}
