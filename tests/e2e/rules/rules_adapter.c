/* rules_adapter pool|kept: runs the programs of README.md with txn_run(), on libpq or libmariadb.
 *
 * With `pool`, each attempt borrows its connections, and txn_defer() gives them back. With `kept`, all
 * transactions use the same ones, which libtx opens again, and MariaDB has no TXN_CHECKS_ERRORS. */
#include <cjson/cJSON.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_call.h"
#include "libtx/libtx_lock.h"
#include "libtx/libtx_mariadb.h"
#include "libtx/libtx_pg.h"

enum { CONNECTION_LIMIT = 16, SQL_SIZE = 1024, VALUE_SIZE = 32 };
/* The results of a step, besides libtx's codes. */
enum { PROGRAM_ERROR = 1, DATABASE_ERROR };

struct connection {
    const cJSON *port;    /* its key is the resource; NULL if this entry is unused */
    const void *borrower; /* a transaction, or the client for a kept connection */
    PGconn *pg;
    MYSQL *mariadb;
};

/* Steps that run as a transaction's function, or as a service. */
struct task {
    cJSON *steps;
    bool counts_runs;
    tx_call *call;
    int rc;
    struct tx_error error;
};

static tx_client *client;
static const cJSON *ports;
static bool is_postgresql, is_kept;
static struct connection pool[CONNECTION_LIMIT];
static struct program {
    int runs, n_savepoints;
    cJSON *seen;
    char value[VALUE_SIZE];
    struct tx_cause cause; /* of the last statement that has failed */
} program;

static void require(bool is_met, const char *complaint)
{
    if (is_met)
        return;
    fprintf(stderr, "rules_adapter: %s\n", complaint);
    exit(1);
}

static int set_error(struct tx_error *e, int code, const char *text)
{
    snprintf(e->msg, sizeof e->msg, "%s", text);
    return e->code = code;
}

/* Connections */

static bool connection_is_open(const struct connection *c)
{
    return c->mariadb != NULL ? mysql_get_socket(c->mariadb) >= 0 : PQstatus(c->pg) == CONNECTION_OK;
}

static void connection_close(struct connection *c)
{
    PQfinish(c->pg);
    mysql_close(c->mariadb);
}

static void ignore_notice(void *arg, const char *text)
{
    (void)arg;
    (void)text;
}

static void connection_open(struct connection *c)
{
    char settings[128];

    connection_close(c);
    if (is_postgresql) {
        snprintf(settings, sizeof settings,
                 "host=127.0.0.1 port=%d user=app dbname=bank sslmode=disable gssencmode=disable",
                 c->port->valueint);
        c->pg = PQconnectdb(settings);
        PQsetNoticeProcessor(c->pg, ignore_notice, NULL);
    } else {
        c->mariadb = mysql_init(NULL);
        mysql_real_connect(c->mariadb, "127.0.0.1", "app", NULL, "bank", (unsigned)c->port->valueint, NULL,
                           CLIENT_MULTI_STATEMENTS);
    }
    require(connection_is_open(c), "cannot connect");
}

/* Returns the connection that `t` has borrowed, or else an idle one; with `kept` a new one. `t` may be NULL. */
static struct connection *pool_find(const txn *t, const char *resource)
{
    const cJSON *port = cJSON_GetObjectItem(ports, resource);
    const void *borrower = is_kept ? (const void *)client : t;
    struct connection *idle = NULL;

    for (struct connection *c = pool; c < pool + CONNECTION_LIMIT; c++) {
        if (t != NULL && c->port == port && c->borrower == borrower)
            return c;
        if (idle == NULL && c->borrower == NULL && (c->port == port || c->port == NULL))
            idle = c;
    }
    require(port != NULL && idle != NULL, "the pool has no connection");
    if (is_kept || !connection_is_open(idle)) {
        idle->port = port;
        connection_open(idle);
    }
    return idle;
}

static void pool_give_back(void *connection)
{
    ((struct connection *)connection)->borrower = NULL;
}

/* Statements */

static int send_pg(PGconn *conn, const char *sql, char *value, struct tx_error *e)
{
    PGresult *result = PQexec(conn, sql);
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    int rc = 0;

    if (PQresultStatus(result) == PGRES_FATAL_ERROR) {
        program.cause.is_temporary = PQstatus(conn) != CONNECTION_OK || tx_is_temporary(sqlstate, 0);
        rc = set_error(e, DATABASE_ERROR, PQerrorMessage(conn));
    } else if (value != NULL) {
        snprintf(value, VALUE_SIZE, "%s", PQgetvalue(result, 0, 0));
    }
    PQclear(result);
    return rc;
}

static int send_mariadb(MYSQL *conn, const char *sql, char *value, struct tx_error *e)
{
    for (int status = mysql_query(conn, sql); status == 0; status = mysql_next_result(conn)) {
        MYSQL_RES *result = mysql_store_result(conn);

        if (result != NULL && value != NULL)
            snprintf(value, VALUE_SIZE, "%s", mysql_fetch_row(result)[0]);
        mysql_free_result(result);
    }
    if (mysql_errno(conn) == 0)
        return 0;
    program.cause.is_temporary = tx_is_temporary(NULL, mysql_errno(conn));
    return set_error(e, DATABASE_ERROR, mysql_error(conn));
}

