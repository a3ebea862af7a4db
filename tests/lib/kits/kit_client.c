/* kit_client: the program that transfers money, and the checks of its results. For each transfer it prints "try
 * ID" before the commit and "told RC ID message" after it. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_lock.h"
#include "tests/lib/kits/kit.h"

static const char *const mode_names[] = {"direct", "remote", "mixed", "refused",
                                         "single", "logged", "crowd", "parallel"};

/* Give background load more attempts, because a busy machine can take many seconds to restart a server. */
enum { ATTEMPTS = 200, BACKGROUND_ATTEMPTS = 2000 };

/* The state of one client thread. */
struct run {
    enum kit_mode mode;
    tx_client *client;
    unsigned mariadb; /* bank_b's port if it is MariaDB, otherwise 0 */
    MYSQL *my;        /* the connection to MariaDB */
    const char *conninfo[2];
    PGconn *conn[2];
    unsigned stock; /* the stock service's port, or 0 */
    int row, count;
};

/* In the client */

static bool is_logged(const struct run *r)
{
    return r->mode == KIT_LOGGED || r->mode == KIT_PARALLEL;
}

static bool is_remote(const struct run *r, int bank)
{
    return r->mode == KIT_REMOTE || r->mode == KIT_REFUSED ||
           (bank == 1 &&
            (r->mode == KIT_MIXED || (r->mariadb != 0 && r->mode != KIT_DIRECT && r->mode != KIT_SINGLE)));
}

static int run_sql(struct run *r, txn *t, int bank, const char *sql, struct tx_error *e)
{
    static const char *const names[2] = {"bank_a", "bank_b"};
    PGresult *result;
    bool ok;

    if (is_remote(r, bank))
        return txn_exec(t, names[bank], sql, 0, NULL, NULL, e);
    if (bank == 1 && r->mariadb != 0)
        return mysql_query(r->my, sql) == 0 ? TX_OK : TX_ESTATEMENT;
    result = PQexec(r->conn[bank], sql);
    ok = PQresultStatus(result) == PGRES_COMMAND_OK;
    PQclear(result);
    return ok ? TX_OK : TX_ESTATEMENT;
}

/* Writes without a net change. It takes two updates, because MariaDB skips an UPDATE to the same value. */
static int write_nothing(struct run *r, txn *t, int bank, struct tx_error *e)
{
    int rc = run_sql(r, t, bank, "UPDATE accounts SET balance = balance + 1 WHERE id = 1", e);

    return rc == TX_OK ? run_sql(r, t, bank, "UPDATE accounts SET balance = balance - 1 WHERE id = 1", e) : rc;
}

/* Changes the balance and, except with KIT_SINGLE, inserts a receipt. Uses one round trip if the database
 * allows. */
static int move(struct run *r, txn *t, int bank, struct tx_error *e)
{
    int amount = bank == 0 ? -1 : 1, rc;
    char sql[256];

    if (r->mode == KIT_SINGLE)
        return write_nothing(r, t, bank, e);
    if (bank == 0 || !r->mariadb) {
        snprintf(sql, sizeof sql,
                 "WITH money AS (UPDATE accounts SET balance = balance + (%d) WHERE id = %d) "
                 "INSERT INTO receipts VALUES ('%s')",
                 amount, r->row, txn_id(t));
        return run_sql(r, t, bank, sql, e);
    }
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + (%d) WHERE id = %d", amount, r->row);
    rc = run_sql(r, t, bank, sql, e);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", txn_id(t));
    return rc == TX_OK ? run_sql(r, t, bank, sql, e) : rc;
}

/* Enlists the bank's connection, reconnecting first if it is broken. */
static int enlist(struct run *r, txn *t, int bank, const char *name, struct tx_error *e)
{
    if (bank == 1 && r->mariadb != 0) {
        if (r->my != NULL && mysql_ping(r->my) != 0) {
            mysql_close(r->my);
            r->my = NULL;
        }
        if (r->my == NULL)
            r->my = kit_connect_mariadb(r->mariadb);
        return txn_enlist_mariadb(t, name, r->my, e);
    }
    if (PQstatus(r->conn[bank]) != CONNECTION_OK)
        PQreset(r->conn[bank]);
    return txn_enlist_pg(t, name, r->conn[bank], e);
}

