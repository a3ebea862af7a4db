/* txn: the state of a transaction and its list of branches. libtx.h has the public functions, and commit.h the
 * state machine for commit and rollback. */
#ifndef ASSENT_LIBTX_TXN_CORE_TXN_H
#define ASSENT_LIBTX_TXN_CORE_TXN_H

#include "libtx/client/client.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/txn/core/branch.h"
#include "libtx/txn/core/call.h"
#include "libtx/txn/core/nesting.h"
#include "libtx/txn/core/trace.h"

#define BRANCH_LIMIT_TEXT "a transaction has at most %d branches; use fewer resources in it"

struct deferred;
struct join;
struct operation;
struct run;
struct steps;

/* What follows a statement; see txn.take_result. */
enum txn_sequel {
    TXN_SEQUEL_NONE,
    TXN_SEQUEL_NEXT, /* after a success: the receiver has put the resource's next statement in its place */
    TXN_SEQUEL_STOP, /* after any statement has failed: the call ends without waiting for the others */
};

struct txn {
    struct tx_client *client;
    struct txid id; /* all zero until the transaction has begun */
    /* The id from the client's own session. It differs from `id` in a joined transaction. */
    struct txid local_id;
    struct join *join; /* see join_state.h; NULL: the client has begun the transaction itself */
    struct calls calls;
    char text[TXID_TEXT_SIZE]; /* "" if the id is private */
    bool logged;               /* the coordinator must log the outcome, for example after txn_id() or a lock */
    bool unlogged; /* the transaction ended without a record in the ledger, so there is no outcome to look up */
    bool is_id_known;  /* the program has read the id */
    bool is_timed_out; /* it is rolled back for its age, so no helper may retry it by itself */
    bool over;
    bool may_be_committed; /* it is over, and not certain to be rolled back everywhere */
    bool watches_writes;   /* see txn_watch_writes() */
    /* A far write is one that no savepoint of a connection undoes: a remote write, a job, an export or a call.
     * Agents also watch for writes while libtx sees a savepoint. Any thread may change these two. */
    atomic_uint n_far_writes;
    atomic_uint n_savepoints;
    /* For txadmin exec: the receiver of each wire_rows.transcript, or NULL; and wire_exec.is_batch. */
    void (*take_transcript)(void *arg, const char *resource, const char *transcript);
    /* If set, this gets the result of each statement of a call as soon as it ends, unless it was interrupted.
     * `e` is NULL after a success, and the statement's rows are stored then. */
    enum txn_sequel (*take_result)(void *arg, size_t i, const struct tx_error *e);
    void *receiver; /* the `arg` of both functions */
    bool sends_batches;
    /* A PostgreSQL branch has reported a command after which it cannot be prepared. Any thread may set it. */
    atomic_bool has_notified;
    bool awaits_standbys; /* see struct wire_decided */
    /* A call has failed for lack of a session, so the end waits for one. Any thread may set it. */
    atomic_bool needs_session;
    bool is_impatient; /* it was interrupted or its steps were stopped, so it does not wait for that session */
    uint64_t begun_ms;
    uint32_t timeout_ms;   /* the client's, or that of txn_set_timeout() */
    uint64_t deadline_ms;  /* when txn_run_within() must return, see time_limit.h; 0: there is no deadline */
    struct waiter *waiter; /* lets the thread sleep; set only during commit or rollback */
    struct steps *steps;   /* see step.h; NULL: the step-wise interface was not used */
    const struct operation *operation;       /* the step-wise operation in progress, or NULL */
    struct last_statements *last_statements; /* see last_statements.h; NULL: none */
    struct open_txn_entry listed;
    struct run *run; /* see run.h; NULL: the transaction is not one of txn_run() */
    struct nesting nesting;
    struct expiry expiry;
    struct deferred *deferred; /* the calls of txn_defer(), the latest first */
    uint64_t lock_requests;    /* number of lock requests that the transaction has sent */
    struct tx_error failure;   /* why it is rollback-only, from txn_fail(); code 0: it is not */
    struct tx_cause failure_cause;
    /* A refused connection forbids the commit, unless the program enlists another one for that resource. */
    struct {
        char resource[NAME_LIMIT + 1];
        struct tx_error error; /* code 0: there is none */
        struct tx_cause cause;
    } unenlisted;
    /* For txn_cause(). `bare_code` is set instead if the latest error has only a code, because any thread may
     * call txn_check(). */
    struct tx_cause cause;
    atomic_int bare_code;
    char *whole_message; /* see txn_message(); may be NULL */
    struct trace trace;
    size_t n_branches;
    struct txn_branch *branches[BRANCH_LIMIT]; /* the transaction owns its branches */
};

/* Allocates a transaction without an id. TX_EINVAL, TX_ENOMEM. */
int txn_new(struct tx_client *client, struct txn **out, struct tx_error *e);
/* Like txn_begin(), for a transaction with this deadline, or 0. TX_ETIMEOUT: the deadline has come first. */
int txn_begin_by(struct tx_client *client, uint64_t deadline_ms, struct txn **out, struct tx_error *e);
/* Begins the transaction under `id`. t->local_id must be set. */
void txn_note_begun(struct txn *t, const struct txid *id);
/* Returns whether the transaction must do without the group: it has begun without a session, or its client is
 * in OUTAGE_FAILING (outage.h). The latter can change at any time. */
