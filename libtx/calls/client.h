/* client: what all transactions of one tx_client share: its settings, the calls to coordinators and agents, the
 * session, and notes about resources.
 */
#ifndef LIBTX_CLIENT_H
#define LIBTX_CLIENT_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>

#include "libtx/calls/call.h"
#include "libtx/calls/session.h"
#include "libtx/shared/secure/security.h"

enum { NOTE_LIMIT = 64 }; /* resources that a client keeps notes about */

enum agent_fact {
    AGENT_IS_OLD,    /* it does not know WIRE_EXEC_BINARY */
    AGENT_SERVES_PG, /* the resource is a PostgreSQL database */
    AGENT_FACTS,
};

/* The connection to an agent for which a fact was established. */
struct fact_note {
    struct peer *agent;  /* NULL: none */
    unsigned generation; /* calls_generation() of `agent` at that time */
};

/* Whether a statement can end its own branch in a resource. Only MariaDB allows that. */
enum resource_kind { RESOURCE_UNKNOWN, RESOURCE_MARIADB, RESOURCE_OTHER };

/* What earlier transactions showed about a resource. A missing or outdated note only costs time. */
struct resource_note {
    char resource[NAME_LIMIT + 1];
    bool wrote;          /* the last branch on this resource wrote */
    struct peer *agent;  /* the resource's agent; NULL: ask the coordinator */
    enum resource_kind kind; /* from WIRE_LOCATED */
    uint64_t mark;       /* the last wire_rows.mark from the resource's agent; 0: none */
    struct peer *marked; /* the connection over which the agent sent `mark` */
    unsigned generation; /* calls_generation() of `marked` when the mark arrived */
    uint64_t marked_ms;  /* when the mark came */
    struct fact_note facts[AGENT_FACTS];
};

struct driver_memory;

struct tx_client {
    pid_t process; /* the process that opened the client */
    struct security security;
    struct calls *calls;
    struct app_session session;
    uint32_t transaction_timeout_ms, commit_timeout_ms;
    bool knows_deadlock;   /* the program was built for TX_INTERFACE 2, so it knows TX_EDEADLOCK */
    bool parallel;         /* parallel commit is allowed */
    pthread_mutex_t mutex; /* guards `stats`, `notes` and `memories` */
    struct tx_stats stats;
    struct resource_note notes[NOTE_LIMIT];
    size_t n_notes;
    struct driver_memory *memories; /* data of the database drivers */
};

/* Returns TX_EINVAL in a child of the process that opened the client. The client's threads do not exist there,
 * its locks may be held forever, and its connections and session belong to the parent. So the child must
 * neither use nor end any of it. */
int client_check_process(const struct tx_client *client, struct tx_error *e);

/* Returns whether the next branch on this resource is expected to write. */
bool client_expects_write(struct tx_client *client, const char *resource);
void client_note_write(struct tx_client *client, const char *resource, bool wrote);

/* Returns memory in which a driver can keep data about this client's connections. `driver` is an address that
 * identifies the driver. The memory has `size` bytes, initially zero, and lives as long as the client. The
 * caller must hold the mutex. NULL: out of memory. */
void *client_memory(struct tx_client *client, const void *driver, size_t size);

/* Returns the resource's agent, from the notes or else from the coordinator. TX_ENOTFOUND: the resource has no
 * agent. */
int client_locate(struct tx_client *client, const char *resource, uint64_t deadline_ms, struct peer **agent,
                  struct tx_error *e);
/* Returns the kind that the last client_locate() has learned. */
enum resource_kind client_resource_kind(struct tx_client *client, const char *resource);
/* Returns the last mark that the resource's agent gave out, for a branch that will be prepared together with
 * its first statement. Returns 0 if no mark came on the present connection, or none recently. An agent that was
 * restarted since then would refuse the statement, and the client may not have noticed the restart yet. */
uint64_t client_agent_mark(struct tx_client *client, const char *resource, struct peer *agent);
void client_note_mark(struct tx_client *client, const char *resource, struct peer *agent, unsigned generation,
                      uint64_t mark);
/* Returns whether the fact was noted about the resource's agent. A new connection may lead to another process,
 * so an old note does not count there. */
bool client_has_fact(struct tx_client *client, const char *resource, enum agent_fact fact, struct peer *agent);
void client_note_fact(struct tx_client *client, const char *resource, enum agent_fact fact, struct peer *agent,
                      unsigned generation);
/* Drops the cached agent of a resource after it failed to answer. The next transaction asks the coordinator
 * again. */
void client_forget_agent(struct tx_client *client, const char *resource);
/* Call this if the agent denied a call. Returns true if the agent was restarted with another key, which the
 * coordinator has reported or will report soon: then repeat the same request. `since_ms` is the time of the
 * first denial; it must be 0 before that. */
bool client_renew_agent_key(struct tx_client *client, const char *resource, struct peer *agent,
                            uint64_t *since_ms, uint64_t deadline_ms);

#endif
