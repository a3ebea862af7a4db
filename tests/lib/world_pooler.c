/* world_pooler: runs PgBouncer as the database servers' user, with a generated configuration. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/world_internal.h"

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
             "unix_socket_dir =\nso_reuseport = 1\nauth_type = trust\nauth_file = %s\npool_mode = %s\n",
             w->address, s->port, w->address, p->port, users, mode);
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

void world_pooler_close(struct world_pooler *p)
{
    for (int i = 0; i < WORLD_POOLER_PROCESSES; i++) {
        if (p->process[i] != NULL)
            world_process_kill(p->process[i]);
    }
}

const char *world_pooler_conninfo(const struct world_pooler *p, const char *user, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "host=%s port=%u dbname=bank user=%s", p->server->world->address, p->port,
             user);
    return out;
}
