/* job_load: the clients that queue jobs, the workers that take them, and the final check. An attempt's number
 * is both its row and its job. */
#include "tests/lib/load/job_load.h"

#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { ATTEMPTS = 1 << 17, PAUSE_MS = 50, PROGRESS = 2, PATIENCE_MS = 4 * KIT_SETTLE_MS };

/* An attempt's result until its client has one. All of libtx's results are zero or negative. */
enum { WORKING = 1, COMMITTING = 2 };

struct attempt {
    char id[KIT_ID_SIZE];
    unsigned client;
    atomic_int result;
};

struct job_records {
    unsigned bank_port[2], redis_port;
    atomic_bool is_over;
    atomic_uint hurrying;             /* the clients that do not pause after a commit */
    atomic_uint n;                    /* the last attempt's number; they begin with 1 */
    atomic_uint latest[JOB_CLIENTS];  /* each client's last attempt */
    atomic_uint commits[JOB_CLIENTS]; /* how often it got TX_OK */
    atomic_uint visible[JOB_WORKERS]; /* how often a worker saw the row */
    atomic_uint early;                /* a job whose row a worker did not see, or 0 */
    struct attempt attempts[ATTEMPTS];
};

static const char *const bank_names[2] = {"bank_a", "bank_b"};

static const struct job_mode client_modes[JOB_CLIENTS] = {
    {.bank = JOB_POSTGRESQL},
    {.bank = JOB_MARIADB},
    {.bank = JOB_POSTGRESQL, .is_remote = true},
    {.bank = JOB_MARIADB, .is_remote = true},
    {.bank = JOB_POSTGRESQL, .returns_if_logged = true},
    {.bank = JOB_MARIADB, .returns_if_logged = true},
    {.bank = JOB_POSTGRESQL, .is_remote = true, .returns_if_logged = true},
    {.bank = JOB_MARIADB, .is_remote = true, .returns_if_logged = true},
};

static const struct worker_mode {
    enum job_bank bank;
    bool has_list; /* otherwise it reads the stream */
} worker_modes[JOB_WORKERS] = {
    {.bank = JOB_POSTGRESQL, .has_list = true},
    {.bank = JOB_MARIADB, .has_list = true},
    {.bank = JOB_POSTGRESQL},
    {.bank = JOB_MARIADB},
};

static bool has(unsigned clients, unsigned number)
{
    return (clients >> number & 1) != 0;
}

static struct job_records *map_records(const char *dir, int flags)
{
    char path[WORLD_PATH_SIZE + 16];
    void *records = MAP_FAILED;
    int fd;