bool txn_is_cut_off(const struct txn *t);
/* Returns the temporary error for a transaction that was found cut off. `what` names the feature that needs the
 * group. The caller must then make the transaction rollback-only. Any thread may call it. */
int txn_refuse_for_outage(struct txn *t, const char *what, struct tx_error *e);
/* Returns the error of txn_refuse_for_outage() if the transaction is cut off, or else TX_OK. */
int txn_check_group(struct txn *t, const char *what, struct tx_error *e);
/* Returns TX_EREFUSED if the transaction is joined. `what` names the feature that it lacks. */
int txn_check_not_joined(const struct txn *t, const char *what, struct tx_error *e);
/* Returns TX_EINVAL if the transaction belongs to another process, is over, or is busy with a step-wise
 * operation. */
int txn_check_idle(const struct txn *t, struct tx_error *e);
/* Returns TX_EINVAL if a direct branch belongs to the other interface. Nobody would execute its SQL. */
int txn_check_interface(const struct txn *t, bool is_stepwise, struct tx_error *e);

/* Adds a branch. On success the branch owns `link`, the driver's data. TX_EINVAL: the transaction is over, the
 * name is invalid, or the resource already has a branch; TX_EREFUSED: more than BRANCH_LIMIT branches;
 * TX_ENOMEM. */
int txn_add_branch(struct txn *t, enum branch_kind kind, const char *resource,
                   const struct branch_driver *driver, void *link, struct txn_branch **out, struct tx_error *e);
/* Like txn_add_branch(), without txn_check_idle() and txn_check_interface(). */
int txn_append_branch(struct txn *t, enum branch_kind kind, const char *resource,
                      const struct branch_driver *driver, void *link, struct txn_branch **out,
                      struct tx_error *e);
/* Like txn_append_branch(), but checks only BRANCH_LIMIT. */
int txn_push_branch(struct txn *t, enum branch_kind kind, const char *resource,
                    const struct branch_driver *driver, void *link, struct txn_branch **out,
                    struct tx_error *e);
/* Removes the branch that was added last. The caller owns its link again. */
void txn_drop_branch(struct txn *t, struct txn_branch *b);
/* Makes the branch known to deadlock detection (open_txns.h); a second call does nothing. Do not call
 * txn_drop_branch() afterwards. `backend` and `stamp`: see struct open_txns_branch. */
void txn_list_branch(struct txn_branch *b, uint64_t backend, uint64_t stamp);
/* Returns NULL if the resource has no branch. */
struct txn_branch *txn_find_branch(const struct txn *t, const char *resource);
/* Marks the transaction rollback-only. `e` says why. The first reason stays, but TX_EHAZARD replaces an
 * ordinary error, and TX_EHEURISTIC replaces both. */
void txn_fail(struct txn *t, const struct tx_error *e);
/* Like cause_of_code(), but knows that a program of the first interface gets TX_EROLLBACK for a deadlock. */
struct tx_cause txn_cause_of_code(const struct txn *t, int code);
/* Like txn_fail(), if more is known about the error than its code. */
void txn_fail_with(struct txn *t, const struct tx_error *e, struct tx_cause cause);
/* Sets what txn_cause() reports for the error that the caller is about to return. */
void txn_note_cause(struct txn *t, struct tx_cause cause);
/* The same for a call that returns `code`. If that marks the transaction rollback-only, the call may have just
 * failed, or may repeat the earlier error. */
void txn_note_failed_call(struct txn *t, int code);
/* The same if only the code is known; does nothing for TX_OK. Any thread may call it. Returns `code`. */
int txn_note_code(const struct txn *t, int code);
/* Returns the error that marks the transaction rollback-only, or TX_OK. */
int txn_check_failure(const struct txn *t, struct tx_error *e);
/* Returns whether that error is TX_EHEURISTIC or TX_EHAZARD, which no rollback undoes. */
bool txn_is_damaged(const struct txn *t);
/* Returns whether a retry is wrong whatever the latest error was, because it could repeat some work. */
bool txn_is_final(const struct txn *t);
/* Ends every public call that adds a branch or a statement, so that a program that overlooks an error cannot
 * commit the rest. If `rc` is an error, `e` describes it and is copied to `out`, which may be NULL. Every error
 * marks an open transaction rollback-only. Returns `rc`. */
int txn_end_call(struct txn *t, int rc, const struct tx_error *e, struct tx_error *out);
/* Like txn_end_call(), for a call that enlists a connection, but see `unenlisted`. If the connection `is_lost`,
 * TX_EINVAL is temporary. */
int txn_end_enlist(struct txn *t, const char *resource, bool is_lost, int rc, struct tx_error *e,
                   struct tx_error *out);

/* Returns whether the transaction has begun without a session. It can then only commit in one phase. */
static inline bool txn_is_private(const struct txn *t)
{
    return txid_is_private(&t->local_id);
}

/* Returns whether a single branch is the whole transaction: nothing else commits with it, and no outcome is
 * logged. Its locks then protect no other branch. */
static inline bool txn_is_lone(const struct txn *t)
{
    size_t n = 0;

    for (size_t i = 0; i < t->n_branches; i++)
        n += !t->branches[i]->is_empty;
    return n == 1 && !t->logged;
}

#endif