static int enlist(txn *t, const char *resource, struct connection *c, struct tx_error *e)
{
    if (is_kept) {
        c->borrower = client;
    } else if (c->borrower == NULL) {
        c->borrower = t;
        require(txn_defer(t, pool_give_back, c, e) == TX_OK, e->msg);
    }
    if (is_postgresql)
        return txn_enlist_pg(t, resource, c->pg, e);
    return txn_enlist_mariadb_with(t, resource, c->mariadb, is_kept ? 0 : TXN_CHECKS_ERRORS, e);
}

/* Enlists before each statement, as functions do that pass the transaction down. `value` may be NULL. */
static int execute(txn *t, const char *resource, const char *text, char *value, struct tx_error *e)
{
    struct connection *c = pool_find(t, resource);
    const char *gap = strstr(text, "{value}");
    char sql[SQL_SIZE];
    int rc = t != NULL ? enlist(t, resource, c, e) : TX_OK;

    if (rc != TX_OK) {
        txn_cause(t, &program.cause, sizeof program.cause);
        return rc;
    }
    if (gap != NULL) {
        snprintf(sql, sizeof sql, "%.*s%s%s", (int)(gap - text), text, program.value, gap + strlen("{value}"));
        text = sql;
    }
    return is_postgresql ? send_pg(c->pg, text, value, e) : send_mariadb(c->mariadb, text, value, e);
}

/* Steps */

static int run_steps(txn *t, cJSON *steps, struct tx_error *e);

static bool step_is(const cJSON *step, const char *verb)
{
    return cJSON_IsArray(step) && cJSON_IsString(step->child) && strcmp(step->child->valuestring, verb) == 0;
}

static cJSON *step_last(const cJSON *step)
{
    return cJSON_GetArrayItem(step, cJSON_GetArraySize(step) - 1);
}

static int work(txn *t, void *arg, struct tx_error *e)
{
    struct task *task = arg;

    program.runs += task->counts_runs;
    return run_steps(t, task->steps, e);
}

static int run_transaction(void *task)
{
    return txn_run(client, work, task, 1, NULL, &((struct task *)task)->error);
}

static int run_nested(txn *t, const char *resource, cJSON *steps, struct tx_error *e)
{
    int number = ++program.n_savepoints, rc;
    struct tx_error ignored;
    char sql[SQL_SIZE];

    snprintf(sql, sizeof sql, "SAVEPOINT nested_%d", number);
    if ((rc = execute(t, resource, sql, NULL, e)) != 0)
        return rc;
    rc = run_steps(t, steps, e);
    snprintf(sql, sizeof sql, "%s SAVEPOINT nested_%d", rc == 0 ? "RELEASE" : "ROLLBACK TO", number);
    if (rc == 0)
        return execute(t, resource, sql, NULL, e);
    execute(t, resource, sql, NULL, &ignored);
    return rc;
}

static int run_locked(txn *t, const char *name, cJSON *steps, struct tx_error *e)
{
    tx_lock *lock = NULL;
    int rc = t != NULL ? txn_lock(t, name, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, e)
                       : tx_lock_acquire(client, name, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &lock, e);

    if (rc == TX_OK)
        rc = run_steps(t, steps, e);
    tx_lock_release(lock, NULL);
    return rc;
}

/* Runs the lists one after the other, because a transaction belongs to one thread. */
static int run_each(txn *t, cJSON *lists, struct tx_error *e)
{
    struct tx_error ignored;
    int first = 0;

    for (cJSON *steps = lists->child; steps != NULL; steps = steps->next) {
        int rc = run_steps(t, steps, first == 0 ? e : &ignored);

        first = first == 0 ? rc : first;
    }
    return first;
}

static void run_as_stranger(void *(*function)(void *), void *arg)
{
    pthread_t thread;

    require(pthread_create(&thread, NULL, function, arg) == 0 && pthread_join(thread, NULL) == 0, "no thread");
}

static void *probe(void *name)
{
    struct tx_error e;
    tx_lock *lock = NULL;
    int rc = tx_lock_acquire(client, name, TX_LOCK_EXCLUSIVE, 0, &lock, &e);

    require(rc == TX_OK || rc == TX_ELOCKED, e.msg);
    tx_lock_release(lock, NULL);
    cJSON_AddItemToArray(program.seen, cJSON_CreateString(rc == TX_OK ? "free" : "locked"));
    return NULL;
}

static void *serve(void *arg)
{
    struct task *task = arg;
    struct tx_error e;
    txn *t;
    int rc = txn_join(client, tx_call_context(task->call), NULL, &t, &e);

    program.cause = (struct tx_cause){0};
    if (rc == TX_OK && (run_steps(t, task->steps, &e) != 0 || txn_vote(t, &e) != TX_OK)) {
        txn_refuse(t, e.msg, &program.cause, sizeof program.cause);
        txn_rollback(t, NULL);
    }
    task->rc = txn_accept(task->call, txn_vote_text(t), &task->error);
    txn_free(t);
    return NULL;
}

