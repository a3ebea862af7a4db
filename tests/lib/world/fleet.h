/* fleet: many databases in a world, each a resource of the same name, and their agents. */
#ifndef ASSENT_TESTS_FLEET_H
#define ASSENT_TESTS_FLEET_H

#include "libtx/libtx_mariadb.h"
#include "tests/lib/world/world.h"

enum { FLEET_SERVER_LIMIT = 3, FLEET_AGENT_LIMIT = 16, FLEET_NAME_SIZE = 24 };

struct fleet {
    struct world *world;
    unsigned n_databases, n_servers;
    unsigned max_connections;              /* of each server */
    const struct mariadb_dialect *dialect; /* NULL means PostgreSQL */
    /* The caller sets only the fields above. */
    struct world_server *servers[FLEET_SERVER_LIMIT];
    struct world_process *agents[FLEET_AGENT_LIMIT];
    unsigned n_agents;
};

/* Creates the servers and their databases. Each database has account 1, with a balance of 0. The world must
 * have its coordinators. */
void fleet_open(struct fleet *f);
/* Starts or restarts the agents with these further lines in their files, and waits until all resources are up.
 */
void fleet_start_agents(struct fleet *f, const char *settings);
/* Writes the name of a database, from tenant_000 on, to `out` and returns it. */
const char *fleet_name(unsigned database, char out[FLEET_NAME_SIZE]);
/* Connects as the role app. Close with PQfinish(). */
PGconn *fleet_connect(const struct fleet *f, unsigned database);
/* The same in a fleet with a dialect. Close with mysql_close(). */
MYSQL *fleet_connect_mariadb(const struct fleet *f, unsigned database);
/* Turns the witness count off in every PostgreSQL database. */
void fleet_drop_witnesses(const struct fleet *f);
long long fleet_count_agent_connections(const struct fleet *f);

#endif
