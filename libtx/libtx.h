/* libtx: atomic commit across databases.
 *
 * A program opens one client, and runs transactions on it with txn_run(). In each transaction it enlists the
 * database connections that it already has (libtx_pg.h, libtx_mariadb.h), or executes statements through an
 * agent. Then it commits: all branches commit, or none does. The guide "C" in docs/guide/c.md has examples, and
 * shows how to compile and link a program.
 *
 * A function that takes `error` returns TX_OK, which is 0, or a negative code. "All codes" in
 * docs/reference/errors.md explains each code. After most errors, a transaction can only be rolled back. But an
 * error from txn_commit() does not always mean a rollback, so ask tx_result_of() before you repeat a
 * transaction.
 *
 * Any number of threads may share a tx_client. A transaction and the connections enlisted in it belong to one
 * thread at a time. The library's own threads block all signals except those that the kernel sends to a thread
 * for its own fault, such as SIGSEGV.
 *
 * After fork(), a child process opens its own client, even if its parent has one open. The parent's client and
 * transactions remain the parent's. In the child, every call on them returns TX_EINVAL at once, and the
 * functions that free them do nothing. The child must not use the parent's database connections either.
 *
 * If any of the descriptors 0 to 2 is closed, the library fills it with a placeholder, so that the library's
 * own files never get your output. So close these descriptors before your first call of the library, or
 * redirect them with dup2().
 *
 * Standards
 *
 * The terms are those of X/Open. The function names differ, so a program can link a TX library (tx_open,
 * tx_commit, …) too. But one source file cannot include both libtx.h and X/Open's tx.h, because both define
 * TX_OK and TX_EINVAL.
 *
 * The sources are X/Open's CAE Specifications C504, "The TX Specification", and C193, "The XA
 * Specification".
 */
#ifndef LIBTX_H
#define LIBTX_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The version of the interface that the program is written for. */
#ifndef TX_INTERFACE
#define TX_INTERFACE 2
#elif TX_INTERFACE < 2
#error \
    "TX_INTERFACE 1 is gone. Remove its definition, and handle TX_EDEADLOCK wherever you handle TX_EROLLBACK."
#endif

#define TX_LINK_AS(symbol) __asm__(symbol)

/* The symbols of tx_client_open(), tx_client_open_2() and tx_client_new() end in this suffix, which stands for
 * the struct's layout. So the library reads only the fields that a program was built with, and an older library
 * fails with an undefined symbol. */
/* make generate: suffix, from libtx/client/options.toml */
#define TX_OPTIONS_SUFFIX "_options_17"
/* end */

#if defined(__GNUC__)
#define TX_API __attribute__((visibility("default")))
#define TX_MUST_USE __attribute__((warn_unused_result))
#else
#define TX_API
#define TX_MUST_USE
#endif

#define TX_VERSION "0.13.0"

/* Every error that this library returns: X(name, code, text). Codes are stable. */
#define TX_ERROR_LIST(X)                                                                          \
    X(TX_OK, 0, "success")                                                                        \
    X(TX_EINVAL, -1, "invalid argument or state")                                                 \
    X(TX_ENOMEM, -2, "out of memory")                                                             \
    X(TX_EIO, -3, "input/output error")                                                           \
    X(TX_ECORRUPT, -4, "stored data is damaged")                                                  \
    X(TX_EPROTO, -5, "malformed message or incompatible version")                                 \
    X(TX_EBUSY, -6, "a limit is reached; try again later")                                        \
    X(TX_ETIMEOUT, -7, "no answer in time")                                                       \
    X(TX_EUNREACHABLE, -8, "no coordinator or agent can be reached")                              \
    X(TX_ENOTLEADER, -9, "this coordinator does not lead its group")                              \
    X(TX_ESESSION, -10, "the session has expired or is not known")                                \
    X(TX_EROLLBACK, -11, "the transaction was rolled back")                                       \
    X(TX_EINDOUBT, -12, "the outcome is not known yet")                                           \
    X(TX_EHEURISTIC, -13, "a branch was finished against the decision (heuristic outcome)")       \
    X(TX_EHAZARD, -14, "a branch may have been finished against the decision (heuristic hazard)") \
    X(TX_ENOTFOUND, -15, "not found")                                                             \
    X(TX_ESTATEMENT, -16, "the resource refused the statement")                                   \
    X(TX_ETOOBIG, -17, "larger than the size limit of a message")                                 \
    X(TX_EREFUSED, -18, "refused")                                                                \
    X(TX_EUNKNOWN, -19, "it is not known whether the request took effect")                        \
    X(TX_EDENIED, -20, "not permitted")                                                           \
    X(TX_EDEADLOCK, -21, "the transaction was the victim of a deadlock")                          \
    X(TX_ELOCKED, -22, "somebody else holds the lock")                                            \
    X(TX_ELOCKLOST, -23, "the lock was lost")

enum tx_err {
#define TX_ERROR_ENUM(name, code, text) name = (code),
    TX_ERROR_LIST(TX_ERROR_ENUM)
#undef TX_ERROR_ENUM
};

