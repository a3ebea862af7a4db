/* pool: the connections to one database, for any driver. The pool decides when to open and close them, and
 * which operation gets which. The driver sends the requests and reads the results.
 *
 *                          ┌──── probe ─────┐
 *                          │                ▼
 *   login ─▶ opening ───▶ idle ◀──────── cleaning
 *            [patient]     ⇅                ▲
 *                       working ────────────┘
 *                          ⇅   [in_reserve]          [outgoing]: any state but opening
 *                        parked
 *
 * A name in brackets is a further state that at most one connection has, so a pointer in the pool holds it:
 *
 *   pointer     the connection                     begins                     ends
 *   patient     waits long for a silent address    a DIAL_PATIENT login       it opens or fails, or another
 *                                                                             address answers
 *   outgoing    keeps its slot on the server       rm_pool_reconnect()        a login succeeds, or fails
 *                                                                             although the server has room
 *   in_reserve  may read beyond MEMORY_SHARED      rm_conn_claim_memory()     it leaves its operation
 *
 * Each login has a purpose (rm_conn.purpose) and a pace (dial.h), which is how long it waits at each address:
 *
 *   purpose          pace           the pool begins it if
 *   RM_FOR_WORK      DIAL_ADAPTIVE  it needs a connection, or all are busy and the server has been quiet
 *   RM_FOR_OPERATOR  DIAL_ADAPTIVE  rm_pool_try_login() waits
 *   RM_FOR_FAILOVER  DIAL_QUICK     a probe is unanswered, and the database has several addresses
 *   as before        DIAL_PATIENT   a login has failed, and may have left a slow server too early
 *
 * ◆ The pool always keeps a spare connection, on which it can finish a prepared branch. Whatever may wait for
 * that branch's locks starts only if another connection is open and stays free. A limit alone would not do,
 * because a full server refuses the next login. Drivers mark each such operation, and their logins and all
 * other operations must not wait for a lock.
 *
 * With an idle timeout, the pool shrinks to the most connections that it has needed at once within that time.
 *
 * A resource is up while it has a usable connection. When the last one has broken and no new one can be opened,
 * the resource is down. Then waiting operations are dropped, and the pool keeps trying to connect.
 *
 * A pool with a gate (gate.h) keeps all connections on one server, and probes that server regularly. The
 * resource also goes down if the server falls silent, or is no longer writable.
 */
#ifndef ASSENT_PARTICIPANT_RM_POOL_H
#define ASSENT_PARTICIPANT_RM_POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/net/dial.h"
#include "participant/rm/queue.h"
#include "participant/rm/rm.h"

enum {
    RM_RESERVED = 2, /* this much of the pool's limit is never given to applications' statements */
    RM_CONNECTIONS_MIN = 4,
    RM_CONNECTIONS_MAX = 256,
    RM_BACKOFF_MS = 250,
    RM_BACKOFF_MAX_MS = 5000,
    RM_TICK_MS = 250,
    RM_REFUSED_WAIT_MS = 1000, /* how long an operation waits for a login that the server refuses */
    RM_REFUSAL_LOG_MS = 60000, /* the shortest time between two log lines about the same refusal */
    RM_UNANSWERED_MS = 1000,   /* a probe that takes this long makes the pool try the other addresses */
    RM_PROBE_MS = 2000,        /* time between two probes of the server, and between two look-ups of its name */
    /* The pool closes a connection that exceeds one of the next three timeouts. */
    RM_CONNECT_TIMEOUT_MS = 10000,   /* for opening a connection at one address, or cleaning it */
    RM_OPERATION_TIMEOUT_MS = 60000, /* for any operation except a running branch */
    RM_ABANDON_TIMEOUT_MS = 5000,    /* for rolling back a running branch */
    RM_ADDRESS_LIMIT = 64,           /* most addresses that are kept for one host name */
};

enum rm_conn_state {
    RM_CONN_OPENING,
    RM_CONN_IDLE,
    RM_CONN_WORKING,  /* an operation is using the connection */
    RM_CONN_CLEANING, /* the driver cleans the session, or probes the server */
    RM_CONN_PARKED,   /* its session has a prepared branch, which no other session can finish */
};

/* Why the pool has opened a connection. It keeps a trial's connection only if no other is free. */
enum rm_conn_purpose {
    RM_FOR_WORK,
    RM_FOR_OPERATOR, /* a trial that rm_pool_try_login() has asked for */
    RM_FOR_FAILOVER, /* a trial that shows whether another address has taken over */
};

