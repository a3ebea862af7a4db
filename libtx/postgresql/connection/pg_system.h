/* pg_system: the system identifiers of the servers that a client's connections lead to, and the backends that
 * work for them there, for a while.
 *
 * The server reads its control file for it, which is a few per cent of a transaction; and a connection leads to
 * one server, but for one through a pooler, which may go on to another behind our back. So it is asked for
 * again every minute. An identifier that is too old can make a branch pass for one of another server, which is
 * reported as a hazard, and not as its success.
 *
 * A backend is believed where the connection was told the same pid at its beginning: a pooler between tells one
 * of its own, and behind it the next transaction may be another backend's.
 *
 * Used by pg, which keeps them with the client (client_memory()). Not locked: the client's mutex is held by the
 * caller.
 */
#ifndef LIBTX_PG_SYSTEM_H
#define LIBTX_PG_SYSTEM_H

#include <stdbool.h>

#include "libtx/shared/databases/pg_backend.h"
#include "libtx/shared/databases/pg_proof.h"

enum {
    PG_SYSTEMS = 256,     /* connections */
    PG_SYSTEMS_NEAR = 16, /* slots in which one may be; where these are taken, the newer ones stay */
    PG_SYSTEM_MS = 60000,
};

struct pg_system {
    const void *conn; /* not followed: may be gone */
    int pid, fd;      /* tell it from a later one at the same place: a server that was restarted, or another, */
    uint64_t inode;   /* may give out the same pid; but a socket's number comes again after all others */
    uint64_t until_ms;
    char system[PG_SYSTEM_SIZE];   /* "": not known */
    char backend[PG_BACKEND_SIZE]; /* pg_backend.h; "": not known, or not to be believed */
    uint32_t timeline; /* of the server's log, which no backend that can prepare sees change; 0: as backend */
};

struct pg_systems {
    struct pg_system slots[PG_SYSTEMS];
};

/* Fills in key->system, key->backend and key->timeline; empty where they have to be asked for. */
void pg_system_find(struct pg_systems *s, struct pg_system *key, uint64_t now_ms);
/* What the server answered, if it is to be believed; key->pid is what the connection was told. */
void pg_system_backend(struct pg_system *key, const char *text, uint32_t timeline);
/* The connection is lost: whatever comes at its place is another's. */
void pg_system_forget(struct pg_systems *s, const struct pg_system *of);
void pg_system_note(struct pg_systems *s, const struct pg_system *of, uint64_t now_ms);

#endif