/* Errors */

/* Describes an error for people: `code` is an enum tx_err, and `msg` names the cause and the remedy. A function
 * fills it whenever it returns non-zero. Every function also accepts NULL in its place. */
struct tx_error {
    int code;
    char msg[256];
};

/* What a program can know about an error besides its code. */
struct tx_cause {
    char resource[64]; /* The resource that has failed, or "" if none is to blame. */
    char sqlstate[6];  /* The SQLSTATE, or "" if the database has given none. */
    unsigned number;   /* MariaDB's or MySQL's number for the error, or 0 if there is none. */
    int is_temporary;  /* 1 if nothing is committed, and running the whole transaction again can succeed. */
};

/* Returns a fixed text for a code, and never NULL. */
TX_API const char *tx_strerror(int code);

/* Clients */

/* A program's connection to a group of coordinators. Most programs need only one. */
typedef struct tx_client tx_client;

/* A field that is zero or NULL means the default. Later releases may add fields at the end, so zero the struct
 * and set its fields by name. "Client options" in docs/reference/configuration.md says more about each. */
struct tx_client_options {
    /* make generate: fields, from libtx/client/options.toml */
    /* The coordinators, as "tcp://host:port,…". Default: $ASSENT_COORDINATORS, else tcp://127.0.0.1:7401. */
    const char *coordinators;
    /* The name that txadmin shows: one line of UTF-8, at most 63 bytes. Default: the program's name. */
    const char *application_name;
    /* The wait for a coordinator, before TX_EUNREACHABLE. Default: 5000. */
    unsigned connect_timeout_ms;
    /* How long a silent program keeps its session. The coordinators' silence_timeout may roll back its
     * transactions sooner. Default: 30000. */
    unsigned session_timeout_ms;
    /* The age at which an undecided transaction is rolled back. Default: 60000. */
    unsigned transaction_timeout_ms;
    /* The wait for a commit's outcome, before TX_EINDOUBT. Default: 30000. */
    unsigned commit_timeout_ms;
    /* The file with this program's key, from txadmin keygen. Default: $ASSENT_IDENTITY. */
    const char *identity;
    /* The file with the public keys of the trusted coordinators. Default: $ASSENT_KEYS, else
     * /etc/assent/keys. */
    const char *keys;
    /* No key and no encryption, for coordinators on this machine only. 1 means on. Default:
     * $ASSENT_INSECURE. */
    int insecure;
    /* With TXN_DECISION_LOGGED, a commit returns one round trip earlier; the C guide has the risks. 1 means on,
     * and -1 off. Default: $ASSENT_PARALLEL_COMMIT, else off. */
    int parallel_commit;
    /* Whether txn_run() reopens a lost connection, without its session state: "always" or "never". Default:
     * $ASSENT_RECONNECT, else never. */
    const char *reconnect;
    /* After a connect timeout without an answer, calls that need a coordinator "wait", or "fail" at once.
     * Default: $ASSENT_OUTAGE, else wait. */
    const char *outage;
    /* Declares that plain SELECTs write nothing in MariaDB or MySQL, not even through a view. Only the
     * step-wise interface with TX_ANNOUNCES reads it; txn_enlist_mariadb() ignores it. 1 means on, and -1 off.
     * Default: $ASSENT_READ_ONLY_SELECTS, else off. */
    int read_only_selects;
    int reserved_13; /* must be zero */
    /* With an authority: "require" its certificates, or "prefer" them. Default: $ASSENT_TLS, else require. */
    const char *tls;
    /* The PEM file with the authorities that must vouch for the servers. Default: $ASSENT_TLS_CA. */
    const char *tls_ca;
    /* The PEM file with this program's certificate from such an authority. Default: $ASSENT_TLS_CERT. */
    const char *tls_cert;
    /* The PEM file with the private key of that certificate. Default: $ASSENT_TLS_KEY. */
    const char *tls_key;
    /* end */
};

/* Opens a session with the coordinator group. `options` may be NULL, which selects all defaults. On success the
 * caller owns *out, and frees it with tx_client_close(). Besides TX_EIO, TX_EUNREACHABLE, TX_ETIMEOUT, TX_EBUSY
 * and TX_ENOMEM, it can return these errors:
 * TX_EINVAL    An option is wrong, or the program has no identity.
 * TX_EREFUSED  Other users may read the key file, or `insecure` is set with a coordinator on another machine.
 * TX_EDENIED   No coordinator accepts this program's key, or this program trusts none of them. */
TX_API TX_MUST_USE int tx_client_open(tx_client **out, const struct tx_client_options *options,
                                      struct tx_error *error) TX_LINK_AS("tx_client_open_2" TX_OPTIONS_SUFFIX);

/* Another name for tx_client_open(). */
TX_API TX_MUST_USE int tx_client_open_2(tx_client **out, const struct tx_client_options *options,
                                        struct tx_error *error)
    TX_LINK_AS("tx_client_open_2" TX_OPTIONS_SUFFIX);

