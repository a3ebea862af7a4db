/* libtx for services: your own C program takes part in transactions as a resource.
 *
 * The service stores something durable (a file, an embedded database) and offers it to applications over any
 * protocol. It opens one participant, which keeps in touch with the coordinator group, and gives it four
 * callbacks. An application that calls the service inside a transaction sends the transaction's context along
 * (txn_export(), libtx.h). The service joins the transaction with it (tx_participant_join()), does its work
 * under the branch's name without making it durable or visible, and answers. Everything after that arrives as
 * callbacks:
 *
 *      join ──▶ work ──▶ prepare ──▶ commit          rollback may come instead of prepare, or after it
 * A branch is "active" from its first join until it is prepared or rolled back.
 *
 * What must be durable at each step (X/Open CAE Specification C193, chapter 2; Gray & Reuter, "Transaction
 * Processing", chapter 10; more in docs/guide/participant.md):
 *   before prepare returns TX_OK     all that commit and rollback need, under the branch's name
 *   before commit returns TX_OK      the effect, and the fact that this branch is committed
 *   before rollback returns TX_OK    the removal of everything that the branch did
 * After a restart the service must still know its prepared branches (list_in_doubt). libtx then reports their
 * outcome to it. The service never decides by itself.
 *
 * Threads: any thread may call tx_participant_join() and tx_participant_answer(), even while it holds the
 * program's own locks. libtx makes one callback at a time, from inside tx_participant_dispatch() or on its own
 * thread. It never has two callbacks open for one branch; a callback that will be answered LATER counts as
 * open. A callback may call every function here except tx_participant_close().
 *
 * fork(): a participant belongs to the process that opened it. In a child process every call on it returns at
 * once, with TX_EINVAL, -1 or nothing. A child may open its own participant, but it can set options.listen only
 * if its parent has not opened one with that option before.
 */
#ifndef LIBTX_PARTICIPANT_H
#define LIBTX_PARTICIPANT_H

#include "libtx.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct tx_participant tx_participant;

/* Size of a branch's name in bytes, including the terminating NUL. A name has only letters, digits and
 * hyphens, and is never used twice. */
#define TX_BRANCH_SIZE 100

/* What a callback can return besides TX_OK and errors. */
enum {
    TX_PARTICIPANT_READ_ONLY = 1, /* prepare: the branch changed nothing and is over */
    TX_PARTICIPANT_LATER = 2, /* tx_participant_answer() will bring the answer; not allowed for list_in_doubt */
};

/* libtx may call commit and rollback several times for one branch, also after a restart; they must then give
 * the same answer again. It may call prepare again if a request arrived twice. Arguments are valid only during
 * the call. */
struct tx_participant_callbacks {
    void *arg; /* passed to every callback */
    /* Votes.
     * TX_OK                     yes: the branch is durably prepared, or was before, or is already committed.
     *                           From now on only commit or rollback may end it, whatever happens to this
     *                           process
     * TX_PARTICIPANT_READ_ONLY  the branch has changed nothing. This is 1, so never return 1 for a failure
     * TX_EROLLBACK              no, as is any other value. libtx then calls rollback */
    int (*prepare)(void *arg, const char *branch);
    /* Commits a prepared branch.
     * TX_OK          the branch is committed, by this call or an earlier one
     * TX_ENOTFOUND   the service does not know the branch as prepared or as committed; an active branch is
     *                not prepared. libtx reports a hazard to the operator, and never takes this for success
     * TX_EHEURISTIC  somebody has rolled the branch back by hand; libtx reports it
     * other values   not possible now; libtx calls again */
    int (*commit)(void *arg, const char *branch);
    /* Rolls a branch back. It may be prepared, still active (its application has gone), or unknown to the
     * service. The first call comes when the application rolls back or is silent for its
     * transaction's timeout, when its session ends, or when an operator aborts the transaction.
     * TX_OK          nothing of the branch is left
     * TX_EHEURISTIC  the branch is committed: somebody committed it by hand, or it ended long ago and only
     *                an old request arrived again. libtx does not call again, and reports it if the
     *                coordinator had asked
     * other values   not possible now; libtx calls again */
    int (*rollback)(void *arg, const char *branch);
    /* Calls found(list, branch, age_ms) for every prepared branch that is neither committed nor rolled back,
     * before it returns. Returns TX_OK, or an error. libtx calls this before any other callback, then about
     * every second, and before it rolls back an active branch.
     *
     * `age_ms` says how long ago the branch was prepared. libtx asks the coordinator about branches older than
     * a second, and operators see the age. If the service does not know it, it may pass 0; libtx then counts
     * from the moment it first heard of the branch. */
    int (*list_in_doubt)(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list);
    /* Executes one statement of txn_exec(), in an active branch. libtx has already joined the transaction.
     * NULL: this service takes no statements. `result` is a buffer of `size` bytes for a text that the
     * application reads as one row with one column; "" means no row. TX_OK; TX_ESTATEMENT: refused, with the
     * reason in `result`, and the transaction can only be rolled back. */
    int (*exec)(void *arg, const char *branch, const char *statement, int n_values, const char *const *values,
                char *result, size_t size);
};

