/* server: which server a connection leads to, and which backend serves it there. Pure.
 *
 * The server reads its control file to identify itself, which costs a few per cent of a transaction. A
 * connection normally leads to the same server all the time, but a pooler in between may silently switch to
 * another one. So libtx asks again every minute. An identifier that is too old can make a branch look as if it
 * were on another server. That is reported as a hazard, never as success.
 *
 * libtx trusts the backend only if its pid is the one that the driver got when it connected. A pooler that may
 * use another backend for the next transaction reports a pid of its own. Pgpool-II does neither; see pgpool.h.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_SERVER_H
#define ASSENT_LIBTX_POSTGRESQL_SERVER_H

#include "libtx/shared/db/postgresql_standby.h"

enum { PG_SYSTEM_MS = 60000 };

struct pg_system {
    uint64_t until_ms;               /* when this data expires */
    char system[PG_SYSTEM_SIZE];     /* the server's system identifier; "": unknown */
    char identity[PG_IDENTITY_SIZE]; /* identifies the database (identity.h); "": unknown */
    char backend[PG_BACKEND_SIZE]; /* identifies the backend (postgresql.h); "": unknown, or behind a pooler */
    bool standby;                  /* the server has synchronous standbys; only valid if `system` is known */
    uint32_t timeline; /* constant for the life of a backend on a primary; 0: unknown, or behind a pooler */
    uint64_t start_us; /* PG_SERVER_START of the server that prepared the last branch; 0: unknown */
    bool is_volatile;  /* that server had fsync = off */
};

/* Drops the data if it is too old. */
void pg_system_age(struct pg_system *s, uint64_t now_ms);
bool pg_system_may_have_standby(const struct pg_system *s);
/* What the server reports about itself. pg_system_learn() ignores `backend` unless it has the driver's `pid`.
 */
struct pg_system_answer {
    const char *system, *backend, *database_number, *database_name;
    uint32_t timeline;
};
void pg_system_learn(struct pg_system *s, const struct pg_system_answer *a, int pid, uint64_t now_ms);

enum pgpool_presence { PGPOOL_UNKNOWN, PGPOOL_ABSENT, PGPOOL_PRESENT };

/* The connection's session. The first four fields never change until the connection is reset. */
struct pg_session {
    bool is_known;
    bool is_pooled; /* a pooler has given the driver a pid of its own */
    int64_t start;  /* as in struct pg_backend; 0: the role may not read it */
    enum pgpool_presence pgpool;
    struct pg_standbys standbys;
    bool must_examine; /* the next vote examines the WAL senders first; see standby.h */
};

#define PG_SESSION_COLUMNS "pg_catalog.pg_backend_pid(), " PG_BACKEND_COLUMN
/* Reads the values of PG_SESSION_COLUMNS. */
void pg_session_learn(struct pg_session *s, const char *pid, const char *backend, int driver_pid);
/* Returns the backend that recovery may end after a parallel commit, or "". There is none behind Pgpool-II,
 * which would take that end for a failure of the primary. There is none with an asynchronous standby either,
 * because recovery would count a branch as a vote before the standby has it. */
const char *pg_find_backend(struct pg_system *system, const struct pg_session *session, uint64_t now_ms);

#endif
