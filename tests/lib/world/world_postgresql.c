/* world_postgresql: PostgreSQL as an engine of the world's servers. */
#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/shm.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { START_MS = 60000, CHILD_LIMIT = 512 };

/* Installation and data directory */

static bool has_initdb(const char *dir)
{
    char path[WORLD_PATH_SIZE + 16];

    snprintf(path, sizeof path, "%s/initdb", dir);
    return access(path, X_OK) == 0;
}

/* Debian keeps the server programs outside PATH, in one directory per version. Elsewhere we ask pg_config. */
static void find_installed(struct world *w)
{
    int newest = 0;
    glob_t found;
    FILE *f;

    if (glob("/usr/lib/postgresql/*/bin", 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            int version = atoi(found.gl_pathv[i] + strlen("/usr/lib/postgresql/"));

            if (version <= newest || !has_initdb(found.gl_pathv[i]))
                continue;
            snprintf(w->pg_clients, sizeof w->pg_clients, "%s", found.gl_pathv[i]);
            newest = version;
        }
        globfree(&found);
    }
    if (newest == 0 && (f = popen("pg_config --bindir", "r")) != NULL) {
        if (fgets(w->pg_clients, sizeof w->pg_clients, f) != NULL)
            w->pg_clients[strcspn(w->pg_clients, "\n")] = 0;
        pclose(f);
    }
}

/* $ASSENT_POSTGRESQL can select other server programs. psql is always the installed one. */
static void find_postgresql(struct world *w)
{
    const char *servers = getenv("ASSENT_POSTGRESQL");

    find_installed(w);
    if (servers == NULL || *servers == '\0')
        servers = w->pg_clients;
    if (!has_initdb(servers))
        world_fail(w, "no PostgreSQL server is installed (no initdb found%s%s)", *servers != '\0' ? " in " : "",
                   servers);
    snprintf(w->pg_bin, sizeof w->pg_bin, "%s", servers);
}

