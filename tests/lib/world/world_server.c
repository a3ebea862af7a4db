/* world_server: the code that all database servers share. */
#include <assert.h>
#include <errno.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { START_MS = 60000 };

/* Data directory */

/* Picks the user that runs the database servers, because they refuse to run as root. */
static void find_user(struct world *w)
{
    struct passwd *pw;

    if (geteuid() != 0 || w->server_uid != 0)
        return;
    pw = getpwnam("postgres");
    if (pw == NULL)
        pw = getpwnam("nobody");
    if (pw == NULL)
        world_fail(w, "neither user postgres nor user nobody exists to run the servers");
    w->server_uid = pw->pw_uid;
    w->server_gid = pw->pw_gid;
}

void world_server_give(struct world *w, const char *path)
{
    find_user(w);
    if (w->server_uid != 0 && chown(path, w->server_uid, w->server_gid) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
}

void world_server_directory(struct world *w, const char *path)
{
    if (mkdir(path, 0700) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
    world_server_give(w, path);
}

/* Copies the engine's template to the server's data directory. */
static void make_data(struct world_server *s)
{
    struct world *w = s->world;
    char path[WORLD_PATH_SIZE];
    struct world_output o;

    world_template(w, s->engine, path);
    o = world_run(w, WORLD_ARGS("/bin/cp", "-a", path, s->data));
    if (o.code != 0)
        world_fail(w, "cp: %s", o.error);
    world_output_release(&o);
    if (s->engine->renew != NULL)
        s->engine->renew(w, s->data);
}

/* Starting and stopping */

bool world_is_mysql(void)
{
    const char *prefix = getenv("ASSENT_MYSQL");

    return prefix != NULL && *prefix != '\0';
}

bool world_lacks_mysql(void)
{
    return !world_is_mysql();
}

const struct mariadb_dialect *world_dialect(void)
{
    return world_is_mysql() ? &dialect_mysql : &dialect_mariadb;
}

static const struct world_engine *choose_engine(const struct world_server_options *o)
{
    if (o->dialect == NULL && !o->mariadb)
        return &world_postgresql;
    return (o->dialect != NULL ? o->dialect : world_dialect()) == &dialect_mysql ? &world_mysql
                                                                                 : &world_mariadb;
}

struct world_server *world_server_define(struct world *w, const char *name, const struct world_engine *engine,
                                         const struct world_server_options *options)
{
    struct world_server *s = calloc(1, sizeof *s);

    assert(s != NULL);
    if (w->n_servers == WORLD_SERVER_LIMIT)
        world_fail(w, "more than %d servers", WORLD_SERVER_LIMIT);
    find_user(w);
    s->world = w;
    s->engine = engine;
    snprintf(s->name, sizeof s->name, "%s", name);
    snprintf(s->data, sizeof s->data, "%.*s/%s.db", WORLD_PATH_SIZE - WORLD_NAME_SIZE - 8, w->dir, s->name);
    s->port = world_port(w);
    s->host = options != NULL ? options->host : NULL;
    s->engine->define_process(s, options);
    s->process->host = s->host;
    w->servers[w->n_servers++] = s;
    return s;
}

struct world_server *world_server_make(struct world *w, const char *name,
                                       const struct world_server_options *options)
{
    static const struct world_server_options defaults;

    if (options == NULL)
        options = &defaults;
    return world_server_define(w, name, choose_engine(options), options);
}

struct world_server *world_server_new(struct world *w, const char *name,
                                      const struct world_server_options *options)
{
    struct world_server *s = world_server_make(w, name, options);

    make_data(s);
    world_server_start(s);
    if (w->options.network && world_server_is_mariadb(s))
        world_sql(s, "RENAME USER app@'127.0.0.1' TO app, assent_agent@'127.0.0.1' TO assent_agent");
    return s;
}

/* Shows the log of this start alone. The tail of the whole file can be that of an earlier run. */
static void fail_start(struct world_server *s)
{
    char *log = world_process_output(s->process);

    fprintf(stderr, "--- %s, since this start\n%s", s->process->log, *log != 0 ? log : "(empty)\n");
    free(log);
    if (world_process_running(s->process))
        world_fail(s->world, "server %s accepts no connection after %d ms", s->name, START_MS);
    world_fail(s->world, "server %s ended (status %d) while it started", s->name, s->process->status);
}

void world_server_start(struct world_server *s)
{
    uint64_t end = world_now_ms() + START_MS;

    world_process_start(s->process, NULL);
    while (!s->engine->accepts(s)) {
        if (!world_process_running(s->process) || world_now_ms() > end)
            fail_start(s);
        world_sleep_ms(10);
    }
}

void world_server_stop(struct world_server *s)
{
    world_process_signal(s->process, s->engine->stop_signal);
    world_process_wait(s->process, START_MS);
}

void world_server_kill(struct world_server *s)
{
    s->engine->kill(s);
}

void world_server_release(struct world_server *s)
{
    s->engine->end(s);
    free(s);
}

struct ended {
    struct world_server *server;
    char *pids;
};

static bool are_gone(void *arg)
{
    struct ended *e = arg;

    return world_sql_number(e->server, "SELECT count(*) FROM pg_stat_activity WHERE pid IN (%s)", e->pids) == 0;
}

void world_server_end_sessions(struct world_server *s, const char *condition)
{
    struct ended e = {s, world_sql_text(s,
                                        "SELECT coalesce(string_agg(CASE WHEN pg_terminate_backend(pid) THEN"
                                        " pid::text END, ','), '0') FROM pg_stat_activity WHERE %s",
                                        condition)};

    if (!world_wait(START_MS, are_gone, &e))
        world_fail(s->world, "%s: sessions do not end: %s", s->name, e.pids);
    free(e.pids);
}

/* Queries */

const char *world_server_name(const struct world_server *s)
{
    return s->name;
}

const char *world_server_address(const struct world_server *s)
{
    return s->host != NULL ? s->host->address : s->world->address;
}

unsigned world_server_port(const struct world_server *s)
{
    return s->port;
}

bool world_server_is_mariadb(const struct world_server *s)
{
    return s->engine->dialect != NULL;
}

const struct mariadb_dialect *world_server_dialect(const struct world_server *s)
{
    return s->engine->dialect;
}

const char *world_server_kind(const struct world_server *s)
{
    return s->engine->kind;
}

const char *world_server_conninfo(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE])
{
    s->engine->conninfo(s, user, out);
    return out;
}

bool world_server_logged(const struct world_server *s, const char *text)
{
    return world_process_logged(s->process, text);
}

unsigned world_server_count_logged(const struct world_server *s, const char *text)
{
    return world_process_count_logged(s->process, text);
}

PGconn *world_server_connect(const struct world_server *s, const char *user)
{
    char conninfo[WORLD_PATH_SIZE];
    PGconn *conn;

    assert(s->engine == &world_postgresql);
    conn = PQconnectdb(world_server_conninfo(s, user, conninfo));
    if (PQstatus(conn) == CONNECTION_OK)
        return conn;
    PQfinish(conn);
    return NULL;
}

void world_server_let_in(struct world_server *s, const char *line)
{
    world_sql(s,
              "DO $$ BEGIN EXECUTE format('COPY (VALUES (''%s''), (''host all assent_agent all reject''),"
              " (''host all all all trust''), (''host replication all all trust'')) TO %%L',"
              " current_setting('hba_file')); END $$",
              line);
    world_sql(s, "SELECT pg_reload_conf()");
}

static char *ask(struct world_server *s, const char *format, va_list args)
{
    char sql[4096];

    vsnprintf(sql, sizeof sql, format, args);
    return s->engine->ask(s, sql);
}

void world_sql(struct world_server *s, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    free(ask(s, format, args));
    va_end(args);
}

char *world_sql_text(struct world_server *s, const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    text = ask(s, format, args);
    va_end(args);
    return text != NULL ? text : strdup("");
}

long long world_sql_number(struct world_server *s, const char *format, ...)
{
    long long number;
    va_list args;
    char *text;

    va_start(args, format);
    text = ask(s, format, args);
    va_end(args);
    number = text == NULL ? 0 : strtoll(text, NULL, 10);
    free(text);
    return number;
}

void world_await_old_flush(struct world_server *s)
{
    static const char age[] = "SELECT VARIABLE_VALUE FROM performance_schema.global_status"
                              " WHERE VARIABLE_NAME = 'Uptime_since_flush_status'";

    while (strcmp(world_server_kind(s), "mysql") == 0 && world_sql_number(s, age) <= 3)
        world_sleep_ms(100);
}

void world_accounts(struct world_server *s, int n, long long balance)
{
    char series[128];

    snprintf(series, sizeof series, s->engine->series_sql, n);
    world_sql(s, "DELETE FROM accounts");
    world_sql(s, "INSERT INTO accounts SELECT i, %lld FROM (%s) s", balance, series);
}

long long world_sum_balances(struct world *w)
{
    long long sum = 0;

    for (size_t i = 0; i < w->n_servers; i++) {
        if (w->servers[i]->engine != &world_redis)
            sum += world_sql_number(w->servers[i], "SELECT coalesce(sum(balance), 0) FROM accounts");
    }
    return sum;
}

long long world_prepared_count(struct world_server *s)
{
    return s->engine->prepared(s);
}

static bool nothing_prepared(void *arg)
{
    struct world *w = arg;

    for (size_t i = 0; i < w->n_servers; i++) {
        if (world_prepared_count(w->servers[i]) != 0)
            return false;
    }
    return true;
}

bool world_wait_nothing_prepared(struct world *w, unsigned timeout_ms)
{
    return world_wait(timeout_ms, nothing_prepared, w);
}
