/* bench_redis: the worker for a row in PostgreSQL and a job in Redis: with Assent, with "commit, then push" and
 * with an outbox table. paths/worker.py describes its orders and answers.
 *
 * A job is the time at which its transaction began. A blocked consumer takes it, and the latency is
 * the job's age at that moment. */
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
#include "libtx/txbench/bench.h"
#include "tests/lib/world/world_redis.h"

enum { CLIENTS_MAX = 32, POLL_MS = 100 };

#define BATCH 100
#define QUOTE(number) #number
#define TEXT(number) QUOTE(number)

/* A thread with its own connections: a client, the poller or the consumer. */
struct actor {
    pthread_t thread;
    PGconn *pg;
    redisContext *redis;
};

struct mode {
    const char *name;
    void (*order)(struct actor *a, const char *job);
};

static tx_client *client;
static struct actor clients[CLIENTS_MAX], poller, consumer;

static struct {
    const struct mode *mode;
    unsigned count; /* the least number of transactions of each client */
    double end;
    atomic_size_t commits;
    int clients_done; /* an eventfd */
    struct bench_samples delays;
    double last_job; /* when the consumer got it */
} run;

/* Any thread may fail. */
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

static const struct mode modes[] = {
    {"push", commit_then_push},
    {"outbox", commit_with_outbox},
    {"assent", commit_direct},
    {"last", commit_last},
};

/* The threads */

static void *place_orders(void *arg)
{
    double start = bench_now();
    unsigned commits = 0;
    char job[32];

    do {
        snprintf(job, sizeof job, "%.6f", start);
        run.mode->order(arg, job);
        commits++;
    } while ((start = bench_now()) < run.end || commits < run.count);
    run.commits += commits;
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
        is_last = poll(&done, 1, POLL_MS) > 0;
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
                fail("consumer", "out of memory");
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
    PGresult *r =
        checked(PQexec(poller.pg, "SELECT (SELECT count(*) FROM orders),"
                                  " (SELECT count(*) FROM outbox) + count(*) FROM pg_prepared_xacts"));
    redisReply *queued = command(&poller, 2, (const char *[]){"LLEN", "mail"});

    if (strtoull(PQgetvalue(r, 0, 0), NULL, 10) != run.commits || run.delays.n != run.commits ||
        strcmp(PQgetvalue(r, 0, 1), "0") != 0 || queued->integer != 0)
        fail(run.mode->name, "the rows and jobs do not match the commits");
    freeReplyObject(queued);
    PQclear(r);
    run_sql(&poller, "TRUNCATE orders, outbox");
}

static void print_answer(double seconds)
{
    printf("{\"seconds\": %f, \"latencies\": [[", seconds);
    for (size_t i = 0; i < run.delays.n; i++)
        printf("%s%f", i > 0 ? "," : "", run.delays.items[i]);
    puts("]]}");
}

static void run_mode(const struct mode *mode, unsigned n, unsigned count, double seconds)
{
    bool has_poller = mode->order == commit_with_outbox;
    double start = bench_now();

    run.mode = mode;
    run.count = count;
    run.end = start + seconds;
    run.commits = run.delays.n = 0;
    if ((run.clients_done = eventfd(0, EFD_CLOEXEC)) < 0)
        fail("eventfd", "cannot make one");
    start_thread(&consumer, take_jobs);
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
    pthread_join(consumer.thread, NULL);
    close(run.clients_done);
    check_counts();
    print_answer(run.last_job - start);
}

static void obey(const char *order)
{
    const struct mode *mode = modes, *end = modes + sizeof modes / sizeof *modes;
    char name[16], words[3][16];
    unsigned long n;

    if (sscanf(order, "%*s %*s %15s %15s %*s %15s %15s", name, words[0], words[1], words[2]) != 4)
        fail(order, "not an order");
    while (mode < end && strcmp(mode->name, name) != 0)
        mode++;
    n = strtoul(words[0], NULL, 10);
    if (mode == end || n > CLIENTS_MAX)
        fail(order, "no such variant, or too many clients");
    run_mode(mode, (unsigned)n, (unsigned)strtoul(words[1], NULL, 10), strtod(words[2], NULL));
}

/* The set-up */

static void open_actor(struct actor *a)
{
    const char *pg_port = getenv("BENCH_PORT_bank_a"), *redis_port = getenv("BENCH_PORT_jobs");

    if (pg_port == NULL || redis_port == NULL)
        fail("no servers", "run make bench NAME=paths");
    a->pg = PQsetdbLogin("127.0.0.1", pg_port, NULL, NULL, "bank", "app", NULL);
    a->redis = world_redis_connect((unsigned)strtoul(redis_port, NULL, 10));
    if (PQstatus(a->pg) != CONNECTION_OK || a->redis == NULL)
        fail("cannot connect to the servers", PQerrorMessage(a->pg));
    run_sql(a, "SET client_min_messages = warning;"
               "CREATE TABLE IF NOT EXISTS orders (id bigserial PRIMARY KEY, placed text);"
               "CREATE TABLE IF NOT EXISTS outbox (id bigserial PRIMARY KEY, job text)");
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
    act(&consumer);
}

int main(void)
{
    const struct tx_client_options options = {.application_name = "bench_redis"};
    struct tx_error e;
    char order[256];

    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        fail("Assent", e.msg);
    for_each_actor(open_actor);
    puts("\"\"");
    while (fgets(order, sizeof order, stdin) != NULL)
        obey(order);

    for_each_actor(close_actor);
    free(run.delays.items);
    tx_client_close(client);
    return 0;
}