/* Admits the private network's hosts in pg_hba.conf, because initdb trusts only the loopback address. */
static void allow_hosts(struct world *w, const char *data)
{
    char path[WORLD_PATH_SIZE + 32];
    FILE *f;

    snprintf(path, sizeof path, "%s/pg_hba.conf", data);
    f = fopen(path, "a");
    if (f == NULL || fprintf(f, "host all,replication all %s/24 trust\n", w->address) < 0 || fclose(f) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
}

static void make_data(struct world *w, const char *path)
{
    char initdb[WORLD_PATH_SIZE + 16];
    struct world_process *p;

    world_server_directory(w, path);
    snprintf(initdb, sizeof initdb, "%s/initdb", w->pg_bin);
    p = world_process_new(
        w, "initdb",
        WORLD_ARGS(initdb, "-D", path, "-N", "-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C"));
    p->as_server_user = true;
    world_process_start(p, NULL);
    if (world_process_wait(p, START_MS) != 0)
        world_fail(w, "initdb failed, see %s", p->log);
    allow_hosts(w, path);
}

static void renew(struct world *w, const char *data)
{
    world_identity_renew(w, data);
    allow_hosts(w, data);
}

/* Processes */

static void define_process(struct world_server *s, const struct world_server_options *o)
{
    unsigned slots = o->no_prepared_transactions ? 0 : o->max_prepared_transactions;
    char program[WORLD_PATH_SIZE + 16], port[32], listen[WORLD_NAME_SIZE + 32], max[48];
    const char *more[WORLD_ARG_LIMIT] = {NULL};
    size_t n = 0;

    if (s->world->pg_bin[0] == '\0')
        find_postgresql(s->world);
    snprintf(program, sizeof program, "%s/postgres", s->world->pg_bin);
    snprintf(port, sizeof port, "port=%u", s->port);
    snprintf(listen, sizeof listen, "listen_addresses=%s", world_server_address(s));
    snprintf(max, sizeof max, "max_prepared_transactions=%u",
             slots == 0 && !o->no_prepared_transactions ? 200 : slots);
    for (size_t i = 0; o->settings != NULL && o->settings[i] != NULL && n + 2 < WORLD_ARG_LIMIT; i++) {
        more[n++] = "-c";
        more[n++] = o->settings[i];
    }
    /* Dynamic shared memory is kept in files of the data directory, so that a killed server leaves none
     * behind. */
    s->process =
        world_process_make(s->world, s->name,
                           WORLD_ARGS(program, "-D", s->data, "-c", port, "-c", max, "-c", listen, "-c",
                                      "unix_socket_directories=", "-c", "dynamic_shared_memory_type=mmap", "-c",
                                      "shared_buffers=64MB", "-c", "max_connections=200", "-c",
                                      "log_line_prefix=%m [%p] %q%u ", "-c", "jit=off"),
                           more);
    s->process->as_server_user = true;
    s->process->end_signal = SIGQUIT; /* immediate shutdown: the postmaster takes its children along */
}

/* Reads a process's state and parent. Returns false if the process is gone. */
static bool read_stat(pid_t pid, char *state, pid_t *parent)
{
    char path[64];
    bool ok;
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    f = fopen(path, "r");
    if (f == NULL)
        return false;
    ok = fscanf(f, "%*d (%*[^)]) %c %d", state, parent) == 2;
    fclose(f);
    return ok;
}

static size_t list_children(pid_t of, pid_t children[CHILD_LIMIT])
{
    DIR *proc = opendir("/proc");
    struct dirent *entry;
    size_t n = 0;

    while (proc != NULL && (entry = readdir(proc)) != NULL && n < CHILD_LIMIT) {
        pid_t pid = (pid_t)atoi(entry->d_name), parent;
        char state;

        if (pid > 0 && read_stat(pid, &state, &parent) && parent == of)
            children[n++] = pid;
    }
    if (proc != NULL)
        closedir(proc);
    return n;
}

/* Each backend calls setsid(), so killing the process group would hit only the postmaster. We suspend the
 * postmaster first, so that it can neither start backends nor shut them down. */
static void kill_all(struct world_server *s)
{
    pid_t children[CHILD_LIMIT], parent;
    uint64_t end = world_now_ms() + START_MS;
    size_t n;
    char state;

    world_process_signal(s->process, SIGSTOP);
    n = list_children(s->process->pid, children);
    for (size_t i = 0; i < n; i++)
        kill(children[i], SIGKILL);
    world_process_kill(s->process);
    for (size_t i = 0; i < n; i++) {
        while (read_stat(children[i], &state, &parent) && state != 'Z' && world_now_ms() < end)
            world_sleep_ms(1);
    }
}

/* A killed postmaster leaves a few bytes of System V shared memory, named in the seventh line of its pid file.
 */
static void remove_shared_memory(const struct world_server *s)
{
    char path[WORLD_PATH_SIZE + 32], line[WORLD_LINE_SIZE];
    int number = 0, id;
    FILE *f;

    snprintf(path, sizeof path, "%s/postmaster.pid", s->data);
    f = fopen(path, "r");
    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        if (++number == 7 && sscanf(line, "%*u %d", &id) == 1)
            shmctl(id, IPC_RMID, NULL);
    }
    fclose(f);
}

static void end(struct world_server *s)
{
    if (world_process_running(s->process)) {
        kill(s->process->pid, SIGCONT);
        kill(s->process->pid, SIGQUIT);
        for (uint64_t until = world_now_ms() + 10000;
             world_process_running(s->process) && world_now_ms() < until;)
            world_sleep_ms(2);
    }
    remove_shared_memory(s);
}

/* SQL */

static void conninfo(const struct world_server *s, const char *user, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "host=%s port=%u dbname=bank user=%s", world_server_address(s), s->port,
             user);
}

static bool accepts(const struct world_server *s)
{
    char text[WORLD_NAME_SIZE + 32];

    snprintf(text, sizeof text, "host=%s port=%u", world_server_address(s), s->port);
    return PQping(text) == PQPING_OK;
}

static char *ask_in(struct world_server *s, const char *database, const char *user, const char *sql)
{
    char text[WORLD_PATH_SIZE], *value = NULL;
    PGresult *r;
    PGconn *conn;

    snprintf(text, sizeof text, "host=%s port=%u dbname=%s user=%s", world_server_address(s), s->port, database,
             user);
    conn = PQconnectdb(text);
    r = PQexec(conn, sql);
    if (PQresultStatus(r) == PGRES_TUPLES_OK && PQntuples(r) > 0)
        value = strdup(PQgetvalue(r, 0, 0));
    else if (PQresultStatus(r) != PGRES_COMMAND_OK && PQresultStatus(r) != PGRES_TUPLES_OK)
        world_fail(s->world, "%s: %s: %s", s->name, sql, PQerrorMessage(conn));
    PQclear(r);
    PQfinish(conn);
    return value;
}

