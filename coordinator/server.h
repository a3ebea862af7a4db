/* server: the socket on which the coordinator serves clients, agents and operators, and the timer that drives
 * the leader.
 *
 * It reads requests, determines whose key each came with and whether that key may send it
 * (authorize.h), and passes it on: WIRE_ADMIN to admin, everything else to leader. It sends their answers. It
 * calls leader_tick() at regular intervals, and leader_flush() in each loop turn, so that everything that
 * gathered in the turn becomes one log entry. */
#ifndef ASSENT_SERVER_H
#define ASSENT_SERVER_H

#include <uv.h>

#include "coordinator/admin/admin.h"
#include "coordinator/auth/audit.h"
#include "coordinator/leader/leader.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"

struct server;

/* All pointers are borrowed until server_close(). */
struct server_options {
    const char *address;
    const struct channel_security *security; /* NULL: no encryption and no access control */
    const struct keyring *file; /* this node's keys file; it applies to keys that the ledger does not know */
    struct audit *audit;
};

/* Binds the address, but reads nothing before server_start(). The caller ends it with server_close(). Errors:
 * TX_EINVAL (not an address), TX_EIO (the address is in use, or not of this machine), TX_ENOMEM. */
int server_new(struct server **out, uv_loop_t *loop, const struct server_options *options, struct tx_error *e);

/* Starts to serve. Borrows `leader` and `admin` until server_stop(). */
void server_start(struct server *s, struct leader *leader, struct admin *admin);

/* Sends an answer without waiting; drops it if there is no room. `server` is a struct server, passed as void *
 * to match the `reply` callbacks of struct leader_ops and struct admin_options. */
void server_reply(void *server, const struct reply_to *to, const struct wire_message *m);

/* Stops reading requests and calling the leader. Answers can still be sent. */
void server_stop(struct server *s);

/* Stops the server if it runs, closes the socket, and frees `s` in a later turn of the loop. Send nothing after
 * this call. */
void server_close(struct server *s);

#endif
