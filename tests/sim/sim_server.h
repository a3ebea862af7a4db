/*
 * sim_server: the simulated resources. Each behaves like a PostgreSQL server: it runs transactions on
 * connections, lists the prepared ones and remembers the outcome of every xid. Prepared and committed
 * transactions survive a crash. The others are rolled back, as they are when their client dies.
 *
 * Both a request and its answer are delayed. A broken connection loses one of the two, and the sender cannot
 * know which.
 */
#ifndef ASSENT_SIM_SERVER_H
#define ASSENT_SIM_SERVER_H

#include "libtx/shared/protocol/txid.h"
#include "participant/rm/rm.h"
#include "tests/sim/sim.h"

/* An application's database session. */
struct backend {
    char text[40]; /* the identity by which agents find the session */
    unsigned pid;
    uint64_t epoch;
    bool ends; /* the session is terminating, but completes its current statement */
    struct backend *next;
};

enum work_state { WORK_ACTIVE, WORK_PREPARED, WORK_COMMITTED, WORK_ROLLED_BACK };

/* One transaction of a server. */
struct work_item {
    unsigned server, number; /* number: the branch's number */
    unsigned pid;            /* the server's number for the session */
    uint64_t xid;
    struct txid id;
    char gid[GID_SIZE];
    enum work_state state;
    bool wrote, one_phase;
    bool preparing;    /* its PREPARE has begun, and can no longer be stopped */
    bool by_hand;      /* an operator finished the transaction */
    bool taken;        /* the application ended the transaction behind libtx's back */
    bool was_listed;   /* a scan has seen it */
    bool after_vote;   /* rolled back although it was prepared */
    bool is_reissued;  /* a failover has lost it, and another program has committed under its xid */
    bool is_undone;    /* a promoted standby had it prepared again, so it must not be rolled back */
    bool client_waits; /* its client waits for an asynchronous standby after the commit */
    uint64_t prepared_us;
    uint64_t logged_step;                   /* when its xid first got into the server's log; 0: never */
    unsigned timeline;                      /* the server's timeline at that step */
    uint64_t reached[WORK_ROLLED_BACK + 1]; /* the step at which it got into each state; 0: never */
    struct proc *holder;                    /* the process that owns the connection */
    struct backend *backend;                /* NULL on an agent's connection */
    unsigned incarnation;
    const struct call_run *run; /* the service's run that began it; NULL: the transaction's own client did */
    struct work_item *next;
};

enum server_op {
    SERVER_WORK,
    SERVER_PREPARE,
    SERVER_PROVE,
    SERVER_ONE_PHASE,
    SERVER_ABANDON,
    SERVER_LOOK,
    SERVER_SETTLE,
    SERVER_COMMIT,
    SERVER_ROLLBACK,
    SERVER_STATUS,
    SERVER_LIST,
    SERVER_WAITS
};

/* A request under way. */
struct server_request {
    enum server_op op;
    unsigned server;
    uint64_t epoch;
    struct work_item *work;           /* may be NULL for operations by gid */
    char gid[GID_SIZE], evidence[64]; /* for SERVER_SETTLE, `evidence` holds the session's identity */
    uint64_t xid;                     /* the transaction's xid when the request was made */
    struct proc *from;
    struct host *host; /* where the request went; NULL: to the right server */
    unsigned incarnation;
    bool cancelled, answer_lost;
    enum rm_outcome outcome;
    bool is_unproven; /* the outcome is RM_HAZARD, although the xid shows as committed */
    char answer[64];  /* the evidence, or empty */
    const char *text;
    void (*at_server)(struct server_request *r); /* builds the answer to SERVER_LIST or SERVER_WAITS */
    void (*done)(struct server_request *r);
    void *arg, *callback;
};

const char *server_name(unsigned server);
bool server_up(unsigned server);
/* Counts the server's restarts. */
uint64_t server_epoch(unsigned server);
/* Returns the committed transaction that wrote under this gid, or NULL. */
const struct work_item *server_find_committed(unsigned server, const char *gid);
/* Returns all transactions that the server ever had, linked by `next`. */
const struct work_item *server_works(unsigned server);
struct backend *server_connect(unsigned server);
struct work_item *server_begin(unsigned server, struct backend *backend, const struct txid *id,
                               unsigned number);
/*
 * Creates a request for server_send(). done() is called once: in the sender's loop, or directly if it has none.
 */
struct server_request *server_ask(unsigned server, enum server_op op, struct work_item *work, const char *gid,
                                  const char *evidence);
void server_send(struct server_request *r);
/* Answers a request as if its connection had broken before it was sent. */
void server_drop(struct server_request *r);
/* Continues a statement that has waited for a row. Without the lock it ends with RM_FAILED. */
void server_resume(struct server_request *r, bool locked);

/* Closes the connection on which `w` ran. The server notices that after a while. */
void server_disconnect(struct work_item *w);

void server_crash(unsigned server, uint64_t down_us);
/* Assigns an xid and forces it to disk. */
uint64_t server_force_xid(unsigned server);
/* Loses the branches that were prepared after `step`, and issues the xids after `last_xid` again. */
void server_lose_prepares(unsigned server, uint64_t step, uint64_t last_xid);
/* Undoes the commits of prepared branches after `step`, as a promoted asynchronous standby does. */
void server_lose_tail(unsigned server, uint64_t step);
void server_note_client_waits(unsigned server, const struct txid *id);
/* Closes the connections of a process that is dead or cut off, after a short delay. */
void server_holder_gone(struct proc *p);
/* Finishes a prepared branch by hand, as an operator would. Returns false if there is none. */
bool server_meddle(void);
/* Makes a finished branch prepared again, as a database restore would. */
bool server_set_back(void);
size_t server_prepared(unsigned server);
/* Returns whether a writing branch of the transaction is not committed. With `prepared`, prepared is enough. A
 * service's branch counts only if its vote was accepted. */
bool server_lacks(const struct txid *id, bool prepared);
/* The same for one server. */
bool server_lacks_in(unsigned server, const struct txid *id, bool prepared);
/* Returns a random prepared branch of any server, or NULL. */
const struct work_item *server_pick_prepared(void);
/* Returns the next prepared branch after `after`, in gid order, whose gid starts with `prefix`. */
const struct work_item *server_next(unsigned server, const char *prefix, const char *after);
void server_note_listed(const struct work_item *listed);
/* Notifies the server's agents that it went down or came back. */
void agent_server_changed(unsigned server);

/* sim_check */

void check_work(const struct work_item *w);
void check_meddled(const struct txid *id);

#endif
