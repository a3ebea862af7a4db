/* servers COORDINATORS RESOURCE,… COMMAND…: runs a command beside coordinators, and beside these servers with
 * an agent each. All force their writes. BENCH_PORT_<resource> is a server's port on 127.0.0.1.
 *
 * bank_a and bank_b are PostgreSQL, bank_m and bank_n MariaDB, bank_y is MySQL, and jobs is Redis. broker is
 * Artemis, which the command itself recovers. bank_s is PostgreSQL with an asynchronous standby.
 *
 * One option may come first: --insecure for all programs, or a setting of the coordinators such as
 * --history=0s. */
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/bench/mysql_server.h"
#include "tests/lib/world/deployment.h"
#include "tests/lib/world/world_redis.h"

enum { ACCOUNTS = 128, UP_MS = 60000 };

static struct world_server *open_bank(struct world *w, const char *resource)
{
    const struct world_server_options mariadb = {.dialect = &dialect_mariadb};
    bool is_mysql = strcmp(resource, "bank_y") == 0;
    bool is_mariadb = strcmp(resource, "bank_m") == 0 || strcmp(resource, "bank_n") == 0;
    struct world_server *s = world_server_new(w, resource,
                                              is_mysql     ? &bench_mysql_server
                                              : is_mariadb ? &mariadb
                                                           : NULL);

    world_accounts(s, ACCOUNTS, 0);
    if (strcmp(resource, "bank_s") == 0)
        (void)world_standby_new(w, "standby", s, false);
    if (is_mysql)
        world_sql(s, "GRANT XA_RECOVER_ADMIN ON *.* TO app@'127.0.0.1'"); /* for the peers' recovery */
    return s;
}

static void open_resource(struct world *w, const char *resource)
{
    struct world_server *s =
        strcmp(resource, "jobs") == 0 ? world_redis_new(w, resource, NULL) : open_bank(w, resource);
    char name[WORLD_LINE_SIZE], port[16];

    snprintf(name, sizeof name, "agent_%s", resource);
    world_process_start_ready(world_agent_new(w, name, &s, 1, NULL), NULL);
    snprintf(name, sizeof name, "BENCH_PORT_%s", resource);
    snprintf(port, sizeof port, "%u", world_server_port(s));
    setenv(name, port, 1);
}

/* Also gives the command a key that may recover the broker. */
static void open_broker(struct world *w)
{
    char port[16], path[WORLD_PATH_SIZE], options[PATH_MAX + 1] = "@";
    struct world_process *p;

    if (realpath("build/bench/java/options", options + 1) == NULL)
        world_fail(w, "the broker is not built: run make bench-for-java");
    snprintf(port, sizeof port, "%u", world_port(w));
    p = world_process_new(w, "broker",
                          WORLD_ARGS("/usr/bin/env", "java", options, "Broker", port, world_dir(w)));
    world_process_start(p, NULL);
    world_process_await(p, "broker is ready", UP_MS);
    setenv("BENCH_PORT_broker", port, 1);
    setenv("ASSENT_IDENTITY", world_identity(w, "service", path), 1);
}

static bool resources_are_up(void *arg)
{
    const struct deployment *d = arg;

    return world_resources_up(d->world, NULL) == d->databases;
}

int main(int argc, char **argv)
{
    struct deployment_options options = {.name = "bench"};
    const char *flags[2] = {NULL};
    struct deployment d;
    unsigned nodes;
    int status;
    pid_t pid;
    bool ok;

    if (argc > 1 && *argv[1] == '-') {
        options.insecure = strcmp(argv[1], "--insecure") == 0;
        flags[0] = options.insecure ? NULL : argv[1];
        argc--;
        argv++;
    }
    if (argc < 4) {
        fprintf(stderr, "usage: servers [OPTION] COORDINATORS RESOURCE,... COMMAND...\n");
        return 2;
    }
    nodes = (unsigned)strtoul(argv[1], NULL, 10);
    options.nodes = nodes > 1 ? nodes : 0;
    options.coordinator_flags = flags;
    deployment_open(&d, &options);
    for (char *rest = argv[2]; rest != NULL;) {
        const char *resource = strsep(&rest, ",");

        if (strcmp(resource, "broker") == 0) {
            open_broker(d.world);
        } else {
            open_resource(d.world, resource);
            d.databases++;
        }
    }
    if (!world_wait(UP_MS, resources_are_up, &d))
        world_fail(d.world, "the agents do not reach the servers");
    setenv("BENCH_FOLDER", world_dir(d.world), 1);
    setenv("ASSENT_COORDINATORS", world_coordinators(d.world), 1);
    ok = posix_spawnp(&pid, argv[3], NULL, NULL, argv + 3, environ) == 0 && waitpid(pid, &status, 0) == pid &&
         status == 0;
    /* The servers' logs would bury the command's own error, so only ASSENT_KEEP prints them. */
    return world_free(d.world, !ok && getenv("ASSENT_KEEP") != NULL) && ok ? 0 : 1;
}
