/* libtx_participant: let your own service take part in transactions.
 *
 * The service stores something durable, as in a file or an embedded database, and offers it to applications
 * over any protocol. It opens one participant under a resource's name, and gives it callbacks. The participant
 * keeps in touch with the coordinator group. If your store cannot prepare, use libtx_journal(3) instead.
 *
 * An application that calls the service inside a transaction sends the transaction's context along, which it
 * gets from txn_export(). The service passes the context to tx_participant_join(), does its work under the
 * branch's name without making it durable or visible, and answers. Everything after that arrives as callbacks:
 *
 *      join ──▶ work ──▶ prepare ──▶ commit
 *
 * `rollback` may come instead of `prepare`, or after it. A branch is "active" from its first join until it is
 * prepared or rolled back.
 *
 * Before a callback returns TX_OK, the following must be durable (X/Open CAE Specification C193, chapter 2;
 * Gray and Reuter, "Transaction Processing", chapter 10):
 * `prepare`   All that `commit` and `rollback` need, under the branch's name.
 * `commit`    The effect, and the fact that this branch is committed.
 * `rollback`  The removal of everything that the branch did.
 *
 * After a restart the service must still know its prepared branches, and name them in list_in_doubt. libtx then
 * reports their outcome to it. The service never decides by itself. Read "The contract" in
 * docs/guide/participant.md before you write the callbacks.
 *
 * Any thread may call tx_participant_join() and tx_participant_answer(), even while it holds the program's own
 * locks. libtx makes one callback at a time, from inside tx_participant_dispatch() or on its own thread. It
 * never has two callbacks open for one branch, and a callback that will be answered later counts as open. A
 * callback may call every function here except tx_participant_stop() and tx_participant_close(). Do not run a
 * transaction that uses this participant on the thread that makes the callbacks, because it would wait for
 * itself.
 *
 * A participant belongs to the process that opened it. After fork(), each of the child's calls on it returns at
 * once, with TX_EINVAL, -1 or nothing. A child may open its own participant, but it can set `options.listen`
 * only if its parent has not opened one with that option before.
 *
 * If libtx has no memory to track a prepared branch, it writes `event=no_memory` to standard error and aborts
 * the program. It finishes the branch after a restart.
 */
#ifndef LIBTX_PARTICIPANT_H
#define LIBTX_PARTICIPANT_H

#include "libtx.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Callbacks and options */

/* An open participant, which serves one resource. */
typedef struct tx_participant tx_participant;

/* Size of a branch's name in bytes, including the terminating NUL. A name has only letters, digits and
 * hyphens, and is never used twice. */
#define TX_BRANCH_SIZE 100

/* What a callback can return besides TX_OK and errors. */
enum {
    /* From `prepare`, this says that the branch has changed nothing and is over. */
    TX_PARTICIPANT_READ_ONLY = 1,
    /* This says that tx_participant_answer() will bring the answer. list_in_doubt must not return it. */
    TX_PARTICIPANT_LATER = 2,
};

/* libtx may call `commit` and `rollback` several times for one branch, also after a restart; they must then
 * give the same answer again. It may call `prepare` again if a request arrived twice. Arguments are valid only
 * during the call. */