/* Like tx_client_open(), but needs no coordinator yet: the client opens its session when it is first used. So
 * an outage does not keep the program from starting. It can fail with TX_EINVAL, TX_EIO, TX_EREFUSED or
 * TX_ENOMEM. */
TX_API TX_MUST_USE int tx_client_new(tx_client **out, const struct tx_client_options *options,
                                     struct tx_error *error) TX_LINK_AS("tx_client_new" TX_OPTIONS_SUFFIX);

/* The function behind the three above, for bindings that have their own copy of the options' struct. `size` is
 * the size of that copy. The library reads no further, and uses the defaults for the rest. If the copy is
 * larger than the library's struct, the extra bytes must be zero, or the result is TX_EINVAL. `version` is
 * TX_INTERFACE. `connects` is 1 to open the session now, or 0 to leave that to the first use.
 *
 * A program that uses dlsym() must look up this function, because the symbols of the other three have a
 * suffix. */
TX_API TX_MUST_USE int tx_client_create(tx_client **out, const struct tx_client_options *options, size_t size,
                                        int version, int connects, struct tx_error *error);

/* Ends the session and frees the client. The caller must first free its transactions and snapshots, and release
 * its locks. The call waits up to two seconds if the coordinators do not answer. `client` may be NULL.
 *
 * If a program exits without this call, its named locks and its undecided prepared branches may stay until
 * session_timeout_ms is over. */
TX_API void tx_client_close(tx_client *client);

/* Counters */

/* The number of buckets in the histogram of the commits' durations. */
#define TX_BUCKETS 18

/* One bucket of a cumulative histogram, as in Prometheus: the commits that took at most `up_to_us`. */
struct tx_bucket {
    uint64_t up_to_us, commits;
};

/* What a client has done since it was opened. A commit here is a call of txn_commit() that has ended a
 * transaction. Later releases may add fields at the end. */
struct tx_stats {
    uint64_t begun;       /* The transactions that have begun. */
    uint64_t rolled_back; /* The transactions that txn_rollback() or txn_free() has ended. */
    uint64_t committed;   /* The commits that returned TX_OK. */
    uint64_t unfinished;  /* The commits that returned TX_ETIMEOUT, and so left branches to the agents. */
    uint64_t aborted;     /* The commits that returned TX_EROLLBACK or TX_EDEADLOCK. */
    uint64_t in_doubt;    /* The commits that returned TX_EINDOUBT. */
    uint64_t heuristic;   /* The commits that returned TX_EHEURISTIC. */
    uint64_t hazard;      /* The commits that returned TX_EHAZARD. */
    uint64_t commit_us;   /* The total duration of all commits. */
    /* The commits' durations. The buckets are sorted by their bounds, and the last bound is UINT64_MAX. */
    struct tx_bucket latency[TX_BUCKETS];
};

/* Copies the client's counters, all as of the same moment. Sends no message. Pass sizeof *stats as `size`: then
 * the program works with every release of the library, which sets fields that it does not know to 0. It returns
 * TX_EINVAL if an argument is NULL. */
TX_API int tx_client_stats(tx_client *client, struct tx_stats *stats, size_t size);

/* Running a transaction */

/* One transaction. */
typedef struct txn txn;

/* Selects when txn_commit() returns (X/Open's characteristic commit_return). */
enum txn_return {
    /* It returns after every branch has committed, so the caller can read its own writes. */
    TXN_COMPLETED,
    /* It returns as soon as the outcome is certain. Agents commit the branches afterwards, so
     * max_prepared_transactions must allow more branches than the program has connections. With the option
     * parallel_commit it returns even earlier, but read the risks of "Parallel commit" in docs/guide/c.md
     * first. */
    TXN_DECISION_LOGGED,
};

/* The statements of one transaction. Returns 0 to commit. Any other value rolls back, and `error` may say why.
 * It must not use `t` after it has returned. */
typedef int txn_work(txn *t, void *arg, struct tx_error *error);

/* Size of a transaction's id in bytes, including the terminating NUL. */
#define TXN_ID_SIZE 128

