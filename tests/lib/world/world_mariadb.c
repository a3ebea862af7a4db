/* world_mariadb: MariaDB and MySQL as engines of the world's servers. */
#include <errno.h>
#include <mysql.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { INSTALL_MS = 180000 };

#define MARIADB_FLAGS "--innodb-log-file-size=8M"
/* conda-forge's default character set is not Oracle's. */
#define MYSQL_FLAGS                                                                                        \
    "--innodb-redo-log-capacity=8M", "--innodb-log-buffer-size=4M", "--innodb-use-native-aio=off",         \
        "--innodb-log-writer-threads=off", "--skip-log-bin", "--loose-mysqlx=off",                         \
        "--auto-generate-certs=off", "--character-set-server=utf8mb4",                                     \
        "--collation-server=utf8mb4_0900_ai_ci", "--performance-schema-digests-size=100",                  \
        "--performance-schema-error-size=0", "--performance-schema-events-statements-history-long-size=0", \
        "--performance-schema-events-transactions-history-long-size=0"

/* Beside MySQL, install-deps only unpacks MariaDB. Returns false if it has not. Otherwise `prefix` is a link in
 * the world's directory. Root gets a copy, because the servers' user may not be able to read the source tree.
 */
static bool find_unpacked(struct world *w, char prefix[WORLD_PATH_SIZE])
{
    char files[WORLD_PATH_SIZE + 32], server[WORLD_PATH_SIZE + 64];
    struct world_output o;

    snprintf(prefix, WORLD_PATH_SIZE, "%.*s/unpacked-mariadb", WORLD_PATH_SIZE - 32, w->dir);
    if (access(prefix, F_OK) == 0)
        return true;
    snprintf(files, sizeof files, "%s/../mariadb/usr", w->build);
    snprintf(server, sizeof server, "%s/sbin/mariadbd", files);
    if (access(server, X_OK) != 0)
        return false;
    o = world_run(w, geteuid() == 0 ? WORLD_ARGS("/bin/cp", "-a", files, prefix)
                                    : WORLD_ARGS("/bin/ln", "-sr", files, prefix));
    if (o.code != 0)
        world_fail(w, "cannot create %s: %s", prefix, o.error);
    world_output_release(&o);
    return true;
}

/* Returns the flag that keeps an unpacked MariaDB from reading MySQL's files, or NULL for an installed one. */
static const char *format_basedir(struct world *w, char out[WORLD_PATH_SIZE + 32])
{
    char prefix[WORLD_PATH_SIZE];

    if (!find_unpacked(w, prefix))
        return NULL;
    snprintf(out, WORLD_PATH_SIZE + 32, "--basedir=%s", prefix);
    return out;
}

static void find_program(struct world *w, const char *name, char out[WORLD_PATH_SIZE])
{
    static const char *const places[] = {"sbin", "bin", "local/sbin", "local/bin", "libexec"};
    char unpacked[WORLD_PATH_SIZE];
    const char *prefix = find_unpacked(w, unpacked) ? unpacked : "/usr";

    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        snprintf(out, WORLD_PATH_SIZE, "%.*s/%s/%s", WORLD_PATH_SIZE - WORLD_NAME_SIZE - 16, prefix, places[i],
                 name);
        if (access(out, X_OK) == 0)
            return;
    }
    world_fail(w, "no MariaDB server is installed (no %s found)", name);
}

static void find_mysql_program(struct world *w, const char *name, char out[WORLD_PATH_SIZE])
{
    const char *prefix = getenv(world_is_mysql() ? "ASSENT_MYSQL" : "ASSENT_MYSQL_PREFIX");

    if (prefix == NULL)
        world_fail(w, "this test needs MySQL. Run make test-mysql, or set ASSENT_MYSQL_PREFIX");
    snprintf(out, WORLD_PATH_SIZE, "%s/bin/%s", prefix, name);
    if (access(out, X_OK) != 0)
        world_fail(w, "%s: %s", out, strerror(errno));
}

const char *world_server_program(const struct world_server *s, const char *name, char out[WORLD_PATH_SIZE])
{
    const char *rest = name + strlen("mysql");
    char own[WORLD_NAME_SIZE];

    if (s->engine == &world_mysql) {
        find_mysql_program(s->world, name, out);
        return out;
    }
    snprintf(own, sizeof own, "mariadb%s%s", strlen(rest) > 1 ? "-" : "", rest);
    find_program(s->world, own, out);
    return out;
}

