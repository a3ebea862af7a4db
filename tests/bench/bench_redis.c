/* bench_redis: measures a row in PostgreSQL and a job in Redis with Assent, with "commit, then push" and with
 * an outbox table, interleaved on the same servers. `make bench NAME=redis`.
 *
 * A job is the time at which its transaction began. A blocked worker takes it and notes how long ago that was.
 */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "libtx/libtx_pg.h"
#include "libtx/shared/util/conf.h"
#include "libtx/txbench/bench_table.h"
#include "tests/lib/deployment.h"
#include "tests/lib/world_redis.h"

enum { CLIENTS_MAX = 32, SETTLE_MS = 60000, WARM_UP_MS = 250 };

#define BATCH 100
#define QUOTE(number) #number
#define TEXT(number) QUOTE(number)

static const unsigned client_counts[] = {1, 8, CLIENTS_MAX};

static struct {
    unsigned seconds, rounds, poll_ms;
    bool json;
} set;

static const struct conf_key keys[] = {
    {"seconds", CONF_UINT, &set.seconds, "1", "N", "length of one run", 1, 3600, NULL},
    {"rounds", CONF_UINT, &set.rounds, "5", "N", "counted runs of each mode", 1, BENCH_ROUNDS, NULL},
    {"poll_ms", CONF_UINT, &set.poll_ms, "100", "N", "pause of the outbox's poller", 1, 10000, NULL},
    {"json", CONF_BOOL, &set.json, "false", "BOOL", "print JSON", 0, 0, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

/* A thread with its own connections: a client, the poller or the worker. */
struct actor {
    pthread_t thread;
    PGconn *pg;
    redisContext *redis;
};

struct mode {
    const char *name;
    void (*order)(struct actor *a, const char *job);
};

static struct deployment deployment;
static struct world_server *redis;
static tx_client *client;
static struct actor clients[CLIENTS_MAX], poller, worker;

static struct {
    const struct mode *mode;
    double end;
    atomic_size_t commits;
    int clients_done; /* an eventfd */
    struct bench_samples delays;
    double last_job; /* when the worker got it */
} run;

/* Any thread may fail. The servers and daemons die with the process. */
static _Noreturn void fail(const char *who, const char *why)
{
    fprintf(stderr, "\nbench_redis: %s: %s\n", who, why);
    _exit(1);
}

/* Requests */

static PGresult *checked(PGresult *r)
{
    if (PQresultStatus(r) != PGRES_COMMAND_OK && PQresultStatus(r) != PGRES_TUPLES_OK)
        fail("PostgreSQL", PQresultErrorMessage(r));
    return r;
}

static void run_sql(struct actor *a, const char *sql)
{
    PQclear(checked(PQexec(a->pg, sql)));
}

static void insert(struct actor *a, const char *statement, const char *job)
{
    PQclear(checked(PQexecPrepared(a->pg, statement, 1, &job, NULL, NULL, 0)));
}

static redisReply *command(struct actor *a, int argc, const char **argv)
{
    redisReply *r = redisCommandArgv(a->redis, argc, argv, NULL);

    if (r == NULL || r->type == REDIS_REPLY_ERROR)
        fail("Redis", r == NULL ? a->redis->errstr : r->str);
    return r;
}

static void push(struct actor *a, const char *job)
{
    freeReplyObject(command(a, 3, (const char *[]){"LPUSH", "mail", job}));
}

/* The modes */

static void commit_then_push(struct actor *a, const char *job)
{
    run_sql(a, "BEGIN");
    insert(a, "order", job);
    run_sql(a, "COMMIT");
    push(a, job);
}

static void commit_with_outbox(struct actor *a, const char *job)
{
    run_sql(a, "BEGIN");
    insert(a, "order", job);
    insert(a, "outbox", job);
    run_sql(a, "COMMIT");
}

static void commit_with_assent(struct actor *a, const char *job, bool last)
{
    const struct txn_statement s = {"jobs", "LPUSH", 2, WORLD_ARGS("mail", job), NULL};
    struct tx_error e;
    txn *t;

    if (txn_begin(client, &t, &e) != TX_OK || txn_enlist_pg(t, "bank_a", a->pg, &e) != TX_OK)
        fail("Assent", e.msg);
    insert(a, "order", job);
    if (txn_exec_all(t, &s, 1, last, &e) != TX_OK || txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail("Assent", e.msg);
    txn_free(t);
}

static void commit_direct(struct actor *a, const char *job)
{
    commit_with_assent(a, job, false);
}

static void commit_last(struct actor *a, const char *job)
{
    commit_with_assent(a, job, true);
}

/* The first mode is the base of the ratios. */
static const struct mode modes[] = {
    {"push", commit_then_push},
    {"outbox", commit_with_outbox},
    {"assent", commit_direct},
    {"last", commit_last},
};

enum { MODES = sizeof modes / sizeof *modes, CLIENT_COUNTS = sizeof client_counts / sizeof *client_counts };

/* The threads */

static void *place_orders(void *arg)
{
    double start = bench_now();
    char job[32];

    do {
        snprintf(job, sizeof job, "%.6f", start);
        run.mode->order(arg, job);
        run.commits++;
    } while ((start = bench_now()) < run.end);
    return NULL;
}

/* Moves one batch from the outbox to Redis, and returns its size. */
static int relay_batch(struct actor *a)
{
    const char *argv[2 + BATCH] = {"LPUSH", "mail"};
    PGresult *r = checked(PQexec(a->pg, "BEGIN; EXECUTE take"));
    int n = PQntuples(r);

    for (int i = 0; i < n; i++)
        argv[2 + i] = PQgetvalue(r, i, 0);
    if (n > 0)
        freeReplyObject(command(a, 2 + n, argv));
    PQclear(r);
    run_sql(a, "COMMIT");
    return n;
}

/* Pauses only after a batch that was not full. The end of the run cuts the pause short, so that it does not
 * count against the throughput. */
static void *poll_outbox(void *arg)
{
    struct pollfd done = {.fd = run.clients_done, .events = POLLIN};
    bool is_last;

    do {
        is_last = poll(&done, 1, (int)set.poll_ms) > 0;
        while (relay_batch(arg) == BATCH)
            ;
    } while (!is_last);
    return NULL;
}

/* Takes all waiting jobs at once, so that it keeps up although Redis forces its log for each request. */
static void *take_jobs(void *arg)
{
    for (bool is_over = false; !is_over;) {
        redisReply *r =
            command(arg, 7, (const char *[]){"BLMPOP", "10", "1", "mail", "RIGHT", "COUNT", "1000"});
        double now = bench_now();

        for (size_t i = 0; r->elements == 2 && i < r->element[1]->elements; i++) {
            const char *job = r->element[1]->element[i]->str;

            if (strcmp(job, "end") == 0) {
                is_over = true;
                continue;
            }
            run.last_job = now;
            if (!bench_sample(&run.delays, now - strtod(job, NULL)))
                fail("worker", "out of memory");
        }
        freeReplyObject(r);
    }
    return NULL;
}

static void start_thread(struct actor *a, void *(*body)(void *))
{
    if (pthread_create(&a->thread, NULL, body, a) != 0)
        fail("pthread_create", "cannot start a thread");
}

/* One run */

/* Each commit must have left one row and one job, and nothing else. */
static void check_counts(void)
{
    struct world_server *pg = deployment.bank[0];
    long long rows = world_sql_number(pg, "SELECT count(*) FROM orders");
    long long left =
        world_sql_number(pg, "SELECT count(*) FROM outbox") + world_redis_number(redis, "LLEN mail");

    if (!world_wait_nothing_prepared(deployment.world, SETTLE_MS))
        world_fail(deployment.world, "%s: branches are still prepared", run.mode->name);
    if ((size_t)rows != run.commits || run.delays.n != run.commits || left != 0)
        world_fail(deployment.world, "%s: %zu commits, %lld rows, %zu jobs taken and %lld left", run.mode->name,
                   (size_t)run.commits, rows, run.delays.n, left);
    world_sql(pg, "TRUNCATE orders, outbox");
}

static struct bench_figures run_mode(const struct mode *mode, unsigned n, double seconds)
{
    bool has_poller = mode->order == commit_with_outbox;
    double start = bench_now();

    run.mode = mode;
    run.end = start + seconds;
    run.commits = run.delays.n = 0;
    if ((run.clients_done = eventfd(0, EFD_CLOEXEC)) < 0)
        fail("eventfd", "cannot make one");
    start_thread(&worker, take_jobs);
    if (has_poller)
        start_thread(&poller, poll_outbox);
    for (unsigned i = 0; i < n; i++)
        start_thread(&clients[i], place_orders);

    for (unsigned i = 0; i < n; i++)
        pthread_join(clients[i].thread, NULL);
    eventfd_write(run.clients_done, 1);
    if (has_poller)
        pthread_join(poller.thread, NULL);
    push(&poller, "end");
    pthread_join(worker.thread, NULL);
    close(run.clients_done);
    check_counts();
    return bench_figures_of(&run.delays, run.last_job - start);
}

/* Round 0 only warms up. Each round begins with another mode, so that the servers' periodic work does not
 * always meet the same one. */
static void measure(unsigned n, struct bench_row rows[MODES])
{
    static struct bench_figures figures[MODES][1 + BENCH_ROUNDS];

    for (unsigned i = 0; i < (1 + set.rounds) * MODES; i++) {
        unsigned round = i / MODES, m = (round + i) % MODES;

        fprintf(stderr, "\r%u clients, round %u of %u: %-8s", n, round, set.rounds, modes[m].name);
        figures[m][round] = run_mode(&modes[m], n, round == 0 ? WARM_UP_MS / 1e3 : set.seconds);
    }
    fprintf(stderr, "\r%60s\r", "");
    for (unsigned m = 0; m < MODES; m++) {
        rows[m] = (struct bench_row){.clients = n, .branches = 2, .name = modes[m].name};
        bench_row_condense(&rows[m], figures[m] + 1, figures[0] + 1, set.rounds);
    }
}

/* The set-up */

static bool redis_is_up(void *arg)
{
    return world_resources_up(arg, WORLD_ARGS("jobs")) == 1;
}

static void open_deployment(void)
{
    struct world *w;

    deployment_open(&deployment,
                    &(struct deployment_options){.name = "bench-redis", .servers = 1, .accounts = 1});
    w = deployment.world;
    world_sql(deployment.bank[0], "SET ROLE app; CREATE TABLE orders (id bigserial PRIMARY KEY, placed text);"
                                  "CREATE TABLE outbox (id bigserial PRIMARY KEY, job text)");
    redis = world_redis_new(w, "jobs", NULL);
    world_process_start_ready(world_agent_new(w, "agent_jobs", &redis, 1, NULL), NULL);
    if (!world_wait(SETTLE_MS, redis_is_up, w))
        world_fail(w, "the agent does not reach Redis");
    client = deployment_client(&deployment, "bench_redis");
}

static void open_actor(struct actor *a)
{
    a->pg = world_server_connect(deployment.bank[0], "app");
    a->redis = world_redis_connect(world_server_port(redis));
    if (a->pg == NULL || a->redis == NULL)
        world_fail(deployment.world, "cannot connect to the servers");
    run_sql(a,
            "PREPARE \"order\" AS INSERT INTO orders (placed) VALUES ($1);"
            "PREPARE outbox AS INSERT INTO outbox (job) VALUES ($1);"
            "PREPARE take AS DELETE FROM outbox WHERE id = ANY (ARRAY"
            " (SELECT id FROM outbox ORDER BY id LIMIT " TEXT(BATCH) " FOR UPDATE SKIP LOCKED)) RETURNING job");
}

static void close_actor(struct actor *a)
{
    PQfinish(a->pg);
    redisFree(a->redis);
}

static void for_each_actor(void (*act)(struct actor *a))
{
    for (unsigned i = 0; i < CLIENTS_MAX; i++)
        act(&clients[i]);
    act(&poller);
    act(&worker);
}

int main(int argc, char **argv)
{
    struct bench_row rows[CLIENT_COUNTS * MODES];
    struct tx_error e;

    if (conf_load(keys, "bench_redis", "Measures a row in PostgreSQL and a job in Redis.", NULL, argc, argv,
                  &e) != TX_OK) {
        fprintf(stderr, "bench_redis: %s\n", e.msg);
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    open_deployment();
    for_each_actor(open_actor);

    for (size_t i = 0; i < CLIENT_COUNTS; i++)
        measure(client_counts[i], rows + i * MODES);
    if (!set.json)
        printf("p50 and p99: from the start of the transaction until the worker has the job\n");
    (set.json ? bench_table_print_json : bench_table_print)(rows, CLIENT_COUNTS * MODES, modes[0].name);

    for_each_actor(close_actor);
    free(run.delays.items);
    tx_client_close(client);
    return world_free(deployment.world, false) ? 0 : 1;
}