/* Begins a transaction, calls `work`, and commits. After a temporary error, such as a deadlock, a serialization
 * failure or a lost connection, it pauses and starts again, for at most `attempts` attempts (0: five). So
 * `work` must do nothing outside the transaction that must not happen twice. It should enlist its connections
 * first, and can pass its own results through `arg`.
 *
 * `work` checks each statement, and returns non-zero if one fails. The library has seen the error, and judges
 * it. The library also rolls back if a C++ exception or pthread_cancel() ends `work`, except in libtx-core.
 *
 * At the transaction's timeout, the library cancels the running statements, and does not try again. If `work`
 * has not returned a second later, the library cuts the enlisted connections to free their locks.
 *
 * To get past lost connections, `work` takes its connections in each call, and returns them with txn_defer().
 * Otherwise the library reopens a lost one when `work` enlists it, but only if the option `reconnect` is
 * "always", because the new session lacks the old one's settings. That enlisting call still fails, and `work`
 * starts again at once, which counts as an attempt only if `attempts` is 1. Without that option, `work` is
 * called again once it can see the loss, and may then open the connection itself.
 *
 * `work` may commit by itself, to choose TXN_DECISION_LOGGED or to call txn_cause() or txn_trace() afterwards.
 * That commit's result then counts.
 *
 * To combine functions, pass `t` down. While `t` is open, a nested txn_run() or txn_begin() fails, and forbids
 * the commit of `t`, unless it is in tx_outside(). Coroutines that share a thread must identify themselves with
 * tx_set_owner(), or their transactions count as nested.
 *
 * `id` may be NULL. Otherwise it gets what txn_id() returns after the last attempt. The results are:
 * TX_OK          The transaction is committed. If a database is down, its agent finishes that branch later.
 * TX_EROLLBACK   Nothing of this transaction is committed. The message says why, and comes from `work` if that
 *                has left one.
 * TX_EINDOUBT    The outcome is unknown. Look it up with `id`, or as the message says if `id` is empty.
 * TX_EHEURISTIC  A branch was finished against the decision.
 * TX_EHAZARD     A branch may have been finished against the decision.
 * TX_EINVAL      Nothing was done, because an argument is NULL, or the client is another process's. */
TX_API TX_MUST_USE int txn_run(tx_client *client, txn_work *work, void *arg, unsigned attempts,
                               char id[TXN_ID_SIZE], struct tx_error *error);

/* What txn_run_within() reports about its last attempt. Later releases may add fields at the end. */
struct txn_report {
    char id[TXN_ID_SIZE];  /* The transaction's id, as from txn_run(). */
    struct tx_cause cause; /* Why the attempt was rolled back. It is all zero after any other outcome. */
    int result;            /* What `work` has returned, or 0 if the attempt did not call it. */
    unsigned attempts;     /* How many attempts there were. */
};

/* Like txn_run(), but it has a deadline, and reports why it has failed. Pass sizeof *report as `size`. `report`
 * may be NULL.
 *
 * The deadline is `limit_ms` after the call, and covers all attempts, their pauses and the commit. 0 means no
 * deadline. At the deadline the library cancels a running statement, and stops waiting for coordinators and
 * databases. The result is then one of those of txn_run(): a commit, a rollback with a temporary cause, or
 * TX_EINDOUBT with the id. Agents finish any branch that remains, and so the changes of such a commit may
 * appear a little later. A transaction that writes to only one resource has no id, unless `work` calls
 * txn_id().
 *
 * A step that must still end, such as the rollback, gets 0.2 s. So if several servers hang, the call can return
 * about a second late. The library cannot interrupt the function's own waits, as for a pool or a new
 * connection, so limit those with txn_time_left_ms(). These rare waits also have limits of their own:
 * - An agent gets 2 s to confirm the rollback of a CALL in MariaDB, which could have committed.
 * - A connection that the library reopens keeps its own connect timeout.
 * - The library waits for a server to accept a request to cancel, if the statement belongs to a deadlock's
 *   victim, or if `work` has returned while it was running. For PostgreSQL, set tcp_user_timeout to limit that.
 *
 * To report a temporary failure of its own, such as an empty pool, `work` sets error->code to TX_EBUSY and
 * returns that code. */
TX_API TX_MUST_USE int txn_run_within(tx_client *client, txn_work *work, void *arg, unsigned attempts,
                                      unsigned limit_ms, struct txn_report *report, size_t size,
                                      struct tx_error *error);

/* Returns the time until the transaction's timeout, or until the deadline of txn_run_within() if that comes
 * first. It returns 0 if the time is over. */
TX_API unsigned txn_time_left_ms(const txn *t);

/* Calls `function(arg)` as if the thread were not in the function of txn_run(), and returns its result. It may
 * begin transactions of its own, as for an audit record. Once one has committed, the outer function is not
 * repeated, and the message of a rollback says so. */
TX_API int tx_outside(int (*function)(void *arg), void *arg);

/* Has `release(arg)` called when the transaction is freed, which txn_run() does after each attempt, however
 * that ends. The latest runs first, and none may throw or use `t`. Use it to close or give back a connection,
 * and call it before you enlist that connection. The library then reopens none of the transaction's
 * connections: a lost one is a temporary error, and `release` should discard it. But if `work` enlists NULL in
 * place of a connection, that error is not temporary.
 *
 * After an error, it has called `release` already. It returns TX_EINVAL if the transaction is over, or
 * `release` is NULL. TX_ENOMEM forbids the commit. */
TX_API TX_MUST_USE int txn_defer(txn *t, void (*release)(void *arg), void *arg, struct tx_error *error);

/* Beginning and ending a transaction */