    snprintf(path, sizeof path, "%s/job-records", dir);
    fd = open(path, O_RDWR | O_CLOEXEC | flags, 0600);
    if (fd >= 0 && ftruncate(fd, sizeof(struct job_records)) == 0)
        records = mmap(NULL, sizeof(struct job_records), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (records == MAP_FAILED) {
        perror(path);
        exit(1);
    }
    close(fd);
    return records;
}

/* A connection to either bank */

struct session {
    enum job_bank bank;
    unsigned port;
    PGconn *pg;
    MYSQL *my;
};

static void disconnect(struct session *s)
{
    PQfinish(s->pg);
    if (s->my != NULL)
        mysql_close(s->my);
    s->pg = NULL;
    s->my = NULL;
}

static bool connect_bank(struct session *s)
{
    char conninfo[64];

    if (s->bank == JOB_MARIADB) {
        if (s->my == NULL)
            s->my = kit_connect_mariadb(s->port);
        return s->my != NULL;
    }
    snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%u dbname=bank user=app", s->port);
    if (s->pg == NULL)
        s->pg = PQconnectdb(conninfo);
    return PQstatus(s->pg) == CONNECTION_OK;
}

/* Returns the number of rows that the statement returned or changed, or -1. */
static long run_sql(struct session *s, const char *sql)
{
    PGresult *r;
    long n;

    if (s->bank == JOB_MARIADB) {
        if (mysql_query(s->my, sql) != 0)
            return -1;
        mysql_free_result(mysql_store_result(s->my));
        return (long)mysql_affected_rows(s->my);
    }
    r = PQexec(s->pg, sql);
    n = PQresultStatus(r) == PGRES_FATAL_ERROR ? -1 : atol(PQcmdTuples(r));
    PQclear(r);
    return n;
}

/* In a client */

static int insert_row(struct session *s, txn *t, bool is_remote, const char *job, struct tx_error *e)
{
    const char *bank = bank_names[s->bank];
    char sql[64];
    int rc;

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", job);
    if (is_remote)
        return txn_exec(t, bank, sql, 0, NULL, NULL, e);
    if (!connect_bank(s))
        return TX_EUNREACHABLE;
    rc = s->bank == JOB_MARIADB ? txn_enlist_mariadb(t, bank, s->my, e) : txn_enlist_pg(t, bank, s->pg, e);
    return rc == TX_OK && run_sql(s, sql) != 1 ? TX_ESTATEMENT : rc;
}

static int queue_job(txn *t, const char *bank, const char *job, struct tx_error *e)
{
    char list[32], stream[32];
    int rc;

    snprintf(list, sizeof list, "list:%s", bank);
    snprintf(stream, sizeof stream, "stream:%s", bank);
    rc = txn_exec(t, "jobs", "LPUSH", 2, WORLD_ARGS(list, job), NULL, e);
    return rc == TX_OK ? txn_exec(t, "jobs", "XADD", 4, WORLD_ARGS(stream, "*", "job", job), NULL, e) : rc;
}

/* Every second attempt queues its job first, so that the order of the branches cannot decide that of their
 * commits. */
static int write_row_and_job(struct session *s, txn *t, bool is_remote, unsigned number, struct tx_error *e)
{
    char job[16];
    int rc;

    snprintf(job, sizeof job, "%u", number);
    if (number % 2 == 0) {
        rc = insert_row(s, t, is_remote, job, e);
        return rc == TX_OK ? queue_job(t, bank_names[s->bank], job, e) : rc;
    }
    rc = queue_job(t, bank_names[s->bank], job, e);
    return rc == TX_OK ? insert_row(s, t, is_remote, job, e) : rc;
}

static int try_once(struct job_records *records, unsigned client, struct session *s, txn *t)
{
    const struct job_mode *mode = &client_modes[client];
    unsigned number = ++records->n;
    struct attempt *a = &records->attempts[number];
    struct tx_error e = {0};
    int rc;

    a->result = WORKING; /* first, because a client that dies before this line leaves a record without an id */
    snprintf(a->id, sizeof a->id, "%s", txn_id(t));
    a->client = client;
    records->latest[client] = number;
    rc = write_row_and_job(s, t, mode->is_remote, number, &e);
    if (rc == TX_OK) {
        a->result = COMMITTING;
        a->result = rc = txn_commit(t, mode->returns_if_logged ? TXN_DECISION_LOGGED : TXN_COMPLETED, &e);
    }
    if (rc != TX_OK)
        fprintf(stderr, "%u, %s: %s: %s\n", number, a->id, tx_strerror(rc), e.msg);
    return rc;
}

/* argv: the job's name and the client's number. */
int job_load_client(int argc, char **argv)
{
    const struct tx_client_options options = {
        .application_name = "job_load", .session_timeout_ms = 2000, .transaction_timeout_ms = 8000};
    struct job_records *records = map_records(".", 0);
    unsigned number = (unsigned)atoi(argv[argc - 1]);
    enum job_bank bank = client_modes[number].bank;
    struct session s = {.bank = bank, .port = records->bank_port[bank]};
    tx_client *client;

    if (tx_client_new(&client, &options, NULL) != TX_OK)
        return 1;
    while (!records->is_over && records->n < ATTEMPTS - JOB_CLIENTS) {
        txn *t;
        int rc = txn_begin(client, &t, NULL);

        if (rc == TX_OK) {
            rc = try_once(records, number, &s, t);
            txn_free(t);
        }
        if (rc == TX_OK)
            records->commits[number]++;
        else
            disconnect(&s);
        if (rc != TX_OK || !has(records->hurrying, number))
            world_sleep_ms(PAUSE_MS);
    }
    disconnect(&s);
    tx_client_close(client);
    return 0;
}

/* In a worker. Redis may die before it answers, so a worker uses the reliable patterns: each job that it takes
 * ends up in the list "done:…" exactly once. */

struct worker {
    struct job_records *records;
    unsigned number;
    char key[32];
    struct session session;
    redisContext *redis;
};

static void look_for_row(struct worker *w, const char *job)
{
    char sql[64];
    long n;

    snprintf(sql, sizeof sql, "SELECT 1 FROM receipts WHERE name = '%s'", job);
    while (!connect_bank(&w->session) || (n = run_sql(&w->session, sql)) < 0) {
        disconnect(&w->session);
        world_sleep_ms(10);
    }
    if (n == 1)
        w->records->visible[w->number]++;
    else
        w->records->early = (unsigned)atoi(job);
}

/* These return false if the worker must reconnect. */

static bool take_from_list(struct worker *w)
{
    redisReply *r = redisCommand(w->redis, "BLMOVE %s done:%s RIGHT LEFT 10", w->key, w->key);
    bool ok = r != NULL && r->type != REDIS_REPLY_ERROR;

    if (ok && r->type == REDIS_REPLY_STRING)
        look_for_row(w, r->str);
    freeReplyObject(r);
    return ok;
}

static bool acknowledge(struct worker *w, const char *entry, const char *job)
{
    redisReply *r = redisCommand(w->redis, "EVAL %s 2 %s done:%s %s %s",
                                 "redis.call('XACK', KEYS[1], 'workers', ARGV[1]);"
                                 "return redis.call('LPUSH', KEYS[2], ARGV[2])",
                                 w->key, w->key, entry, job);
    bool ok = r != NULL && r->type == REDIS_REPLY_INTEGER;

    freeReplyObject(r);
    return ok;
}

/* `from` is ">" for new entries, or "0" for those that the group has delivered without an acknowledgement. */
static bool take_from_stream(struct worker *w, const char *from)
{
    redisReply *r =
        redisCommand(w->redis, "XREADGROUP GROUP workers one BLOCK 10000 STREAMS %s %s", w->key, from);
    bool ok = r != NULL && r->type != REDIS_REPLY_ERROR;
    const redisReply *entries = ok && r->elements > 0 ? r->element[0]->element[1] : NULL;

    for (size_t i = 0; ok && entries != NULL && i < entries->elements; i++) {
        const redisReply *entry = entries->element[i];
        const char *job = entry->element[1]->element[1]->str;

        look_for_row(w, job);
        ok = acknowledge(w, entry->element[0]->str, job);
    }
    freeReplyObject(r);
    return ok;
}

/* argv: the job's name and the worker's number. It runs until it is killed. */
int job_load_worker(int argc, char **argv)
{
    struct worker w = {.records = map_records(".", 0), .number = (unsigned)atoi(argv[argc - 1])};
    const struct worker_mode *mode = &worker_modes[w.number];

    w.session = (struct session){.bank = mode->bank, .port = w.records->bank_port[mode->bank]};
    snprintf(w.key, sizeof w.key, "%s:%s", mode->has_list ? "list" : "stream", bank_names[mode->bank]);
    signal(SIGPIPE, SIG_IGN);
    for (;; world_sleep_ms(10)) {
        bool ok = (w.redis = world_redis_connect(w.records->redis_port)) != NULL &&
                  (mode->has_list || take_from_stream(&w, "0"));

        while (ok)
            ok = mode->has_list ? take_from_list(&w) : take_from_stream(&w, ">");
        redisFree(w.redis);
    }
    return 0;
}

/* In the test */

unsigned job_load_find_client(struct job_mode mode)
{
    for (unsigned i = 0; i < JOB_CLIENTS; i++) {
        const struct job_mode *m = &client_modes[i];

        if (m->bank == mode.bank && m->is_remote == mode.is_remote &&
            m->returns_if_logged == mode.returns_if_logged)
            return i;
    }
    abort(); /* the table has every combination */
}

unsigned job_load_clients_of(enum job_bank bank)
{
    unsigned clients = 0;

    for (unsigned i = 0; i < JOB_CLIENTS; i++) {
        if (client_modes[i].bank == bank)
            clients |= 1u << i;
    }
    return clients;
}

static struct world_process *start(struct job_load *l, const char *job, unsigned number)
{
    char name[32], text[16];

