/* rm_queue: the jobs that wait for a connection to a database, and which of them is next. Pure. */
#ifndef ASSENT_RM_QUEUE_H
#define ASSENT_RM_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

enum { RM_WAITING_LIMIT = 4096 }; /* works that wait for a connection */

/* Anything that needs a connection for itself for a while. A driver's own job begins with this. */
struct rm_job {
    struct rm_job *prev, *next;
    const char *gid;    /* of a branch's work; otherwise NULL */
    bool holds;         /* a branch's work: it keeps its connection for long, so it can't have a reserved one */
    bool first;         /* short, and somebody waits for it: goes before the jobs that wait already */
    int code;           /* why it is rejected; 0: it is not */
    uint64_t queued_ms; /* in loop time */
    uint64_t deadline_ms; /* in loop time; its connection is closed then; 0: never */
    /* The job has lost its connection, or gets none.
     *   TX_EUNKNOWN: the connection broke. Whatever was under way may or may not have happened.
     *   TX_ETOOBIG: the same, because the agent closed the connection: it has no room for the rows.
     *   TX_EUNREACHABLE, TX_EBUSY, TX_EROLLBACK (taken out of the queue): nothing had begun. */
    void (*dropped)(struct rm_job *job, int code, const char *text);
};

struct rm_queue {
    struct rm_job *waiting;    /* the jobs with `holds` */
    struct rm_job *finishing;  /* all others */
    struct rm_job *last_first; /* the last job in `finishing` that has `first` set; NULL: none */
    struct rm_job *rejected;
    unsigned n_waiting, n_finishing;
    bool works_turn; /* the next connection goes to `waiting` */
};

/* Rejects a work with TX_EBUSY if too many wait. */
void rm_queue_add(struct rm_queue *q, struct rm_job *job);
/* The job whose turn it is; it stays in the queue. `may_hold`: a work can have a connection. NULL: none. */
struct rm_job *rm_queue_next(const struct rm_queue *q, bool may_hold);
/* Takes out any job of `waiting`, or the first of `finishing`. */
void rm_queue_remove(struct rm_queue *q, struct rm_job *job);
/* Moves such a job to `rejected`. */
void rm_queue_reject(struct rm_queue *q, struct rm_job *job, int code);
void rm_queue_reject_all(struct rm_queue *q, int code);
/* Takes out the first rejected job. NULL: there is none. */
struct rm_job *rm_queue_take_rejected(struct rm_queue *q);

#endif
