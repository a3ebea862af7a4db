/* test_lock_paused: a lock's owner reads a counter in two databases, and is stopped beyond its lease. Another
 * process takes the lock and increments the counter. Then the first one wakes up, writes and commits.
 *
 * LOCK_ROUNDS [8] says how often. Several counters run side by side, each with its own lock and sleeper. With
 * ASSENT_ETCD (etcd.h), the same transactions run under `etcdctl lock` too, as the control.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/etcd.h"

enum { LEASE_MS = 400, LANES_FEW = 4, LANES_MANY = 20 };

struct adder {
    tx_client *client;
    PGconn *conn[2];
    const char *etcd; /* etcd's address, or "" to use Assent's lock */
    bool sleeps;
};

/* Returns etcdctl's process when it has printed its key. It then renews the lease until SIGTERM. */
static pid_t lock_with_etcd(const struct adder *a, const char *name, int output[2])
{
    char program[WORLD_PATH_SIZE], first;
    pid_t pid;

    etcd_program("etcdctl", program);
    assert_int_equal(pipe2(output, O_CLOEXEC), 0);
    pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(output[1], STDOUT_FILENO);
        execl(program, program, "--endpoints", a->etcd, "lock", a->sleeps ? "--ttl=2" : "--ttl=30", name,
              (char *)NULL);
        _exit(127);
    }
    close(output[1]);
    assert_int_equal(read(output[0], &first, 1), 1);
    return pid;
}

static void read_counter(PGconn *conn, const char *lane, char update[128])
{
    PGresult *r =
        PQexecParams(conn, "SELECT balance FROM accounts WHERE id = $1", 1, NULL, &lane, NULL, NULL, 0);

    assert_int_equal(PQntuples(r), 1);
    snprintf(update, 128, "UPDATE accounts SET balance = %s + 1 WHERE id = %s", PQgetvalue(r, 0, 0), lane);
    PQclear(r);
}

static int increment(const struct adder *a, txn *t, const char *lane, pid_t etcdctl)
{
    char update[2][128];

    for (int i = 0; i < 2; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", a->conn[i]);
        read_counter(a->conn[i], lane, update[i]);
    }
    if (a->sleeps && etcdctl > 0)
        kill(etcdctl, SIGSTOP);
    if (a->sleeps)
        raise(SIGSTOP);
    for (int i = 0; i < 2; i++)
        kit_exec(a->conn[i], update[i]);
    return txn_commit(t, TXN_COMPLETED, NULL);
}

static int increment_under_etcd(const struct adder *a, txn *t, const char *lane)
{
    int output[2];
    pid_t etcdctl = lock_with_etcd(a, lane, output);
    int rc = increment(a, t, lane, etcdctl);

    kill(etcdctl, a->sleeps ? SIGKILL : SIGTERM);
    waitpid(etcdctl, NULL, 0);
    close(output[0]);
    return rc;
}

static int increment_locked(const struct adder *a, const char *lane)
{
    int rc;

    do {
        txn *t = kit_begin(a->client);

        if (*a->etcd != '\0')
            rc = increment_under_etcd(a, t, lane);
        else if ((rc = txn_lock(t, lane, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, NULL)) == TX_OK)
            rc = increment(a, t, lane, 0);
        txn_free(t);
    } while (rc == TX_ELOCKLOST); /* the transaction began in the expired session */
    return rc;
}

/* Arguments: lane, etcd's address, both databases. */
static int sleeper_main(int argc, char **argv)
{
    struct adder a = {.conn = {PQconnectdb(argv[3]), PQconnectdb(argv[4])}, .etcd = argv[2], .sleeps = true};
    const struct tx_client_options options = {.session_timeout_ms = *a.etcd == '\0' ? LEASE_MS : 0};

    (void)argc;
    if (tx_client_open(&a.client, &options, NULL) != TX_OK)
        return 1;
    for (;;)
        world_client_report("%d", increment_locked(&a, argv[1]));
}
CLIENT("sleeper", sleeper_main);

struct lane {
    char name[16];
    struct world_process *sleeper;
};

static void start_lane(struct lane *l, const char *etcd)
{
    char a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];

    snprintf(l->name, sizeof l->name, "%u", ++kit.n_clients);
    l->sleeper =
        world_client_start(kit.world, l->name, NULL,
                           WORLD_ARGS("sleeper", l->name, etcd, world_server_conninfo(kit.bank[0], "app", a),
                                      world_server_conninfo(kit.bank[1], "app", b)));
}

/* Returns how many increments were reported as committed. */
static long run_round(const struct adder *worker, const struct lane *l)
{
    char line[WORLD_LINE_SIZE];
    long rc;

    kit_await_stop(l->sleeper);
    assert_int_equal(increment_locked(worker, l->name), TX_OK);
    world_process_signal(l->sleeper, SIGCONT);
    assert_true(world_client_hear(l->sleeper, line, KIT_SETTLE_MS));
    rc = strtol(line, NULL, 10);
    assert_true(rc == TX_OK || rc == TX_EROLLBACK);
    return rc == TX_OK ? 2 : 1;
}

static long run_rounds(const struct adder *worker, long rounds)
{
    long n_lanes = rounds < 100 ? LANES_FEW : LANES_MANY, committed = 0;
    struct lane lanes[LANES_MANY];

    for (long i = 0; i < n_lanes; i++)
        start_lane(&lanes[i], worker->etcd);
    for (long i = 0; i < rounds; i++)
        committed += run_round(worker, &lanes[i % n_lanes]);
    for (long i = 0; i < n_lanes; i++)
        world_process_kill(lanes[i].sleeper);
    return committed;
}

static long long count_lost_updates(const char *etcd)
{
    const char *wanted = getenv("LOCK_ROUNDS");
    long rounds = wanted != NULL ? strtol(wanted, NULL, 10) : 2L * LANES_FEW, committed;
    long long before = world_sum_balances(kit.world), added;
    struct adder worker = {.etcd = etcd};

    assert_int_equal(tx_client_open(&worker.client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world)},
                                    NULL),
                     TX_OK);
    kit_connect_both(&kit, worker.conn);
    committed = run_rounds(&worker, rounds);
    kit_disconnect_both(worker.conn);
    tx_client_close(worker.client);
    added = world_sum_balances(kit.world) - before;
    assert_int_equal(added % 2, 0);
    printf("%s: %ld rounds, %ld commits reported, %ld refused, %lld updates lost\n",
           *etcd != '\0' ? "etcd" : "Assent", rounds, committed, 2 * rounds - committed, committed - added / 2);
    return committed - added / 2;
}

TEST(test_a_paused_owner_loses_no_update)
{
    const char *etcd = getenv("ASSENT_ETCD");
    char address[32];

    kit_open(&kit, "lock_paused", NULL);
    kit_settle(&kit);
    assert_int_equal(count_lost_updates(""), 0);
    if (etcd == NULL)
        return;
    snprintf(address, sizeof address, "127.0.0.1:%u", etcd_start(kit.world));
    assert_true(count_lost_updates(address) > 0);
}