struct tx_participant_callbacks {
    void *arg; /* The first argument of every callback. */
    /* Votes, with one of these results:
     * TX_OK                     Yes. The branch is durably prepared, or was before, or is already committed.
     *                           From now on only `commit` or `rollback` may end it, whatever happens to this
     *                           process.
     * TX_PARTICIPANT_READ_ONLY  The branch has changed nothing. This is 1, so never return 1 for a failure.
     * TX_EROLLBACK              No. Any other value means the same. libtx then calls `rollback`. */
    int (*prepare)(void *arg, const char *branch);
    /* Commits a prepared branch, and returns one of these results:
     * TX_OK          The branch is committed, by this call or an earlier one.
     * TX_ENOTFOUND   The service does not know the branch as prepared or as committed. An active branch is not
     *                prepared. libtx reports a hazard to the operator, and never takes this for success.
     * TX_EHEURISTIC  Somebody has rolled the branch back by hand. libtx reports that.
     * other values   The commit is not possible now, so libtx calls again. */
    int (*commit)(void *arg, const char *branch);
    /* Rolls a branch back. It may be prepared, still active (its application has gone), or unknown to the
     * service. The first call comes when the application rolls back or is silent for its transaction's timeout,
     * when its session ends, or when an operator aborts the transaction. Return one of these results:
     * TX_OK          Nothing of the branch is left.
     * TX_EHEURISTIC  The branch is committed. Either somebody committed it by hand, or it ended long ago and
     *                only an old request arrived again. libtx does not call again, and reports the branch if
     *                the coordinator had asked.
     * other values   The rollback is not possible now, so libtx calls again. */
    int (*rollback)(void *arg, const char *branch);
    /* Calls `found(list, branch, age_ms)` for every prepared branch that is neither committed nor rolled back,
     * before it returns. Returns TX_OK, or an error. libtx calls this before any other callback, then about
     * every second, and before it rolls back an active branch.
     *
     * `age_ms` says how long ago the branch was prepared. libtx asks the coordinator about branches older than
     * a second, and operators see the age. If the service does not know it, it may pass 0; libtx then counts
     * from the moment it first heard of the branch. */
    int (*list_in_doubt)(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list);
    /* Executes one statement of txn_exec(), in an active branch. libtx has already joined the transaction. This
     * callback may be NULL if the service takes no statements.
     *
     * `result` is a buffer of `size` bytes for a text that the application reads as one row with one column. An
     * empty text means no row. Return TX_OK, or refuse the statement with TX_ESTATEMENT and write the reason to
     * `result`. The transaction can then only be rolled back. */
    int (*exec)(void *arg, const char *branch, const char *statement, int n_values, const char *const *values,
                char *result, size_t size);
};

/* A field that is zero or NULL means the default. */
struct tx_participant_options {
    /* The name that applications use. It is required. */
    const char *resource;
    /* As in struct tx_client_options. */
    const char *coordinators;
    /* The name of this process in txadmin, at most 63 bytes. Default: the resource's name. */
    const char *name;
    /* The address, as "tcp://host:port", for txn_exec() and for the rollbacks that applications send directly.
     * Default: none, and the rollbacks then come through the coordinator. */
    const char *listen;
    /* The address that others must use to reach `listen`, as when the participant listens on all addresses or
     * is behind NAT. Default: `listen`. */
    const char *advertise;
    /* The time between two calls of list_in_doubt. Default: 1000. */
    unsigned scan_interval_ms;
    /* Receives log messages for the operator, each a line of key=value pairs without a newline. libtx calls it
     * on whatever thread is inside libtx, and holds its lock meanwhile. So this function must not call anything
     * here, and must not block: commits wait for it. Default: no log. */
    void (*log)(void *arg, const char *line);
    /* The first argument of `log`. */
    void *log_arg;
    /* As in struct tx_client_options. The key needs the role "agent" for this resource. */
    const char *identity, *keys;
    /* As in struct tx_client_options. */
    int insecure;
};

/* Running and stopping */

/* Opens a participant, and copies the options. On success the caller owns *out, and frees it with
 * tx_participant_close().
 *
 * It waits up to two seconds for a coordinator to check the role of its key. Without an answer, or if the key
 * is not added yet, it succeeds, and keeps trying once it is started or dispatched. The log then shows the
 * reason under `event=coordinator`. Besides TX_ENOMEM, the errors are:
 * TX_EINVAL    An option is wrong, the program has no identity, or a callback is missing.
 * TX_EREFUSED  Other users may read the key file, or `insecure` is set with an address on another machine.
 * TX_EIO       The participant cannot listen, or cannot read a file.
 * TX_EDENIED   The key lacks the role "agent". */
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
 * It calls `rollback` once for each active branch and ignores the answer. It does not do so if list_in_doubt
 * fails or names the branch. Prepared branches stay, as do those whose `prepare`, `commit` or `rollback` has no
 * answer yet: list_in_doubt must report them when the program opens the next participant.
 *
 * No thread may use `p` after this call. A program whose threads do so calls tx_participant_stop() first, and
 * then waits for them. `p` may be NULL. */