/* Begins a transaction, normally without a message. The caller frees it with txn_free(). It first opens a
 * session if the client has none, and asks whether that has expired if the process was frozen. It can fail with
 * TX_EDENIED, TX_EBUSY or TX_ENOMEM, and in the function of txn_run() with TX_EREFUSED.
 *
 * If no coordinator answers within connect_timeout_ms, the library warns once on standard error, and keeps
 * trying. Meanwhile transactions begin at once, without a session, and can commit only in one phase. Whatever
 * needs a coordinator or an agent fails with a temporary error. The commit or rollback of such a transaction
 * then waits up to connect_timeout_ms for a session, so that a retry can succeed.
 *
 * Except under txn_run(), the library uses an enlisted connection only during your calls. So the transaction's
 * rows stay locked beyond transaction_timeout_ms, until you commit or roll back. To limit that, set
 * PostgreSQL's idle_in_transaction_session_timeout, MariaDB's idle_transaction_timeout or MySQL's
 * wait_timeout. */
TX_API TX_MUST_USE int txn_begin(tx_client *client, txn **out, struct tx_error *error);

/* Returns the transaction's id, for txadmin and tx_client_outcome(). It is valid until txn_free().
 *
 * Call it before the commit if you may want to look up the outcome later. The coordinator then logs the outcome
 * even if the transaction writes to one resource only, which otherwise needs no log entry. After a commit that
 * was not logged it returns "", because there is no outcome to look up. In a transaction without a session it
 * always returns "", and forbids the commit of a write. */
TX_API const char *txn_id(txn *t);

/* Gives the transaction a name for people, such as "checkout 4711". txadmin, the status page and the logs (as
 * `transaction_name=`) show it, so it must contain no secret. Sends no message; call it right after
 * txn_begin(). The library copies the text, and replaces control characters and bytes that are not UTF-8. NULL
 * or "" removes the name.
 *
 * The name is logged with the decision, and travels before that with the heartbeats. So an undecided
 * transaction may lack it for up to five seconds, or while its client has 32 older named transactions open.
 *
 * An error does not affect the transaction. After TX_ETOOBIG the name is set, but cut to at most 63 bytes.
 * TX_EINVAL means that the transaction is over. */
TX_API int txn_set_name(txn *t, const char *name);

/* Gives the transaction a timeout of its own, shorter or longer than the client's transaction_timeout_ms, and
 * counted from its begin. 0 selects the client's. Sends no message; call it right after txn_begin() or
 * txn_start(). The client's timeout still limits how long a branch stays prepared without a decision, as it is
 * after a service's vote or a statement with `last`. So with the default, commit within 60 seconds of such a
 * vote or statement. A joined transaction also ends at its caller's timeout.
 *
 * TX_EINVAL leaves the transaction as it was: it is over, or already has a branch, a lock or a call. */
TX_API TX_MUST_USE int txn_set_timeout(txn *t, unsigned timeout_ms);

/* Returns TX_EDEADLOCK if the transaction is the victim of a deadlock across databases, and normally 0. Sends
 * no message. Call it when a statement on an enlisted connection has failed: the library cancels a victim's
 * statement, and the server reports only the cancellation (SQLSTATE 57014; in MariaDB error 1317). Then roll
 * back at once, because the others wait for this transaction's locks.
 *
 * It returns TX_EROLLBACK if the statement waited for another call of the same transaction (see libtx_call(3)).
 * A retry would wait again. */
TX_API TX_MUST_USE int txn_check(const txn *t, struct tx_error *error);

/* Makes the branch on `resource` commit after those in the other databases, so that its row locks protect their
 * data too. Only Redis commits later still. Several marked branches commit together. Sends no message. Call it
 * before a statement with `last`, which can end a branch that has only read. "Row locks across databases" in
 * docs/guide/locks.md says which branches need no mark, and which failures break the order.
 *
 * TX_EINVAL leaves the transaction as it was: it is over, or has no branch on the resource yet. */
TX_API TX_MUST_USE int txn_commit_last(txn *t, const char *resource, struct tx_error *error);

/* Commits all branches or none. The results are:
 * TX_OK          The transaction is committed. With TXN_DECISION_LOGGED, its branches may still be finishing.
 * TX_EROLLBACK   It is rolled back everywhere, and the message says why.
 * TX_EDEADLOCK   It is rolled back everywhere, to end a deadlock across databases. Run it again.
 * TX_EINDOUBT    No answer came within commit_timeout_ms. The transaction has committed or rolled back, or will
 *                do so. The library keeps asking while the client is open, and tx_client_outcome() returns the
 *                outcome. If txn_id() returns "", the transaction wrote to one resource only. Then ask that
 *                resource, as the message says.
 * TX_ETIMEOUT    It is committed for certain, but some branches did not finish within commit_timeout_ms. Agents
 *                finish them.
 * TX_EHEURISTIC  A branch was finished against the decision. A person must check the data.
 * TX_EHAZARD     A branch may have been finished against the decision. A person must check the data.
 * TX_EINVAL      Nothing was done. Either the transaction was already over, or `when` is invalid and an open
 *                transaction stays open.
 * TX_ENOMEM      Nothing was done, and the transaction is still open.
 *
 * After every result but the last two, the caller may use the enlisted connections for other work. */
