/* vanish_program: the application of a trial. vanish.h lists its orders. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_mariadb.h"
#include "libtx/libtx_pg.h"
#include "tests/lib/world/vanish.h"

enum { RETRY_MS = 50 };
enum {
    ARG_BRANCHES = 2,
    ARG_ACCOUNT,
    ARG_KIND_A,
    ARG_HOST_A,
    ARG_PORT_A,
    ARG_HOSTS_B,
    ARG_TIMEOUTS,
    ARG_COUNT
};

struct program {
    char **argv;
    char order[32];
    tx_client *client;
    PGconn *pg[2];
    MYSQL *my; /* replaces pg[0] if bank_a is MariaDB or MySQL */
};

static bool has_order(const struct program *p, const char *order)
{
    return strcmp(p->order, order) == 0;
}

static void pause_until_resumed(void)
{
    char word[32];

    world_client_report("paused");
    if (scanf("%31s", word) != 1)
        exit(1);
}

/* Sets connect_timeout even without the recipe, because a list of hosts needs it. */
static PGconn *connect_pg(const struct program *p, const char *hosts)
{
    char conninfo[WORLD_LINE_SIZE];

    snprintf(conninfo, sizeof conninfo, "%s user=app connect_timeout=2 %s", hosts, p->argv[ARG_TIMEOUTS]);
    return PQconnectdb(conninfo);
}

/* A failure shows when the connection is enlisted. */
static void connect_banks(struct program *p)
{
    const char *host = p->argv[ARG_HOST_A], *port = p->argv[ARG_PORT_A];
    char hosts[WORLD_PATH_SIZE];

    if (strcmp(p->argv[ARG_KIND_A], "postgresql") == 0) {
        snprintf(hosts, sizeof hosts, "host=%s port=%s dbname=bank", host, port);
        p->pg[0] = connect_pg(p, hosts);
    } else {
        p->my = mysql_init(NULL);
        mysql_real_connect(p->my, host, "app", "", "bank", (unsigned)atoi(port), NULL, 0);
    }
    p->pg[1] = connect_pg(p, p->argv[ARG_HOSTS_B]);
}

static void close_banks(struct program *p)
{
    mysql_close(p->my);
    PQfinish(p->pg[0]);
    PQfinish(p->pg[1]);
}

static int update(const struct program *p, txn *t, int bank, struct tx_error *e)
{
    const char *resource = bank == 0 ? "bank_a" : "bank_b";
    PGresult *result;
    char sql[128];
    int rc;

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance %c 1 WHERE id = %s", bank == 0 ? '-' : '+',
             p->argv[ARG_ACCOUNT]);
    if (strcmp(p->argv[ARG_BRANCHES], "remote") == 0)
        return txn_exec(t, resource, sql, 0, NULL, NULL, e);
    if (p->pg[bank] == NULL) {
        rc = txn_enlist_mariadb(t, resource, p->my, e);
        return rc == TX_OK ? mysql_query(p->my, sql) : rc;
    }
    rc = txn_enlist_pg(t, resource, p->pg[bank], e);
    if (rc != TX_OK)
        return rc;
    result = PQexec(p->pg[bank], sql);
    rc = PQresultStatus(result) == PGRES_COMMAND_OK ? 0 : -1;
    PQclear(result);
    return rc;
}

/* Returns the number of rows. They exceed the sockets' buffers, so the server has to wait. */
static int read_slowly(const struct program *p)
{
    static const char sql[] = "SELECT repeat('x', 1000000) FROM accounts";
    int n = 0;

    if (p->my != NULL && mysql_query(p->my, sql) == 0) {
        MYSQL_RES *rows;

        pause_until_resumed();
        rows = mysql_store_result(p->my);
        n = rows != NULL ? (int)mysql_num_rows(rows) : 0;
        mysql_free_result(rows);
    } else if (p->my == NULL && PQsendQuery(p->pg[0], sql)) {
        pause_until_resumed();
        for (PGresult *rows; (rows = PQgetResult(p->pg[0])) != NULL; PQclear(rows))
            n += PQntuples(rows);
    }
    return n;
}

static ssize_t on_trace(void *arg, const char *line, size_t len)
{
    (void)arg;
    if (memmem(line, len, "COMMIT PREPARED '", strlen("COMMIT PREPARED '")) != NULL)
        pause_until_resumed();
    return (ssize_t)len;
}

/* Uses libpq's trace, which shows a statement before it is sent. */
static void pause_at_commit(PGconn *conn)
{
    FILE *trace = fopencookie(NULL, "w", (cookie_io_functions_t){.write = on_trace});

    if (trace == NULL || setvbuf(trace, NULL, _IOLBF, 0) != 0)
        abort();
    PQtrace(conn, trace);
}

static int transfer(txn *t, void *arg, struct tx_error *e)
{
    const struct program *p = arg;
    int rc = update(p, t, 0, e);

    if (rc == 0)
        rc = update(p, t, 1, e);
    if (rc != 0)
        return rc;
    if (has_order(p, "read"))
        return read_slowly(p) == VANISH_ACCOUNTS ? 0 : -1;
    if (has_order(p, "hold"))
        pause_until_resumed();
    if (has_order(p, "decide"))
        pause_at_commit(p->pg[1]);
    return 0;
}

static void obey(struct program *p)
{
    struct tx_error e;
    int rc;

    if (has_order(p, "reconnect")) {
        close_banks(p);
        connect_banks(p);
        return;
    }
    if (has_order(p, "loop"))
        world_client_report("looping");
    do {
        rc = txn_run(p->client, transfer, p, 1, NULL, &e);
        if (rc != TX_OK) {
            fprintf(stderr, "%s\n", e.msg);
            world_sleep_ms(RETRY_MS);
            close_banks(p);
            connect_banks(p);
        }
    } while (has_order(p, "loop") || (rc == TX_EROLLBACK && has_order(p, "transfer")));
    world_client_report("%s", rc == TX_OK ? "committed" : e.msg);
}

void vanish_program_main(int argc, char **argv)
{
    struct program p = {.argv = argv};
    struct tx_error e;

    if (argc != ARG_COUNT || strcmp(argv[1], VANISH_PROGRAM_FLAG) != 0)
        return;
    if (tx_client_new(&p.client, NULL, &e) != TX_OK) {
        fprintf(stderr, "%s\n", e.msg);
        exit(1);
    }
    connect_banks(&p);
    while (scanf("%31s", p.order) == 1)
        obey(&p);
    tx_client_close(p.client);
    close_banks(&p);
    exit(0);
}
