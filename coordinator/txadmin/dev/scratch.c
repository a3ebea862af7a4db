/* scratch: runs PostgreSQL servers with sample data in the node's directory, and has setup prepare them. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <libgen.h>
#include <libpq-fe.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/txadmin/dev/dev.h"

#define SCRATCH "scratch" /* the directory with the servers' data */
#define SCRATCH_LOG "postgresql.log"
#define ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Programs */

/* Appends the directory of the newest PostgreSQL to PATH, because distributions keep the server's programs out
 * of it. */
static void extend_path(void)
{
    const char *path = getenv("PATH");
    char *newest = NULL, *extended;
    glob_t found;

    if (glob("/usr/{lib/postgresql/,pgsql-}*/bin/initdb", GLOB_BRACE, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (newest == NULL || strverscmp(found.gl_pathv[i], newest) > 0)
            newest = found.gl_pathv[i];
    }
    if (asprintf(&extended, "%s:%s", path != NULL ? path : "/usr/bin:/bin", dirname(newest)) >= 0) {
        setenv("PATH", extended, 1);
        free(extended);
    }
    globfree(&found);
}

/* Chooses another user in place of root, because PostgreSQL refuses to run as root. */
static struct setup_owner find_server_owner(void)
{
    struct setup_owner owner = SETUP_SAME_OWNER;

    if (geteuid() == 0 && !setup_find_user("postgres", &owner))
        setup_find_user("nobody", &owner);
    return owner;
}

/* Starts a program in SCRATCH as the servers' owner, out of the reach of Ctrl-C. Returns 0 if that fails. */
static pid_t start_program(const struct dev *d, const char *const *argv)
{
    const struct setup_owner owner = find_server_owner();
    pid_t parent = getpid(), pid = fork();

    if (pid != 0)
        return pid > 0 ? pid : 0;
    if (chdir(d->directory) == 0 && setup_detach(SCRATCH_LOG) && chdir(SCRATCH) == 0 &&
        (geteuid() != 0 || (setgroups(0, NULL) == 0 && setgid(owner.gid) == 0 && setuid(owner.uid) == 0)) &&
        setup_end_with_parent(parent, SIGQUIT))
        execvp(argv[0], (char *const *)argv);
    _exit(EXIT_FAILURE);
}

static bool succeeds(pid_t pid)
{
    int status;

    return pid != 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static int report_failure(const struct dev *d, const char *program, struct tx_error *e)
{
    char path[PATH_MAX];

    setup_print_log_end(&d->setup, setup_path(&d->setup, SCRATCH_LOG, path));
    return err_set(e, TX_EREFUSED, "%s failed in %s. Correct the cause above, or name your own databases",
                   program, d->directory);
}

/* The servers */

static int create_clusters(const struct dev *d, struct tx_error *e)
{
    const struct setup_owner owner = find_server_owner();
    pid_t pids[DEV_SCRATCH_SERVERS];
    char path[PATH_MAX];
    bool is_done = true;

    if (mkdir(setup_path(&d->setup, SCRATCH, path), 0700) != 0 || chown(path, owner.uid, owner.gid) != 0 ||
        (geteuid() == 0 && chmod(d->directory, 0711) != 0))
        return err_set(e, TX_EIO, "cannot create %s for PostgreSQL's user: %s", path, strerror(errno));
    if (setup_write_file(&d->setup, "scratch.pass", d->secret, 0600, owner, e) != TX_OK)
        return e->code;
    for (size_t i = 0; i < DEV_SCRATCH_SERVERS; i++)
        pids[i] = start_program(d, ARGUMENTS("initdb", "--no-sync", "--no-locale", "--encoding=UTF8",
                                             "--auth=scram-sha-256", "--username=postgres",
                                             "--pwfile=../scratch.pass", d->servers[i].resource));
    for (size_t i = 0; i < DEV_SCRATCH_SERVERS; i++)
        is_done = succeeds(pids[i]) && is_done;
    return is_done ? TX_OK : report_failure(d, "initdb", e);
}

static int start_server(const struct dev *d, struct dev_server *s, const char *conninfo, struct tx_error *e)
{
    char port[16];

    snprintf(port, sizeof port, "%u", s->port);
    /* Use mmap, so that a killed server leaves nothing in /dev/shm. */
    s->pid =
        start_program(d, ARGUMENTS("postgres", "-D", s->resource, "-h", "127.0.0.1", "-p", port, "-k", "",
                                   "--max_prepared_transactions=100", "--dynamic_shared_memory_type=mmap"));
    for (unsigned ms = 0; s->pid != 0 && ms < d->setup.start_timeout_ms; ms += DEV_POLL_MS) {
        poll(NULL, 0, DEV_POLL_MS);
        if (waitpid(s->pid, NULL, WNOHANG) != 0)
            s->pid = 0;
        else if (PQping(conninfo) == PQPING_OK)
            return TX_OK;
    }
    return report_failure(d, "postgres", e);
}

static int load_sample(const struct dev *d, const char *conninfo, struct tx_error *e)
{
    char path[PATH_MAX];
    FILE *sql;
    int rc = setup_find_script("sample-bank.sql", path, e);

    if (rc != TX_OK)
        return rc;
    sql = tmpfile();
    if (sql == NULL)
        return err_set(e, TX_EIO, "cannot create a temporary file: %s", strerror(errno));
    fprintf(sql, "CREATE ROLE app LOGIN CREATEDB PASSWORD '%s';\n", d->secret);
    setup_put_quoted(sql, "CREATE DATABASE bank OWNER app;\n\\connect bank app\n\\include ", path, "\n");
    rewind(sql);
    rc = setup_run_program(&d->setup, ARGUMENTS("psql", "-Xq", "-vON_ERROR_STOP=1", "-d", conninfo), sql, e);
    fclose(sql);
    return rc;
}

static int add_server(struct dev *d, struct dev_server *s, struct tx_error *e)
{
    char text[SETUP_TEXT_SIZE];

    if (dev_reserve_port(&s->port, e) != TX_OK)
        return e->code;
    snprintf(text, sizeof text, "host=127.0.0.1 port=%u user=postgres connect_timeout=30", s->port);
    if (start_server(d, s, text, e) != TX_OK || load_sample(d, text, e) != TX_OK)
        return e->code;
    snprintf(text, sizeof text, "%s postgresql host=127.0.0.1 port=%u dbname=bank", s->resource, s->port);
    return setup_read_database(&d->setup, text, e);
}

/* Removes the user's PGSSLMODE, PGDATA and the like, which are meant for other servers. */
static void forget_postgresql_variables(void)
{
    char **kept = environ;

    for (char **variable = environ; *variable != NULL; variable++) {
        if (strncmp(*variable, "PG", 2) != 0)
            *kept++ = *variable;
    }
    *kept = NULL;
}

int dev_start_scratch(struct dev *d, struct tx_error *e)
{
    int rc;

    d->servers[0] = (struct dev_server){.resource = "bank_a", .variable = "BANK_A"};
    d->servers[1] = (struct dev_server){.resource = "bank_b", .variable = "BANK_B"};
    extend_path();
    if (!setup_is_installed("initdb"))
        return err_set(e, TX_ENOTFOUND,
                       "scratch databases need PostgreSQL's initdb. Install the server (sudo apt install "
                       "postgresql), or name your own databases: txadmin dev NAME=URL");
    forget_postgresql_variables();
    printf("Starting two scratch PostgreSQL servers\n");
    rc = create_clusters(d, e);
    setenv("PGPASSWORD", d->secret, 1);
    for (size_t i = 0; rc == TX_OK && i < DEV_SCRATCH_SERVERS; i++)
        rc = add_server(d, &d->servers[i], e);
    strcpy(d->setup.applications, "app");
    return rc == TX_OK ? setup_create_node(&d->setup, e) : rc;
}

void dev_stop_scratch(struct dev *d)
{
    for (struct dev_server *s = d->servers; s < d->servers + DEV_SCRATCH_SERVERS; s++) {
        if (s->pid != 0 && kill(s->pid, SIGQUIT) == 0)
            waitpid(s->pid, NULL, 0);
        s->pid = 0;
    }
}

/* Removes the files as their owner, because root must not walk a tree that another user can change
 * meanwhile. */
void dev_remove_scratch(const struct dev *d)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/" SCRATCH, d->directory);
    if (geteuid() == 0 && access(path, F_OK) == 0)
        (void)succeeds(start_program(d, ARGUMENTS("find", ".", "-mindepth", "1", "-delete")));
}
