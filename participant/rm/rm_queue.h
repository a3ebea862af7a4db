/* rm_queue: the jobs that wait for a connection to a database, and which is next. No I/O or clock. */
#ifndef ASSENT_RM_QUEUE_H
#define ASSENT_RM_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

enum { RM_WAITING_LIMIT = 4096 }; /* limit of branches that wait for a connection */

/* A task that needs exclusive use of a connection. It is the first member of each driver's job struct. */
struct rm_job {
    struct rm_job *prev, *next;
    const char *gid;      /* the branch's name if the job is a branch's work; otherwise NULL */
    bool is_long_running; /* the job keeps its connection for long, so it must not take a reserved one */
    bool first;           /* the job is urgent and short, so it goes ahead of other waiting jobs */
    int code;             /* the error with which the job was rejected; 0: not rejected */
    uint64_t queued_ms;   /* the loop time at which the job was queued */
    uint64_t deadline_ms; /* the loop time at which the pool closes the job's connection; 0: never */
    /* Called if the job loses its connection or cannot get one. `code` is one of:
     *   TX_EUNKNOWN: the connection broke. Whatever was under way may or may not have happened.
     *   TX_ETOOBIG: like TX_EUNKNOWN, but the agent closed the connection because it has no room for the rows.
     *   TX_EUNREACHABLE, TX_EBUSY, TX_EROLLBACK (taken out of the queue): nothing had begun. */
    void (*dropped)(struct rm_job *job, int code, const char *text);
};

struct rm_queue {
    struct rm_job *waiting;     /* jobs that keep their connection for long (`is_long_running`) */
    struct rm_job *finishing;   /* short jobs, which may use a reserved connection */
    struct rm_job *last_urgent; /* the last job in `finishing` that has `first` set; NULL: none */
    struct rm_job *rejected;
    unsigned n_waiting, n_finishing;
    bool works_turn; /* the next free connection goes to a job in `waiting`, not one in `finishing` */
};

/* Queues the job. Rejects a branch's job with TX_EBUSY if RM_WAITING_LIMIT of them wait already. */
void rm_queue_add(struct rm_queue *q, struct rm_job *job);
/* Returns the next job without removing it, or NULL. Skips jobs that keep their connection for long, unless
 * `may_hold` is set. */
struct rm_job *rm_queue_next(const struct rm_queue *q, bool may_hold);
/* Removes a job, which must be in `waiting` or at the head of `finishing`. */
void rm_queue_remove(struct rm_queue *q, struct rm_job *job);
/* Like rm_queue_remove(), but also appends the job to `rejected`. */
void rm_queue_reject(struct rm_queue *q, struct rm_job *job, int code);
void rm_queue_reject_all(struct rm_queue *q, int code);
/* Takes out the first rejected job. NULL: there is none. */
struct rm_job *rm_queue_take_rejected(struct rm_queue *q);

#endif
