/* open_txns: a client's open transactions. The session's background thread reports their names in heartbeats.
 * For deadlock detection (docs/guide/transactions.md) it also reports the old ones, and marks those that the
 * leader names as victims.
 *
 * ◆ The leader only nominates a victim. The client sets `victim` under a mutex, and commit and rollback
 * take that mutex first. So either txn_commit() sees `victim` and rolls back, or the request is ignored. This
 * also holds for staged and one-phase commits, which an ABORT in the log would not stop.
 *
 * A transaction outlives its session with all its row locks, so the next session reports it. That session also
 * reports one with a private id, as its own. A tx_lock handle has an entry only while it waits.
 *
 * The client cancels the waiting statement, with the rights of its own connection or through the agent. Commit
 * and rollback wait for the cancel request, which therefore cannot hit a later transaction.
 *
 * A joined transaction that waits for another of its parts is cancelled during its vote too. That is safe
 * whatever the request hits, because only the caller decides.
 */
#ifndef ASSENT_LIBTX_CLIENT_OPEN_TXNS_H
#define ASSENT_LIBTX_CLIENT_OPEN_TXNS_H

#include <pthread.h>
#include <stdatomic.h>

#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/protocol/wire_list.h"

struct waiter;

struct open_txns_branch {
    struct wire_open_branch wire;
    /* Asks the server to stop the statement. It runs in a thread of its own while the application uses the
     * connection, and may block. NULL: the branch is remote. */
    void (*cancel)(void *link, uint64_t statement);
    void *link;
    struct open_txns_branch *next;
    uint64_t stamp; /* see struct wire_stamp; 0: unknown */
};

enum victim_kind {
    VICTIM_NONE,
    VICTIM_OF_DEADLOCK,
    VICTIM_OF_ITSELF, /* it has waited for another part of its own transaction, and so would a retry */
    VICTIM_OF_INTERRUPT,
};

/* A transaction's entry. It starts zeroed, and only open_txns.c changes the fields. */
struct open_txn_entry {
    struct open_txns *open_txns; /* NULL while the transaction is not listed */
    struct open_txn_entry *prev, *next;
    struct txid id;
    uint64_t alias;   /* replaces the sequence number in reports of a later session */
    struct txid root; /* see open_txns_set_root(); session 0: the transaction has not joined another */
    atomic_bool has_called;
    uint64_t begun_ms;
    uint64_t thread, lock_request; /* see struct wire_detail */
    bool has_asked_for_lock;
    char name[NAME_LIMIT + 1]; /* "": none. The transaction's thread may read it without the mutex */
    struct open_txns_branch *branches;
    bool is_ending;
    bool is_voting; /* a joined transaction is ending, and nobody joins `canceller` before its removal */
    _Atomic enum victim_kind victim;
    bool is_interruptible;
    struct waiter *waiter; /* see open_txns_set_waiter(); may be NULL */
    uint64_t acquirer;     /* see open_txns_add_acquirer() */
    struct open_txn_entry *next_acquirer;
    char reason[TEXT_LIMIT + 1]; /* why the transaction is a victim; constant once `victim` is set */
    uint64_t choice, statement;  /* copied from the leader's struct wire_victim */
    /* The branch whose statement `canceller` cancels; if it is set, that thread must be joined. */
    const struct open_txns_branch *cancelled;
    pthread_t canceller;
    atomic_bool is_cancelling;
};

struct open_txns {
    pthread_mutex_t mutex;
    struct open_txn_entry *entries; /* the oldest first */
    struct open_txn_entry *acquirers;
    atomic_uint timeout_ms; /* the leader's deadlock_timeout; 0: detection is off */
    atomic_uint n_handles;  /* how many tx_lock handles the application has */
    uint64_t n_added;
    uint32_t pace_ms;
    uint64_t reported_ms; /* when open transactions were last reported; 0: that report listed none */
};

void open_txns_init(struct open_txns *r);
void open_txns_release(struct open_txns *r);

/* The transaction's own thread calls the following functions. The list of open transactions borrows the entry
 * and its branches until open_txns_remove(). */

void open_txns_add(struct open_txns *r, struct open_txn_entry *t, const struct txid *id, uint64_t now);
void open_txns_add_branch(struct open_txn_entry *t, struct open_txns_branch *b);
/* Notes that the transaction has joined `root`, so the leader treats both as one. */
void open_txns_set_root(struct open_txn_entry *t, const struct txid *root);
/* Notes that the transaction has opened a call, so it may wait in a service. Any thread may call it. */
void open_txns_note_call(struct open_txn_entry *t);
/* Sets or replaces the name, as one line of valid UTF-8. "" removes it. */
void open_txns_set_name(struct open_txn_entry *t, const char *name);
/* Returns a number for the calling thread, or for its owner if it has one. Unlike a pthread_t, a thread's
 * number is never reused. */