/* Runs a program that fills the new data directory `path`. */
static void install(struct world *w, const char *program, const char *path, const char *const *flags)
{
    char data[WORLD_PATH_SIZE + 32], temporary[WORLD_PATH_SIZE + 32];
    struct world_process *p;

    world_server_directory(w, path);
    snprintf(data, sizeof data, "--datadir=%s", path);
    snprintf(temporary, sizeof temporary, "--tmpdir=%s", path); /* the servers' user cannot write to $TMPDIR */
    p = world_process_make(w, "install-db",
                           WORLD_ARGS(program, "--no-defaults", data, temporary, "--skip-name-resolve",
                                      "--innodb-flush-method=nosync"),
                           flags);
    p->as_server_user = true;
    world_process_start(p, NULL);
    if (world_process_wait(p, INSTALL_MS) != 0)
        world_fail(w, "%s failed, see %s", program, p->log);
}

static void make_mariadb_data(struct world *w, const char *path)
{
    char program[WORLD_PATH_SIZE], basedir[WORLD_PATH_SIZE + 32];

    find_program(w, "mariadb-install-db", program);
    install(w, program, path,
            WORLD_ARGS("--auth-root-authentication-method=normal", "--skip-test-db", MARIADB_FLAGS,
                       format_basedir(w, basedir)));
}

static void make_mysql_data(struct world *w, const char *path)
{
    char program[WORLD_PATH_SIZE], script[WORLD_PATH_SIZE + 16];
    FILE *f;

    snprintf(script, sizeof script, "%s.sql", path);
    f = fopen(script, "we");
    if (f == NULL)
        world_fail(w, "%s: %s", script, strerror(errno));
    fputs("CREATE USER root@'127.0.0.1';\nGRANT ALL ON *.* TO root@'127.0.0.1' WITH GRANT OPTION;\n", f);
    fclose(f);
    world_server_give(w, script);
    find_mysql_program(w, "mysqld", program);
    install(w, program, path, WORLD_ARGS("--initialize-insecure", "--init-file", script, MYSQL_FLAGS));
}

/* The server makes itself a new server_uuid when this file is missing. */
static void renew_mysql(struct world *w, const char *data)
{
    char path[WORLD_PATH_SIZE + 16];

    snprintf(path, sizeof path, "%s/auto.cnf", data);
    if (unlink(path) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
}

static void define_process(struct world_server *s, const struct world_server_options *o)
{
    char program[WORLD_PATH_SIZE], data[WORLD_PATH_SIZE + 32], temporary[WORLD_PATH_SIZE + 32], port[32];
    char settings[WORLD_ARG_LIMIT][WORLD_PATH_SIZE], basedir[WORLD_PATH_SIZE + 32];
    const char *const *own = s->engine == &world_mysql ? WORLD_ARGS(MYSQL_FLAGS)
                                                       : WORLD_ARGS(MARIADB_FLAGS, "--performance-schema=off",
                                                                    format_basedir(s->world, basedir));
    const char *bind = s->world->options.network ? "--bind-address=0.0.0.0" : "--bind-address=127.0.0.1";
    const char *more[WORLD_ARG_LIMIT] = {NULL};
    size_t n = 0;

    world_server_program(s, "mysqld", program);
    snprintf(data, sizeof data, "--datadir=%s", s->data);
    snprintf(temporary, sizeof temporary, "--tmpdir=%s", s->data);
    snprintf(port, sizeof port, "--port=%u", s->port);
    for (; own[n] != NULL; n++)
        more[n] = own[n];
    for (size_t i = 0; o->settings != NULL && o->settings[i] != NULL && n + 1 < WORLD_ARG_LIMIT; i++) {
        snprintf(settings[i], sizeof settings[i], "--%s", o->settings[i]);
        more[n++] = settings[i];
    }
    s->process = world_process_make(
        s->world, s->name,
        WORLD_ARGS(program, "--no-defaults", data, temporary, "--skip-name-resolve", port, bind,
                   "--socket=socket", "--pid-file=pid", "--innodb-buffer-pool-size=32M",
                   "--innodb-buffer-pool-load-at-startup=off", "--innodb-buffer-pool-dump-at-shutdown=off",
                   "--max-connections=200", "--lock-wait-timeout=30", "--innodb-lock-wait-timeout=10",
                   s->world->options.no_fsync ? "--innodb-flush-method=nosync" : "--innodb-flush-method=fsync"),
        more);
    s->process->as_server_user = true;
}

static void kill_all(struct world_server *s)
{
    world_process_kill(s->process);
}

static void conninfo(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "host=%s port=%u dbname=bank user=%s", world_server_address(s), s->port,
             user);
}

/* Returns NULL if it cannot connect. */
static MYSQL *connect_as(const struct world_server *s, const char *database, const char *user)
{
    MYSQL *my = mysql_init(NULL);

    mysql_options(my, MYSQL_OPT_CONNECT_TIMEOUT, &(unsigned){10});
    mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_TCP});
    if (mysql_real_connect(my, "127.0.0.1", user, "", database, s->port, NULL, CLIENT_MULTI_STATEMENTS) != NULL)
        return my;
    mysql_close(my);
    return NULL;
}

