/* session: the application's session with the coordinator group. It opens the session, keeps it alive, opens a
 * new one if it is lost, and closes it. It also delivers the client's acknowledgements to the group.
 *
 * Acknowledgements (acks) are the sequence numbers that the client will never ask about again
 * ("acknowledged"), and those whose direct branches it has finished itself ("resolved"). Every request carries
 * them, until a request that carried them is answered. If no request comes along, a background thread (the
 * keeper) sends them in a heartbeat. The keeper also resends unanswered requests (resends.h).
 */
#ifndef ASSENT_LIBTX_CLIENT_SESSION_H
#define ASSENT_LIBTX_CLIENT_SESSION_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/client/session/copies.h"
#include "libtx/client/session/finished_branches.h"
#include "libtx/client/session/left_branches.h"
#include "libtx/client/session/open_txns.h"
#include "libtx/client/session/resends.h"
#include "libtx/shared/protocol/ranges.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/protocol/wire.h"

/* The acknowledgements that one request carries. */
struct session_acks {
    uint64_t session;
    size_t n_acknowledged, n_resolved;
    struct range acknowledged[RANGE_LIMIT], resolved[RANGE_LIMIT];
};

enum session_need {
    SESSION_OPTIONAL, /* during an outage, a private id will do */
    SESSION_REQUIRED,
};

/* A caller's wait for an id. It starts zeroed, and only session_open.c may change the fields. */
struct session_want {
    uint64_t due_ms; /* when to ask again; UINT64_MAX: only when woken */
    enum session_need need;
    struct waiter *waiter;  /* NULL: the caller blocks */
    uint64_t until_ms;      /* the end of its connect timeout; 0: it does not wait */
    uint64_t thaw_until_ms; /* the end of its wait after a freeze; at most until_ms */
    bool is_listed;
    struct session_want *prev, *next;
    struct tx_error failure; /* why the group has refused a session */
};

/* Only session*.c and copies.c may use the fields, except the settings, which must be set before session_open()
 * and stay the same. */
struct app_session {
    struct rpcs *rpcs;
    struct resends resends;
    struct open_txns open_txns;
    char name[NAME_LIMIT + 1];
    uint32_t connect_timeout_ms, session_timeout_ms, transaction_timeout_ms;
    bool fails_in_outage; /* the option outage is "fail" */

    pthread_mutex_t mutex;
    pthread_cond_t changed;
    pthread_t keeper;
    bool has_keeper, lost, closing;
    struct session_want *wants; /* the background thread asks the group for them */
    bool doubt;                 /* a transaction of this session ended in doubt */
    /* The background thread sleeps longer than ACK_DELAY_MS, so a new acknowledgement must wake it. */
    bool sleeps_long;
    bool is_beating;          /* the background thread waits for the answer to a heartbeat */
    unsigned n_first_commits; /* how often session_count_first_commit() has returned true in this session */
    uint64_t group, id, nonce, sequence;
    struct copies copies;
    uint64_t left_id;          /* the latest session that this client has left to another copy; 0: none */
    uint64_t trusted_until_ms; /* from this time of clock_wall_ms() on, a begin first asks the group */
    bool is_in_outage;         /* the last attempt to open a session got no answer */
    bool has_warned;           /* session_take_warning() has reported the latest outage */
    struct tx_error outage;    /* the error of the latest attempt that got no answer */
    struct txid private_id;    /* the last one that was issued */
    uint64_t beat_ms;   /* when the last heartbeat was sent; only heartbeats bring the list of coordinators */
    uint64_t acks_ms;   /* when the oldest unsent acknowledgement was added; 0: there is none */
    uint64_t frozen_ms; /* how long the process has stood still during the last session_call() */
    uint64_t retry_ms;  /* no heartbeat before this time */
    struct wire_leader leader; /* from the latest answer, and when that arrived */
    uint64_t leader_ms;
    struct ranges acknowledged, resolved;
    struct finished_branches finished; /* only heartbeats carry them */
    struct left_branches left;
    struct ranges over; /* the sequence numbers of ended transactions; each open one leaves a gap */
};

/* Opens the first session and starts the background thread, unless `is_lazy` leaves both to the first
 * transaction. Errors: TX_EUNREACHABLE, TX_ETIMEOUT, TX_EBUSY, TX_ENOMEM; then there is nothing to close. */
int session_open(struct app_session *s, bool is_lazy, struct tx_error *e);
/* Sends the remaining acknowledgements, closes the session, and resends unanswered requests once more. Takes at
 * most two seconds. */
void session_close(struct app_session *s);
/* Ends the session at the group while other threads still use it. They get TX_ESESSION, and no new one is
 * opened. */
void session_abandon(struct app_session *s);

/* Issues the id of a new transaction. It waits for the group if the client has no session, or was frozen.
 * session_open.c has the cases. Errors are those of session_open(); with SESSION_OPTIONAL, an outage gives a
 * private id (txid.h) instead. A transaction keeps that id even if the session opens meanwhile, because MariaDB
 * cannot rename a branch. Returns TX_ETIMEOUT at deadline_ms, unless that is 0. */
