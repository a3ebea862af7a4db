/* servers_internal: the state of a client's connections and waiters. One mutex guards all of it, including the
 * fields of every open RPC. Only the rpc*.c files change the lists of RPCs.
 */
#ifndef ASSENT_LIBTX_CLIENT_SERVERS_INTERNAL_H
#define ASSENT_LIBTX_CLIENT_SERVERS_INTERNAL_H

#include <pthread.h>
#include <sys/queue.h>

#include "libtx/client/requests/commit_delay.h"
#include "libtx/client/requests/outage.h"
#include "libtx/client/requests/servers.h"
#include "libtx/shared/net/server_list.h"

enum { RPC_BUCKETS = 256, WAKE_LIMIT = 64 };

enum server_kind {
    SERVER_COORDINATOR,
    SERVER_AGENT,
    SERVER_FORGOTTEN, /* the leader no longer lists this coordinator; it is freed when no RPC uses it */
};

TAILQ_HEAD(rpc_list, rpc);

/* Limits the RPCs of one kind that are under way on a connection. */
struct rpc_slots {
    unsigned vacant;
    struct rpc_list queue;
};

struct sent_batch {
    uint32_t id; /* the message's number until its first answer arrives, and then 0 */
    uint64_t sent_ms;
};

/* Requests for decisions that share a message. While the window is full, the next batch gathers. */
struct rpc_batch {
    struct rpc_list gathered;
    struct sent_batch sent[COMMIT_DELAY_WINDOW]; /* the newest comes first */
};

struct rpc_server {
    struct known_server known;
    struct channel channel;
    int fd;
    enum server_kind kind;
    unsigned n_rpcs;           /* calls that are queued, gathered or under way here */
    const char *why;           /* why the last call to this server failed; a string literal */
    bool answers;              /* `why` describes an answer from the server, not its silence */
    char said[TEXT_LIMIT + 1]; /* the full text of the answer that `why` describes */
    bool was_asked;            /* an RPC has been sent to the server */
    bool is_outside;           /* the coordinator has answered that it belongs to no group */
    bool is_unlisted;          /* the leader does not list this address; it may be a load balancer's */
    bool garbled;              /* has sent an answer that cannot be decoded */
    bool leaderless;           /* the server last answered that it knows of no leader */
    bool cannot_read;          /* the server last answered with TX_EPROTO */
    uint64_t named_ms;         /* when a coordinator last named this server as its leader; 0: never */
    uint64_t heard_ms;         /* when the server's last message arrived */
    uint64_t silent_ms;        /* when a request first timed out; 0: the server has answered since */
    uint64_t unheard_ms;       /* like silent_ms, but failed sends count too and redirects do not reset it */
    bool redial;               /* the client must reconnect before the next poll */
    uint64_t refused_ms;       /* since when either side has been refusing handshakes; 0: no refusal */
    /* The last result of rpcs_name_leader_connection(), and the counts of dials and connections then. */
    uint64_t name, named_connection;
    /* Agents only: the only trusted key, and whether a process with another key has answered. */
    uint8_t key[KEY_SIZE];
    bool has_other_key;
    struct channel_security security;
    struct rpc_server *agent; /* the first connection to the same agent; NULL if this is the first */
    unsigned branches;        /* number of branches that use this connection */
    unsigned references; /* first connection only: rpcs_agent() results not yet released, plus all branches */
    unsigned probes;     /* probes since the agent's last message */
    uint64_t probed_ms;  /* when the last probe was due */
    struct rpc_slots requests, chunks;
    struct rpc_batch quick, slow; /* for ROUTE_QUICK_BATCH and ROUTE_SLOW_BATCH */
    /* See reader.h. */
    enum { READING_UNLISTED, READING_LISTED, READING_WATCHED } reading; /* its entry in rpcs.reader_fd */
    uint64_t lent_until_ms; /* until then, the polling thread leaves it to the reader */
    bool is_left_out;       /* the present poll() skips it, because the reader watches it */
};

struct waiter {
    struct rpcs *rpcs;
    int fd;     /* eventfd: other threads write to it to end this thread's poll() */
    bool woken; /* one of this waiter's calls has changed */
    bool asleep;
    int cancel_state;           /* the thread's, from before it took the waiter */
    bool is_external;           /* its caller sleeps in an event loop of its own (poller.h) */
    bool is_reader;             /* it is rpcs.reader */
    bool to_wake;               /* the thread has been notified since it went to sleep */
    struct committer committer; /* lets other threads wait for this one's decision request (commit_delay.h) */
    TAILQ_ENTRY(waiter) link;   /* in rpcs.idle, or in rpcs.asleep unless this thread is polling */
};

TAILQ_HEAD(waiters, waiter);

