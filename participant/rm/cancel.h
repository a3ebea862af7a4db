/* cancel: stops one of the agent's own statements from another connection of its pool.
 *
 * Closing the connection is not enough: a session that waits for a lock does not notice that, and keeps its
 * rows. So the pool repeats the driver's operation until the statement ends. If the statement's connection
 * closes first, the pool logs the session, and goes on only until the server has answered an attempt.
 *
 * ◆ An attempt must never hit other work. It runs only on the statement's server, and none begins after the
 * statement has ended. The connection then stays open until the attempt in flight is over, because a pooler
 * would give its session to another client. Drivers never reuse that connection. */
#ifndef ASSENT_PARTICIPANT_RM_CANCEL_H
#define ASSENT_PARTICIPANT_RM_CANCEL_H

#include "participant/rm/pool.h"

enum {
    RM_CANCEL_AGAIN_MS = 1000,    /* the pause between two attempts */
    RM_CANCEL_GIVE_UP_MS = 60000, /* how long attempts go on without the statement's connection */
};

enum rm_cancel_state { RM_CANCEL_PAUSED, RM_CANCEL_QUEUED, RM_CANCEL_SENT };

/* A member of the driver's operation struct. The driver sets the first four fields. */
struct rm_cancel {
    struct rm_operation *op; /* the start of that struct, which the pool frees */
    uint64_t session;        /* the server's number for the statement's session */
    uint64_t due_ms;         /* the loop time of the next attempt */
    /* If the connection lasts until this loop time, the driver can recognize its work even after it has
     * closed. */
    uint64_t certain_ms;
    struct rm_cancel *prev, *next;
    struct rm_pool *pool;
    const struct rm_conn *conn; /* the statement's connection; NULL once it is closed */
    uint64_t server_run, closed_ms;
    enum rm_cancel_state state;
    bool is_over;               /* no further attempt begins */
    char error[TEXT_LIMIT + 1]; /* why the last attempt did not stop the statement; "": none has ended */
};

/* For drivers */

/* Begins to cancel the statement that runs on `c`. */
void rm_cancel_begin(struct rm_cancel *k, const struct rm_conn *c);
/* Call this before each request of an attempt on `via`. If it returns false, send nothing and end the attempt.
 */
bool rm_cancel_may_send(struct rm_cancel *k, const struct rm_conn *via);
/* Ends an attempt that has released its connection. `error` is NULL if the server has reported none. */
void rm_cancel_end_attempt(struct rm_cancel *k, const char *error);
/* Ends an attempt that was dropped. */
void rm_cancel_retry(struct rm_cancel *k, const char *error);
/* Notes that the statement on `c` has ended, whether it was cancelled or not. */
void rm_cancel_note_answer(const struct rm_conn *c);

/* For the pool */

/* Whether the connection must stay open for an attempt in flight. */
bool rm_cancel_holds(const struct rm_conn *c);
void rm_cancel_note_close(const struct rm_conn *c);
/* Queues the attempts that are due, and frees the cancels that are over. */
void rm_cancel_tick(struct rm_pool *p);

#endif
