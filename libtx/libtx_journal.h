/* libtx_journal: let a store that cannot prepare take part in transactions.
 *
 * For a store such as SQLite, LMDB or plain files, libtx keeps a journal of the branches, and handles votes,
 * duplicates, recovery and forced writes. The service sees only changes, and each change passes through three
 * callbacks:
 *
 *      reserve ──▶ apply ──▶ release
 *
 * After a rollback, `release` comes without `apply`. Each committed change reaches the store exactly once. The
 * guide "Write your own participant" in docs/guide/participant.md has a whole service, and the rules for its
 * callbacks.
 *
 * libtx makes one callback at a time, on its own thread or inside one of the functions below. No `reserve` and
 * no tx_journal_access() runs between a successful `apply` and its releases. A callback must not call a
 * tx_journal function, and must not wait for a transaction that uses this resource. Your calls of
 * tx_journal_add() and tx_journal_access() take turns with the journal's own work, so they cannot starve a
 * commit.
 *
 * A journal belongs to the process that opened it. After fork(), the child's calls on it return TX_EINVAL or do
 * nothing.
 */
#ifndef LIBTX_JOURNAL_H
#define LIBTX_JOURNAL_H

#include "libtx_participant.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The store and its changes */

/* An open journal, which serves one resource. */
typedef struct tx_journal tx_journal;

/* Size of a position in bytes, including the terminating NUL. It has only letters, digits and hyphens. */
#define TX_POSITION_SIZE 64

/* The arguments of one txn_exec() or tx_journal_add(). The struct and its texts belong to libtx, and keep their
 * addresses from `reserve` until `release`. Later releases may add fields at the end. */
struct tx_change {
    /* A name that all changes of one transaction share. */
    const char *branch;
    /* The application's statement, which libtx has not checked. */
    const char *statement;
    /* The application's values, which libtx has not checked either. A value is text or NULL, so the application
     * must encode binary data. */
    const char *const *values;
    int n_values;
    /* Not 0 if the change was read from the journal at the start. An earlier process has then voted for the
     * change, so `reserve` must not refuse it. */
    int is_recovered;
};

/* The changes for one call of `apply`: whole transactions, in the order of their commits. There may be none. */
typedef struct tx_changes tx_changes;

/* Returns the next change, or NULL after the last. libtx stops if `apply` succeeds before it has seen the
 * NULL. */
TX_API const struct tx_change *tx_changes_next(tx_changes *changes);

/* The service's store, with its callbacks. A callback returns 0 for success. Every other value is a failure,
 * whose reason it writes to error->msg. Later releases may add fields at the end, so zero the struct and set
 * its fields by name. */
struct tx_store {
    const char *journal; /* The journal's directory. libtx creates it, but not its parents. */
    void *arg;           /* The first argument of every callback. */
    /* Checks a change against the store and the other reservations, and holds in memory what `apply` will need.
     * It must not write to the store. A failure must hold nothing, and rolls the transaction back. To let the
     * application retry, also set error->code to TX_EBUSY. */
    int (*reserve)(void *arg, const struct tx_change *change, struct tx_error *error);
    /* Ends a reservation. It comes once for each successful `reserve`, at the latest in tx_journal_close(). */
    void (*release)(void *arg, const struct tx_change *change);
    /* Stores all `changes`, in order, and `position`, in ONE atomic write. A failure must store nothing; libtx
     * then calls again, and accepts no new work meanwhile. Inside tx_journal_open(), changes come without
     * `reserve` and `release`. */
    int (*apply)(void *arg, tx_changes *changes, const char *position, struct tx_error *error);
    /* Copies the position that `apply` has stored last. It leaves the text empty if the store is new. libtx
     * calls it at the start, and checks each `apply` with it. */
    int (*get_position)(void *arg, char position[TX_POSITION_SIZE], struct tx_error *error);
    /* Forces all applied changes to disk, so that libtx may prune them. libtx calls it at the start, and before
     * it prunes the journal. It may be NULL if `apply` forces the changes itself. */
    int (*sync)(void *arg, struct tx_error *error);
    /* How long libtx remembers a committed branch, to refuse its duplicates. 0 means a day, which is also the
     * minimum. Raise it if the coordinators' setting `retention` is longer, or if your protocol can delay a
     * request for longer. */
    uint64_t retention_s;
};

