/* test_fork_and_signals: libtx inside a program that has signals, threads and child processes of its own. */
#include <dirent.h>
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "libtx/libtx_participant.h"
#include "tests/lib/kits/banks_kit.h"

enum { HANG_S = 20, CHILDREN = 2, PATIENCE_MS = 5000 };

static tx_client *client;
static PGconn *conn[2];
static tx_participant *participant;
static char listen_address[64];

/* A stateless service */

static int on_branch(void *arg, const char *branch)
{
    (void)arg;
    (void)branch;
    return TX_OK;
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    (void)found;
    (void)list;
    return TX_OK;
}

static int open_participant(tx_participant **out, const char *resource, const char *address, struct tx_error *e)
{
    char identity[WORLD_PATH_SIZE];
    const struct tx_participant_options options = {.resource = resource,
                                                   .coordinators = world_coordinators(kit.world),
                                                   .listen = address,
                                                   .identity = world_identity(kit.world, "service", identity)};
    const struct tx_participant_callbacks callbacks = {
        .prepare = on_branch, .commit = on_branch, .rollback = on_branch, .list_in_doubt = on_list};

    return tx_participant_open(out, &options, &callbacks, e);
}

static bool service_is_up(void *arg)
{
    return world_resources_up(kit.world, WORLD_ARGS(arg)) > 0;
}

FIXTURE(open_group)
{
    snprintf(listen_address, sizeof listen_address, "tcp://127.0.0.1:%u", world_port(kit.world));
}

FIXTURE(set_up)
{
    struct tx_error e;

    client = kit_client(&kit);
    kit_connect_both(&kit, conn);
    if (open_participant(&participant, "guest", listen_address, &e) != TX_OK ||
        tx_participant_start(participant, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_true(world_wait(KIT_SETTLE_MS, service_is_up, "guest"));
}

FIXTURE(tear_down)
{
    tx_participant_close(participant);
    kit_disconnect_both(conn);
    tx_client_close(client);
}

static txn *begin_transfer(const char *receipt)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], receipt, -1);
    kit_move(conn[1], receipt, 1);
    return t;
}

/* Signals */

/* Reads the thread's mask of blocked signals from /proc. */
static unsigned long long blocked_by(const char *thread)
{
    unsigned long long mask = 0;
    char path[64], line[128];
    FILE *f;

    snprintf(path, sizeof path, "/proc/self/task/%.16s/status", thread);
    f = fopen(path, "r");
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        sscanf(line, "SigBlk: %llx", &mask);
    if (f != NULL)
        fclose(f);
    return mask;
}

static bool blocks(unsigned long long mask, int signal)
{
    return (mask >> (signal - 1) & 1) != 0;
}

static void assert_takes_no_signals(const char *thread)
{
    static const int signals[] = {SIGTERM, SIGINT,  SIGHUP,  SIGCHLD, SIGALRM, SIGUSR1,
                                  SIGUSR2, SIGPROF, SIGQUIT, SIGIO,   SIGWINCH};
    unsigned long long mask = blocked_by(thread);

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        if (!blocks(mask, signals[i]))
            fail_msg("a thread of the library takes the signal \"%s\"", strsignal(signals[i]));
    }
}

/* The kernel sends these signals to the faulting thread. If it blocks them, the process dies without running
 * the program's handler. */
static bool takes_its_own_faults(const char *thread)
{
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS};
    unsigned long long mask = blocked_by(thread);
    bool takes = true;

    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
        takes = takes && !blocks(mask, faults[i]);
    return takes;
}

/* Checks the signal masks of the library's threads. Returns how many accept fault signals; nanomsg's do not. */
static unsigned check_threads(void)
{
    DIR *tasks = opendir("/proc/self/task");
    struct dirent *entry;
    unsigned n = 0;

    assert_non_null(tasks);
    while ((entry = readdir(tasks)) != NULL) {
        if (entry->d_name[0] == '.' || atoi(entry->d_name) == getpid())
            continue;
        assert_takes_no_signals(entry->d_name);
        n += takes_its_own_faults(entry->d_name);
    }
    closedir(tasks);
    return n;
}

