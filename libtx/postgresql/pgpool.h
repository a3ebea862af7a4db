/* pgpool: recognizes Pgpool-II, which gives one connection a session on the primary and another on a standby.
 *
 * It sends a single BEGIN, SAVEPOINT, COMMIT or ROLLBACK to both, and a single SELECT to either. A script goes
 * only to the primary. A standby that misses BEGIN refuses the savepoints, and one that misses the end serves
 * later readers from its old snapshot. So behind Pgpool, libtx
 * - sends BEGIN by itself,
 * - appends PGPOOL_ON_PRIMARY to each single query of its own, and
 * - appends PGPOOL_REOPEN to a script that ends the branch, and then sends PGPOOL_COMMIT or ROLLBACK by itself.
 *
 * Pgpool passes a server's pid on, so only one of its own commands reveals it. A real server logs that command
 * as an error. So libtx sends it only if the server has a standby, and remembers the routes without Pgpool.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_PGPOOL_H
#define ASSENT_LIBTX_POSTGRESQL_PGPOOL_H

#include "libtx/postgresql/reply.h"
#include "libtx/postgresql/server.h"

/* Locks nothing in a query without a table. Unlike Pgpool's comment, it works with any of Pgpool's settings. */
#define PGPOOL_ON_PRIMARY " FOR SHARE"
/* Keeps the primary from warning of an end without a transaction. After the tag BEGIN in a script, newer
 * versions of Pgpool would not send that end to the standby. */
#define PGPOOL_REOPEN_TAG "START TRANSACTION"
#define PGPOOL_REOPEN "; " PGPOOL_REOPEN_TAG
/* Begins a script that Pgpool takes for a write, so the transaction's later queries stay on the primary. */
#define PGPOOL_STAY "SAVEPOINT assent_stay; RELEASE assent_stay; "
/* Avoids the word COMMIT, to which TX_REOPENS would append a statement. */
#define PGPOOL_COMMIT "END"

/* Fails in a failed transaction. Pgpool refuses a long request there with a malformed message, after which
 * drivers drop the connection. */
#define PGPOOL_CHECK "SELECT 1" PGPOOL_ON_PRIMARY

/* SQL, one column: "t" or "f" for PG_HAS_STANDBY and for whether replication is asynchronous, and the address
 * from which the server is reached. */
#define PGPOOL_ROUTE_COLUMN                                                                            \
    "(SELECT pg_catalog.concat(" PG_HAS_STANDBY ","                                                    \
    " pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.=) '', client_addr)" \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()))"

enum pgpool_stage { PGPOOL_OVER, PGPOOL_SAVE, PGPOOL_ASK, PGPOOL_RELEASE, PGPOOL_UNDO };

/* The requests that establish pg_session.pgpool. */
struct pgpool_probe {
    enum pgpool_stage stage;
    bool in_block;
    uint64_t route; /* a hash */
    struct pg_session *session;
};

/* Takes the value of PGPOOL_ROUTE_COLUMN, which mostly suffices. Set `in_block` if the requests will run in a
 * transaction block. */
void pgpool_start(struct pgpool_probe *p, const struct txn_branch *b, struct pg_session *session,
                  const char *route, bool in_block);
/* Returns the next request, which needs the simple protocol, or NULL if the probe is over. */
const char *pgpool_sql(const struct pgpool_probe *p);
/* Takes its response. Returns false if that has an error which ends the probe without a result. */
bool pgpool_take(struct pgpool_probe *p, const struct pg_response *r);

#endif