TX_API void tx_participant_close(tx_participant *p);

/* Starts a thread that makes the callbacks, until tx_participant_close(). A service with its own event loop can
 * use tx_participant_dispatch() instead. It can fail with TX_ENOMEM. */
TX_API TX_MUST_USE int tx_participant_start(tx_participant *p, struct tx_error *error);

/* These functions let the service's own event loop make the callbacks. The loop polls the descriptor of
 * tx_participant_fd() for reading; the descriptor never changes. It waits at most tx_participant_timeout_ms(),
 * a timeout for poll(). Then, or earlier, it calls tx_participant_dispatch(), which makes the callbacks. Called
 * from a callback, or while another thread is in one, tx_participant_dispatch() does nothing.
 *
 * tx_participant_dispatch() begins no callback after 10 ms, so that the loop's other work goes on, such as
 * forcing its votes to disk. The descriptor is then readable again. */
TX_API int tx_participant_fd(const tx_participant *p);
TX_API int tx_participant_timeout_ms(tx_participant *p);
TX_API void tx_participant_dispatch(tx_participant *p);

/* Joining and answering */

/* Joins the transaction whose context arrived with an application's request. Call it before you do the
 * request's work. It writes the branch's name to `branch`; all requests of one transaction get the same name.
 *
 * libtx refuses a duplicate request while this participant is open (until ten minutes after the branch's end),
 * and after a restart while the branch is prepared. But only the service knows whether a branch is committed.
 * So do the work only if the service does not know the branch, or knows it as active. If it has prepared or
 * committed the branch, the request is a duplicate, and the service must refuse it. For this it must remember
 * committed branches for at least a day, as "The contract" in docs/guide/participant.md explains.
 *
 * The transaction cannot commit until each of its contexts has been joined successfully. Do not do the work
 * after any of these errors:
 * TX_EINVAL        The text is not a context, or is one for another resource.
 * TX_EREFUSED      This context was used before, so the request is a duplicate.
 * TX_EROLLBACK     The branch is over, or the service has lost an earlier request of it in a restart.
 * TX_EUNREACHABLE  The participant is not ready yet, because libtx has not reached a coordinator, or
 *                  list_in_doubt has not succeeded. Or this process gets no work, because it is a standby or
 *                  its store lacks commits.
 * TX_EDENIED       The key has turned out to lack the role "agent". */
TX_API TX_MUST_USE int tx_participant_join(tx_participant *p, const char *context, char branch[TX_BRANCH_SIZE],
                                           struct tx_error *error);

/* Answers a callback that returned TX_PARTICIPANT_LATER, with the value that the callback would have returned.
 * Any thread may call it, even before the callback has returned. Every such callback needs an answer; until
 * then libtx makes no other callback for the branch. `result` is the text of `exec`, or the reason why another
 * callback fails; it may be NULL. So with a reason, the answer 1 is a failure, and not read-only. */
TX_API void tx_participant_answer(tx_participant *p, const char *branch, int answer, const char *result);

/* Stores the reason why a callback fails, and returns an error for the callback to return. That error is
 * `answer` if it is negative, and otherwise TX_EIO, or TX_ESTATEMENT in `exec`. Only a callback may call this
 * function:
 *
 *      return tx_participant_fail(p, TX_EROLLBACK, "out of stock");
 *
 * If `prepare` fails, the application reads the reason in its tx_error, and operators see it in `txadmin show`.
 * The reasons of `commit`, `rollback` and list_in_doubt stay in the agent's reports until the callback
 * succeeds. libtx keeps up to 255 bytes.
 *
 * To let the application retry, pass TX_EUNREACHABLE, TX_ETIMEOUT, TX_EBUSY, TX_EDEADLOCK or TX_ELOCKED as
 * `answer`. To pass on a database's code, begin the reason with that code, as in "40001: conflict". */
TX_API int tx_participant_fail(tx_participant *p, int answer, const char *reason);

#ifdef __cplusplus
}
#endif

#endif