TX_API TX_MUST_USE int txn_commit(txn *t, enum txn_return when, struct tx_error *error);

/* What a commit's return code proves. */
enum tx_result {
    TX_RESULT_COMMITTED,   /* The code is TX_OK or TX_ETIMEOUT. */
    TX_RESULT_ROLLED_BACK, /* The code is TX_EROLLBACK or TX_EDEADLOCK. */
    /* It is any other code. All or part of the work may be committed, so do not run it again unchecked. */
    TX_RESULT_UNKNOWN,
};

/* Returns what the code of a commit proves. It does not apply to the codes of other calls. */
TX_API enum tx_result tx_result_of(int code);

/* Rolls back all branches. An unreachable branch is not an error, because its server or its agent rolls it
 * back. If the transaction lacked a session, the call waits for one like txn_commit(). The errors are:
 * TX_EHEURISTIC  Somebody else has committed a branch.
 * TX_EHAZARD     Somebody else may have committed a branch.
 * TX_EINVAL      The transaction was already over.
 * TX_ENOMEM      Nothing was done. */
TX_API int txn_rollback(txn *t, struct tx_error *error);

/* How a transaction has ended, for a span or a log line. Later releases may add fields at the end. */
struct tx_trace {
    const char *id;        /* The id from txn_id(), which is "" if the coordinator has no record. */
    const char *resources; /* The resources' names, separated by commas. */
    /* One of "committed", "rolled_back", "in_doubt", "heuristic" and "hazard", or "prepared" after a service's
     * yes vote. */
    const char *outcome;
    uint64_t prepare_us; /* The time for checking and preparing the application's own connections. */
    uint64_t decide_us;  /* The wait for the decision, or for the commit of the only branch that wrote. */
    uint64_t finish_us;  /* The time for committing or rolling back the branches. */
};

/* Describes a transaction that is over. Sends no message. Pass sizeof *trace as `size`. The texts are valid
 * until txn_free(). It returns TX_EINVAL if the transaction is still open, and can also fail with TX_ENOMEM. */
TX_API TX_MUST_USE int txn_trace(txn *t, struct tx_trace *trace, size_t size);

/* Frees the handle. If the transaction is not over, does txn_rollback() first. `t` may be NULL. */
TX_API void txn_free(txn *t);

/* Remote branches
 *
 * In a remote branch, one of the resource's agents executes your statements. The client's key needs a grant for
 * the resource, as "Allow statements" in docs/operations/keys.md explains. */

/* The rows that a statement returned. All values are text, in libpq's text format; binary values of MariaDB are
 * unchanged. */
typedef struct txn_rows txn_rows;

/* Executes one statement on a resource, in this transaction's branch there. The first statement begins the
 * branch. Write parameters as `$1`, `$2` and so on for PostgreSQL, and as `?` for MariaDB. `values` holds them
 * as text, NULL for an SQL null. A value ends at its first zero byte, so pass binary data with
 * txn_exec_typed(). `rows` may be NULL; otherwise the caller frees *rows with txn_rows_free().
 *
 * If the agent allows only named statements, pass "@name" as `statement`. For Redis, `statement` is a command's
 * name, such as "LPUSH", and `values` holds its arguments.
 *
 * MariaDB gets each value as a string, and computes `balance + ?` with a string in floating point, which
 * rounds. Pass numbers with txn_exec_typed().
 *
 * After every error the transaction can only be rolled back. Further statements then return that error, and
 * txn_commit() refuses. The usual errors are:
 * TX_EINVAL        An argument is wrong, and nothing was sent.
 * TX_ESTATEMENT    The server refused the statement. The message has the SQLSTATE and the server's text.
 * TX_EDEADLOCK     The transaction is the victim of a deadlock across databases. Run it again.
 * TX_EREFUSED      The statement would end the transaction, so the agent did not execute it. Or the transaction
 *                  would have more than 64 branches.
 * TX_EHEURISTIC    The statement did end the transaction, although its text did not show that. What the branch
 *                  did before is now committed, rolled back or prepared, whatever becomes of the transaction.
 * TX_EHAZARD       The statement may have ended the transaction, and its agent could not rule that out. Only
 *                  MariaDB allows this, for example in a CALL. Do not run the transaction again unchecked.
 * TX_ENOTFOUND     No agent serves the resource.
 * TX_EDENIED       The client's key has no grant for the resource, or the agent does not know the key. Or the
 *                  agent executes only named statements, or none.
 * TX_ETIMEOUT      No answer came in time.
 * TX_EUNREACHABLE  No coordinator or agent can be reached. */
TX_API TX_MUST_USE int txn_exec(txn *t, const char *resource, const char *statement, int n_values,
                                const char *const *values, txn_rows **rows, struct tx_error *error);

/* One statement on one resource, for txn_exec_all(). The fields mean the same as txn_exec()'s arguments. */
struct txn_statement {
    const char *resource, *text;
    int n_values;
    const char *const *values;
    txn_rows **rows;
};