int session_begin(struct app_session *s, enum session_need need, uint64_t deadline_ms, struct txid *id,
                  struct tx_error *e);
/* Like session_begin(), but never blocks. After SESSION_OPENING, call it again when `w` (poller.h) is woken or
 * want->due_ms has come, or else call session_stop_wanting(). The session borrows `want` until then.
 */
enum { SESSION_OPENING = 1 };
int session_try_begin(struct app_session *s, enum session_need need, struct session_want *want,
                      struct waiter *w, struct txid *id, struct tx_error *e);
void session_stop_wanting(struct app_session *s, struct session_want *want);
/* Returns the id under which deadlock detection knows a transaction. Only a private id differs from it. */
struct txid session_alias(struct app_session *s, const struct txid *id);

/* Returns whether the client is still trying to open a session, after an attempt that got no answer. */
bool session_is_in_outage(struct app_session *s);
/* The next two functions need a private id to have been issued. This one returns the outage's temporary error,
 * and says that `what` needs a session. */
int session_explain_outage(struct app_session *s, const char *what, struct tx_error *e);
/* Returns true once for each outage. `warning` then has the code 0, and a line for the program's log. */
bool session_take_warning(struct app_session *s, struct tx_error *warning);

/* Notes that this client has committed one direct branch. A heartbeat soon reports it, unless
 * session_forget_finished() comes first, as it does in a commit without delays. */
void session_note_finished(struct app_session *s, const struct txid *id, uint16_t branch);
void session_forget_finished(struct app_session *s, const struct txid *id);
/* Notes that this client has finished all direct branches of a transaction that is not over yet. The next
 * request carries that. */
void session_resolved(struct app_session *s, const struct txid *id);
/* Acknowledges a transaction that is over and whose outcome the caller knows. Set `resolved` if the coordinator
 * knows its direct branches, and this client has finished all of them. */
void session_over(struct app_session *s, const struct txid *id, bool resolved);
/* Like session_over(), for a transaction that the group has never heard of. It causes no heartbeat, so the
 * acknowledgement waits for the next one. */
void session_over_lazily(struct app_session *s, const struct txid *id);
/* Replaces session_over() for a decided transaction that has left these branches in brokers. */
void session_leave_branches(struct app_session *s, uint64_t session, const struct left_branch *branches,
                            size_t n);
/* Acknowledges the transactions that the scan releases (left_branches.h). Its function runs under the session's
 * mutex. */
void session_acknowledge_left(struct app_session *s, const struct left_scan *scan);
/* Counts a logged commit, and returns whether it is one of the session's first. The client reports those at
 * once, because a short-lived process may exit without closing it. */
bool session_count_first_commit(struct app_session *s, const struct txid *id);
/* Sends the acknowledgement of this one transaction now, and waits for no answer. It may be lost, so
 * session_over() is still needed. Returns false, and sends nothing, if the client has other work under way. */
bool session_acknowledge_now(struct app_session *s, const struct txid *id, bool resolved);

/* Returns the leader's term, and what its wall clock shows at `at_ms` of this process's clock. So this
 * machine's own wall clock does not matter. */
struct wire_leader session_get_leader(struct app_session *s, uint64_t at_ms);

/* Returns whether session_over() was called for this transaction, in the present session. */
bool session_is_over(struct app_session *s, const struct txid *id);

/* Fills in the acknowledgements for a request of this session, and lets `wire` borrow them. There are none if
 * `session` is not the present one. When the request is over, call either session_acks_delivered() or
 * session_acks_missed(). */
void session_acks_take(struct app_session *s, uint64_t session, struct session_acks *out,
                       struct wire_acks *wire);
void session_acks_delivered(struct app_session *s, const struct session_acks *n);
void session_acks_missed(struct app_session *s, const struct session_acks *n);

/* A transaction of this session has ended in doubt. So the client does not close the session, but lets it
 * expire: the group keeps its records of an expired session's transactions, and somebody will ask for them. */
void session_doubt(struct app_session *s, uint64_t session);
/* The group has reported that it does not know the session. The next transaction opens a new one. */
void session_lost(struct app_session *s, uint64_t session);

/* Copies of this process (copies.h) */

/* A request of this session has failed in a way that another copy could cause. The keeper finds out. */
void session_suspect_copy(struct app_session *s, uint64_t session);
/* The group has forgotten a transaction that this client has not acknowledged. So the session is long over, or
 * belongs to another copy. The next transaction opens a new one. */
void session_taken(struct app_session *s, uint64_t session);
/* Returns whether the keeper has yet to find out if this process may keep the session. It takes a few round
 * trips, so callers wait for that at most CONTEST_MS. Starts look-ups that were postponed. */
bool session_is_contested(struct app_session *s, uint64_t session);
enum { CONTEST_MS = 1000 };
#define SESSION_TAKEN_TEXT "the session has expired, or another copy of this process has taken it over"
/* Returns TX_ESESSION if this client has left the session to another copy. */
int session_check_kept(struct app_session *s, uint64_t session, struct tx_error *e);

#endif
