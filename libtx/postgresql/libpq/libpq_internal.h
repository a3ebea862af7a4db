/* libpq_internal: the state that libpq.c and libpq_enlist.c share. */
#ifndef ASSENT_LIBTX_POSTGRESQL_LIBPQ_INTERNAL_H
#define ASSENT_LIBTX_POSTGRESQL_LIBPQ_INTERNAL_H

#include "libtx/postgresql/libpq/libpq.h"
#include "libtx/postgresql/libpq/query.h"
#include "libtx/postgresql/libpq/txn_state.h"
#include "libtx/txn/requests/delegation.h"

/* What the open query of a command is for. The first one is the command itself; see pgpool.h for the others. */
enum pg_query_purpose { FOR_COMMAND, FOR_ROUTE, FOR_PROBE, FOR_STANDBY };

struct pg_link {
    struct pg_branch branch; /* must be first */
    struct pg_watch *watch;  /* tracks the application's connection; NULL once the transaction is over */
    bool over;               /* the operation ended without asking the server */
    bool gone;               /* the connection has left the branch; libtx leaves it alone */
    bool interrupted;        /* the connection was busy at commit or rollback */
    char refusal[100];       /* why libpq has refused to send the application's last statement, or "" */
    /* Created when the connection is enlisted, because the cancelling thread must not read the PGconn; may be
     * NULL. */
    PGcancel *cancel;
    struct pg_query query;
    enum pg_query_purpose purpose;
    struct pg_response kept;    /* the command's response, during FOR_STANDBY */
    struct pg_track track;      /* from before FOR_PROBE */
    struct pg_status *status;   /* the look-up of a lost commit's outcome (OP_STATUS), or NULL */
    struct delegation fallback; /* the agent's look-up */
    uint64_t status_deadline_ms;
};

/* Returns the application's connection, or NULL if the application has closed it. libpq's functions accept
 * NULL. */
static inline PGconn *pg_branch_conn(const struct txn_branch *b)
{
    return ((const struct pg_link *)b->link)->watch->conn;
}

extern const struct branch_driver pg_driver;

/* Returns whether the server is certainly a standby. */
bool pg_is_recovering(const PGconn *conn);
enum pg_fate pg_branch_fate(const struct txn_branch *b);
/* Calls pgpool_start(), and adds the connection's address to the route. The server cannot distinguish Pgpool-II
 * from another pooler or an application on the same host. */
void pg_start_probe(struct pgpool_probe *probe, const struct txn_branch *b, const char *route, bool in_block);

#endif
