/* commit_delay: decides whether a request for a decision should wait for the requests of other threads.
 *
 * A committer is a transaction of the same client whose branches are preparing, so it will ask for its decision
 * soon. Requests that travel together share one message, one forced write and the context switches for both.
 * That pays when all processors are busy. With an idle processor the wait would only add latency.
 *
 * The caller provides the locking.
 */
#ifndef ASSENT_LIBTX_CLIENT_COMMIT_DELAY_H
#define ASSENT_LIBTX_CLIENT_COMMIT_DELAY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

enum {
    COMMIT_DELAY_WAIT_MS = 10,      /* the longest time that a request waits for others */
    COMMIT_DELAY_ENOUGH = 16,       /* a batch of this many requests waits for no more */
    COMMIT_DELAY_WINDOW = 4,        /* batches in flight to a server, unless the processors are busy */
    COMMIT_DELAY_STUCK_MS = 20,     /* nobody waits for a committer that has been preparing for this long */
    COMMIT_DELAY_SAMPLE_MS = 250,   /* the shortest time between two samples of the machine's load */
    COMMIT_DELAY_BUSY_PERCENT = 80, /* the processors count as busy from this load on */
};

enum commit_delay {
    COMMIT_DELAY_OFF,
    COMMIT_DELAY_AUTO, /* requests wait only while the machine's processors are busy */
    COMMIT_DELAY_ON,
};

/* A transaction's entry in struct committers. All zero means that it is not preparing. */
struct committer {
    bool is_preparing;
    uint64_t since_ms;
    LIST_ENTRY(committer) link;
};

/* The time of all processors since the machine started, in clock ticks. */
struct processor_ticks {
    int64_t busy, idle;
};

/* A client's transactions that are preparing. All zero is an empty set with COMMIT_DELAY_OFF. */
struct committers {
    enum commit_delay delay;
    LIST_HEAD(, committer) preparing; /* the newest comes first */
    struct processor_ticks sample;
    uint64_t sampled_ms; /* when commit_delay_claim_sample() last returned true */
    bool is_busy;        /* the processors were busy between the last two samples */
};

/* Adds a transaction that begins to prepare. Returns whether another one is preparing too. */
bool commit_delay_add(struct committers *s, struct committer *one, uint64_t now_ms);
/* Returns true if the caller must now pass a new sample of the machine's load to commit_delay_take_sample(). */
bool commit_delay_claim_sample(struct committers *s, uint64_t now_ms);
void commit_delay_take_sample(struct committers *s, struct processor_ticks ticks);
/* Returns false if the transaction was not in the set. */
bool commit_delay_remove(struct committer *one);
/* Returns whether the setting and the machine's load let a request wait for others. */
bool commit_delay_allow_delay(const struct committers *s);
/* Returns whether another committer is about to ask for its decision, and waiting for it pays. */
bool commit_delay_are_worth_waiting(const struct committers *s, uint64_t now_ms);

/* Reads /proc/stat. Returns zeros if that fails, so the processors count as idle. */
struct processor_ticks commit_delay_read_ticks(void);

#endif
