/* replay: C's worker for scripts, with libpq or libmariadb. paths/worker.py describes its orders and answers.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_mariadb.h"
#include "libtx/libtx_pg.h"
#include "libtx/txbench/bench.h"

enum { CLIENTS_MAX = 32, SERVERS = 2, WORD_SIZE = 32 };

struct client {
    pthread_t thread;
    PGconn *pg[SERVERS];
    MYSQL *my[SERVERS];
    char workload[WORD_SIZE]; /* of `script` */
    char *script;             /* the file, with a NUL in place of each tab */
    const char *transaction;  /* the current line of `script` */
    struct bench_samples latencies;
};

static tx_client *assent;
static struct client clients[CLIENTS_MAX];
static struct {
    char driver[WORD_SIZE], workload[WORD_SIZE], variant[WORD_SIZE], resources[SERVERS][WORD_SIZE];
    unsigned long clients, count;
} order;

static _Noreturn void fail(const char *subject, const char *message)
{
    fprintf(stderr, "replay: %.200s: %s\n", subject, message);
    exit(1);
}

/* Statements */

static void run_sql(struct client *c, int server, const char *sql)
{
    if (c->pg[server] != NULL) {
        PGresult *result = PQexec(c->pg[server], sql);

        if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK)
            fail(sql, PQerrorMessage(c->pg[server]));
        PQclear(result);
        return;
    }
    if (mysql_query(c->my[server], sql) == 0)
        mysql_free_result(mysql_store_result(c->my[server]));
    if (mysql_errno(c->my[server]) != 0)
        fail(sql, mysql_error(c->my[server]));
}

/* Begins the driver's own transaction if `t` is NULL. */
static int begin(struct client *c, int server, txn *t, struct tx_error *e)
{
    if (t == NULL) {
        run_sql(c, server, "BEGIN");
        return TX_OK;
    }
    if (c->pg[server] != NULL)
        return txn_enlist_pg(t, order.resources[server], c->pg[server], e);
    return txn_enlist_mariadb(t, order.resources[server], c->my[server], e);
}

/* Runs one transaction of the script. If `t` is NULL, it commits on each server without Assent. Otherwise a
 * branch with FOR UPDATE commits last, as in the bindings. */
static int execute(txn *t, void *arg, struct tx_error *e)
{
    const bool uses_agents = strcmp(order.variant, "agents") == 0;
    bool has_begun[SERVERS] = {false};
    struct client *c = arg;
    int rc = TX_OK;

    for (const char *field = c->transaction; *field != '\n' && rc == TX_OK; field += strlen(field) + 1) {
        const int server = *field - '0';
        const char *sql = field + 2;
        txn_rows *rows = NULL;

        if (uses_agents) {
            rc = txn_exec(t, order.resources[server], sql, 0, NULL, &rows, e);
            txn_rows_free(rows);
            continue;
        }
        if (!has_begun[server])
            rc = begin(c, server, t, e);
        has_begun[server] = true;
        run_sql(c, server, sql);
        if (rc == TX_OK && t != NULL && *sql == 'S' && strstr(sql, " FOR UPDATE") != NULL)
            rc = txn_commit_last(t, order.resources[server], e);
    }
    for (int server = 0; server < SERVERS && t == NULL; server++) {
        if (has_begun[server])
            run_sql(c, server, "COMMIT");
    }
    return rc;
}

static void *replay(void *arg)
{
    const bool is_plain = strcmp(order.variant, "plain") == 0;
    struct client *c = arg;
    struct tx_error e;

    c->latencies.n = 0;
    for (c->transaction = c->script; c->latencies.n < order.count;
         c->transaction = (const char *)rawmemchr(c->transaction, '\n') + 1) {
        double start = bench_now();

        if ((is_plain ? execute(NULL, c, &e) : txn_run(assent, execute, c, 1, NULL, &e)) != TX_OK)
            fail("Assent", e.msg);
        if (!bench_sample(&c->latencies, bench_now() - start))
            fail("latencies", "out of memory");
    }
    return NULL;
}

/* The set-up */

static void connect_server(struct client *c, int server)
{
    char name[2 * WORD_SIZE];
    const char *port;

    snprintf(name, sizeof name, "BENCH_PORT_%s", order.resources[server]);
    if ((port = getenv(name)) == NULL)
        fail(name, "not set; run make bench NAME=features");
    if (strcmp(order.driver, "libpq") == 0) {
        c->pg[server] = PQsetdbLogin("127.0.0.1", port, NULL, NULL, "bank", "app", NULL);
        if (PQstatus(c->pg[server]) != CONNECTION_OK)
            fail(name, PQerrorMessage(c->pg[server]));
        return;
    }
    c->my[server] = mysql_init(NULL);
    if (!mysql_real_connect(c->my[server], "127.0.0.1", "app", "", "bank", (unsigned)strtoul(port, NULL, 10),
                            NULL, 0))
        fail(name, mysql_error(c->my[server]));
}

/* Also ends each line's last statement with a NUL, before the newline. */
static void read_script(struct client *c)
{
    char path[1024];
    size_t size;
    FILE *from, *to;

    snprintf(path, sizeof path, "%s/%s.%td", getenv("BENCH_FOLDER"), order.workload, c - clients + 1);
    free(c->script);
    if ((from = fopen(path, "r")) == NULL || (to = open_memstream(&c->script, &size)) == NULL)
        fail(path, "cannot read it");
    for (int byte; (byte = getc(from)) != EOF;) {
        if (byte == '\t' || byte == '\n')
            putc('\0', to);
        if (byte != '\t')
            putc(byte, to);
    }
    fclose(from);
    fclose(to);
    memcpy(c->workload, order.workload, WORD_SIZE);
}

static void read_order(const char *line)
{
    char numbers[2][WORD_SIZE];

    if (sscanf(line, "%31s %31s %31s %31s %*s %31s %*s %31s %31s", order.driver, order.workload, order.variant,
               numbers[0], numbers[1], order.resources[0], order.resources[1]) != 7)
        fail(line, "not an order");
    order.clients = strtoul(numbers[0], NULL, 10);
    order.count = strtoul(numbers[1], NULL, 10);
    if (order.clients > CLIENTS_MAX)
        fail(line, "too many clients");
    for (struct client *c = clients; c < clients + order.clients; c++) {
        for (int server = 0; server < SERVERS && c->script == NULL; server++)
            connect_server(c, server);
        if (strcmp(c->workload, order.workload) != 0)
            read_script(c);
    }
}

static void run_order(void)
{
    const double start = bench_now();

    for (size_t i = 0; i < order.clients; i++) {
        if (pthread_create(&clients[i].thread, NULL, replay, &clients[i]) != 0)
            fail("a thread", "cannot start it");
    }
    for (size_t i = 0; i < order.clients; i++)
        pthread_join(clients[i].thread, NULL);
    printf("{\"seconds\": %f, \"latencies\": [", bench_now() - start);
    for (size_t i = 0; i < order.clients; i++) {
        for (size_t n = 0; n < order.count; n++)
            printf("%s%f", n > 0 ? "," : "[", clients[i].latencies.items[n]);
        printf("]%s", i + 1 < order.clients ? "," : "]}\n");
    }
}

int main(void)
{
    struct tx_error e;
    char line[256];

    setvbuf(stdout, NULL, _IOLBF, 0);
    if (tx_client_open(&assent, &(struct tx_client_options){0}, &e) != TX_OK)
        fail("Assent", e.msg);
    puts("\"\"");
    while (fgets(line, sizeof line, stdin) != NULL) {
        read_order(line);
        run_order();
    }
    tx_client_close(assent);
    return 0;
}
