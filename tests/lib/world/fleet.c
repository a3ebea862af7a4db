/* fleet: spreads the databases over the servers in turn, and gives each agent as many as it can serve. */
#include "tests/lib/world/fleet.h"

#include <stdio.h>

#include "libtx/shared/protocol/protocol.h"

enum { FLEET_START_MS = 120000 };

const char *fleet_name(unsigned database, char out[FLEET_NAME_SIZE])
{
    snprintf(out, FLEET_NAME_SIZE, "tenant_%03u", database);
    return out;
}

static const char *format_conninfo(const struct fleet *f, unsigned database, const char *user,
                                   char out[WORLD_LINE_SIZE])
{
    const struct world_server *s = f->servers[database % f->n_servers];
    char name[FLEET_NAME_SIZE];

    snprintf(out, WORLD_LINE_SIZE, "host=%s port=%u dbname=%s user=%s", world_server_address(s),
             world_server_port(s), fleet_name(database, name), user);
    return out;
}

static const char *format_agent_file(const struct fleet *f, unsigned agent, char out[WORLD_LINE_SIZE])
{
    snprintf(out, WORLD_LINE_SIZE, "%s/agent_%u.conf", world_dir(f->world), agent);
    return out;
}

static void create_mariadb_databases(const struct fleet *f, unsigned server)
{
    struct world_server *s = f->servers[server];
    char name[FLEET_NAME_SIZE];

    for (unsigned i = server; i < f->n_databases; i += f->n_servers) {
        fleet_name(i, name);
        world_sql(s,
                  "CREATE DATABASE %s; GRANT ALL ON %s.* TO app@'127.0.0.1', assent_agent@'127.0.0.1'; USE %s;"
                  "CREATE TABLE accounts LIKE bank.accounts; INSERT INTO accounts VALUES (1, 0)",
                  name, name, name);
    }
}

static void create_postgresql_databases(const struct fleet *f, unsigned server)
{
    struct world_server *s = f->servers[server];
    /* Copy the files, which is faster than the default of PostgreSQL 15 and later. */
    const char *strategy = world_sql_number(s, "SHOW server_version_num") >= 150000 ? "STRATEGY file_copy" : "";
    char name[FLEET_NAME_SIZE];

    world_accounts(s, 1, 0);
    for (unsigned i = server; i < f->n_databases; i += f->n_servers)
        world_sql(s, "CREATE DATABASE %s TEMPLATE bank OWNER app %s", fleet_name(i, name), strategy);
}

void fleet_open(struct fleet *f)
{
    char name[FLEET_NAME_SIZE], limit[32], path[WORLD_LINE_SIZE];
    const struct world_server_options options = {
        .dialect = f->dialect, .settings = WORLD_ARGS(limit, f->dialect == NULL ? "autovacuum=off" : NULL)};

    f->n_agents = (f->n_databases + RESOURCE_LIMIT - 1) / RESOURCE_LIMIT;
    if (f->n_servers == 0 || f->n_servers > FLEET_SERVER_LIMIT || f->n_agents > FLEET_AGENT_LIMIT)
        world_fail(f->world, "a fleet cannot have %u databases on %u servers", f->n_databases, f->n_servers);
    snprintf(limit, sizeof limit, "max_connections=%u", f->max_connections);
    for (unsigned s = 0; s < f->n_servers; s++) {
        snprintf(name, sizeof name, "server_%u", s);
        f->servers[s] = world_server_new(f->world, name, &options);
        if (f->dialect != NULL)
            create_mariadb_databases(f, s);
        else
            create_postgresql_databases(f, s);
    }
    for (unsigned a = 0; a < f->n_agents; a++) {
        snprintf(name, sizeof name, "agent_%u", a);
        f->agents[a] =
            world_agent_new(f->world, name, NULL, 0, WORLD_ARGS("--config", format_agent_file(f, a, path)));
    }
}

static void write_agent_file(const struct fleet *f, unsigned agent, const char *settings)
{
    char path[WORLD_LINE_SIZE], name[FLEET_NAME_SIZE], conninfo[WORLD_LINE_SIZE];
    FILE *file = fopen(format_agent_file(f, agent, path), "we");

    if (file == NULL)
        world_fail(f->world, "cannot write %s", path);
    fprintf(file, "%s\n", settings);
    for (unsigned i = agent * RESOURCE_LIMIT; i < f->n_databases && i / RESOURCE_LIMIT == agent; i++)
        fprintf(file, "resource.%s = %s %s\n", fleet_name(i, name), world_server_kind(f->servers[0]),
                format_conninfo(f, i, "assent_agent", conninfo));
    fclose(file);
}

static bool are_all_up(void *arg)
{
    const struct fleet *f = arg;

    return fleet_count_agent_connections(f) >= f->n_databases &&
           world_resources_up(f->world, NULL) == f->n_databases;
}

void fleet_start_agents(struct fleet *f, const char *settings)
{
    for (unsigned a = 0; a < f->n_agents; a++) {
        if (world_process_running(f->agents[a]))
            world_process_stop(f->agents[a]);
        write_agent_file(f, a, settings);
        world_process_start_ready(f->agents[a], NULL);
    }
    if (!world_wait(FLEET_START_MS, are_all_up, f))
        world_fail(f->world, "only %u of %u resources are up", world_resources_up(f->world, NULL),
                   f->n_databases);
}

static PGconn *connect_as(const struct fleet *f, unsigned database, const char *user)
{
    char conninfo[WORLD_LINE_SIZE];
    PGconn *conn = PQconnectdb(format_conninfo(f, database, user, conninfo));

    if (PQstatus(conn) != CONNECTION_OK)
        world_fail(f->world, "%s: %s", conninfo, PQerrorMessage(conn));
    return conn;
}

PGconn *fleet_connect(const struct fleet *f, unsigned database)
{
    return connect_as(f, database, "app");
}

MYSQL *fleet_connect_mariadb(const struct fleet *f, unsigned database)
{
    const struct world_server *s = f->servers[database % f->n_servers];
    MYSQL *conn = mysql_init(NULL);
    char name[FLEET_NAME_SIZE];

    if (mysql_real_connect(conn, world_server_address(s), "app", "", fleet_name(database, name),
                           world_server_port(s), NULL, 0) == NULL)
        world_fail(f->world, "%s: %s", name, mysql_error(conn));
    return conn;
}

void fleet_drop_witnesses(const struct fleet *f)
{
    for (unsigned i = 0; i < f->n_databases; i++) {
        PGconn *conn = connect_as(f, i, "postgres");
        PGresult *r = PQexec(conn, "DROP TABLE assent.witness");

        if (PQresultStatus(r) != PGRES_COMMAND_OK)
            world_fail(f->world, "cannot drop assent.witness: %s", PQresultErrorMessage(r));
        PQclear(r);
        PQfinish(conn);
    }
}

long long fleet_count_agent_connections(const struct fleet *f)
{
    const char *sessions =
        f->dialect != NULL ? "information_schema.PROCESSLIST WHERE USER" : "pg_stat_activity WHERE usename";
    long long n = 0;

    for (unsigned s = 0; s < f->n_servers; s++)
        n += world_sql_number(f->servers[s], "SELECT count(*) FROM %s = 'assent_agent'", sessions);
    return n;
}