/* Executes one statement on each of several resources, all at the same time, and returns when all have ended.
 * So it takes as long as the slowest one.
 *
 * Set `last` to 1 if only txn_commit() or txn_rollback() follows on these resources. Then each agent prepares
 * its branch together with the statement if it can, which saves the commit a round trip to each resource. Set
 * it to 0 if more statements may follow.
 *
 * Returns the first error in the order of `statements`, but TX_EHEURISTIC and TX_EHAZARD before all others; see
 * txn_exec(). After an error no statement returns rows. If a resource is named twice, or has already had its
 * last statement, it does nothing and returns TX_EINVAL. */
TX_API TX_MUST_USE int txn_exec_all(txn *t, const struct txn_statement *statements, size_t n, int last,
                                    struct tx_error *error);

/* The type of a parameter. Each is written as text. PostgreSQL infers the SQL type from the statement, and a
 * service gets only the text. "Parameters of remote statements" in docs/guide/transactions.md has advice for
 * each database. */
enum txn_type {
    TXN_TEXT, /* A string, as in txn_exec(). */
    /* An exact integer or decimal number: "-10", "0.25", "1E+3". MariaDB takes up to 65 digits. */
    TXN_NUMBER,
    /* A double: "0.1", "1e-300". MariaDB has no NaN and no infinity. */
    TXN_FLOAT,
    /* A time or timestamp with an offset from UTC: "2026-01-02 03:04:05+02:00". The statement fails if
     * PostgreSQL takes it as a type without time zone and the offset is not "+00:00", or if MariaDB raises a
     * warning, as it does when it drops an offset. MariaDB takes it only in a query or a plain write, because
     * CALL and the like can hide warnings. */
    TXN_ZONED_TIME,
    /* Binary data, not text: exactly `length` bytes, which may be zeros. It is for a bytea, a binary string or
     * an argument of Redis. A service gets `\x` and hexadecimal digits. Each byte counts twice towards a
     * statement's size limit. */
    TXN_BYTES,
};

/* One parameter of a statement, with its type. */
struct txn_value {
    enum txn_type type;
    const char *data; /* The value, or NULL for an SQL null. */
    /* The number of bytes in `data`. In a text, none of these bytes may be zero, and a length of 0 means that
     * the text ends at its first zero byte. */
    size_t length;
};

/* Like txn_exec(), with typed values. It has these further errors:
 * TX_EINVAL      A value has an unknown type, or is text with a zero byte.
 * TX_ESTATEMENT  The database cannot take a value unchanged. */
TX_API TX_MUST_USE int txn_exec_typed(txn *t, const char *resource, const char *statement, int n_values,
                                      const struct txn_value *values, txn_rows **rows, struct tx_error *error);

/* Like struct txn_statement, with typed values. */
struct txn_typed_statement {
    const char *resource, *text;
    int n_values;
    const struct txn_value *values;
    txn_rows **rows;
};

/* Like txn_exec_all(), with typed values; see txn_exec_typed(). */
TX_API TX_MUST_USE int txn_exec_all_typed(txn *t, const struct txn_typed_statement *statements, size_t n,
                                          int last, struct tx_error *error);

/* Leaves the last statements to the commit or vote, which sends them while the direct branches prepare. Use it
 * only for Redis, whose commands wait for no lock, because deadlock detection does not see these statements. If
 * one fails, the transaction rolls back. The library borrows the arguments until the transaction is over.
 *
 * It returns TX_EINVAL if a statement is malformed or has `rows`, or if this is the second call. It can also
 * fail with TX_ENOMEM. */
TX_API TX_MUST_USE int txn_exec_at_commit(txn *t, const struct txn_typed_statement *statements, size_t n,
                                          struct tx_error *error);

/* Rows
 *
 * Rows and columns count from 0. */

/* These return the number of rows and the number of columns. */
TX_API int txn_rows_count(const txn_rows *rows);
TX_API int txn_rows_columns(const txn_rows *rows);
/* Returns a column's name, or NULL if `column` is out of range. The text belongs to `rows`. */
TX_API const char *txn_rows_name(const txn_rows *rows, int column);
/* Returns the value, NUL-terminated. It returns NULL for an SQL null, and if an index is out of range. The text
 * belongs to `rows`. */
TX_API const char *txn_rows_value(const txn_rows *rows, int row, int column);
/* Returns the value's length in bytes; 0 for an SQL null and if an index is out of range. A BINARY, VARBINARY,
 * BLOB or BIT value of MariaDB can contain zero bytes; txn_rows_value() then points to the whole value.
 * PostgreSQL's bytea arrives as text: `\x` and hexadecimal digits. */
TX_API size_t txn_rows_length(const txn_rows *rows, int row, int column);
/* Returns the number of rows that an INSERT, UPDATE, DELETE or MERGE affected; 0 for other statements. */
TX_API long long txn_rows_affected(const txn_rows *rows);
/* Frees the rows together with their texts. `rows` may be NULL. */
TX_API void txn_rows_free(txn_rows *rows);

