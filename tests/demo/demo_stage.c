/*
 * demo_stage: starts two banks, their agents and a coordinator, or optionally more databases and coordinators.
 */
#include "tests/demo/demo.h"

#include <stdio.h>
#include <string.h>

/* The limit is high because prepared branches pile up when commits return as soon as the decision is logged. */
enum { DEMO_PREPARED = 2000 };

static const char *const names[2] = {"bank_a", "bank_b"}, *const agents[2] = {"agent_a", "agent_b"};

const char *stage_resource(unsigned i, char out[WORLD_LINE_SIZE])
{
    if (i < 2)
        snprintf(out, WORLD_LINE_SIZE, "%s", names[i]);
    else
        snprintf(out, WORLD_LINE_SIZE, "bank_%u", i + 1);
    return out;
}

/* If a keyword occurs twice, libpq uses the last value. */
const char *stage_conninfo(const struct stage *s, unsigned i, const char *user, char out[WORLD_PATH_SIZE])
{
    size_t n;

    world_server_conninfo(s->bank[i % 2], user, out);
    n = strlen(out);
    if (i >= 2)
        snprintf(out + n, WORLD_PATH_SIZE - n, " dbname=bank_%u", i + 1);
    return out;
}

static void open_coordinators(struct stage *s)
{
    struct world_process *node;

    if (s->nodes == 0) {
        s->coordinator = world_coordinator_new(s->world, "coordinator", NULL);
        world_process_start_ready(s->coordinator, NULL);
    }
    for (unsigned i = 1; i <= s->nodes; i++) {
        node = world_node_new(s->world, i, true, NULL);
        if (i == 1)
            world_node_begin(s->world, s->coordinator = node, 1);
        else
            world_node_add(s->world, node, i);
    }
}

/*
 * Starts one agent for all databases of a server. The additional databases are created as copies of the first.
 */
static void open_agent(struct stage *s, unsigned server, const char *const *flags)
{
    char more[DEMO_DATABASES][2 * WORLD_LINE_SIZE], name[WORLD_LINE_SIZE], conninfo[WORLD_PATH_SIZE];
    const char *args[DEMO_DATABASES + 8] = {NULL};
    size_t n = 0;

    for (; flags != NULL && flags[n] != NULL && n < 4; n++)
        args[n] = flags[n];
    for (unsigned i = server + 2; i < s->databases; i += 2) {
        world_sql(s->bank[server], "CREATE DATABASE %s TEMPLATE bank OWNER app", stage_resource(i, name));
        snprintf(more[i], sizeof more[i], "--resource.%s=postgresql %s", name,
                 stage_conninfo(s, i, "assent_agent", conninfo));
        args[n++] = more[i];
    }
    s->agent[server] = world_agent_new(s->world, agents[server], &s->bank[server], 1, args);
    world_process_start_ready(s->agent[server], NULL);
}

void stage_open(struct stage *s, const struct stage_options *options)
{
    const struct world_options world = {.name = options->name};
    const struct world_server_options server = {.max_prepared_transactions = DEMO_PREPARED};

    s->world = world_new(&world);
    s->databases = options->databases == 0 ? 2 : options->databases;
    s->nodes = options->nodes;
    open_coordinators(s);
    for (unsigned i = 0; i < 2; i++) {
        s->bank[i] = world_server_new(s->world, names[i], &server);
        world_accounts(s->bank[i], DEMO_ACCOUNTS, DEMO_BALANCE);
        world_sql(s->bank[i],
                  "CREATE TABLE receipts (key bigint PRIMARY KEY); ALTER TABLE receipts OWNER TO app");
        open_agent(s, i, options->agent_flags);
    }
}
