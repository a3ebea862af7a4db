/* login: runs a client library's login in a worker. Even their non-blocking calls look names up, parse
 * certificates and hash passwords, and Connector/C waits for the server's half of the TLS handshake.
 *
 * The thread and the loop take turns, so they need no mutex. Whenever the library asks to wait, the thread
 * pauses, and the loop watches the socket and ends the turn of a silent address. A login stays on one thread,
 * because Connector/C's coroutine may keep pointers to thread-local data. */
#ifndef ASSENT_PARTICIPANT_RM_LOGIN_H
#define ASSENT_PARTICIPANT_RM_LOGIN_H

#include "participant/rm/pool.h"

/* Each pool has threads of its own for logins. A burst may borrow more, so that a distant pool grows quickly.
 */
enum { RM_LOGIN_OWN_THREADS = 4, RM_LOGIN_SHARED_THREADS = 64 };

struct rm_login_ops {
    /* Logs in, on the thread. It may change only the driver's part of the connection. */
    void (*run)(struct rm_conn *c, struct rm_login *l);
    /* Takes the result, on the loop. It is not called if the connection was closed meanwhile. */
    void (*done)(struct rm_conn *c);
    bool blocks_on_socket; /* the library may wait for the server without rm_login_wait() */
};

/* Begins the login as soon as the pool has a thread for it. */
void rm_login_start(struct rm_conn *c, const struct rm_login_ops *ops);
/* For run(): waits until the socket is ready. If this returns false, run() must return without blocking. */
bool rm_login_wait(struct rm_login *l, int fd, bool writes);

/* Whether an opening connection waits for DNS, so that its server is not to blame for the delay. */
bool rm_login_awaits_name(const struct rm_conn *c);
/* Ends the login of a connection that has left its pool. Returns true if the caller may free the connection.
 * Otherwise the library is still using it; it is then disconnected and freed later. */
bool rm_login_abandon(struct rm_conn *c);
/* Returns whether one of the pool's logins has a thread that will end. A login or look-up that cannot start its
 * own thread waits until that thread ends, and then tries again. */
bool rm_login_will_free_thread(const struct rm_pool *p);

#endif