/* All the work of one branch. */
static int work(struct run *r, txn *t, int bank, struct tx_error *e)
{
    static const char *const names[2] = {"bank_a", "bank_b"};
    int rc = TX_OK;

    if (!is_remote(r, bank))
        rc = enlist(r, t, bank, names[bank], e);
    if (rc == TX_OK)
        rc = move(r, t, bank, e);
    if (rc == TX_OK && r->mode == KIT_REFUSED && bank == (r->mariadb == 0))
        rc = run_sql(r, t, bank, "INSERT INTO checked VALUES (1), (1)", e);
    return rc;
}

/* Makes one transfer, and returns false if it failed before the commit. With a single branch it must not ask
 * for the transaction's id, because the decision would then be logged. $KIT_LOCK names a lock to take first. */
static bool transfer(struct run *r)
{
    const char *lock = getenv("KIT_LOCK");
    struct tx_error e = {0};
    char id[KIT_ID_SIZE] = "-";
    bool worked;
    int rc;
    txn *t;

    if (txn_begin(r->client, &t, &e) != TX_OK) {
        fprintf(stderr, "txn_begin: %s\n", e.msg);
        return false;
    }
    if (r->mode != KIT_SINGLE)
        snprintf(id, sizeof id, "%s", txn_id(t));
    rc = lock != NULL ? txn_lock(t, lock, TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &e) : TX_OK;
    if (rc == TX_OK)
        rc = work(r, t, r->mode == KIT_SINGLE && r->mariadb != 0, &e);
    if (rc == TX_OK && r->mode != KIT_SINGLE)
        rc = work(r, t, 1, &e);
    if (rc == TX_OK && r->stock != 0)
        rc = stock_take(r->stock, t, 1, &e);
    worked = rc == TX_OK;
    world_client_report("try %s", id);
    if (worked)
        rc = txn_commit(t, is_logged(r) ? TXN_DECISION_LOGGED : TXN_COMPLETED, &e);
    else if (txn_rollback(t, NULL) == TX_OK)
        rc = TX_EROLLBACK;
    txn_free(t);
    if (rc != TX_OK)
        fprintf(stderr, "%s: %s: %s\n", tx_strerror(rc), id, e.msg);
    world_client_report("told %d %s %.*s", rc, id, rc == TX_OK ? 0 : (int)strcspn(e.msg, "\n"), e.msg);
    return worked;
}

/* Runs until r->count transfers have reached their commit, pausing $KIT_PAUSE_MS after each. Retries a limited
 * number of times while something is down. */
static void *transfers(void *arg)
{
    const char *pause = getenv("KIT_PAUSE_MS");
    struct run *r = arg;

    for (int i = 0; i < 2; i++)
        r->conn[i] = i == 1 && r->mariadb != 0 ? NULL : PQconnectdb(r->conninfo[i]);
    for (int failed = 0; r->count > 0 && failed < (pause != NULL ? BACKGROUND_ATTEMPTS : ATTEMPTS);) {
        if (transfer(r)) {
            r->count--;
            if (pause != NULL)
                world_sleep_ms((unsigned)atoi(pause));
        } else {
            failed++;
            world_sleep_ms(50);
        }
    }
    PQfinish(r->conn[0]);
    PQfinish(r->conn[1]);
    if (r->my != NULL)
        mysql_close(r->my);
    return NULL;
}

static void run_crowd(const struct run *r)
{
    struct run runs[KIT_CROWD_THREADS];
    pthread_t threads[KIT_CROWD_THREADS];

    for (int i = 0; i < KIT_CROWD_THREADS; i++) {
        runs[i] = *r;
        runs[i].row = i + 1;
        runs[i].count = r->count / KIT_CROWD_THREADS;
        pthread_create(&threads[i], NULL, transfers, &runs[i]);
    }
    for (int i = 0; i < KIT_CROWD_THREADS; i++)
        pthread_join(threads[i], NULL);
}

/* argv: client name, mode, count, session timeout in ms, each bank's conninfo ("mariadb PORT" for MariaDB), and
 * the service's port or 0.
 *
 * $KIT_ANSWER_MS is the timeout for coordinators, and $KIT_ROW the account (default 1). Background load gets a
 * longer transaction timeout, to tolerate a busy machine. */