static void assert_mask_is(const sigset_t *before)
{
    sigset_t now;

    assert_int_equal(pthread_sigmask(SIG_SETMASK, NULL, &now), 0);
    for (int i = 1; i < NSIG; i++)
        assert_int_equal(sigismember(&now, i), sigismember(before, i));
}

KIT();
SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(signals_are_the_programs)
{
    const struct timespec patience = {PATIENCE_MS / 1000, 0};
    sigset_t before, term;
    tx_client *another;

    pthread_sigmask(SIG_SETMASK, NULL, &before);
    another = kit_client(&kit);
    assert_mask_is(&before);
    kit_commit(begin_transfer("signals"), TXN_COMPLETED);
    assert_mask_is(&before);
    /* One per client, and two of the participant. */
    assert_int_equal(check_threads(), 4);
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &term, NULL);
    kill(getpid(), SIGTERM);
    assert_int_equal(sigtimedwait(&term, NULL, &patience), SIGTERM);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    tx_client_close(another);
    assert_mask_is(&before);
}

/* Child processes. They report failures by exit code, because cmocka would run the next test in the child. */

#define CHECK(condition)                                                   \
    do {                                                                   \
        if (!(condition)) {                                                \
            fprintf(stderr, "child: line %d: %s\n", __LINE__, #condition); \
            return 1;                                                      \
        }                                                                  \
    } while (0)

static void run_children(int n, int (*run)(int number))
{
    int status;
    pid_t pid[CHILDREN];

    for (int i = 0; i < n; i++) {
        pid[i] = fork();
        assert_true(pid[i] >= 0);
        if (pid[i] == 0) {
            alarm(HANG_S);
            _exit(run(i));
        }
    }
    for (int i = 0; i < n; i++) {
        assert_int_equal(waitpid(pid[i], &status, 0), pid[i]);
        assert_int_equal(status, 0);
    }
}

static int open_own_client(tx_client **out)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = PATIENCE_MS};
    struct tx_error e;
    int rc = tx_client_open(out, &options, &e);

    if (rc != TX_OK)
        fprintf(stderr, "child: %s\n", e.msg);
    return rc;
}

static int transfer_in_child(int number)
{
    PGconn *a = world_server_connect(kit.bank[0], "app"), *b = world_server_connect(kit.bank[1], "app");
    char sql[64];
    tx_client *own;
    txn *t;

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('child %d')", number);
    CHECK(a != NULL && b != NULL && open_own_client(&own) == TX_OK);
    CHECK(txn_begin(own, &t, NULL) == TX_OK);
    CHECK(txn_enlist_pg(t, "bank_a", a, NULL) == TX_OK && txn_enlist_pg(t, "bank_b", b, NULL) == TX_OK);
    PQclear(PQexec(a, sql));
    PQclear(PQexec(b, sql));
    CHECK(txn_commit(t, TXN_COMPLETED, NULL) == TX_OK);
    txn_free(t);
    tx_client_close(own);
    return 0;
}

TEST(children_commit)
{
    txn *t = begin_transfer("parent");

    run_children(CHILDREN, transfer_in_child);
    kit_commit(t, TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "parent"), 2);
    assert_int_equal(kit_receipts(&kit, "child 0"), 2);
    assert_int_equal(kit_receipts(&kit, "child 1"), 2);
}

/* Inherited handles belong to the parent. In the child, each call fails at once or does nothing. */

static txn *inherited;

static int use_inherited_client(void)
{
    enum tx_outcome outcome;
    struct tx_error e = {0};
    txn *t;

    CHECK(txn_begin(client, &t, &e) == TX_EINVAL && strstr(e.msg, "before fork()") != NULL);
    CHECK(tx_client_outcome(client, txn_id(inherited), &outcome, &e) == TX_EINVAL);
    return 0;
}

static int use_inherited_transaction(void)
{
    char context[TXN_CONTEXT_SIZE];
    struct tx_error e = {0};
    PGconn *own = world_server_connect(kit.bank[0], "app");

    CHECK(own != NULL);
    CHECK(txn_enlist_pg(inherited, "bank_c", own, &e) == TX_EINVAL);
    CHECK(PQtransactionStatus(own) == PQTRANS_IDLE);
    CHECK(txn_exec(inherited, "bank_c", "SELECT 1", 0, NULL, NULL, &e) == TX_EINVAL);
    CHECK(txn_export(inherited, "guest", context, &e) == TX_EINVAL);
    CHECK(txn_commit(inherited, TXN_COMPLETED, &e) == TX_EINVAL && strstr(e.msg, "before fork()") != NULL);
    CHECK(txn_rollback(inherited, &e) == TX_EINVAL);
    return 0;
}

