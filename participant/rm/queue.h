/* queue: the operations that wait for a connection of a pool (pool.h). */
#ifndef ASSENT_PARTICIPANT_RM_QUEUE_H
#define ASSENT_PARTICIPANT_RM_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

enum { RM_WAITING_LIMIT = 4096 }; /* most branches that wait for a connection */

/* An operation is a unit of a driver's work that needs a connection to itself, such as a running branch or one
 * commit. This struct is the first member of each driver's operation struct.
 */
struct rm_operation {
    struct rm_operation *prev, *next;
    const char *gid;      /* the branch's name if the operation is a running branch; otherwise NULL */
    bool is_long_running; /* the operation keeps its connection for long, so it must not take a reserved one */
    bool may_wait;        /* the operation is usually short, but may wait for a lock. It ignores `first` */
    bool first;           /* the operation is urgent and short, so it goes ahead of other waiting operations */
    int code;             /* the error with which the operation was rejected; 0: not rejected */
    uint64_t queued_ms;   /* the loop time at which the operation was queued */
    unsigned timeout_ms;  /* sets `deadline_ms` when a short operation starts; 0: RM_OPERATION_TIMEOUT_MS */
    uint64_t deadline_ms; /* the loop time at which the pool closes the operation's connection; 0: never */
    /* The running branch waits for a session that logs in after rm_pool_submit(), and so has the server's
     * present defaults. The pool clears this if the login fails, and then uses any session. */
    bool wants_new_login;
    uint64_t n_earlier_logins; /* rm_pool.n_logins when the operation was queued */
    /* Called if the operation loses its connection or cannot get one. `code` is one of:
     *   TX_EUNKNOWN: the connection broke. Whatever was under way may or may not have happened.
     *   TX_ETOOBIG: like TX_EUNKNOWN, but the agent closed the connection because it has no room for the rows.
     *   TX_EUNREACHABLE, TX_EBUSY, TX_EROLLBACK (taken out of the queue): nothing had begun. */
    void (*dropped)(struct rm_operation *op, int code, const char *text);
};

struct rm_queue {
    struct rm_operation *waiting;     /* operations that keep their connection for long (`is_long_running`) */
    struct rm_operation *short_ops;   /* short operations, which may use a reserved connection */
    struct rm_operation *last_urgent; /* the last operation in `short_ops` that has `first` set; NULL: none */
    struct rm_operation *blockable;   /* operations that have `may_wait` set */
    struct rm_operation *rejected;
    unsigned n_waiting, n_short;
    unsigned n_wanting_login; /* operations in `waiting` that have `wants_new_login` set */
    bool is_long_next; /* the next free connection goes to an operation in `waiting`, not one in `short_ops` */
};

/* Removes an operation, which must be in `waiting` or `blockable`, or at the head of `short_ops`. */
void rm_queue_remove(struct rm_queue *q, struct rm_operation *op);
/* Queues the operation. Rejects a branch's operation with TX_EBUSY if RM_WAITING_LIMIT of them wait already. */
void rm_queue_add(struct rm_queue *q, struct rm_operation *op);
/* Returns the next operation without removing it, or NULL. Skips long-running operations unless `allows_long`
 * is set, and always those that wait for a login.
 *
 * `waiting` and `short_ops` alternate, so that recovery and applications cannot starve each other. */
struct rm_operation *rm_queue_next(const struct rm_queue *q, bool allows_long);
/* Like rm_queue_remove(), but also appends the operation to `rejected`. */
void rm_queue_reject(struct rm_queue *q, struct rm_operation *op, int code);
/* Rejects the operations at the head of `list` that were queued at `until_ms` or earlier. */
void rm_queue_reject_old(struct rm_queue *q, struct rm_operation *const *list, uint64_t until_ms, int code);
void rm_queue_reject_short(struct rm_queue *q, int code);
void rm_queue_reject_all(struct rm_queue *q, int code);
/* Takes out the first rejected operation. NULL: there is none. */
struct rm_operation *rm_queue_take_rejected(struct rm_queue *q);

#endif
