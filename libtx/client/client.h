/* client: what all transactions of one tx_client share: its settings, the calls to coordinators and agents, the
 * session, and notes about resources.
 */
#ifndef ASSENT_LIBTX_CLIENT_CLIENT_H
#define ASSENT_LIBTX_CLIENT_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/types.h>

#include "libtx/client/requests/agent_directory.h"
#include "libtx/client/requests/rpc.h"
#include "libtx/client/resource_notes.h"
#include "libtx/client/session/expiry.h"
#include "libtx/client/session/session.h"
#include "libtx/client/settings.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/err.h"

enum { VOTER_LIMIT = 64 };

struct driver_memory;

struct tx_client {
    const void *library; /* identifies the copy of this code that opened the client */
    pid_t process;       /* the process that opened the client */
    struct security security;
    struct rpcs *rpcs;
    struct directory directory; /* open if `rpcs` is set */
    struct app_session session;
    struct expiry_timer expiry_timer;
    uint32_t transaction_timeout_ms, commit_timeout_ms;
    bool is_insecure;
    bool parallel;              /* parallel commit is allowed */
    bool always_reconnects;     /* the option reconnect is "always" */
    bool has_read_only_selects; /* the option read_only_selects is on */
    /* A transaction has depended on whether a MariaDB branch had written, so libtx no longer presumes that. */
    atomic_bool counts_writes;
    pthread_mutex_t mutex; /* guards `stats`, `notes`, `voters` and `memories` */
    struct tx_stats stats;
    struct resource_notes notes;
    char voters[VOTER_LIMIT][NAME_LIMIT + 1]; /* services whose last answer had a vote; "": free */
    size_t n_voters;                          /* all that were ever added; a new one replaces the oldest */
    struct driver_memory *memories;           /* data of the database drivers */
};

/* Returns TX_EINVAL in a child of the process that opened the client. The client's threads do not exist there,
 * its locks may be held forever, and its connections and session belong to the parent. So the child must
 * neither use nor end any of it. Also returns TX_EINVAL for a client of another copy of the library. */
int client_check_process(const struct tx_client *client, struct tx_error *e);

/* Returns whether the next branch on this resource is expected to write. */
bool client_expects_write(struct tx_client *client, const char *resource);
void client_note_write(struct tx_client *client, const char *resource, bool wrote);

/* Returns memory in which a driver can keep data about this client's connections. `driver` is an address that
 * identifies the driver. The memory has `size` bytes, initially zero, and lives as long as the client. The
 * caller must hold the mutex. NULL: out of memory. */
void *client_memory(struct tx_client *client, const void *driver, size_t size);

#endif
