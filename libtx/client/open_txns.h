/* open_txns: a client's open transactions, for deadlock detection (docs/deadlocks.md). The session's background
 * thread reports the old ones in heartbeats, and marks those that the leader names as victims.
 *
 * ◆ The leader only nominates a victim. The client marks it here, under the mutex that commit and rollback take
 * when they begin. So either txn_commit() sees the mark and rolls back, or the request is ignored. This also
 * holds for staged and one-phase commits, which an ABORT in the log would not stop.
 *
 * A transaction outlives its session with all its row locks, so the next session reports it. A tx_lock handle
 * has an entry only while it waits.
 *
 * The client cancels the waiting statement itself, with the rights of its own connection. Commit and rollback
 * wait for the cancel request, which therefore cannot hit a later transaction.
 */
#ifndef ASSENT_LIBTX_CLIENT_OPEN_TXNS_H
#define ASSENT_LIBTX_CLIENT_OPEN_TXNS_H

#include <pthread.h>
#include <stdatomic.h>

#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/protocol/wire_list.h"

struct roster_branch {
    struct wire_open_branch wire;
    /* Asks the server to stop the statement. It runs in a thread of its own while the application uses the
     * connection, and may block. NULL: the branch is remote. */
    void (*cancel)(void *link, uint64_t statement);
    void *link;
    struct roster_branch *next;
    uint64_t stamp; /* see struct wire_stamp; 0: unknown */
};

/* A transaction's entry. It starts zeroed, and only open_txns.c uses the fields. */
struct roster_entry {
    struct roster *roster; /* NULL while the transaction is not in a roster */
    struct roster_entry *prev, *next;
    struct txid id;
    uint64_t alias; /* replaces the sequence number in reports of a later session */
    uint64_t begun_ms;
    uint64_t thread, lock_request; /* see struct wire_detail */
    bool has_asked_for_lock;
    char name[NAME_LIMIT + 1];
    struct roster_branch *branches;
    bool is_ending;
    atomic_bool is_victim;
    char reason[TEXT_LIMIT + 1]; /* why the transaction is a victim; constant once is_victim is set */
    uint64_t choice, statement;  /* copied from the leader's struct wire_victim */
    /* The branch whose statement `canceller` cancels; if it is set, that thread must be joined. */
    const struct roster_branch *cancelled;
    pthread_t canceller;
    atomic_bool is_cancelling;
};

struct roster {
    pthread_mutex_t mutex;
    struct roster_entry *entries; /* the oldest first */
    atomic_uint timeout_ms;       /* the leader's deadlock_timeout; 0: detection is off */
    atomic_uint n_handles;        /* how many tx_lock handles the application has */
    uint64_t n_added;
    uint32_t pace_ms;
    uint64_t reported_ms; /* when open transactions were last reported; 0: that report listed none */
};

void roster_init(struct roster *r);
void roster_release(struct roster *r);

/* The transaction's own thread calls the following functions. The roster borrows the entry and its branches
 * until roster_remove(). */

void roster_add(struct roster *r, struct roster_entry *t, const struct txid *id, uint64_t now);
void roster_add_branch(struct roster_entry *t, struct roster_branch *b);
void roster_set_name(struct roster_entry *t, const char *name);
/* Returns a number for the calling thread. Unlike a pthread_t, it is never reused. */
uint64_t roster_thread(void);
/* Notes that the calling thread is blocked for the entry: in a remote statement if `lock_request` is 0, and
 * otherwise in the lock request with this number. */
void roster_begin_wait(struct roster_entry *t, uint64_t lock_request);
void roster_end_wait(struct roster_entry *t);
/* Adds 1 or -1 to the number of the application's tx_lock handles. */
void roster_count_handles(struct roster *r, int change);
/* Returns whether a handle or transaction of this client may own a named lock. */
bool roster_has_lockers(struct roster *r);
/* Returns why the transaction is a victim; NULL if it is not one. */
const char *roster_victim(const struct roster_entry *t);
/* Returns whether the transaction may become a victim while it waits. */
bool roster_is_watched(const struct roster_entry *t);
/* Marks the start of commit or rollback, after which the transaction cannot become a deadlock's victim. Waits
 * for a cancel request that is under way. */
void roster_begin_end(struct roster_entry *t);
/* Calls roster_begin_end(), and removes the transaction from the roster. A second call is harmless. */
void roster_remove(struct roster_entry *t);

/* The session's background thread calls the following functions. */

/* Returns when the next report is due, or when to call again; UINT64_MAX: never. A transaction that begins
 * later is never due earlier, so txn_begin() need not wake the background thread. */
uint64_t roster_due_ms(struct roster *r, uint64_t now);
/* Writes the report into `memory`, which the result borrows. It is empty if memory runs out. */
struct wire_list roster_report(struct roster *r, uint64_t session, uint64_t now, struct buf *memory);
/* Like roster_report(), for the stamps of the reported branches. Call it afterwards, with the same `now`. */
struct wire_list roster_stamps(struct roster *r, uint64_t session, uint64_t now, struct buf *memory);
/* Like roster_report(), for the list of details that goes with it. It needs memory of its own. */
struct wire_list roster_report_details(struct roster *r, uint64_t session, uint64_t now, struct buf *memory);
/* The session has ended, and the leader has dropped its last report. Any thread may call this. */
void roster_forget_report(struct roster *r);
/* Applies the leader's answer to a report: adopts its settings, and marks the victims that it names. */
void roster_apply_answer(struct roster *r, uint64_t session, const struct wire_detection *d);

/* The business names of a client's open transactions (txn_set_name()).
 *
 * The coordinator first hears of a transaction when all its direct branches are prepared. If the commit hangs
 * before that, an operator still wants the name. So heartbeats carry the names that were set longest ago.
 */

/* A transaction's name; all zero means that it has none. The transaction's thread may read it without a lock.
 */
struct label {
    char text[NAME_LIMIT + 1]; /* "": no name, and the label is not in the list */
    uint64_t session, sequence;
    struct label *prev, *next;
};

struct labels {
    pthread_mutex_t mutex;
    struct label *list;
};

void labels_init(struct labels *all);
void labels_release(struct labels *all);
/* Sets or replaces a name, as one line of valid UTF-8. "" removes it; do that before freeing `l`. */
void labels_set(struct labels *all, struct label *l, const struct txid *id, const char *text);
/* Copies the oldest names of this session, and returns their number. */
size_t labels_copy(struct labels *all, uint64_t session, struct wire_label out[LABEL_LIMIT]);

#endif
