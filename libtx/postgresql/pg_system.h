/* pg_system: which server a connection leads to, and which backend serves it there.
 *
 * The server reads its control file to identify itself, which costs a few per cent of a transaction. A
 * connection normally leads to the same server all the time, but a pooler in between may silently switch to
 * another one. So libtx asks again every minute. An identifier that is too old can make a branch look as if it
 * were on another server. That is reported as a hazard, never as success.
 *
 * libtx trusts the backend only if its pid is the one that libpq got when it connected. A pooler reports a pid
 * of its own, and may use another backend for the next transaction.
 */
#ifndef LIBTX_PG_SYSTEM_H
#define LIBTX_PG_SYSTEM_H

#include <stdbool.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/pg_backend.h"
#include "libtx/shared/db/pg_proof.h"

enum { PG_SYSTEM_MS = 60000 };

struct pg_system {
    uint64_t until_ms;               /* when this data expires */
    char system[PG_SYSTEM_SIZE];     /* the server's system identifier; "": unknown */
    char identity[PG_IDENTITY_SIZE]; /* identifies the database (identity.h); "": unknown */
    char backend[PG_BACKEND_SIZE]; /* identifies the backend (pg_backend.h); "": unknown, or behind a pooler */
    bool standby;                  /* the server has synchronous standbys; only valid if `system` is known */
    uint32_t timeline; /* constant for the life of a backend on a primary; 0: unknown, or behind a pooler */
};

/* Drops the data if it is too old. */
void pg_system_age(struct pg_system *s, uint64_t now_ms);
/* What the server reports about itself. pg_system_learn() ignores `backend` unless it has libpq's `pid`. */
struct pg_system_answer {
    const char *system, *backend, *database_number, *database_name;
    uint32_t timeline;
};
void pg_system_learn(struct pg_system *s, const struct pg_system_answer *a, int pid, uint64_t now_ms);

#endif
