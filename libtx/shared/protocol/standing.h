/* standing: which server an agent reaches for a resource, and what the leader allows it to do there
 * (docs/internals/architecture.md, "The right server"). Pure. */
#ifndef ASSENT_PROTOCOL_STANDING_H
#define ASSENT_PROTOCOL_STANDING_H

#include <stdbool.h>
#include <stdint.h>

/* Where a connection leads. Both members are hashes. */
struct server_id {
    uint64_t run;      /* differs between servers, and after a restart; 0: unknown */
    uint64_t database; /* of the database's name; 0: the agent's work does not depend on the database */
};

enum standing {
    STANDING_UNCHECKED, /* the leader has not answered yet: all work waits */
    STANDING_PRIMARY,   /* the resource's present primary: any work */
    /* The server lacks commits, and no agent reaches a better one. Applications may still prepare branches
     * there on their own connections. So the agent finishes branches, but begins none. */
    STANDING_BEHIND,
    STANDING_OTHER, /* another agent has reached the primary at the same time, and this is not it: no work */
};

/* Hashes two texts. `database` may be NULL. */
struct server_id server_id_make(const char *run, const char *database);
bool server_id_is_same(struct server_id a, struct server_id b);
/* Whether two values of server_id.database name different databases. */
bool server_id_databases_differ(uint64_t a, uint64_t b);

/* Whether the agent may list, commit and roll back prepared branches, and look up outcomes. */
bool standing_may_finish(enum standing standing);
/* Returns why the agent may not begin a branch, or NULL if it may. */
const char *standing_refusal(enum standing standing);
const char *standing_name(enum standing standing);

/* What an operator does about a server that may lack commits. It is a format that takes the resource's name. */
#define STANDING_BEHIND_REMEDY "txadmin doctor says what to check before you run txadmin resource accept %s"
/* What an operator does about STANDING_OTHER. */
#define STANDING_OTHER_REMEDY                                                                               \
    "correct the resource's settings in that agent. If its server is the right one, stop the other server " \
    "or its agents, and then restart that agent"

#endif
