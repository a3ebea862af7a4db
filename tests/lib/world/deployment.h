/* deployment: coordinators, database servers and their agents, for the demonstration and the benchmarks.
 * Unlike kit.h it needs no cmocka: errors end in world_fail(). */
#ifndef ASSENT_TESTS_DEPLOYMENT_H
#define ASSENT_TESTS_DEPLOYMENT_H

#include "libtx/libtx.h"
#include "tests/lib/world/world.h"

enum { DEPLOYMENT_NODES = 5, DEPLOYMENT_DATABASES = 16 };

struct deployment_options {
    const char *name;
    bool insecure;  /* as in world_options */
    unsigned nodes; /* the size of the group; 0 means a standalone coordinator */
    unsigned servers;
    /* The databases of all servers together; 0 means one on each. Database i is on server i % servers. */
    unsigned databases;
    struct world_server_options server;
    int accounts; /* in each database; PostgreSQL also gets the table receipts (key bigint) */
    long long balance;
    bool one_agent;                                            /* for all servers, instead of one for each */
    const char *const *coordinator_flags, *const *agent_flags; /* NULL: none */
};

/* world_free() ends all of it. */
struct deployment {
    struct world *world;
    unsigned nodes, servers, databases;
    struct world_process *coordinator;                /* the standalone one, or node 1 */
    struct world_process *node[DEPLOYMENT_NODES + 1]; /* by id */
    struct world_server *bank[DEPLOYMENT_DATABASES];
    struct world_process *agent[DEPLOYMENT_DATABASES];
};

/* Starts everything, and returns when the coordinator sees every database as up. */
void deployment_open(struct deployment *d, const struct deployment_options *options);
/* Opens a client in this process; the caller closes it. `application_name` may be NULL. */
tx_client *deployment_client(const struct deployment *d, const char *application_name);

/* These write the resource name or the conninfo of database `i` to `out` and return it. The names are bank_a,
 * bank_b, bank_3 and so on. */
const char *deployment_resource(unsigned i, char out[WORLD_LINE_SIZE]);
const char *deployment_conninfo(const struct deployment *d, unsigned i, const char *user,
                                char out[WORLD_PATH_SIZE]);

#endif
