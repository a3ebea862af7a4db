/* vanish: sets a trial up with the manual's settings, measures the bystander's wait, and checks the books. */
#include "tests/lib/world/vanish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/manual.h"

enum { SETTINGS_LIMIT = 8, STEADY_COMMITS = 3 };

/* The recipe */

struct settings {
    char *text;                           /* owned */
    const char *list[SETTINGS_LIMIT + 1]; /* each is "name=value" */
};

/* Returns "" in a trial without the recipe. The caller frees the text. */
static char *read_recipe(const struct vanish *v, const char *heading, const char *language)
{
    const struct manual manual = {.world = v->world, .page = "docs/operations/resources.md"};

    return v->settings == VANISH_RECIPE ? manual_read_block(&manual, heading, language) : strdup("");
}

static struct settings read_settings(const struct vanish *v, const char *heading)
{
    struct settings s = {.text = read_recipe(v, heading, "ini")};
    char *rest;
    size_t n = 0;

    for (char *space = s.text; (space = strchr(space, ' ')) != NULL;)
        memmove(space, space + 1, strlen(space));
    for (char *line = strtok_r(s.text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        if (n == SETTINGS_LIMIT)
            world_fail(v->world, "\"%s\" has more than %d settings", heading, SETTINGS_LIMIT);
        s.list[n++] = line;
    }
    return s;
}

static void tune_kernel(const struct vanish *v, const char *heading)
{
    struct settings s = read_settings(v, heading);

    for (size_t i = 0; s.list[i] != NULL; i++)
        world_hub_sysctl(v->world, s.list[i]);
    free(s.text);
}

/* Databases */

static void turn_keepalive_off(const struct vanish *v, const struct world_server *s)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(v->world, world_server_conninfo(s, "postgres", conninfo),
                                       "sql/setup-postgresql.sql", WORLD_ARGS("keepalive=off"));

    if (o.code != 0)
        world_fail(v->world, "sql/setup-postgresql.sql: %s", o.error);
    world_output_release(&o);
}

static struct world_server *start_server(const struct vanish *v, const char *name, const char *kind,
                                         struct world_host *h)
{
    struct settings settings = {0};
    struct world_server_options options = {.settings = settings.list, .host = h};
    struct world_server *s;

    if (strcmp(kind, "postgresql") == 0) {
        settings = read_settings(v, "### PostgreSQL");
    } else if (strcmp(kind, "mariadb") == 0) {
        options.dialect = &dialect_mariadb;
        settings = read_settings(v, "### MariaDB");
    } else if (strcmp(kind, "mysql") == 0) {
        options.dialect = &dialect_mysql;
        tune_kernel(v, "### MySQL");
    } else {
        world_fail(v->world, "\"%s\" is not postgresql, mariadb or mysql", kind);
    }
    s = world_server_new(v->world, name, &options);
    free(settings.text);
    if (options.dialect == NULL && v->settings == VANISH_KEEPALIVE_OFF)
        turn_keepalive_off(v, s);
    world_accounts(s, VANISH_ACCOUNTS, 0);
    return s;
}

