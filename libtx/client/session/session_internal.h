/* session_internal: what session.c, session_open.c and copies.c share. */
#ifndef ASSENT_LIBTX_CLIENT_SESSION_INTERNAL_H
#define ASSENT_LIBTX_CLIENT_SESSION_INTERNAL_H

#include "libtx/client/session/session.h"

enum {
    HEARTBEAT_MS = 1000,      /* the timeout of one heartbeat */
    HEARTBEAT_MOST_MS = 5000, /* the longest time between two heartbeats */
};

/* Like rpc_sync(), but gives up if the client is closing. The mutex must not be held. */
int session_call(struct app_session *s, struct rpc *rpc, const struct wire_message *m, uint64_t deadline_ms,
                 const struct wire_message **reply, struct tx_error *e);

/* The caller of the following functions holds the mutex. */

/* Starts the keeper, unless it runs. TX_ENOMEM. */
int session_start_keeper(struct app_session *s, struct tx_error *e);
/* Notes that there is an acknowledgement to send. */
void session_has_acks(struct app_session *s);
/* Stops using the session without closing it, because another copy of this process may use it. */
void session_leave(struct app_session *s);
/* Frees all that the client has still to report about its ended transactions. */
void session_release_acks(struct app_session *s);
/* Makes one attempt to open a session, and releases the mutex meanwhile. */
int session_attempt(struct app_session *s, struct tx_error *e);
/* Returns the timeout of the next heartbeat or attempt. */
uint32_t session_request_timeout_ms(const struct app_session *s);
/* Notes the result of a heartbeat or an attempt, which began at this time of clock_wall_ms(). */
void session_note_contact(struct app_session *s, uint64_t began_ms, uint32_t timeout_ms, int rc);
/* Returns whether the process has been frozen for so long that its session may have expired, or its outage may
 * be over. */
bool session_was_frozen(const struct app_session *s);
/* Makes the waiting callers look at the session again. They fail with `failure`, unless that is NULL. */
void session_wake_wants(struct app_session *s, const struct tx_error *failure);

#endif