static int use_inherited_participant(void)
{
    char branch[TX_BRANCH_SIZE];
    struct tx_error e = {0};

    CHECK(tx_participant_join(participant, "nonsense", branch, &e) == TX_EINVAL);
    CHECK(strstr(e.msg, "before fork()") != NULL);
    CHECK(tx_participant_start(participant, &e) == TX_EINVAL && strstr(e.msg, "before fork()") != NULL);
    CHECK(tx_participant_fd(participant) == -1 && tx_participant_timeout_ms(participant) == -1);
    CHECK(tx_participant_fail(participant, TX_EROLLBACK, "") == TX_EROLLBACK);
    tx_participant_answer(participant, "nonsense", TX_OK, NULL);
    tx_participant_dispatch(participant);
    tx_participant_stop(participant);
    return 0;
}

static int use_all_inherited(int number)
{
    (void)number;
    CHECK(use_inherited_client() == 0 && use_inherited_transaction() == 0 && use_inherited_participant() == 0);
    txn_free(inherited);
    tx_client_close(client);
    tx_participant_close(participant);
    return 0;
}

TEST(inherited_handles_are_the_parents)
{
    inherited = begin_transfer("inherited");
    run_children(1, use_all_inherited);
    kit_commit(inherited, TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "inherited"), 2);
    kit_commit(begin_transfer("and the next"), TXN_COMPLETED); /* in the same session */
    assert_int_equal(kit_receipts(&kit, "and the next"), 2);
    assert_true(service_is_up("guest"));
}

/* A participant in a child cannot listen, because nanomsg's threads do not survive fork(). */
static int take_part_in_child(int number)
{
    struct tx_error e = {0};
    char address[64];
    tx_participant *own;

    (void)number;
    snprintf(address, sizeof address, "ipc://%s/child.sock", world_dir(kit.world));
    CHECK(open_participant(&own, "child", address, &e) == TX_EIO && strstr(e.msg, "forked") != NULL);
    CHECK(open_participant(&own, "child", NULL, &e) == TX_OK && tx_participant_start(own, &e) == TX_OK);
    CHECK(world_wait(KIT_SETTLE_MS, service_is_up, "child"));
    tx_participant_close(own);
    return 0;
}

TEST(a_child_takes_part)
{
    run_children(1, take_part_in_child);
}

/* A plugin may load libtx, and be unloaded while the program still uses its database connections. */
#define FROM(library, name) ((__typeof__(&(name)))(uintptr_t)dlsym(library, #name))

static int unload_in_child(int number)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world)};
    PGconn *own = world_server_connect(kit.bank[0], "app");
    char path[WORLD_PATH_SIZE];
    void *library = dlopen(world_program(kit.world, "libtx.so.0", path), RTLD_NOW | RTLD_LOCAL);
    tx_client *c;
    txn *t;

    (void)number;
    CHECK(own != NULL && library != NULL);
    CHECK(FROM(library, tx_client_create)(&c, &options, sizeof options, TX_INTERFACE, 1, NULL) == TX_OK);
    CHECK(FROM(library, txn_begin)(c, &t, NULL) == TX_OK);
    CHECK(FROM(library, txn_enlist_pg)(t, "bank_a", own, NULL) == TX_OK);
    CHECK(FROM(library, txn_commit)(t, TXN_COMPLETED, NULL) == TX_OK);
    FROM(library, txn_free)(t);
    FROM(library, tx_client_close)(c);
    CHECK(dlclose(library) == 0);
    PQclear(PQexec(own, "SELECT 1"));
    CHECK(PQstatus(own) == CONNECTION_OK);
    PQfinish(own);
    return 0;
}

TEST(connections_outlive_an_unloaded_library)
{
    run_children(1, unload_in_child);
}