static bool is_synchronous(void *primary)
{
    return world_sql_number(primary, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static void start_standby(struct vanish *v)
{
    struct world_server *primary = v->bank[1];

    v->standby = world_standby_new(v->world, "standby", primary, true);
    world_sql(primary, "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(primary, "SELECT pg_reload_conf()");
    if (!world_wait(VANISH_PATIENCE_MS, is_synchronous, primary))
        world_fail(v->world, "the standby does not become synchronous");
    snprintf(v->hosts_b, sizeof v->hosts_b, "host=%s,%s port=%u,%u dbname=bank target_session_attrs=read-write",
             world_server_address(primary), world_server_address(v->standby), world_server_port(primary),
             world_server_port(v->standby));
}

static void start_pooler(struct vanish *v)
{
    char *settings = read_recipe(v, "### Poolers", "ini");

    world_pooler_open(&v->pooler, v->bank[0], "pooler", "transaction", 1);
    v->pooler.settings = settings;
    world_pooler_configure(&v->pooler, "transaction");
    v->pooler.settings = NULL;
    free(settings);
    world_process_await(v->pooler.process[0], "SIGHUP", VANISH_PATIENCE_MS);
}

static void start_databases(struct vanish *v)
{
    tune_kernel(v, "### The kernel");
    v->bank[0] = start_server(v, "bank_a", v->kind, NULL);
    v->bank[1] =
        start_server(v, "bank_b", "postgresql", v->fault->has_standby ? world_host_new(v->world) : NULL);
    snprintf(v->hosts_b, sizeof v->hosts_b, "host=%s port=%u dbname=bank", world_server_address(v->bank[1]),
             world_server_port(v->bank[1]));
    if (v->fault->has_standby)
        start_standby(v);
    if (v->fault->has_pooler)
        start_pooler(v);
}

/* Daemons and programs */

static bool is_up(void *world)
{
    return world_group_leader(world, VANISH_NODES) != 0 && world_resources_up(world, NULL) == 2;
}

static void start_daemons(struct vanish *v)
{
    struct world *w = v->world;
    char resource[2 * WORLD_PATH_SIZE];

    for (unsigned i = 0; i < VANISH_NODES; i++)
        v->node[i] = world_node_new(w, i + 1, true, NULL);
    world_node_begin(w, v->node[0], 1);
    for (unsigned i = 1; i < VANISH_NODES; i++)
        world_node_add(w, v->node[i], i + 1);
    snprintf(resource, sizeof resource, "--resource.bank_b=postgresql %s user=assent_agent", v->hosts_b);
    v->spare = world_agent_new(w, "spare", v->bank, 1, WORLD_ARGS(resource));
    if (v->fault->is_busy)
        world_daemons_at(w, world_process_host(v->node[0]));
    v->agent = world_agent_new(w, "agent", v->bank, 1, WORLD_ARGS(resource));
    world_process_start_ready(v->agent, NULL);
    if (!world_wait(VANISH_PATIENCE_MS, is_up, w))
        world_fail(w, "the group or a resource does not come up");
}

void vanish_open(struct vanish *v)
{
    v->world = world_new(
        &(struct world_options){.name = "vanish", .no_fsync = true, .network = true, .fail = v->fail});
    start_databases(v);
    start_daemons(v);
    v->bystander = vanish_start_program(v, NULL, "direct", 1);
}

struct world_process *vanish_start_program(struct vanish *v, struct world_host *h, const char *branches,
                                           unsigned account)
{
    char name[32], id[16], port[16], *timeouts = read_recipe(v, "## The application", "text");
    struct world_process *p;

    snprintf(name, sizeof name, "program_%u", ++v->n_programs);
    snprintf(id, sizeof id, "%u", account);
    snprintf(port, sizeof port, "%u", v->fault->has_pooler ? v->pooler.port : world_server_port(v->bank[0]));
    world_clients_at(v->world, h != NULL ? h : world_host_new(v->world));
    p = world_client_new(v->world, name,
                         WORLD_ARGS("/proc/self/exe", VANISH_PROGRAM_FLAG, branches, id, v->kind,
                                    world_server_address(v->bank[0]), port, v->hosts_b, timeouts));
    free(timeouts);
    world_process_start(p, NULL);
    world_client_tell(p, "transfer");
    vanish_expect(v, p, "committed");
    return p;
}

/* Results */

/* Returns false on a timeout. */
static bool hear(struct vanish *v, struct world_process *program, const char *report, unsigned timeout_ms)
{
    uint64_t end_ms = world_now_ms() + timeout_ms;
    char line[WORLD_LINE_SIZE];

    if (!world_client_hear(program, line, timeout_ms)) {
        if (world_now_ms() < end_ms)
            world_fail(v->world, "%s has ended", world_process_name(program));
        return false;
    }
    if (strcmp(line, report) != 0)
        world_fail(v->world, "%s reports \"%s\" instead of \"%s\"", world_process_name(program), line, report);
    v->n_commits += strcmp(line, "committed") == 0;
    return true;
}

void vanish_expect(struct vanish *v, struct world_process *program, const char *report)
{
    if (!hear(v, program, report, VANISH_PATIENCE_MS))
        world_fail(v->world, "%s does not report \"%s\"", world_process_name(program), report);
}

long vanish_measure_ms(struct vanish *v, unsigned bound_ms)
{
    v->fault->inject(v);
    /* Commit several times, because the first transfer can overtake a lost session in the row's queue. */
    for (int i = 0; i < STEADY_COMMITS; i++) {
        uint64_t waited_ms = world_now_ms() - v->lost_at_ms;

        world_client_tell(v->bystander, "transfer");
        if (waited_ms >= bound_ms || !hear(v, v->bystander, "committed", bound_ms - (unsigned)waited_ms))
            return -1;
    }
    return (long)(world_now_ms() - v->lost_at_ms);
}

static bool is_nothing_prepared(void *arg)
{
    const struct vanish *v = arg;

    return world_prepared_count(v->bank[0]) == 0 && world_prepared_count(v->bank[1]) == 0;
}

void vanish_check_books(struct vanish *v)
{
    long long taken, given;

    if (v->survivor != NULL)
        vanish_expect(v, v->survivor, "committed");
    if (!world_wait(VANISH_PATIENCE_MS, is_nothing_prepared, v))
        world_fail(v->world, "a branch stays prepared");
    taken = -world_sql_number(v->bank[0], "SELECT sum(balance) FROM accounts");
    given = world_sql_number(v->bank[1], "SELECT sum(balance) FROM accounts");
    if (taken != given || given < v->n_commits || (given > v->n_commits && !v->fault->is_busy))
        world_fail(v->world, "bank_a has %lld transfers and bank_b %lld, after %u reported commits", taken,
                   given, v->n_commits);
}