    snprintf(text, sizeof text, "%u", number);
    snprintf(name, sizeof name, "%s_%u", job, number);
    return world_client_start(l->kit->world, name, NULL, WORLD_ARGS(job, text));
}

void job_load_begin(struct job_load *l, struct kit *k)
{
    *l = (struct job_load){.kit = k, .records = map_records(world_dir(k->world), O_CREAT | O_TRUNC)};
    l->records->redis_port = world_server_port(k->redis);
    for (int i = 0; i < 2; i++) {
        l->records->bank_port[i] = world_server_port(k->bank[i]);
        world_redis_do(k->redis, "XGROUP CREATE stream:%s workers 0 MKSTREAM", bank_names[i]);
    }
    for (unsigned i = 0; i < JOB_WORKERS; i++)
        l->worker[i] = start(l, "worker", i);
    for (unsigned i = 0; i < JOB_CLIENTS; i++)
        l->client[i] = start(l, "client", i);
    job_load_progress(l, JOB_ALL);
}

void job_load_end(struct job_load *l)
{
    for (unsigned i = 0; i < JOB_CLIENTS; i++)
        world_process_kill(l->client[i]);
    for (unsigned i = 0; i < JOB_WORKERS; i++)
        world_process_kill(l->worker[i]);
    munmap(l->records, sizeof *l->records);
}

void job_load_progress(struct job_load *l, unsigned clients)
{
    uint64_t end = world_now_ms() + PATIENCE_MS;
    unsigned goal[JOB_CLIENTS];

    for (unsigned i = 0; i < JOB_CLIENTS; i++)
        goal[i] = has(clients, i) ? l->records->commits[i] + PROGRESS : 0;
    for (unsigned i = 0; i < JOB_CLIENTS; i++) {
        for (; l->records->commits[i] < goal[i]; world_sleep_ms(5)) {
            if (world_now_ms() > end)
                fail_msg("client_%u has stopped committing", i);
        }
    }
}

struct job_span job_load_hurry(struct job_load *l, unsigned clients)
{
    struct job_span span = {.clients = clients, .first = ATTEMPTS};

