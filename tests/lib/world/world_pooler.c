/* world_pooler: runs PgBouncer or Pgpool-II as the database servers' user, with a generated configuration. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/world/world_internal.h"

enum { PGPOOL_MS = 60000 };

static const char *write_file(struct world *w, const char *path, const char *text)
{
    FILE *f = fopen(path, "w");

    if (f == NULL || fputs(text, f) < 0 || fclose(f) != 0)
        world_fail(w, "%s cannot be written", path);
    world_server_give(w, path);
    return path;
}

void world_pooler_configure(struct world_pooler *p, const char *mode)
{
    const struct world_server *s = p->server;
    struct world *w = s->world;
    char text[2 * WORLD_PATH_SIZE], users[WORLD_PATH_SIZE + 16], ini[WORLD_PATH_SIZE + WORLD_NAME_SIZE];

    snprintf(users, sizeof users, "%s/pooler.users", w->dir);
    write_file(w, users, "\"assent_agent\" \"\"\n\"app\" \"\"\n");
    snprintf(text, sizeof text,
             "[databases]\nbank = host=%s port=%u\n[pgbouncer]\nlisten_addr = %s\nlisten_port = %u\n"
             "ignore_startup_parameters = extra_float_digits\n" /* lib/pq always sends it */
             "unix_socket_dir =\nso_reuseport = 1\nauth_type = trust\nauth_file = %s\npool_mode = %s\n%s",
             w->address, s->port, w->address, p->port, users, mode, p->settings != NULL ? p->settings : "");
    snprintf(ini, sizeof ini, "%s/%s.ini", w->dir, p->name);
    write_file(w, ini, text);
    for (int i = 0; i < WORLD_POOLER_PROCESSES; i++) {
        if (p->process[i] != NULL && world_process_running(p->process[i]))
            world_process_signal(p->process[i], SIGHUP);
    }
}

void world_pooler_open(struct world_pooler *p, struct world_server *server, const char *name, const char *mode,
                       int processes)
{
    struct world *w = server->world;
    char ini[WORLD_PATH_SIZE + WORLD_NAME_SIZE], process[WORLD_NAME_SIZE];

    *p = (struct world_pooler){.server = server, .name = name, .port = world_port(w)};
    world_pooler_configure(p, mode);
    snprintf(ini, sizeof ini, "%s/%s.ini", w->dir, name);
    for (int i = 0; i < processes; i++) {
        snprintf(process, sizeof process, "%s_%d", name, i);
        p->process[i] = world_process_new(w, process, WORLD_ARGS("/usr/sbin/pgbouncer", ini));
        p->process[i]->as_server_user = true;
        world_process_start(p->process[i], NULL);
        world_process_await(p->process[i], "process up", WORLD_POOLER_MS);
    }
}

/* With a list of writing functions, Pgpool also sends queries with other volatile functions to the standby. It
 * ignores the names of settings that belong to its other versions. */
void world_pgpool_open(struct world_pooler *p, struct world_server *primary, const struct world_server *standby,
                       bool balances, const char *settings)
{
    struct world *w = primary->world;
    char name[WORLD_NAME_SIZE], dir[WORLD_PATH_SIZE + WORLD_NAME_SIZE], file[sizeof dir + 16],
        text[8 * sizeof dir], second[WORLD_LINE_SIZE] = "";

    if (standby != NULL)
        snprintf(second, sizeof second, "backend_hostname1 = '%s'\nbackend_port1 = %u\nbackend_weight1 = 1\n",
                 w->address, standby->port);
    *p = (struct world_pooler){.server = primary, .name = "pgpool", .port = world_port(w)};
    snprintf(name, sizeof name, "pgpool_%u", p->port);
    snprintf(dir, sizeof dir, "%s/%s", w->dir, name);
    snprintf(file, sizeof file, "%s/pgpool.conf", dir);
    world_server_directory(w, dir);
    snprintf(text, sizeof text,
             "backend_clustering_mode = 'streaming_replication'\nlisten_addresses = '%s'\nport = %u\n"
             "pcp_listen_addresses = ''\npool_passwd = ''\nsr_check_user = 'postgres'\nnum_init_children = 24\n"
             "socket_dir = '%s'\nunix_socket_directories = '%s'\npcp_socket_dir = '%s'\nlogdir = '%s'\n"
             "pid_file_name = '%s/pid'\nfailover_on_backend_error = off\nenable_shared_relcache = off\n"
             "backend_flag0 = 'DISALLOW_TO_FAILOVER'\n"
             "load_balance_mode = %s\nwrite_function_list = 'nextval,setval'\n"
             "backend_hostname0 = '%s'\nbackend_port0 = %u\nbackend_weight0 = %d\n%s%s",
             w->address, p->port, dir, dir, dir, dir, dir, balances ? "on" : "off", w->address, primary->port,
             standby == NULL, second, settings);
    write_file(w, file, text);
    p->process[0] =
        world_process_new(w, name, WORLD_ARGS("/usr/sbin/pgpool", "-n", "-f", file, "-F", "/dev/null"));
    p->process[0]->as_server_user = true;
    p->process[0]->end_signal = SIGQUIT;
    world_process_start(p->process[0], NULL);
    world_process_await(p->process[0], "successfully started", PGPOOL_MS);
}

void world_pooler_close(struct world_pooler *p)
{
    for (int i = 0; i < WORLD_POOLER_PROCESSES && p->process[i] != NULL; i++) {
        if (p->process[i]->end_signal != SIGKILL && world_process_running(p->process[i])) {
            world_process_signal(p->process[i], p->process[i]->end_signal);
            (void)world_process_wait(p->process[i], PGPOOL_MS);
        }
        world_process_kill(p->process[i]);
    }
}

const char *world_pooler_conninfo(const struct world_pooler *p, const char *user, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "host=%s port=%u dbname=bank user=%s", p->server->world->address, p->port,
             user);
    return out;
}