/* The first member of each driver's connection struct. */
struct rm_conn {
    struct rm_conn *prev, *next;
    struct rm_pool *pool;
    enum rm_conn_state state;
    enum rm_conn_purpose purpose;
    uint64_t login_number;   /* counts the pool's attempts to connect, from 1 */
    uint64_t dialed_ms;      /* when the login began, or last left a silent address */
    uint64_t since_ms;       /* when the connection entered its current state, or its login a new phase */
    struct rm_operation *op; /* the operation that uses the connection; NULL unless RM_CONN_WORKING */
    bool broken;             /* the pool closes the connection in the next loop iteration */
    bool is_retired;         /* the pool closes the connection when it becomes idle */
    bool has_one_address;    /* the database is known to have a single address */
    struct server_id server; /* the driver sets it before rm_conn_ready() */
    uv_poll_t *poll;         /* allocated separately, because libuv closes it asynchronously */
    int fd, events;          /* what `poll` watches */
    bool awaits_name;        /* the connection waits for the pool's DNS look-up */
    struct rm_login *login;  /* the client library's login while it is under way, or NULL; see login.h */
    struct dial dial;        /* gives each address its turn while the connection opens */
};

/* Why a login has failed. */
enum rm_refusal { RM_REFUSAL_OTHER, RM_REFUSAL_SERVER_FULL, RM_REFUSAL_USER_LIMIT };

/* What the pool needs from a driver. */
struct rm_pool_ops {
    size_t conn_size;      /* size of the driver's connection struct, which the pool allocates */
    unsigned wait_ms;      /* a branch that waits this long for a connection fails; 0: no limit */
    const char *busy_text; /* the message for TX_EBUSY, used after wait_ms unless the resource is down */
    /* Begins to connect. Later the driver calls rm_conn_ready() or rm_conn_lost(). */
    void (*connect)(struct rm_conn *c);
    /* dial.has_several(), for a struct rm_conn. It must not block. May be NULL without login.h. */
    bool (*has_several_addresses)(void *conn);
    /* Releases what the driver holds for the connection. If it knows a better reason, it overwrites `why`. */
    void (*disconnect)(struct rm_conn *c, char why[TEXT_LIMIT + 1]);
    /* Returns whether `op` can use this idle connection without cleaning. If `op` is NULL, returns whether the
     * connection may stay idle without cleaning. If it returns false, the driver has begun to clean the
     * connection. May be NULL; then every connection suits. */
    bool (*suits)(struct rm_conn *c, const struct rm_operation *op);
    /* Starts c->op, which has just been given this connection. */
    void (*start)(struct rm_conn *c);
    /* Returns how many more connections to open. `branches` is the number of branches that wait for a
     * connection, capped at the number that the pool may still give them. */
    unsigned (*wanted)(struct rm_pool *p, unsigned branches);
    /* Asks whether the server is still a writable primary. The connection is in RM_CONN_CLEANING. Later the
     * driver makes it idle, or calls rm_pool_reset(). */
    void (*probe)(struct rm_conn *c);
    /* Writes what the operator should do about a login that failed with the message `why`. */
    void (*remedy)(struct rm *rm, const char *why, char out[TEXT_LIMIT + 1]);
    /* Classifies that message. */
    enum rm_refusal (*classify)(const char *why);
    /* Called every RM_TICK_MS. */
    void (*tick)(struct rm_pool *p);
    /* Frees the resource, and with it the pool. */
    void (*destroy)(struct rm_pool *p);
    unsigned n_kept; /* free connections, besides the spare, that the idle timeout leaves open */
};

struct rm_addresses;
typedef void (*rm_resolve_cb)(struct rm_conn *c, const struct rm_addresses *a);

/* The first member of each driver's resource struct. */
struct rm_pool {
    const struct rm_pool_ops *ops;
    struct rm_options options;
    uv_timer_t kick, tick;
    struct rm_queue queue;
    struct rm_conn *conns;

    /* The states that at most one connection has */
    struct rm_conn *in_reserve; /* the connection that may read large rows while memory is short, or NULL */
    /* After rm_pool_reconnect(), the old connection that stays open until a new one is ready; or NULL. It
     * gets operations only while the server has no room for the new one. */
    struct rm_conn *outgoing;
    bool uses_outgoing; /* the last login has failed for lack of room */
    /* A login that gives silent addresses a long turn, because they may only be slow; or NULL. It runs beside
     * the ordinary logins, so that it does not delay a failover. */
    struct rm_conn *patient;

    /* The host name */
    bool is_resolving;     /* a DNS look-up is under way */
    bool name_has_several; /* the last answer for rm_name_has_several() */
    char host[256];        /* the name from rm_resolve(), or "" */
    rm_resolve_cb resolved;

    /* Silence and counts */
    uint64_t heard_ms, probed_ms; /* when the server last answered on any connection; when it was last probed */
    uint64_t served_ms;           /* like heard_ms, but without the logins that look for a failover */
    uint64_t n_logins;            /* attempts to connect so far */
    unsigned n_conns, n_opening;
    unsigned n_login_threads;    /* including those of abandoned logins */
    unsigned n_abandoned_logins; /* closed connections that a client library has not returned yet */
    unsigned n_in_branch;        /* connections that have a running branch, or are parked */

    /* Whether the resource is up, and what the logins have shown */
    bool up, reported, closing;
    char error[TEXT_LIMIT + 1]; /* why the last attempt to connect failed */
    unsigned failures;          /* attempts to connect that have failed so far */
    uint64_t log_at_ms;         /* the same refusal is not logged again before this time */
    struct rm_trial *trials;    /* the calls of rm_pool_try_login() that wait */
    struct rm_cancel *cancels;  /* see cancel.h */
    uint64_t retry_at_ms;       /* no new connection before this time */
    unsigned backoff_ms;