static int transfer_main(int argc, char **argv)
{
    const char *answer = getenv("KIT_ANSWER_MS"), *row = getenv("KIT_ROW");
    unsigned session_ms = argc == 7 ? (unsigned)atoi(argv[3]) : 0;
    unsigned patience = getenv("KIT_PAUSE_MS") != NULL ? 4 : 2;
    struct tx_client_options options = {.application_name = "kit",
                                        .session_timeout_ms = session_ms,
                                        .transaction_timeout_ms = patience * session_ms,
                                        .connect_timeout_ms = answer != NULL ? (unsigned)atoi(answer) : 0,
                                        .commit_timeout_ms = answer != NULL ? (unsigned)atoi(answer) : 0};
    struct run r = {.mariadb = strncmp(argv[5], "mariadb ", 8) == 0 ? (unsigned)atoi(argv[5] + 8) : 0,
                    .conninfo = {argv[4], argv[5]},
                    .stock = (unsigned)atoi(argv[6]),
                    .row = row != NULL ? atoi(row) : 1,
                    .count = atoi(argv[2])};
    struct tx_error e;

    while (strcmp(mode_names[r.mode], argv[1]) != 0)
        r.mode++;
    options.parallel_commit = r.mode == KIT_PARALLEL ? 1 : -1;
    /* The coordinator may be dying at this very moment. */
    for (int i = 0; i < 10 && r.client == NULL; i++) {
        if (tx_client_open(&r.client, &options, &e) != TX_OK)
            fprintf(stderr, "tx_client_open: %s\n", e.msg);
    }
    if (r.client == NULL)
        return 1;
    if (r.mode == KIT_CROWD)
        run_crowd(&r);
    else
        transfers(&r);
    tx_client_close(r.client);
    return 0;
}

enum { CLIENT_LIMIT = 8 };

static struct world_client clients[CLIENT_LIMIT + 1] = {{"transfer", transfer_main}};

void kit_add_client(const char *name, int (*run)(int argc, char **argv))
{
    static size_t n = 1;

    if (n == CLIENT_LIMIT)
        abort();
    clients[n++] = (struct world_client){name, run};
}

void kit_client_main(int argc, char **argv)
{
    world_client_main(argc, argv, clients);
}

/* In the test */

static const char *bank_b_of(const struct kit *k, char out[WORLD_PATH_SIZE])
{
    if (!world_server_is_mariadb(k->bank[1]))
        return world_server_conninfo(k->bank[1], "app", out);
    snprintf(out, WORLD_PATH_SIZE, "mariadb %u", world_server_port(k->bank[1]));
    return out;
}

static struct world_process *start(struct kit *k, enum kit_mode mode, int count, const char *session_ms,
                                   const char *env)
{
    char name[32], number[32], port[16], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];

    snprintf(name, sizeof name, "client_%u", ++k->n_clients);
    snprintf(number, sizeof number, "%d", count);
    snprintf(port, sizeof port, "%u", k->stock.process != NULL ? k->stock.port : 0);
    return world_client_start(k->world, name, env,
                              WORLD_ARGS("transfer", mode_names[mode], number, session_ms,
                                         world_server_conninfo(k->bank[0], "app", a), bank_b_of(k, b), port));
}

struct world_process *kit_start_transfers(struct kit *k, enum kit_mode mode, int count, const char *env)
{
    return start(k, mode, count, "2000", env);
}

struct world_process *kit_start_patient(struct kit *k, const char *env)
{
    return start(k, KIT_DIRECT, 1, "3600000", env);
}

void kit_await_crash(struct world_process *p, const char *point)
{
    char line[64];

    if (world_process_wait(p, KIT_SETTLE_MS) != -SIGKILL)
        fail_msg("%s ended by itself before it came to %s", world_process_name(p), point);
    snprintf(line, sizeof line, "crash point %s", point);
    assert_true(world_process_logged(p, line));
}

void kit_await_stop(struct world_process *p)
{
    UNTIL (world_process_stopped(p), KIT_SETTLE_MS) {
        if (!world_process_running(p))
            fail_msg("%s ended instead of stopping", world_process_name(p));
        world_sleep_ms(1);
    }
}

/* Finds the latest attempt with this id. It need not be the last entry, because the threads' lines
 * interleave. */
