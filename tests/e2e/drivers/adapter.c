/* adapter: see adapter.h. Of libtx it uses only the public headers. */
#include "tests/e2e/drivers/adapter.h"

#include <mysqld_error.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/kits/step_kit.h"

enum { CONNECTIONS = 2, NAME_SIZE = 64 };

static const struct driver {
    const char *name;
    enum tx_kind kind;
    unsigned abilities;
    bool uses_steps, shows_backend;
} drivers[] = {
    {"enlist_pg", TX_POSTGRESQL, 0, false, true},
    {"enlist_mariadb", TX_MARIADB, 0, false, true},
    {"steps_pg", TX_POSTGRESQL, TX_SCRIPT_VALUE | TX_WARNINGS, true, true},
    {"steps_pg_tags", TX_POSTGRESQL, TX_SCRIPT_VALUE | TX_WARNINGS | TX_TAGS, true, true},
    {"steps_pg_copy", TX_POSTGRESQL, TX_COPY_VALUE, true, true},
    {"steps_pg_late_copy", TX_POSTGRESQL, TX_COPY_VALUE | TX_LATE_COPY, true, true}, /* like asyncpg */
    {"announcing_pg", TX_POSTGRESQL, TX_SCRIPT_VALUE | TX_WARNINGS | TX_TAGS, true,
     true},                                            /* with TXN_ANNOUNCED */
    {"steps_pg_plain", TX_POSTGRESQL, 0, true, false}, /* like Go's database/sql */
    {"steps_mariadb", TX_MARIADB, 0, true, true},
    {"counting_mariadb", TX_MARIADB, TX_RAISES_ERRORS, true, false},
    {"announcing_mariadb", TX_MARIADB, TX_RAISES_ERRORS | TX_ANNOUNCES | TX_ONE_SESSION, true, false},
    {"checking_mariadb", TX_MARIADB, TX_RAISES_ERRORS, false, true}, /* with TXN_CHECKS_ERRORS */
};

static struct connection {
    char resource[NAME_SIZE];
    struct step_conn db;
} connections[CONNECTIONS];

static struct {
    struct step_conn *db;
    int countdown; /* the statement runs when this reaches 0 */
    char sql[WORLD_LINE_SIZE];
} stray;

static const struct driver *driver;
static tx_client *client;
static txn *current;
static bool was_refused; /* with TX_RAISES_ERRORS: the server has refused to end the branch */

static int answer(struct tx_error *e, int code, const char *text)
{
    snprintf(e->msg, sizeof e->msg, "%.*s", (int)sizeof e->msg - 1, text != NULL ? text : "");
    return code;
}

/* Returns the resource's connection. A new name takes a free slot. */
static struct step_conn *find(const char *resource)
{
    for (struct connection *c = connections; c < connections + CONNECTIONS; c++) {
        if (c->resource[0] == 0)
            snprintf(c->resource, sizeof c->resource, "%s", resource);
        if (strcmp(c->resource, resource) == 0)
            return &c->db;
    }
    abort();
}

static int run_steps(struct tx_error *e)
{
    struct tx_request request;
    struct step_reply ignored;

    while (txn_step(current, &request) != TX_DONE) {
        bool is_sql = request.action == TX_QUERY || request.action == TX_SCRIPT;

        if (is_sql && request.user == stray.db && --stray.countdown == 0)
            step_work(stray.db, stray.sql, &ignored);
        step_serve(current, &request);
    }
    *e = request.result;
    return e->code;
}

static int end_transaction(int rc, struct tx_error *e)
{
    if (rc == TX_OK && driver->uses_steps)
        rc = run_steps(e);
    txn_free(current);
    current = NULL;
    was_refused = false;
    stray.db = NULL;
    return rc;
}

/* The commands. `args` is the rest of the line, or NULL. */

static int do_open(char *args, struct tx_error *e)
{
    const struct tx_client_options options = {.session_timeout_ms = (unsigned)strtoul(args, NULL, 10),
                                              .connect_timeout_ms =
                                                  (unsigned)strtoul(strchr(args, ' '), NULL, 10)};

    return tx_client_new(&client, &options, e);
}

static int do_close(char *args, struct tx_error *e)
{
    (void)args;
    txn_free(current);
    current = NULL;
    for (int i = 0; i < CONNECTIONS; i++)
        step_close(&connections[i].db);
    memset(connections, 0, sizeof connections);
    tx_client_close(client);
    client = NULL;
    return answer(e, TX_OK, NULL);
}

static int do_connect(char *args, struct tx_error *e)
{
    struct step_conn *db = find(strsep(&args, " "));
    char conninfo[WORLD_LINE_SIZE];
    PGconn *pg;

    step_close(db);
    if (driver->kind == TX_MARIADB) {
        MYSQL *mariadb = kit_connect_mariadb((unsigned)strtoul(args, NULL, 10));

        if (mariadb == NULL)
            return answer(e, TX_EIO, "cannot connect");
        step_open_mariadb(db, mariadb, driver->shows_backend);
        if (driver->abilities != 0)
            step_renew_mariadb(db, driver->abilities);
        db->flags = (driver->abilities & TX_ANNOUNCES) != 0 ? TXN_ANNOUNCED : 0;
        return TX_OK;
    }
    snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%s dbname=bank user=app", args);
    pg = PQconnectdb(conninfo);
    if (driver->uses_steps)
        step_open_pg(db, pg, driver->abilities, driver->shows_backend);
    else
        *db = (struct step_conn){.pg = pg}; /* keeps libpq's own notice receiver, as most programs do */
    db->flags = strcmp(driver->name, "announcing_pg") == 0 ? TXN_ANNOUNCED : 0;
    return PQstatus(pg) == CONNECTION_OK ? TX_OK : answer(e, TX_EIO, PQerrorMessage(pg));
}