    /* Closing and shrinking */
    unsigned open_handles; /* handles and threads that refer to the pool; closing waits for them */
    void (*closed)(void *arg);
    void *closed_arg;
    /* Entry n is the time until which the idle timeout leaves n connections open. */
    uint64_t keep_until_ms[RM_CONNECTIONS_MAX + 1];
};

/* The pool and its connections */

/* Starts connecting. Returns TX_EINVAL if options->connections is out of range; the pool then needs no closing.
 */
int rm_pool_open(struct rm_pool *p, const struct rm_pool_ops *ops, const struct rm_options *options,
                 struct tx_error *e);
/* Closes all connections and drops all operations. Later it calls destroy(), and then `closed`. */
void rm_pool_close(struct rm_pool *p, void (*closed)(void *arg), void *arg);
/* The loop's time, in milliseconds. */
uint64_t rm_pool_now(const struct rm_pool *p);
/* Queues the operation. It starts, or is dropped, at a later turn of the loop. */
void rm_pool_submit(struct rm_pool *p, struct rm_operation *op);
/* Takes a branch's operation out of the queue while it waits. Its dropped() is called in the next loop
 * iteration. */
void rm_pool_withdraw(struct rm_pool *p, struct rm_operation *op);

/* Reports the resource as down, closes all open connections, and drops the short operations that wait. */
void rm_pool_reset(struct rm_pool *p, const char *why);
/* rm_ops.resume(), rm_ops.reconnect() and rm_ops.try_login() */
void rm_pool_resume(struct rm *rm);
void rm_pool_reconnect(struct rm *rm);
void rm_pool_try_login(struct rm *rm, rm_login_cb done, void *arg);

/* Notes that the server has sent something on this connection. */
void rm_conn_heard(struct rm_conn *c);
/* Gives the connection no further operation, and closes it as soon as it is idle. */
void rm_conn_retire(struct rm_conn *c);
/* Reports that a new connection is open, so that operations may use it. */
void rm_conn_ready(struct rm_conn *c);
/* Starts the operation now, on an idle or parked connection. */
void rm_conn_start(struct rm_conn *c, struct rm_operation *op);
/* Detaches the connection from its operation and sets its state: idle, cleaning or parked. */
void rm_conn_enter(struct rm_conn *c, enum rm_conn_state state);
/* Closes and frees the connection, and drops its operation with this code. */
void rm_conn_close(struct rm_conn *c, int code, const char *why);
/* Calls rm_conn_close() with TX_EUNKNOWN. */
void rm_conn_lost(struct rm_conn *c, const char *why);
/* Like rm_conn_lost(), but deferred to the next loop iteration. */
void rm_conn_break(struct rm_conn *c);

/* Whether the connection may go on reading rows while the agent uses `used_bytes`. Beyond MEMORY_SHARED, only
 * one branch of each resource may read large rows. So a stuck resource that holds all the shared memory does
 * not stop the others. */
bool rm_conn_claim_memory(struct rm_conn *c, size_t used_bytes, bool is_large);
/* The reasons that come with TX_ETOOBIG. */
#define RM_MEMORY_TEXT "the agent has too little memory for these rows; ask for fewer at a time"
#define RM_LARGE_ROW_TEXT "a row is too large for one message; ask for it in parts"

/* A connection's socket: socket.c */

/* Watches the client library's current socket, which can change after each step of connecting. The handle's
 * `data` is the connection. Returns false on failure. */
bool rm_socket_watch(struct rm_conn *c, int fd, int events, uv_poll_cb ready);
/* Stops watching until the next rm_socket_watch(). The socket must stay open. */
void rm_socket_pause(struct rm_conn *c);
/* Stops watching. The socket itself belongs to the library. */
void rm_socket_release(struct rm_conn *c);

/* Host names: host_name.c */

struct rm_addresses {
    const char *host;
    unsigned n; /* number of addresses; at least 1 */
    char numeric[RM_ADDRESS_LIMIT][INET6_ADDRSTRLEN];
};

/* Looks `host` up (borrowed for the call), and then calls `done`. If it has no address, the connection is lost.
 * False: the host is left to the client library, because it is NULL, numeric or too long.
 * `host` and `done` must be the same for all connections of a pool. */
bool rm_resolve(struct rm_conn *c, const char *host, rm_resolve_cb done);
/* Repeats that look-up. Each look-up retires the connections to addresses that the name no longer has. */
void rm_resolve_again(struct rm_pool *p);
/* For a pool whose client library looks `host` up itself: returns whether the name had several addresses at the
 * last look-up, and begins the next. */
bool rm_name_has_several(struct rm_pool *p, const char *host);

bool rm_name_is_numeric(const char *host);
/* Whether the socket is connected to none of a name's addresses. False if the look-up failed (NULL). */
bool rm_name_has_moved(int fd, const struct addrinfo *found);

#endif