static struct kit_commit_result *find_try(struct kit_account *account, const char *id)
{
    for (size_t i = account->n; i > 0; i--) {
        if (strcmp(account->results[i - 1].id, id) == 0)
            return &account->results[i - 1];
    }
    fail_msg("the client was told of %s, which it never tried", id);
    return NULL;
}

static void note(struct kit_account *account, const char *line)
{
    struct kit_commit_result t = {.rc = 1};

    if (sscanf(line, "try %95s", t.id) == 1) {
        assert_true(account->n < KIT_RESULT_LIMIT);
        account->results[account->n++] = t;
    } else if (sscanf(line, "told %d %95s", &t.rc, t.id) == 2) {
        find_try(account, t.id)->rc = t.rc;
    } else {
        fail_msg("the client told \"%s\"", line);
    }
}

void kit_hear(struct world_process *client, struct kit_account *account, unsigned timeout_ms)
{
    uint64_t now = world_now_ms(), end = now + timeout_ms;
    char line[WORLD_LINE_SIZE];

    while (now < end && world_client_hear(client, line, (unsigned)(end - now))) {
        note(account, line);
        now = world_now_ms();
    }
}

struct question {
    tx_client *client;
    const char *id;
    enum tx_outcome outcome;
};

static bool is_decided(void *arg)
{
    struct question *q = arg;
    struct tx_error e;

    if (tx_client_outcome(q->client, q->id, &q->outcome, &e) != TX_OK)
        fail_msg("tx_client_outcome %s: %s", q->id, e.msg);
    return q->outcome != TX_OUTCOME_PENDING;
}

enum tx_outcome kit_await_outcome(tx_client *client, const char *id)
{
    struct question q = {.client = client, .id = id};

    world_wait(KIT_SETTLE_MS, is_decided, &q);
    return q.outcome;
}

static void check_reported(const struct kit_commit_result *t, bool done, enum tx_outcome outcome)
{
    bool committed = t->rc == TX_OK || t->rc == TX_ETIMEOUT;

    if (committed && !done)
        fail_msg("%s was told committed, and is not", t->id);
    if (t->rc == TX_EROLLBACK && done)
        fail_msg("%s was told rolled back, and is committed", t->id);
    if (!committed && t->rc != TX_EROLLBACK && t->rc != TX_EINDOUBT && t->rc != 1)
        fail_msg("%s was told %s", t->id, tx_strerror(t->rc));
    if ((outcome == TX_OUTCOME_COMMITTED && !done) || (outcome == TX_OUTCOME_ABORTED && done))
        fail_msg("%s: the coordinator says outcome %d, and it is %s", t->id, outcome,
                 done ? "committed" : "rolled back");
    /* A client that got no outcome must be able to look it up. */
    if (!committed && t->rc != TX_EROLLBACK && outcome != TX_OUTCOME_COMMITTED && outcome != TX_OUTCOME_ABORTED)
        fail_msg("%s was not told its outcome, and asked for it the coordinator says %d", t->id, outcome);
}

void kit_assert_results(struct kit *k, const struct kit_account *account)
{
    tx_client *client = kit_client(k);
    enum tx_outcome first, again;
    char *receipts, *journal;

    kit_assert_sound(k);
    receipts = kit_all_receipts(k, 0);
    journal = k->stock.process != NULL ? stock_journal(&k->stock) : NULL;
    for (size_t i = 0; i < account->n; i++) {
        const struct kit_commit_result *t = &account->results[i];

        if (strcmp(t->id, "-") == 0)
            continue;
        first = kit_await_outcome(client, t->id);
        check_reported(t, strstr(receipts, t->id) != NULL, first);
        if (journal != NULL && stock_committed(journal, t->id) != (strstr(receipts, t->id) != NULL))
            fail_msg("%s is in the service's journal or in the banks, not in both", t->id);
        again = kit_await_outcome(client, t->id);
        /* The nodes do not all forget an outcome at the same time. */
        if (again != first && again != TX_OUTCOME_FORGOTTEN && first != TX_OUTCOME_FORGOTTEN)
            fail_msg("%s has two outcomes: %d and %d", t->id, first, again);
    }
    free(receipts);
    free(journal);
    tx_client_close(client);
}
