/* pool_size: decides how many connections to open, so that a PostgreSQL server finishes prepared branches as
 * fast as possible. No I/O or clock.
 *
 * Several commits share a forced write. So on a slow disk each additional connection makes recovery faster, up
 * to dozens. But if the server is short of processors, the connections only wait for each other's locks: with
 * 20,000 prepared transactions, 16 connections take twice the processor time of 4. Starting a session also gets
 * slower: with 100,000 prepared transactions it takes up to a second, during which the server finishes no
 * branch. So after the first few, connections are opened one at a time, and only if the previous one raised the
 * rate enough. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_POOL_SIZE_H
#define ASSENT_PARTICIPANT_POSTGRESQL_POOL_SIZE_H

#include <stdint.h>

struct pg_pool_size {
    uint64_t connect_ms; /* how long the newest connection took to open */
    /* Start of the measurement: when the newest connection became usable, or branches began to wait. */
    uint64_t since_ms;
    uint64_t waited_ms; /* when branches last had to wait */
    unsigned finished;  /* branches that were finished since `since_ms` */
    unsigned rate;      /* branches per second before the newest connection was opened; 0: not known */
};

/* Records that a new connection is usable, and took connect_ms to open. */
void pg_pool_size_connected(struct pg_pool_size *g, uint64_t now, uint64_t connect_ms);
/* Returns how many connections to open now. `have` is the number of usable ones. `waiting` is the number of
 * branches that need one, and `wait_ms` the longest wait among them. */
unsigned pg_pool_size_wanted(struct pg_pool_size *g, uint64_t now, unsigned have, unsigned waiting,
                             uint64_t wait_ms);

/* Like pg_pool_size_wanted(), but for branches that execute statements and so keep their connections longer. */
unsigned pg_pool_size_wanted_for_branches(const struct pg_pool_size *g, unsigned have, unsigned waiting,
                                          uint64_t wait_ms);

#endif