struct rpcs {
    pthread_mutex_t mutex;
    struct rpc_server *servers[SERVER_LIMIT];
    size_t n_servers, n_coordinators, n_forgotten;
    bool has_unused_agents;          /* rpcs_sweep() may find agents to free */
    struct rpc_server *leader;       /* the coordinator to ask first */
    struct rpc_server *rotation;     /* the last result of rpcs_rotate() */
    const struct security *security; /* NULL: no encryption */
    struct trusted_keys trusted;
    bool admitted;         /* a coordinator has accepted this program's key before */
    struct waiter *poller; /* the one whose thread is in poll(), or NULL */
    struct waiters asleep, idle, idle_external;
    struct waiter *background; /* belongs to the thread of poller.h; NULL: that is not started */
    pthread_t background_thread;
    _Atomic bool is_closing; /* that thread must end */
    size_t n_external;       /* external waiters in use */
    struct waiter *reader;   /* see reader.h; NULL: not made yet */
    int reader_fd;
    struct committers committers;
    struct outage outage;
    int to_wake[WAKE_LIMIT]; /* eventfds of sleeping threads; rpcs_unlock() writes to them */
    size_t n_to_wake;
    uint32_t last_id;
    uint64_t last_name; /* of rpcs_name_leader_connection() */
    LIST_HEAD(, rpc) pending[RPC_BUCKETS];
    struct wire_scratch scratch;
    struct buf batch; /* the batch that is being encoded */
};

/* Defined in waiter.c */

void rpcs_lock(struct rpcs *cs);
/* Unlocks, and then notifies the threads that waiter_wake() has marked. An earlier notification would only make
 * them wait for the mutex. */
void rpcs_unlock(struct rpcs *cs);

/* NULL: out of memory or descriptors. */
struct waiter *waiter_new(struct rpcs *cs);
/* `w` may be NULL. */
void waiter_free(struct waiter *w);

/* waiter.c: the caller must hold the mutex */

/* Makes rpcs_wait() return, because something has changed for `w`. NULL is allowed. */
void waiter_wake(struct waiter *w);
/* Interrupts the sleep of `w`, without making rpcs_wait() return. */
void waiter_interrupt_sleep(struct waiter *w);
/* Makes the polling thread start again, because there is a new descriptor. */
void waiter_poll_again(struct rpcs *cs);
void waiters_free(struct waiters *idle);

/* servers.c: the caller must hold the mutex, unless no other thread knows `cs` yet */

/* Returns the number for the next message; never 0. */
uint32_t rpcs_number(struct rpcs *cs);
/* Opens a connection to the address, even if there already is one. Errors are those of server_find_or_add(). */
int server_add(struct rpcs *cs, const char *address, enum server_kind kind, struct rpc_server **out,
               struct tx_error *e);
/* Connects to the coordinators of a list "address[,…]". They are never forgotten. */
int rpcs_dial(struct rpcs *cs, const char *coordinators, struct tx_error *e);
/* Returns the server at this address, and connects to it the first time. TX_EINVAL, TX_EBUSY, TX_ENOMEM,
 * TX_EIO.
 */
int server_find_or_add(struct rpcs *cs, const char *address, enum server_kind kind, struct rpc_server **out,
                       struct tx_error *e);
/* Returns how long poll() may sleep until the next step of the server's handshake. */
int server_keep_ms(const struct rpc_server *server, uint64_t now);
/* Records the state of the server's connection. Returns true if a new connection has just opened. */
bool server_poll(struct rpcs *cs, struct rpc_server *server, uint64_t now);
/* Returns true if waiting longer would not help: the server rejects this program's key, or is not trusted. */
bool server_denies(const struct rpcs *cs, const struct rpc_server *server, uint64_t now);
/* Records an answer that did not help an RPC. `why` is a short string literal; `text` may be NULL. */
void server_note_answer(struct rpc_server *server, const char *why, const char *text);
/* Returns the server that a follower named last as its leader, or NULL. */
struct rpc_server *server_find_named_leader(const struct rpcs *cs);
/* Returns why calls to the server fail, for an error message. Valid until the next call on its channel. */
const char *server_why(const struct rpc_server *server);
/* Returns true if the server did not answer recently, so that another one is the better choice. */
bool server_was_silent(const struct rpc_server *server, uint64_t now);
/* Returns the next coordinator in the list, which is circular. */
struct rpc_server *server_after(struct rpcs *cs, const struct rpc_server *server);
/* Returns the next coordinator that has not been silent recently; if all have, simply the next one. */
struct rpc_server *server_choose_next(struct rpcs *cs, const struct rpc_server *server, uint64_t now);
/* Returns the coordinators one after the other, and skips those that were silent recently. */
struct rpc_server *rpcs_rotate(struct rpcs *cs, uint64_t now);
/* Call this if the server is unreachable or gave no answer in time. If that lasts, the client reconnects. */
void server_unheard(struct rpcs *cs, struct rpc_server *server, uint64_t now);
/* Call this if the follower `server` names a leader that has never answered at its own address. Also call it
 * if the only known address, which stands for several nodes, knows no leader. If `server` is a configured
 * address, the client reconnects from time to time, and may then reach another node. */
void server_seek_leader(struct rpcs *cs, struct rpc_server *server, uint64_t now);
/* Reconnects to the servers whose `redial` is set. No thread may be polling. */
void rpcs_redial(struct rpcs *cs);
/* Adopts the leader's list of the group's coordinators. A coordinator that is neither listed nor configured is
 * forgotten. Empties `nodes`, because its content is only valid until the next message. */
void rpcs_learn(struct rpcs *cs, struct wire_nodes *nodes);
/* Frees the forgotten coordinators, and the agents that nobody holds. No thread may be polling. */
void rpcs_sweep(struct rpcs *cs);

#endif