static bool accepts(const struct world_server *s)
{
    MYSQL *my = connect_as(s, NULL, "root");

    if (my != NULL)
        mysql_close(my);
    return my != NULL;
}

/* Runs one or more statements as root, and returns the first value of the last result. */
static char *ask_in(struct world_server *s, const char *database, const char *sql)
{
    MYSQL *my = connect_as(s, database, "root");
    char *value = NULL;
    MYSQL_RES *rows;
    MYSQL_ROW row;
    int rc = 1;

    if (my == NULL)
        world_fail(s->world, "%s: cannot connect", s->name);
    for (rc = mysql_query(my, sql); rc == 0; rc = mysql_next_result(my)) {
        free(value);
        value = NULL;
        rows = mysql_store_result(my);
        row = rows == NULL ? NULL : mysql_fetch_row(rows);
        if (row != NULL && row[0] != NULL)
            value = strdup(row[0]);
        mysql_free_result(rows);
    }
    if (rc > 0)
        world_fail(s->world, "%s: %s: %s", s->name, sql, mysql_error(my));
    mysql_close(my);
    return value;
}

static char *ask(struct world_server *s, const char *sql)
{
    return ask_in(s, "bank", sql);
}

static long long prepared(struct world_server *s)
{
    MYSQL *my = connect_as(s, NULL, "root");
    MYSQL_RES *rows;
    long long n;

    if (my == NULL || mysql_query(my, "XA RECOVER") != 0)
        world_fail(s->world, "%s: XA RECOVER: %s", s->name, my == NULL ? "cannot connect" : mysql_error(my));
    rows = mysql_store_result(my);
    n = (long long)mysql_num_rows(rows);
    mysql_free_result(rows);
    mysql_close(my);
    return n;
}

struct world_output world_server_script(struct world_server *s, const char *user, const char *script,
                                        const char *variables)
{
    /* Switch verification off, or the client of MariaDB 11.4 and later warns of a login without a password. */
    const char *option = s->engine == &world_mariadb ? "--skip-ssl-verify-server-cert" : "";
    char program[WORLD_PATH_SIZE], path[WORLD_PATH_SIZE + 64], port[32];

    world_server_program(s, "mysql", program);
    snprintf(port, sizeof port, "%u", s->port);
    snprintf(path, sizeof path, "%s/../../sql/%s-%s.sql", s->world->build, script, s->engine->kind);
    return world_run(
        s->world,
        WORLD_ARGS("/bin/sh", "-c",
                   "exec \"$0\" --no-defaults $5 -h 127.0.0.1 -P $1 -u \"$2\" --init-command=\"$3\" <\"$4\"",
                   program, port, user, variables, path, option));
}

/* Sets the server up as a user would: the application's account and database by hand, the agent's by our
 * script. */
static void set_up(struct world_server *s)
{
    struct world_output o;

    free(ask_in(s, NULL,
                "CREATE USER app@'127.0.0.1'; CREATE DATABASE bank; GRANT ALL ON bank.* TO app@'127.0.0.1';"
                "CREATE TABLE bank.accounts (id int PRIMARY KEY, balance bigint NOT NULL)"));
    o = world_server_script(
        s, "root", "setup",
        "SET @agent = 'assent_agent@127.0.0.1', @applications = 'app@127.0.0.1', @databases = 'bank'");
    if (o.code != 0)
        world_fail(s->world, "sql/setup-%s.sql: %s", s->engine->kind, o.error);
    world_output_release(&o);
    free(ask(s, "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY '" WORLD_AGENT_PASSWORD "'"));
}

#define SHARED_OPERATIONS                                                                           \
    .stop_signal = SIGTERM, .define_process = define_process, .set_up = set_up, .accepts = accepts, \
    .kill = kill_all, .end = kill_all, .conninfo = conninfo, .ask = ask, .prepared = prepared

const struct world_engine world_mariadb = {
    .kind = "mariadb",
    .dialect = &dialect_mariadb,
    .make_data = make_mariadb_data,
    .series_sql = "SELECT seq AS i FROM seq_1_to_%d",
    SHARED_OPERATIONS,
};

const struct world_engine world_mysql = {
    .kind = "mysql",
    .dialect = &dialect_mysql,
    .make_data = make_mysql_data,
    .renew = renew_mysql,
    .series_sql = "SELECT i FROM JSON_TABLE(CONCAT('[', SUBSTRING(REPEAT(',0', %d), 2), ']'),"
                  " '$[*]' COLUMNS (i FOR ORDINALITY)) t",
    SHARED_OPERATIONS,
};