/* A field that is zero or NULL means the default, given in [brackets]. */
struct tx_participant_options {
    const char *resource;     /* the name that applications use; required */
    const char *coordinators; /* as in struct tx_client_options */
    const char *name;         /* name of this process, for txadmin; at most 63 bytes [the resource's name] */
    const char *listen; /* "tcp://host:port" for txn_exec() and rollbacks that applications send directly [none:
                           they come through the coordinator] */
    const char *advertise; /* the address that others must use to reach `listen`, if it differs (it listens on
                              all addresses, or behind NAT) [listen] */
    unsigned scan_interval_ms; /* time between two calls of list_in_doubt [1000] */
    /* Receives log messages for the operator, each a line of key=value pairs without a newline. libtx calls it
     * on whatever thread is inside libtx, and holds its lock meanwhile. So this function must not call anything
     * here, and must not block: commits wait for it. [no log] */
    void (*log)(void *arg, const char *line);
    void *log_arg;
    /* As in struct tx_client_options; the key needs the role "agent" for this resource. */
    const char *identity, *keys;
    int insecure;
};

/* Opens a participant. It waits up to two seconds for a coordinator to check the role of its key. Without an
 * answer, or if the key is not added yet, it succeeds, and keeps trying once it is started or dispatched.
 * Options are copied. On success the caller owns *out and frees it with tx_participant_close(). Errors:
 * TX_EINVAL (wrong options, no identity, or a missing callback), TX_EREFUSED (other users may read the key
 * file; or `insecure` with an address on another machine), TX_EIO (cannot listen, or cannot read a file),
 * TX_EDENIED (the key lacks the role agent), TX_ENOMEM. */
TX_API TX_MUST_USE int tx_participant_open(tx_participant **out, const struct tx_participant_options *options,
                                           const struct tx_participant_callbacks *callbacks,
                                           struct tx_error *error);

/* Ends libtx's thread. After this no callback comes and no join succeeds. tx_participant_answer() still works,
 * so the program can wait for its own threads that still have to answer a callback. Do not call it from a
 * callback. */
TX_API void tx_participant_stop(tx_participant *p);

/* Stops the participant, if tx_participant_stop() has not done so, and frees it. It waits up to a second for
 * the coordinators to learn of the last commits.
 *
 * It calls rollback once for each active branch and ignores the answer. It does not do so if list_in_doubt
 * fails or names the branch. Prepared branches stay, as do those whose prepare, commit or rollback has no
 * answer yet: list_in_doubt must report them when the program opens the next participant.
 *
 * No thread may use `p` after this call. A program whose threads do so calls tx_participant_stop() first, and
 * then waits for them. `p` may be NULL. */
TX_API void tx_participant_close(tx_participant *p);

/* Starts a thread that makes the callbacks, until tx_participant_close(). A service with its own event loop can
 * use tx_participant_dispatch() instead. TX_ENOMEM. */
TX_API TX_MUST_USE int tx_participant_start(tx_participant *p, struct tx_error *error);

/* These functions let the service's own event loop make the callbacks. The loop polls the descriptor of
 * tx_participant_fd() for reading; the descriptor never changes. It waits at most tx_participant_timeout_ms(),
 * a timeout for poll(). Then, or earlier, it calls tx_participant_dispatch(), which makes the callbacks. Called
 * from a callback, or while another thread is in one, tx_participant_dispatch() does nothing. It begins no
 * callback after 10 ms, so that the loop's other work goes on; the descriptor is then readable again. */
TX_API int tx_participant_fd(const tx_participant *p);
TX_API int tx_participant_timeout_ms(tx_participant *p);
TX_API void tx_participant_dispatch(tx_participant *p);

/* Joins the transaction whose context arrived with an application's request. Call it before you do the
 * request's work. It writes the branch's name to `branch`; all requests of one transaction get the same name.
 *
 * libtx refuses a duplicate request while this participant is open (until ten minutes after the branch's end),
 * and after a restart while the branch is prepared. But only the service knows whether a branch is committed.
 * So do the work only if the service does not know the branch, or knows it as active. If it has prepared or
 * committed the branch, the request is a duplicate, and the service must refuse it. For this it must remember
 * committed branches for a day (as long as the coordinators' --retention); docs/guide/participant.md explains
 * why.
 *
 * Errors: TX_EINVAL: not a context, or one for another resource. TX_EREFUSED: this context was used before.
 * TX_EROLLBACK: the branch is over, or the service has lost an earlier request of it in a restart; do not do
 * the work. TX_EUNREACHABLE: not ready yet, because libtx has not reached a coordinator, or list_in_doubt has
 * not succeeded; or this process gets no work, because it is a standby or its store lacks commits. TX_EDENIED:
 * the key has turned out to lack the role agent. The transaction cannot commit until each of its contexts has
 * been joined successfully. */
TX_API TX_MUST_USE int tx_participant_join(tx_participant *p, const char *context, char branch[TX_BRANCH_SIZE],
                                           struct tx_error *error);

/* Answers a callback that returned TX_PARTICIPANT_LATER, with the value that the callback would have returned.
 * Any thread may call it, even before the callback has returned. Every such callback needs an answer; until
 * then libtx makes no other callback for the branch. `result` is the text of exec, or the reason why another
 * callback fails; it may be NULL. So with a reason, the answer 1 is a failure, and not read-only. */
TX_API void tx_participant_answer(tx_participant *p, const char *branch, int answer, const char *result);

/* Stores the reason why a callback fails, and returns an error for the callback to return: `answer` if it is
 * negative, otherwise TX_EIO, or TX_ESTATEMENT in exec. Only a callback may call it:
 *
 *      return tx_participant_fail(p, TX_EROLLBACK, "only 3 nails are left");
 *
 * If prepare fails, the application reads the reason in its tx_error, and operators see it (txadmin show).
 * Reasons of commit, rollback and list_in_doubt stay in the agent's reports until the callback succeeds. libtx
 * keeps up to 255 bytes. */
TX_API int tx_participant_fail(tx_participant *p, int answer, const char *reason);

#ifdef __cplusplus
}
#endif

#endif
