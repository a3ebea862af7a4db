/* libtx for a store that cannot prepare, such as SQLite, LMDB or plain files. libtx keeps a journal of the
 * branches, and handles votes, duplicates, recovery and forced writes. The service sees only changes:
 *
 *      reserve ──▶ apply ──▶ release          after a rollback, release comes without apply
 *
 * Each committed change reaches the store exactly once. docs/guide/participant.md has a whole service.
 *
 * Threads: libtx makes one callback at a time, on its own thread or inside a function of this header. No
 * reserve and no tx_journal_access() runs between a successful apply and its releases. A callback must not call
 * a tx_journal function, and must not wait for a transaction that uses this resource.
 *
 * fork(): a journal belongs to the process that opened it. In a child, calls on it return TX_EINVAL or do
 * nothing.
 */
#ifndef LIBTX_JOURNAL_H
#define LIBTX_JOURNAL_H

#include "libtx_participant.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct tx_journal tx_journal;

/* Size of a position in bytes, including the terminating NUL. It has only letters, digits and hyphens. */
#define TX_POSITION_SIZE 64

/* The arguments of one txn_exec() or tx_journal_add(). The struct and its texts belong to libtx, and keep their
 * addresses from reserve until release. Later releases may add fields at the end. */
struct tx_change {
    const char *branch; /* the same for all changes of a transaction */
    const char *statement;
    const char *const *values; /* a value may be NULL */
    int n_values;
    int is_recovered; /* an earlier process has voted for the change, so reserve must not refuse it */
};

/* The changes for one apply: whole transactions, in the order of their commits. There may be none. */
typedef struct tx_changes tx_changes;

/* Returns the next change, or NULL after the last. libtx stops if apply succeeds before it has seen the NULL.
 */
TX_API const struct tx_change *tx_changes_next(tx_changes *changes);

/* A callback returns 0 for success. Every other value is a failure, whose reason it writes to error->msg.
 * Later releases may add fields at the end, so zero the struct and set its fields by name. */
struct tx_store {
    const char *journal; /* the journal's directory; libtx creates it, but not its parents */
    void *arg;           /* passed to every callback */
    /* Checks a change against the store and the other reservations, and holds in memory what apply will need.
     * It must not write to the store. A failure must hold nothing, and rolls the transaction back. To let the
     * application retry, also set error->code to TX_EBUSY. */
    int (*reserve)(void *arg, const struct tx_change *change, struct tx_error *error);
    /* Ends a reservation. It comes once for each successful reserve, at the latest in tx_journal_close(). */
    void (*release)(void *arg, const struct tx_change *change);
    /* Stores all `changes`, in order, and `position`, in ONE atomic write. A failure must store nothing; libtx
     * then calls again, and accepts no new work meanwhile. Inside tx_journal_open(), changes come without
     * reserve and release. */
    int (*apply)(void *arg, tx_changes *changes, const char *position, struct tx_error *error);
    /* Copies the position that apply has stored last. It leaves the text empty if the store is new. libtx calls
     * it at the start, and checks each apply with it. */
    int (*get_position)(void *arg, char position[TX_POSITION_SIZE], struct tx_error *error);
    /* Forces all applied changes to disk, so that libtx may prune them. NULL: apply forces them itself. */
    int (*sync)(void *arg, struct tx_error *error);
    /* How long libtx remembers a committed branch, to refuse its duplicates. It must cover the coordinators'
     * retention. 0 means a day, which is also the minimum. */
    uint64_t retention_s;
};

/* Opens or creates the journal, applies the commits that the store lacks, reserves the changes of prepared
 * branches, and starts a thread that serves the resource. Pass sizeof *store as `size`. The arguments are
 * copied. Without options.log, a second thread writes the log to standard error, and drops lines if its reader
 * hangs. Errors, besides those of tx_participant_open():
 * TX_ELOCKED   the journal is already open. A standby should call this again later
 * TX_ECORRUPT  the journal is damaged
 * TX_EPROTO    a later release wrote the journal
 * TX_EREFUSED  the store does not fit the journal
 * TX_EIO       a file or a callback has failed */
TX_API TX_MUST_USE int tx_journal_open(tx_journal **out, const struct tx_participant_options *options,
                                       const struct tx_store *store, size_t size, struct tx_error *error);

/* For a service with its own protocol: joins the transaction of a context from txn_export(), and reserves one
 * change. Any thread may call it. It has the errors of tx_participant_join(), such as TX_EREFUSED for a
 * duplicate. After these further errors the transaction can only roll back:
 * TX_ESTATEMENT  reserve has refused the change
 * TX_ETOOBIG     the transaction's changes exceed 1 MiB
 * TX_EBUSY       the journal or the store takes no work now */
TX_API TX_MUST_USE int tx_journal_add(tx_journal *j, const char *context, const char *statement, int n_values,
                                      const char *const *values, struct tx_error *error);

/* Calls `use` on this thread while no callback runs, and returns its result. There the service can read its
 * store and its reservations, and make writes that leave every reserved change possible. TX_EBUSY: get_position
 * has not confirmed the last apply. */
TX_API TX_MUST_USE int tx_journal_access(tx_journal *j, int (*use)(void *arg, struct tx_error *error),
                                         void *arg, struct tx_error *error);

/* Stops the thread, releases all reservations and frees `j`, which may be NULL. Unprepared branches roll back,
 * and prepared ones stay in the journal. No other thread may use `j` during or after this call. */
TX_API void tx_journal_close(tx_journal *j);

#ifdef __cplusplus
}
#endif

#endif