uint64_t open_txns_thread(void);
/* Like open_txns_thread(), for a step-wise operation. Without an owner it gets a number of its own, because one
 * thread runs the operations of many transactions. */
uint64_t open_txns_task(void);
/* Notes that `thread`, a result of those two functions, waits for the entry: in a remote statement if
 * `lock_request` is 0, and otherwise in the lock request with this number. */
void open_txns_begin_wait(struct open_txn_entry *t, uint64_t thread, uint64_t lock_request);
void open_txns_end_wait(struct open_txn_entry *t);
/* Adds 1 or -1 to the number of the application's tx_lock handles. */
void open_txns_count_handles(struct open_txns *r, int change);
/* Returns whether a handle or transaction of this client may own a named lock. */
bool open_txns_has_lockers(struct open_txns *r);
/* Returns whether the client has neither an open transaction nor a tx_lock handle. */
bool open_txns_is_idle(struct open_txns *r);
/* Returns why the transaction is a victim; NULL if it is not one. */
const char *open_txns_victim(const struct open_txn_entry *t);
/* Makes the transaction a victim, so that its wait for a lock or a remote statement ends. Any thread may call
 * it. */
void open_txns_interrupt(struct open_txn_entry *t, const char *reason);
/* Returns whether that call, and not a deadlock, has made it a victim. */
bool open_txns_is_interrupted(const struct open_txn_entry *t);
/* Returns whether it is a victim, but not of a deadlock that a retry can avoid. */
bool open_txns_is_final_victim(const struct open_txn_entry *t);
/* Makes the entry's waits look for an interrupt even if deadlock detection is off. */
void open_txns_allow_interrupt(struct open_txn_entry *t);
bool open_txns_is_interruptible(const struct open_txn_entry *t);
/* Between these two calls, open_txns_interrupt_acquirer() finds a handle's entry by the calling thread's owner.
 * The entry need not be listed. Without an owner they do nothing. */
void open_txns_add_acquirer(struct open_txns *r, struct open_txn_entry *t);
void open_txns_remove_acquirer(struct open_txns *r, struct open_txn_entry *t);
/* Any thread may call it. */
void open_txns_interrupt_acquirer(struct open_txns *r, uint64_t owner, const char *reason);
/* Makes `w`, from poller_take_waiter(), wake up when the transaction becomes a victim. It is borrowed until
 * open_txns_remove(). */
void open_txns_set_waiter(struct open_txn_entry *t, struct waiter *w);
/* Returns whether the transaction may become a victim while it waits with `w`, and nobody would wake it. */
bool open_txns_must_poll(const struct open_txn_entry *t, const struct waiter *w);
/* Marks the start of commit or rollback, after which the transaction cannot become a deadlock's victim. */
void open_txns_begin_end(struct open_txn_entry *t);
/* These two follow open_txns_begin_end(). The second one waits for a cancel request that is under way. */
bool open_txns_is_cancelling(const struct open_txn_entry *t);
void open_txns_join_canceller(struct open_txn_entry *t);
/* Does the work of open_txns_begin_end() and open_txns_join_canceller(), and removes the transaction from the
 * list. A second call is harmless. */
void open_txns_remove(struct open_txn_entry *t);

/* The session's background thread calls the following functions. */

/* Returns when the next report is due, or when to call again; UINT64_MAX: never. A transaction that begins
 * later is never due earlier, so txn_begin() need not wake the background thread. */
uint64_t open_txns_due_ms(struct open_txns *r, uint64_t now);
/* Writes the report into `memory`, which the result borrows. It is empty if memory runs out. */
struct wire_list open_txns_fill_report(struct open_txns *r, uint64_t session, uint64_t now, struct buf *memory);
/* Like open_txns_fill_report(), for the stamps of the reported branches. Call it afterwards, with the same
 * `now`. */
struct wire_list open_txns_stamps(struct open_txns *r, uint64_t session, uint64_t now, struct buf *memory);
/* Like open_txns_stamps(), for the reported transactions that span services. */
struct wire_list open_txns_parts(struct open_txns *r, uint64_t session, uint64_t now, struct buf *memory);
/* Like open_txns_fill_report(), for the list of details that goes with it. It needs memory of its own. */
struct wire_list open_txns_report_details(struct open_txns *r, uint64_t session, uint64_t nonce, uint64_t now,
                                          struct buf *memory);
/* Copies the names of this session's oldest transactions, and returns their number. The leader first hears of a
 * transaction when its direct branches are prepared. If the commit hangs earlier, an operator still wants the
 * name. */
size_t open_txns_copy_names(struct open_txns *r, uint64_t session, struct wire_label out[LABEL_LIMIT]);
/* The session has ended, and the leader has dropped its last report. Any thread may call this. */
void open_txns_forget_report(struct open_txns *r);
/* Applies the leader's answer to a report: adopts its settings, and marks the victims that it names. */
void open_txns_apply_answer(struct open_txns *r, uint64_t session, const struct wire_detection *d);

#endif