static int enlist(char *args, unsigned mariadb_flags, struct tx_error *e)
{
    int rc = TX_OK;

    while (rc == TX_OK && args != NULL) {
        const char *resource = strsep(&args, " ");
        struct step_conn *db = find(resource);

        if (driver->uses_steps)
            rc = txn_enlist(current, resource, db->conn, step_flags(db), e);
        else if (driver->abilities == TX_RAISES_ERRORS)
            rc = txn_enlist_mariadb_with(current, resource, db->mariadb, mariadb_flags, e);
        else if (driver->kind == TX_MARIADB)
            rc = txn_enlist_mariadb(current, resource, db->mariadb, e);
        else
            rc = txn_enlist_pg(current, resource, db->pg, e);
    }
    return rc == TX_OK && driver->uses_steps ? run_steps(e) : rc;
}

static int do_enlist(char *args, struct tx_error *e)
{
    return enlist(args, TXN_CHECKS_ERRORS, e);
}

/* The scenarios enlist their readers later. */
static int do_begin(char *args, struct tx_error *e)
{
    int rc = driver->uses_steps ? txn_start(client, &current, e) : txn_begin(client, &current, e);

    return rc == TX_OK ? enlist(args, TXN_CHECKS_ERRORS | TXN_WRITES, e) : rc;
}

static int do_sql(char *args, struct tx_error *e)
{
    struct step_conn *db = find(strsep(&args, " "));
    struct step_reply result;
    int rc;

    step_work(db, args, &result);
    if (result.reply.kind == TX_REPLY_OK)
        return TX_OK;
    was_refused |= (driver->abilities & TX_RAISES_ERRORS) != 0 && result.reply.number == ER_XAER_RMFAIL;
    rc = current != NULL ? txn_check(current, e) : TX_OK;
    return rc != TX_OK ? rc : answer(e, TX_ESTATEMENT, result.reply.text);
}

static int do_id(char *args, struct tx_error *e)
{
    (void)args;
    return answer(e, TX_OK, txn_id(current));
}

static int do_last(char *args, struct tx_error *e)
{
    return txn_commit_last(current, args, e);
}

static int do_plan(char *args, struct tx_error *e)
{
    (void)args;
    return answer(e, TX_OK, NULL);
}

static int do_rollback(char *args, struct tx_error *e)
{
    (void)args;
    return end_transaction(driver->uses_steps ? txn_start_rollback(current, e) : txn_rollback(current, e), e);
}

static int do_commit(char *args, struct tx_error *e)
{
    enum txn_return when = args != NULL ? TXN_DECISION_LOGGED : TXN_COMPLETED;

    if (was_refused)
        return do_rollback(NULL, e) == TX_OK ? TX_EROLLBACK : e->code;
    return end_transaction(
        driver->uses_steps ? txn_start_commit(current, when, e) : txn_commit(current, when, e), e);
}

static int do_stray(char *args, struct tx_error *e)
{
    stray.db = find(strsep(&args, " "));
    stray.countdown = (int)strtol(strsep(&args, " "), NULL, 10);
    snprintf(stray.sql, sizeof stray.sql, "%s", args);
    return answer(e, TX_OK, NULL);
}

static int do_strayed(char *args, struct tx_error *e)
{
    (void)args;
    return answer(e, TX_OK, stray.countdown <= 0 ? "yes" : "no");
}

static int execute(char *line, struct tx_error *e)
{
    static const struct {
        const char *name;
        int (*run)(char *args, struct tx_error *e);
    } commands[] = {
        {"open", do_open},   {"connect", do_connect}, {"begin", do_begin},   {"enlist", do_enlist},
        {"sql", do_sql},     {"id", do_id},           {"commit", do_commit}, {"rollback", do_rollback},
        {"stray", do_stray}, {"strayed", do_strayed}, {"plan", do_plan},     {"last", do_last},
        {"close", do_close},
    };
    const char *name = strsep(&line, " ");

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (strcmp(commands[i].name, name) == 0)
            return commands[i].run(line, e);
    }
    return answer(e, TX_EINVAL, "unknown command");
}

int adapter_run(int argc, char **argv)
{
    char line[WORLD_LINE_SIZE];

    for (size_t i = 0; argc == 2 && i < sizeof drivers / sizeof *drivers; i++) {
        if (strcmp(drivers[i].name, argv[1]) == 0)
            driver = &drivers[i];
    }
    if (driver == NULL)
        return 2;
    while (fgets(line, sizeof line, stdin) != NULL && strcmp(line, "quit\n") != 0) {
        struct tx_error e = {0};
        int rc;

        line[strcspn(line, "\n")] = 0;
        rc = execute(line, &e);
        world_client_report("%d %.*s", rc, (int)strcspn(e.msg, "\n"), e.msg);
    }
    return 0;
}