static char *ask(struct world_server *s, const char *sql)
{
    return ask_in(s, "bank", "postgres", sql);
}

static long long prepared(struct world_server *s)
{
    char *text = ask(s, "SELECT count(*) FROM pg_prepared_xacts");
    long long n = strtoll(text, NULL, 10);

    free(text);
    return n;
}

struct world_output world_psql(struct world *w, const char *conninfo, const char *file,
                               const char *const *variables)
{
    const char *argv[WORLD_ARG_LIMIT + 1] = {"/usr/bin/env", "psql", "-X", "-q", "-d", conninfo};
    char path[2 * WORLD_PATH_SIZE];
    size_t n = 6;

    for (; *variables != NULL && n + 4 < WORLD_ARG_LIMIT; variables++) {
        argv[n++] = "-v";
        argv[n++] = *variables;
    }
    snprintf(path, sizeof path, "%s/../../%s", w->build, file);
    argv[n++] = "-f";
    argv[n] = path;
    return world_run(w, argv);
}

enum world_hosting world_hosting(void)
{
    const char *name = getenv("ASSENT_HOSTING");

    if (name == NULL || *name == '\0')
        return WORLD_SELF_HOSTED;
    return strcmp(name, "hidden-wal") == 0 ? WORLD_HIDDEN_WAL : WORLD_MANAGED;
}

static const char hide_wal_sql[] =
    "DO $$ DECLARE f record; BEGIN FOR f IN SELECT proname, pronargs, pg_get_function_identity_arguments(oid) "
    "AS args,"
    " prorettype::regtype AS type FROM pg_proc WHERE proname ~ '^pg_((current|last)_wal_.*|walfile_name)$' LOOP"
    " EXECUTE format('ALTER FUNCTION pg_catalog.%1$s RENAME TO real_%1$s;"
    " CREATE FUNCTION pg_catalog.%1$s(%2$s) RETURNS %3$s LANGUAGE plpgsql AS $f$ BEGIN"
    " IF session_user = ''postgres'' THEN RETURN real_%1$s(%4$s); END IF;"
    " RAISE object_not_in_prerequisite_state USING MESSAGE = ''not on this service''; END $f$',"
    " f.proname, f.args, f.type, repeat('$1', f.pronargs)); END LOOP; END $$";

/* Sets the server up as a user would: the application's role and database by hand, the agent's role by our
 * script. */
static void set_up(struct world_server *s)
{
    bool is_managed = world_hosting() != WORLD_SELF_HOSTED;
    const char *admin = is_managed ? "dbadmin" : "postgres";
    char text[WORLD_PATH_SIZE];
    struct world_output o;

    if (is_managed)
        free(ask_in(s, "postgres", "postgres", "CREATE ROLE dbadmin LOGIN CREATEROLE"));
    free(ask_in(s, "postgres", admin, "CREATE ROLE app LOGIN"));
    free(ask_in(s, "postgres", "postgres", "CREATE DATABASE bank OWNER app"));
    free(ask_in(s, "bank", "app", "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL)"));
    if (is_managed)
        free(ask(s, "GRANT CREATE ON DATABASE bank TO dbadmin"));
    if (world_hosting() == WORLD_HIDDEN_WAL)
        free(ask(s, hide_wal_sql));
    conninfo(s, admin, text);
    o = world_psql(s->world, text, "sql/setup-postgresql.sql", WORLD_ARGS("applications=app"));
    if (o.code != 0)
        world_fail(s->world, "%s: the set-up failed: %s", s->name, o.error);
    world_output_release(&o);
}

const struct world_engine world_postgresql = {
    .kind = "postgresql",
    .stop_signal = SIGINT,
    .make_data = make_data,
    .renew = renew,
    .define_process = define_process,
    .set_up = set_up,
    .accepts = accepts,
    .kill = kill_all,
    .end = end,
    .conninfo = conninfo,
    .ask = ask,
    .prepared = prepared,
    .series_sql = "SELECT i FROM generate_series(1, %d) i",
};