static int call_service(txn *t, cJSON *steps, struct tx_error *e)
{
    struct task task = {.steps = steps};
    int rc = txn_call(t, "service", &task.call, e);

    if (rc != TX_OK)
        return rc;
    run_as_stranger(serve, &task);
    *e = task.error;
    return task.rc;
}

static int run_step(txn *t, cJSON *step, struct tx_error *e)
{
    cJSON *second = cJSON_GetArrayItem(step, 1), *last = step_last(step);
    char *name = cJSON_GetStringValue(second);
    struct tx_error ignored;

    if (step_is(step, "transaction")) {
        struct task task = {.steps = last};
        int rc = tx_outside(run_transaction, &task);

        *e = task.error;
        return rc;
    }
    if (step_is(step, "inner"))
        return txn_run(client, work, &(struct task){.steps = last}, 1, NULL, e);
    if (step_is(step, "retry"))
        return txn_run(client, work, &(struct task){.steps = step_last(last->child), .counts_runs = true},
                       (unsigned)second->valueint, NULL, e);
    if (step_is(step, "once"))
        return step->valueint++ == 0 ? run_steps(t, last, e) : 0;
    if (step_is(step, "fail"))
        return set_error(e, PROGRAM_ERROR, "the program fails");
    if (step_is(step, "sql") || step_is(step, "read"))
        return execute(t, name, last->valuestring, step_is(step, "read") ? program.value : NULL, e);
    if (step_is(step, "remote"))
        return txn_exec(t, name, last->valuestring, 0, NULL, NULL, e);
    if (step_is(step, "nested"))
        return run_nested(t, name, last, e);
    if (step_is(step, "lock"))
        return run_locked(t, name, last, e);
    if (step_is(step, "together"))
        return run_each(t, last, e);
    if (step_is(step, "call"))
        return call_service(t, last, e);
    if (step_is(step, "probe")) {
        run_as_stranger(probe, name);
        return 0;
    }
    require(step_is(step, "try"), "unknown step");
    run_steps(t, last, &ignored);
    return 0;
}

static int run_steps(txn *t, cJSON *steps, struct tx_error *e)
{
    int rc = 0;

    for (cJSON *step = steps->child; step != NULL && rc == 0; step = step->next)
        rc = run_step(t, step, e);
    return rc;
}

/* The protocol */

/* txn_run() repeats exactly one transaction, and sees no statement outside of it. */
static bool can_express(const cJSON *item)
{
    if (step_is(item, "alone"))
        return false;
    if (step_is(item, "retry") &&
        (cJSON_GetArraySize(step_last(item)) != 1 || !step_is(step_last(item)->child, "transaction")))
        return false;
    for (const cJSON *inner = item->child; inner != NULL; inner = inner->next) {
        if (!can_express(inner))
            return false;
    }
    return true;
}

static cJSON *play(cJSON *steps)
{
    cJSON *answer = cJSON_CreateObject();
    struct tx_error e = {0};
    bool is_unknown;
    int rc;

    program = (struct program){.seen = cJSON_AddArrayToObject(answer, "seen")};
    rc = run_steps(NULL, steps, &e);
    is_unknown = rc == TX_EINDOUBT || rc == TX_EHEURISTIC || rc == TX_EHAZARD;
    cJSON_AddItemToObject(answer, "error",
                          rc == 0 ? cJSON_CreateNull() : cJSON_CreateString(is_unknown ? "unknown" : "assent"));
    cJSON_AddStringToObject(answer, "message", rc == 0 ? "" : e.msg);
    cJSON_AddNumberToObject(answer, "runs", program.runs);
    return answer;
}

static cJSON *read_line(void)
{
    char *line = NULL;
    size_t size = 0;
    cJSON *value = getline(&line, &size, stdin) > 0 ? cJSON_Parse(line) : NULL;

    free(line);
    return value;
}

/* Frees the value. */
static void write_line(cJSON *value)
{
    char *line = cJSON_PrintUnformatted(value);

    puts(line);
    fflush(stdout);
    free(line);
    cJSON_Delete(value);
}

int main(int argc, char **argv)
{
    struct tx_error e;
    cJSON *settings;

    require(argc == 2, "the argument is pool or kept");
    is_kept = strcmp(argv[1], "kept") == 0;
    settings = read_line();
    ports = cJSON_GetObjectItem(settings, "ports");
    is_postgresql = strcmp(cJSON_GetObjectItem(settings, "kind")->valuestring, "postgresql") == 0;
    require(tx_client_open(&client, &(struct tx_client_options){.reconnect = "always"}, &e) == TX_OK, e.msg);
    write_line(cJSON_CreateObject());
    for (cJSON *steps; (steps = read_line()) != NULL; cJSON_Delete(steps))
        write_line(can_express(steps) ? play(steps) : cJSON_CreateNull());
    tx_client_close(client);
    for (size_t i = 0; i < CONNECTION_LIMIT; i++)
        connection_close(&pool[i]);
    cJSON_Delete(settings);
    return 0;
}