/* Participants
 *
 * A participant is a service with a store of its own, which takes part as a resource. libtx_journal(3) and
 * libtx_participant(3) describe its side. */

/* Size of a context in bytes, including the terminating NUL. */
#define TXN_CONTEXT_SIZE 256

/* Writes the transaction's context for one request to a service that takes part as `resource`. The context is a
 * short printable text without blanks; the application sends it along in whatever protocol it speaks with the
 * service. The first context begins the branch.
 *
 * Get a new context for every request, and send one request after the other. Every request must reach the
 * service: if one is lost, the service does not vote yes, and the transaction is rolled back. The coordinator
 * always logs the outcome of a transaction with such a branch.
 *
 * It returns TX_EINVAL if the transaction is over, if `resource` is not a valid name, or if a connection is
 * enlisted under that name. After that error, TX_EREFUSED (more than 64 branches) or TX_ENOMEM, the transaction
 * can only be rolled back. If the transaction has failed before, the call returns that earlier error. */
TX_API TX_MUST_USE int txn_export(txn *t, const char *resource, char context[TXN_CONTEXT_SIZE],
                                  struct tx_error *error);

/* Snapshots
 *
 * A snapshot reads several databases as of one moment. "Consistent reads" in docs/guide/locks.md has an
 * example, and says what a snapshot does not cover. These are the usual errors of the functions for snapshots:
 * TX_EDENIED             The coordinators' setting snapshot_clients does not name the client's key.
 * TX_EINVAL              The snapshot is open or empty, a connection is not idle or leads to the wrong server,
 *                        or a resource is a Redis server.
 * TX_ETIMEOUT, TX_EBUSY  A commit did not finish, a database was too slow, the leader kept changing, or the
 *                        agent is on another MariaDB server, as in a switchover. Try again. If a database did
 *                        not answer within commit_timeout_ms, the library has ended its connection.
 * TX_EIO                 A connection to a database was lost.
 * TX_ESTATEMENT          A database refused a statement, or tx_snapshot_close() has found a changed table. */

/* A snapshot and its connections belong to one thread at a time. */
typedef struct tx_snapshot tx_snapshot;

/* Creates a snapshot that is not open yet. Add connections with tx_snapshot_add_pg() and
 * tx_snapshot_add_mariadb(). Several connections may lead to the same resource. */
TX_API TX_MUST_USE int tx_snapshot_new(tx_client *client, tx_snapshot **out, struct tx_error *error);

/* Begins a read-only REPEATABLE READ transaction on each connection. Together they see each of Assent's
 * transactions in all its databases or in none. They see every transaction whose txn_commit() returned TX_OK
 * before this call. After an error, none of the read-only transactions is open. Otherwise read as usual, but do
 * not send COMMIT or ROLLBACK.
 *
 * Commits in these resources pause during the call. That is why the client needs the permission in
 * snapshot_clients. */
TX_API TX_MUST_USE int tx_snapshot_open(tx_snapshot *s, struct tx_error *error);

/* Ends the read-only transactions. The snapshot is closed even after an error. You can then use the connections
 * for other work, or open the snapshot again.
 *
 * Check the result before you use what you have read. TX_ESTATEMENT means that a PostgreSQL table that was read
 * had been rewritten, truncated or replaced since the snapshot was opened, so it may have looked empty. Then
 * open the snapshot again, and repeat the reads. tx_snapshot_free() does not check this. */
TX_API int tx_snapshot_close(tx_snapshot *s, struct tx_error *error);

/* Closes and frees the snapshot. Call it before closing its connections or its client. `s` may be NULL. */
TX_API void tx_snapshot_free(tx_snapshot *s);

/* Outcomes */

/* What the coordinators know about a transaction. */
enum tx_outcome {
    TX_OUTCOME_COMMITTED, /* It is decided, and commits. */
    TX_OUTCOME_ABORTED,   /* It is decided, and rolls back. */
    TX_OUTCOME_PENDING,   /* It can still commit or roll back, so ask again later. */
    /* The group has no record, so the transaction may have committed or rolled back. The group drops a record
     * when the client has acknowledged the outcome, or after the retention time. It never has a record of a
     * transaction that only read, or that its own client rolled back. */
    TX_OUTCOME_FORGOTTEN,
};

/* Looks up the outcome of a transaction by its id, even if another process began it. "Look up an outcome" in
 * docs/guide/transactions.md says how long the records last. Besides TX_EUNREACHABLE and TX_ETIMEOUT, it can
 * return these errors:
 * TX_EDENIED    The key that began the transaction has another name than this client's key.
 * TX_EINVAL     The text is not an id.
 * TX_ENOTFOUND  The id belongs to another group, or was never issued. */
TX_API TX_MUST_USE int tx_client_outcome(tx_client *client, const char *id, enum tx_outcome *outcome,
                                         struct tx_error *error);

#ifdef __cplusplus
}
#endif

#endif
