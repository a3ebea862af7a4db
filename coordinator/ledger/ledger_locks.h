/* ledger_locks: who owns each named lock and who waits for it. Like the rest of the ledger, it uses no clock
 * and no I/O.
 *
 * A locker is a transaction or a tx_lock handle. Each is identified by its session and a sequence number. A
 * locker numbers its requests and sends one at a time, so the number of the last one identifies duplicates and
 * late ones.
 *
 * Every node must get the same result from the same records, in every release. So these rules can change only
 * with a new type of record. For the same reason the leader enforces the limits, and this table has none.
 */
#ifndef ASSENT_LEDGER_LEDGER_LOCKS_H
#define ASSENT_LEDGER_LEDGER_LOCKS_H

#include <uthash.h>

#include "libtx/shared/protocol/lock_request.h"

/* A locker's entry as owner or waiter of one lock. An upgrade from shared to exclusive adds a second entry. */
struct lock_claim {
    struct named_lock *lock;
    struct locker *locker;
    uint64_t request;  /* the number of the request that made the claim */
    uint64_t token;    /* the fencing token; 0: the claim still waits */
    uint64_t since_ms; /* the leader's wall clock when the claim was queued or granted */
    bool is_shared;
    struct lock_claim *prev, *next;               /* links in lock.owners or lock.waiters */
    struct lock_claim *locker_prev, *locker_next; /* links in locker.claims */
};

/* A lock exists only while it has an owner. */
struct named_lock {
    struct lock_claim *owners, *waiters;
    size_t n_claims;
    uint64_t search; /* lock_table.searches when a deadlock search last visited this lock */
    struct named_lock *search_next;
    UT_hash_handle hh;
    char name[];
};

struct locker {
    uint64_t session, sequence; /* the table's key */
    /* The number of the locker's last request, and the client's thread that sent it. `thread` is 0 once the
     * transaction is decided, because it then finishes even if that thread is blocked. */
    uint64_t request, thread;
    enum lock_state state; /* the result of the locker's last request; LOCK_BROKEN is final */
    bool is_handle;
    char broken[LOCK_NAME_LIMIT + 1]; /* in state LOCK_BROKEN, the first lock that the locker lost */
    struct lock_claim *claims;        /* ordered by request; in state LOCK_QUEUED the last one waits */
    struct lock_session *home;
    struct locker *prev, *next;           /* links in home.lockers */
    struct locker *wait_prev, *wait_next; /* links in home.waiting, while the state is LOCK_QUEUED */
    UT_hash_handle hh;
};

struct lock_session {
    uint64_t id;
    size_t n_lockers, n_claims;
    struct locker *lockers, *waiting;
    UT_hash_handle hh;
};

/* All named locks and their lockers. A zeroed struct is an empty table. */
struct lock_table {
    struct named_lock *locks;
    struct locker *lockers;
    struct lock_session *sessions;
    uint64_t next_token; /* 0: the group has never used a lock */
    size_t n_claims;
    uint64_t now_ms;   /* the time of the record that is being applied */
    uint64_t wakeups;  /* grows when a locker's state may have changed; differs between nodes */
    uint64_t searches; /* counts searches for deadlocks; differs between nodes */
};

/* Storage. The functions that add return NULL if memory runs out, and then change nothing. */

struct named_lock *lock_table_find(const struct lock_table *t, const char *name);
struct lock_session *lock_table_session(const struct lock_table *t, uint64_t id);
struct locker *locker_find(const struct lock_table *t, uint64_t session, uint64_t sequence);
struct locker *locker_add(struct lock_table *t, uint64_t session, uint64_t sequence);
void locker_set_state(struct locker *k, enum lock_state state);
/* Returns the locker's newest claim, or NULL if it has none. */
struct lock_claim *locker_last_claim(const struct locker *k);
/* Appends a copy of *from to the lock's owners, or to its waiters if from->token is 0. */
struct lock_claim *lock_claim_add(struct lock_table *t, const char *name, const struct lock_claim *from);
void lock_table_clear(struct lock_table *t);

/* Rules */

/* Returns whether `owner` is blocked while `waiter`, of the same session, waits. A handle belongs to the thread
 * that acquired it. Two transactions are independent, because they may move between the threads of a pool. */
bool locker_is_stalled_by(const struct locker *owner, const struct locker *waiter);
/* Removes the locker, and grants its locks to the next waiters. */
void locker_release(struct lock_table *t, struct locker *k);

#endif