/* The journal */

/* Opens or creates the journal, applies the commits that the store lacks, reserves the changes of prepared
 * branches, and starts a thread that serves the resource. Pass sizeof *store as `size`. The arguments are
 * copied.
 *
 * The options are those of libtx_participant(3). But without `options.log`, a second thread writes the log to
 * standard error. That thread drops lines if its reader hangs, even the lines that record skipped changes.
 *
 * Besides those of tx_participant_open(), the errors are:
 * TX_ELOCKED   The journal is already open. A standby should call this function again later.
 * TX_ECORRUPT  The journal is damaged. Damage to only its last write looks like a power cut, so libtx cuts that
 *              write off and logs it instead.
 * TX_EPROTO    A later release wrote the journal.
 * TX_EREFUSED  The store does not fit the journal; see "Back up and restore" in docs/guide/participant.md.
 * TX_EIO       A file or a callback has failed. */
TX_API TX_MUST_USE int tx_journal_open(tx_journal **out, const struct tx_participant_options *options,
                                       const struct tx_store *store, size_t size, struct tx_error *error);

/* For a service with its own protocol: joins the transaction of a context from txn_export(), and reserves one
 * change. Any thread may call it. It has the errors of tx_participant_join(), such as TX_EREFUSED for a
 * duplicate. After the following errors, which an application's txn_exec() can return too, the transaction can
 * only roll back:
 * TX_ESTATEMENT  `reserve` has refused the change.
 * TX_ETOOBIG     The transaction's changes exceed 1 MiB.
 * TX_EBUSY       `reserve` has asked for a retry, a write or `apply` is failing, or 64 MiB of changes are
 *                unfinished. */
TX_API TX_MUST_USE int tx_journal_add(tx_journal *j, const char *context, const char *statement, int n_values,
                                      const char *const *values, struct tx_error *error);

/* Calls `use` on this thread while no callback runs, and returns its result. There the service can read its
 * store and its reservations, and make writes that leave every reserved change possible. Any thread may call
 * it. It returns TX_EBUSY while get_position has not confirmed the last `apply`. */
TX_API TX_MUST_USE int tx_journal_access(tx_journal *j, int (*use)(void *arg, struct tx_error *error),
                                         void *arg, struct tx_error *error);

/* Stops the thread, releases all reservations and frees `j`, which may be NULL. Unprepared branches roll back,
 * and prepared ones stay in the journal. No other thread may use `j` during or after this call. A program may
 * also exit without this call. */
TX_API void tx_journal_close(tx_journal *j);

/* Files
 *
 * The journal's directory can hold these files:
 * `log`              The whole journal. It has 4 MiB for new records, including room to end each prepared
 *                    branch. When it is full, libtx writes a new one with the unfinished branches and the
 *                    remembered commits. Those commits take 80 bytes for up to 256 consecutive transactions of
 *                    a client. Each start reads them, and work pauses while they are copied. So avoid a new
 *                    client for each transaction.
 * `log.old`          The previous log, from which an older store can catch up.
 * `skipped-BRANCH`   The record of a commit that an operator has skipped. Keep it. See "If a change cannot be
 *                    applied" in docs/guide/participant.md.
 * `commit-BRANCH`    An operator creates it to commit a branch. See "A branch of a former group" in
 *                    docs/guide/participant.md.
 * `rollback-BRANCH`  An operator creates it to roll back a branch of a former group. */

#ifdef __cplusplus
}
#endif

#endif
