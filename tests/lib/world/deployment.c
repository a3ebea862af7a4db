/* deployment: starts the servers, coordinators and agents of a deployment. */
#include "tests/lib/world/deployment.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { AGENT_FLAGS = 8, UP_MS = 60000 };

const char *deployment_resource(unsigned i, char out[WORLD_LINE_SIZE])
{
    if (i < 2)
        snprintf(out, WORLD_LINE_SIZE, "bank_%c", i == 0 ? 'a' : 'b');
    else
        snprintf(out, WORLD_LINE_SIZE, "bank_%u", i + 1);
    return out;
}

/* If a keyword occurs twice, libpq uses the last value. */
const char *deployment_conninfo(const struct deployment *d, unsigned i, const char *user,
                                char out[WORLD_PATH_SIZE])
{
    size_t n = strlen(world_server_conninfo(d->bank[i % d->servers], user, out));

    if (i >= d->servers)
        snprintf(out + n, WORLD_PATH_SIZE - n, " dbname=bank_%u", i + 1);
    return out;
}

static void open_coordinators(struct deployment *d, const char *const *flags)
{
    if (d->nodes == 0) {
        d->coordinator = world_coordinator_new(d->world, "coordinator", flags);
        world_process_start_ready(d->coordinator, NULL);
        return;
    }
    for (unsigned id = 1; id <= d->nodes; id++) {
        d->node[id] = world_node_new(d->world, id, true, flags);
        (id == 1 ? world_node_begin : world_node_add)(d->world, d->node[id], id);
    }
    d->coordinator = d->node[1];
}

/* A server's further databases are copies of its first. */
static void open_server(struct deployment *d, unsigned i, const struct deployment_options *options)
{
    char name[WORLD_LINE_SIZE];

    d->bank[i] = world_server_new(d->world, deployment_resource(i, name), &options->server);
    world_accounts(d->bank[i], options->accounts, options->balance);
    if (world_server_is_mariadb(d->bank[i]))
        return;
    world_sql(d->bank[i], "CREATE TABLE receipts (key bigint PRIMARY KEY); ALTER TABLE receipts OWNER TO app");
    for (unsigned copy = i + d->servers; copy < d->databases; copy += d->servers)
        world_sql(d->bank[i], "CREATE DATABASE bank_%u TEMPLATE bank OWNER app", copy + 1);
}

/* Starts an agent for all databases of `n` servers, from `first` on. */
static void open_agent(struct deployment *d, unsigned first, unsigned n, const char *const *flags)
{
    char copies[DEPLOYMENT_DATABASES][WORLD_LINE_SIZE], name[16], conninfo[WORLD_PATH_SIZE];
    const char *args[AGENT_FLAGS + DEPLOYMENT_DATABASES + 1] = {NULL};
    size_t argc = 0;

    for (; flags != NULL && flags[argc] != NULL; argc++) {
        assert(argc < AGENT_FLAGS);
        args[argc] = flags[argc];
    }
    for (unsigned i = d->servers; i < d->databases; i++) {
        if (i % d->servers < first || i % d->servers >= first + n)
            continue;
        snprintf(copies[i], sizeof copies[i], "--resource.bank_%u=postgresql %s", i + 1,
                 deployment_conninfo(d, i, "assent_agent", conninfo));
        args[argc++] = copies[i];
    }
    snprintf(name, sizeof name, "agent_%c", (int)('a' + first));
    d->agent[first] = world_agent_new(d->world, name, &d->bank[first], n, args);
    world_process_start_ready(d->agent[first], NULL);
}

static bool databases_are_up(void *arg)
{
    const struct deployment *d = arg;

    return world_resources_up(d->world, NULL) == d->databases;
}

void deployment_open(struct deployment *d, const struct deployment_options *options)
{
    unsigned servers_per_agent = options->one_agent ? options->servers : 1;

    *d = (struct deployment){
        .world = world_new(&(struct world_options){.name = options->name, .insecure = options->insecure}),
        .nodes = options->nodes,
        .servers = options->servers,
        .databases = options->databases != 0 ? options->databases : options->servers,
    };
    assert(d->nodes <= DEPLOYMENT_NODES && d->servers <= d->databases && d->databases <= DEPLOYMENT_DATABASES);
    open_coordinators(d, options->coordinator_flags);
    for (unsigned i = 0; i < d->servers; i++)
        open_server(d, i, options);
    for (unsigned i = 0; i < d->servers; i += servers_per_agent)
        open_agent(d, i, servers_per_agent, options->agent_flags);
    if (!world_wait(UP_MS, databases_are_up, d))
        world_fail(d->world, "the agents do not reach the databases");
}

tx_client *deployment_client(const struct deployment *d, const char *application_name)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(d->world),
                                              .application_name = application_name};
    struct tx_error e;
    tx_client *client;

    if (tx_client_open(&client, &options, &e) != TX_OK)
        world_fail(d->world, "tx_client_open: %s", e.msg);
    return client;
}