    l->records->hurrying = clients;
    job_load_progress(l, clients);
    UNTIL (span.first != ATTEMPTS, PATIENCE_MS) {
        usleep(200);
        for (unsigned i = 0; i < JOB_CLIENTS; i++) {
            unsigned number = l->records->latest[i];

            if (has(clients, i) && number < span.first && l->records->attempts[number].result == COMMITTING)
                span.first = number;
        }
    }
    span.last = l->records->n;
    return span;
}

bool job_load_is_interrupted(struct job_load *l, struct job_span span)
{
    l->records->hurrying = 0;
    for (unsigned i = span.first; i <= span.last && i <= l->records->n; i++) {
        const struct attempt *a = &l->records->attempts[i];
        int result = a->result;

        if ((result == COMMITTING || result < 0) && has(span.clients, a->client))
            return true;
    }
    return false;
}

/* The checks */

enum place { IN_TABLE, IN_LIST, IN_STREAM, PLACES };

/* What became of an attempt. */
struct fate {
    unsigned copies[PLACES];
    enum tx_outcome outcome; /* only if its client got none */
};

static bool has_no_outcome(const struct attempt *a)
{
    return a->result == COMMITTING || a->result == TX_EINDOUBT;
}

static bool queues_are_empty(void *arg)
{
    struct world_server *redis = arg;

    for (int i = 0; i < 2; i++) {
        if (world_redis_number(redis, "LLEN list:%s", bank_names[i]) != 0 ||
            world_redis_number(redis, "LLEN done:stream:%s", bank_names[i]) <
                world_redis_number(redis, "XLEN stream:%s", bank_names[i]))
            return false;
    }
    return true;
}

static void await_outcomes(struct job_load *l, struct fate *fates)
{
    tx_client *client = kit_client(l->kit);

    for (unsigned i = 1; i <= l->records->n; i++) {
        if (has_no_outcome(&l->records->attempts[i]))
            fates[i].outcome = kit_await_outcome(client, l->records->attempts[i].id);
    }
    tx_client_close(client);
    if (!world_wait_nothing_prepared(l->kit->world, PATIENCE_MS))
        fail_msg("branches stay prepared, %lld of them in Redis", world_prepared_count(l->kit->redis));
    if (!world_wait(PATIENCE_MS, queues_are_empty, l->kit->redis))
        fail_msg("the workers do not finish");
}

/* Counts the attempts' numbers in `text`, and frees it. */
static void count_copies(struct job_load *l, struct fate *fates, enum job_bank bank, enum place place,
                         char *text)
{
    for (char *rest, *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        unsigned number = (unsigned)atoi(word);

        assert_in_range(number, 1, l->records->n);
        assert_int_equal(client_modes[l->records->attempts[number].client].bank, bank);
        fates[number].copies[place]++;
    }
    free(text);
}

static void count_all(struct job_load *l, struct fate *fates, enum job_bank bank)
{
    struct world_server *redis = l->kit->redis;
    const char *name = bank_names[bank];

    count_copies(l, fates, bank, IN_TABLE, kit_all_receipts(l->kit, (int)bank));
    count_copies(l, fates, bank, IN_LIST, world_redis_text(redis, "LRANGE done:list:%s 0 -1", name));
    count_copies(l, fates, bank, IN_STREAM, world_redis_text(redis, "LRANGE done:stream:%s 0 -1", name));
}

/* A client may acknowledge its commit and die before it records the result. Then the outcome is forgotten. */
static bool is_true(const struct attempt *a, const struct fate *f)
{
    if (has_no_outcome(a))
        return f->copies[IN_TABLE] == 1
                   ? f->outcome == TX_OUTCOME_COMMITTED || f->outcome == TX_OUTCOME_FORGOTTEN
                   : f->outcome == TX_OUTCOME_ABORTED;
    if (a->id[0] == '\0' || a->result == WORKING || a->result == TX_EROLLBACK)
        return f->copies[IN_TABLE] == 0;
    return (a->result == TX_OK || a->result == TX_ETIMEOUT) && f->copies[IN_TABLE] == 1;
}

void job_load_check(struct job_load *l)
{
    static struct fate fates[ATTEMPTS];
    struct job_records *records = l->records;
    unsigned rows = 0, interrupted = 0;

    job_load_progress(l, JOB_ALL);
    records->is_over = true;
    for (unsigned i = 0; i < JOB_CLIENTS; i++)
        assert_int_equal(world_process_wait(l->client[i], PATIENCE_MS), 0);
    memset(fates, 0, (records->n + 1) * sizeof *fates);
    await_outcomes(l, fates);
    count_all(l, fates, JOB_POSTGRESQL);
    count_all(l, fates, JOB_MARIADB);

    for (unsigned i = 1; i <= records->n; i++) {
        const struct attempt *a = &records->attempts[i];
        const struct fate *f = &fates[i];

        if (f->copies[IN_LIST] != f->copies[IN_TABLE] || f->copies[IN_STREAM] != f->copies[IN_TABLE] ||
            !is_true(a, f) || i == records->early)
            fail_msg("%u, %s of client_%u: result %d, outcome %d, %u rows, %u jobs, %u stream entries%s", i,
                     a->id, a->client, a->result, f->outcome, f->copies[IN_TABLE], f->copies[IN_LIST],
                     f->copies[IN_STREAM], i == records->early ? "; a worker had the job and saw no row" : "");
        rows += f->copies[IN_TABLE];
        interrupted += a->result != TX_OK;
    }
    for (unsigned i = 0; i < JOB_WORKERS; i++)
        assert_true(records->visible[i] > 0);
    print_message("%u transactions, %u committed, %u interrupted\n", records->n, rows, interrupted);
}
