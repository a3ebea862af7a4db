/* libtx: atomic commit across databases.
 *
 * A program opens one client and runs transactions on it (txn_run()). In each transaction it enlists the
 * database connections that it already has (libtx_pg.h, libtx_mariadb.h), or executes statements through an
 * agent. Then it commits: all branches commit, or none does.
 *
 * The terms are those of X/Open (X/Open CAE Specification C504, "The TX Specification"; C193, "The XA
 * Specification"). The function names differ, so a program can link a TX library (tx_open, tx_commit, …) too.
 * But one source file cannot include both this header and X/Open's tx.h: both define TX_OK and TX_EINVAL.
 *
 * Threads: any number of threads may share a tx_client. A txn and the connections enlisted in it belong to one
 * thread at a time. The library's own threads block all signals except those that the kernel sends to a thread
 * for its own fault, such as SIGSEGV.
 *
 * fork(): a child process opens its own client, even if its parent has one open. The parent's client and
 * transactions remain the parent's. In the child, every call on them returns TX_EINVAL at once, and the
 * functions that free them do nothing. (The child must not use the parent's database connections either; see
 * libpq's manual.)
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

/* Describes an error for people: `code` is an enum tx_err, `msg` names the cause and the remedy. A function
 * fills it whenever it returns non-zero. Every function below also accepts NULL instead. */
struct tx_error {
    int code;
    char msg[256];
};

/* What a program can know about an error besides its code. */
struct tx_cause {
    char resource[64]; /* the resource that has failed; "": none is to blame */
    char sqlstate[6];  /* "": the database has given none */
    unsigned number;   /* MariaDB's or MySQL's number for the error; 0: none */
    int is_temporary;  /* 1: nothing is committed, and running the whole transaction again can succeed */
};

/* Returns the text of a code; never NULL. */
TX_API const char *tx_strerror(int code);

/* Client */

typedef struct tx_client tx_client;

/* A field that is zero or NULL means the default. Later releases may add fields at the end, so zero the struct
 * and set its fields by name. docs/reference/configuration.md says more about each. */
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
    /* With TXN_DECISION_LOGGED, a commit returns one round trip earlier; libtx(3) has the risks. 1 means on,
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

/* The symbols of the next three functions end in this suffix, which stands for the struct's layout. So the
 * library reads only the fields that a program was built with, and an older library fails with an undefined
 * symbol. With dlsym(), look up tx_client_create() instead. */
/* make generate: suffix, from libtx/client/options.toml */
#define TX_OPTIONS_SUFFIX "_options_17"
/* end */

/* Opens a session with the coordinator group. On success the caller owns *out and frees it with
 * tx_client_close(). Errors: TX_EINVAL (wrong options, or no identity), TX_EIO, TX_EREFUSED (other users may
 * read the key file; or `insecure` with a coordinator on another machine), TX_EDENIED (no coordinator accepts
 * this program's key, or this program trusts none of them), TX_EUNREACHABLE, TX_ETIMEOUT, TX_EBUSY, TX_ENOMEM.
 */
TX_API TX_MUST_USE int tx_client_open(tx_client **out, const struct tx_client_options *options,
                                      struct tx_error *error) TX_LINK_AS("tx_client_open_2" TX_OPTIONS_SUFFIX);

/* Another name for tx_client_open(). */
TX_API TX_MUST_USE int tx_client_open_2(tx_client **out, const struct tx_client_options *options,
                                        struct tx_error *error)
    TX_LINK_AS("tx_client_open_2" TX_OPTIONS_SUFFIX);

/* Like tx_client_open(), but needs no coordinator yet: the client opens its session when it is first used. So
 * an outage does not keep the program from starting. Errors: TX_EINVAL, TX_EIO, TX_EREFUSED, TX_ENOMEM. */
TX_API TX_MUST_USE int tx_client_new(tx_client **out, const struct tx_client_options *options,
                                     struct tx_error *error) TX_LINK_AS("tx_client_new" TX_OPTIONS_SUFFIX);

/* The function behind the three above, for bindings that have their own copy of the struct. `size` is the size
 * of that copy. The library reads no further, and uses the defaults for the rest. If the copy is larger than
 * the library's struct, the extra bytes must be zero, or the result is TX_EINVAL. `version` is TX_INTERFACE.
 * `connects` is 1 to open the session now, or 0 to leave that to the first use. */
TX_API TX_MUST_USE int tx_client_create(tx_client **out, const struct tx_client_options *options, size_t size,
                                        int version, int connects, struct tx_error *error);

/* Ends the session and frees the client. The caller must first free its transactions and snapshots, and release
 * its locks. Waits up to two seconds if coordinators do not answer. `client` may be NULL. */
TX_API void tx_client_close(tx_client *client);

#define TX_BUCKETS 18

/* One bucket of a cumulative histogram, as in Prometheus: the commits that took at most `up_to_us`. */
struct tx_bucket {
    uint64_t up_to_us, commits;
};

/* What a client has done since it was opened. Later releases may add fields at the end. */
struct tx_stats {
    uint64_t begun;
    uint64_t rolled_back; /* by txn_rollback() or txn_free() */
    /* Calls of txn_commit() that ended a transaction, by their result: */
    uint64_t committed;  /* txn_commit() returned TX_OK */
    uint64_t unfinished; /* txn_commit() returned TX_ETIMEOUT: committed, and agents finish the branches */
    uint64_t aborted;    /* txn_commit() returned TX_EROLLBACK or TX_EDEADLOCK */
    uint64_t in_doubt;   /* txn_commit() returned TX_EINDOUBT */
    uint64_t heuristic;  /* txn_commit() returned TX_EHEURISTIC */
    uint64_t hazard;     /* txn_commit() returned TX_EHAZARD */
    uint64_t commit_us;  /* total duration of the counted txn_commit() calls */
    struct tx_bucket latency[TX_BUCKETS]; /* sorted by bound; the last bound is UINT64_MAX */
};

/* Copies the client's counters, all as of the same moment. Sends no message. Pass sizeof *stats as `size`: then
 * the program works with every release of the library, which sets fields that it does not know to 0. TX_EINVAL:
 * an argument is NULL. */
TX_API int tx_client_stats(tx_client *client, struct tx_stats *stats, size_t size);

/* Transaction */

typedef struct txn txn;

/* Selects when txn_commit() returns (X/Open TX, commit_return characteristic). */
enum txn_return {
    TXN_COMPLETED,       /* after every branch has committed: the caller can read its own writes */
    TXN_DECISION_LOGGED, /* as soon as the outcome is certain; agents commit the branches afterwards. See also
                            parallel_commit */
};

/* The statements of one transaction. Returns 0 to commit. Any other value rolls back, and `error` may say why.
 * It must not use `t` after it has returned. */
typedef int txn_work(txn *t, void *arg, struct tx_error *error);

/* Size of a transaction's id in bytes, including the terminating NUL. */
#define TXN_ID_SIZE 128

/* Begins a transaction, calls `work`, and commits. After a temporary error, such as a deadlock, a serialization
 * failure or a lost connection, it pauses and starts again, for at most `attempts` attempts (0: five). So
 * `work` must do nothing outside the transaction that must not happen twice. It should enlist its connections
 * first.
 *
 * `work` checks each statement, and returns non-zero if one fails. The library has seen the error, and judges
 * it. At the transaction's timeout it cancels a running statement, and frees the locks. It also rolls back if a
 * C++ exception or pthread_cancel() ends `work`, except in libtx-core.
 *
 * To get past lost connections, `work` takes its connections in each call, and returns them with txn_defer().
 * Otherwise the library reopens a lost one when `work` enlists it, but only if the option `reconnect` is
 * "always", because the new session lacks the old one's settings. That enlisting call still fails, and `work`
 * starts again at once, which counts as an attempt only if `attempts` is 1.
 *
 * `work` may commit by itself, to choose TXN_DECISION_LOGGED or to call txn_cause() or txn_trace() afterwards.
 * That commit's result then counts.
 *
 * To combine functions, pass `t` down. While `t` is open, a nested txn_run() or txn_begin() fails, and forbids
 * the commit of `t`, unless it is in tx_outside().
 *
 * `id` may be NULL. Otherwise it gets what txn_id() returns after the last attempt. Returns:
 * 0              committed
 * TX_EROLLBACK   nothing of this transaction is committed; msg says why
 * TX_EINDOUBT    the outcome is unknown; look it up with `id`, or as msg says if that is ""
 * TX_EHEURISTIC, TX_EHAZARD   as from txn_commit()
 * TX_EINVAL      nothing was done: an argument is NULL, or the client is another process's */
TX_API TX_MUST_USE int txn_run(tx_client *client, txn_work *work, void *arg, unsigned attempts,
                               char id[TXN_ID_SIZE], struct tx_error *error);

/* What txn_run_within() reports about its last attempt. Later releases may add fields at the end. */
struct txn_report {
    char id[TXN_ID_SIZE];  /* as from txn_run() */
    struct tx_cause cause; /* why it was rolled back; all zero after any other outcome */
    int result;            /* what `work` has returned; 0 if the attempt did not call it */
    unsigned attempts;     /* how many attempts there were */
};

/* Like txn_run(), but it has a deadline, and reports why it has failed. Pass sizeof *report as `size`. `report`
 * may be NULL.
 *
 * The deadline is `limit_ms` after the call, and covers all attempts, their pauses and the commit. 0 means no
 * deadline. At the deadline the library cancels a running statement, and stops waiting for coordinators and
 * databases. The result is then one of those of txn_run(): a commit, a rollback with a temporary cause, or
 * TX_EINDOUBT with the id. Agents finish any branch that remains, and so the changes of such a commit may
 * appear a little later.
 *
 * A step that must still end, such as the rollback, gets 0.2 s. So if several servers hang, the call can return
 * about a second late. An agent gets 2 s to confirm the rollback of a CALL in MariaDB, which could have
 * committed. The library cannot interrupt the function's own waits, as for a pool or a new connection. Limit
 * those with txn_time_left_ms(). A connection that the library reopens keeps its own connect timeout.
 *
 * `work` can have its own failure count as temporary, for example if its pool is empty: it sets error->code to
 * TX_EBUSY, and returns that code. */
TX_API TX_MUST_USE int txn_run_within(tx_client *client, txn_work *work, void *arg, unsigned attempts,
                                      unsigned limit_ms, struct txn_report *report, size_t size,
                                      struct tx_error *error);

/* Returns the time until the transaction's timeout, or until the deadline of txn_run_within() if that comes
 * first. 0: the time is over. */
TX_API unsigned txn_time_left_ms(const txn *t);

/* Calls function(arg) as if the thread were not in the function of txn_run(), and returns its result. It may
 * begin transactions of its own, as for an audit record. Once one has committed, the outer function is not
 * repeated, and the message of a rollback says so. */
TX_API int tx_outside(int (*function)(void *arg), void *arg);

/* Has release(arg) called when the transaction is freed, which txn_run() does after each attempt, however that
 * ends. The latest runs first, and none may throw or use `t`. Use it to close or give back a connection, and
 * call it before you enlist that connection. The library then reopens none of the transaction's connections: a
 * lost one is a temporary error, and `release` should discard it.
 *
 * After an error, it has called `release` already. TX_EINVAL: the transaction is over, or `release` is NULL.
 * TX_ENOMEM forbids the commit. */
TX_API TX_MUST_USE int txn_defer(txn *t, void (*release)(void *arg), void *arg, struct tx_error *error);

/* Begins a transaction, normally without a message. The caller frees it with txn_free(). It first opens a
 * session if the client has none, and asks whether that has expired if the process was frozen. Errors:
 * TX_EDENIED, TX_EBUSY, TX_ENOMEM; TX_EREFUSED in the function of txn_run().
 *
 * If no coordinator answers within connect_timeout_ms, the library warns once on standard error, and keeps
 * trying. Meanwhile transactions begin at once, without a session, and can commit only in one phase. Whatever
 * needs a coordinator or an agent fails with a temporary error. The commit or rollback of such a transaction
 * then waits up to connect_timeout_ms for a session, so that a retry can succeed. */
TX_API TX_MUST_USE int txn_begin(tx_client *client, txn **out, struct tx_error *error);

/* Returns the transaction's id, for txadmin and tx_client_outcome(); valid until txn_free().
 *
 * Call it before the commit if you may want to look up the outcome later. The coordinator then logs the outcome
 * even if the transaction writes to one resource only, which otherwise needs no log entry. After a commit that
 * was not logged it returns "", because there is no outcome to look up. In a transaction without a session
 * it always returns "", and forbids the commit of a write. */
TX_API const char *txn_id(txn *t);

/* Gives the transaction a name for people, such as "checkout 4711". txadmin, the status page and the logs show
 * it, so it must contain no secret. Sends no message; call it right after txn_begin(). The library copies the
 * text, and replaces control characters and bytes that are not UTF-8. NULL or "" removes the name.
 *
 * The name is logged with the decision, and travels before that with the heartbeats. So an undecided
 * transaction may lack it for up to five seconds, or while its client has 32 older named transactions open.
 *
 * An error does not affect the transaction. TX_ETOOBIG: the name is set, but cut to at most 63 bytes.
 * TX_EINVAL: the transaction is over. */
TX_API int txn_set_name(txn *t, const char *name);

/* Gives the transaction a timeout of its own, shorter or longer than the client's transaction_timeout_ms, and
 * counted from its begin. 0 selects the client's. Sends no message; call it right after txn_begin() or
 * txn_start(). The client's timeout still limits how long a branch stays prepared without a decision, as it is
 * after a service's vote or a statement with `last`. A joined transaction also ends at its caller's timeout.
 *
 * TX_EINVAL leaves the transaction as it was: it is over, or already has a branch, a lock or a call. */
TX_API TX_MUST_USE int txn_set_timeout(txn *t, unsigned timeout_ms);

/* Returns TX_EDEADLOCK if the transaction is the victim of a deadlock across databases, and normally 0. Sends
 * no message. Call it when a statement on an enlisted connection has failed: the library cancels a victim's
 * statement, and the server reports only the cancellation (SQLSTATE 57014; in MariaDB error 1317). Then roll
 * back at once, because the others wait for this transaction's locks.
 *
 * TX_EROLLBACK: the statement waited for another call of the same transaction (libtx_call.h). A retry would
 * wait again. */
TX_API TX_MUST_USE int txn_check(const txn *t, struct tx_error *error);

/* Makes the branch on `resource` commit after those in the other databases, so that its row locks protect
 * their data too. Only Redis commits later still. Several marked branches commit together. Sends no message.
 * docs/guide/consistent-reads.md says which branches need no mark, and which failures break the order.
 *
 * TX_EINVAL leaves the transaction as it was: it is over, or has no branch on the resource yet. */
TX_API TX_MUST_USE int txn_commit_last(txn *t, const char *resource, struct tx_error *error);

/* Commits all branches or none. Returns:
 * 0              committed; with TXN_DECISION_LOGGED, branches may still be finishing
 * TX_EROLLBACK   rolled back everywhere; msg says why
 * TX_EDEADLOCK   rolled back everywhere, to end a deadlock across databases; run it again
 * TX_EINDOUBT    no answer within commit_timeout_ms: the transaction has committed or rolled back, or will
 *                do so. The library keeps asking while the client is open, and tx_client_outcome() returns
 *                the outcome. If txn_id() returns "", the transaction wrote to one resource only: ask that
 *                one, as msg says
 * TX_ETIMEOUT    committed for certain, but some branches did not finish within commit_timeout_ms; agents
 *                finish them
 * TX_EHEURISTIC  a branch was finished against the decision
 * TX_EHAZARD     a branch may have been finished against the decision
 * TX_EINVAL      nothing was done: the transaction was already over, or `when` is invalid and an open
 *                transaction stays open
 * TX_ENOMEM      nothing was done; the transaction is still open
 * After every result but these two the caller may use the enlisted connections for other work. */
TX_API TX_MUST_USE int txn_commit(txn *t, enum txn_return when, struct tx_error *error);

enum tx_result {
    TX_RESULT_COMMITTED,
    TX_RESULT_ROLLED_BACK,
    TX_RESULT_UNKNOWN, /* all or part of the work may be committed, so do not run it again unchecked */
};

/* Says what a commit's return code proves. It does not apply to the codes of other calls. */
TX_API enum tx_result tx_result_of(int code);

/* Rolls back all branches. An unreachable branch is not an error: its server or its agent rolls it back.
 * TX_EHEURISTIC, TX_EHAZARD: somebody else has committed a branch, or may have. TX_EINVAL: the transaction was
 * already over. TX_ENOMEM: nothing was done. If the transaction lacked a session, it waits for one like
 * txn_commit(). */
TX_API int txn_rollback(txn *t, struct tx_error *error);

/* How a transaction has ended, for a span or a log line. Later releases may add fields at the end. */
struct tx_trace {
    const char *id;        /* as from txn_id(): "" if the coordinator has no record of it */
    const char *resources; /* their names, separated by commas */
    /* "committed", "rolled_back", "in_doubt", "heuristic" or "hazard"; "prepared" after a service's yes vote */
    const char *outcome;
    uint64_t prepare_us; /* checking and preparing the application's own connections */
    uint64_t decide_us;  /* waiting for the decision, or for the commit of the only branch that wrote */
    uint64_t finish_us;  /* committing or rolling back the branches */
};

/* Describes a transaction that is over. Sends no message. Pass sizeof *trace as `size`. The texts are valid
 * until txn_free(). TX_EINVAL: the transaction is still open; TX_ENOMEM. */
TX_API TX_MUST_USE int txn_trace(txn *t, struct tx_trace *trace, size_t size);

/* Frees the handle. If the transaction is not over, does txn_rollback() first. `t` may be NULL. */
TX_API void txn_free(txn *t);

/* Remote branches: statements that the resource's agent executes */

/* The rows that a statement returned. All values are text, in libpq's text format; binary values of MariaDB are
 * unchanged. */
typedef struct txn_rows txn_rows;

/* Executes one statement on a resource, in this transaction's branch there. The first statement begins the
 * branch. Write parameters as $1…$n for PostgreSQL, and as ? for MariaDB. `values` holds them as text, NULL for
 * an SQL null. A value ends at its first zero byte, so pass binary data with txn_exec_typed().
 * For Redis, `statement` is a command's name, and `values` holds its arguments. `rows` may be NULL; otherwise
 * the caller frees *rows.
 *
 * MariaDB gets each value as a string, and computes `balance + ?` with a string in floating point, which
 * rounds. Pass numbers with txn_exec_typed().
 *
 * After every error the transaction can only be rolled back. Further statements then return that error, and
 * txn_commit() refuses. The usual errors:
 * TX_EINVAL        an argument is wrong, and nothing was sent
 * TX_ESTATEMENT    the server refused the statement; msg has SQLSTATE and text
 * TX_EDEADLOCK     the transaction is the victim of a deadlock across databases; run it again
 * TX_EREFUSED      the statement would end the transaction, so the agent did not execute it; or the
 *                  transaction would have more than 64 branches
 * TX_EHEURISTIC    the statement did end the transaction, although its text did not show that. What the
 *                  branch did before is now committed, rolled back or prepared, whatever becomes of the
 *                  transaction
 * TX_EHAZARD       the statement may have ended the transaction, and its agent could not rule that out. Only
 *                  MariaDB allows this, for example in a CALL. Do not run the transaction again unchecked
 * TX_ENOTFOUND     no agent serves the resource
 * TX_EDENIED       the agent executes only named statements ("@name"), or none, or does not know this
 *                  program's key
 * TX_ETIMEOUT      no answer in time
 * TX_EUNREACHABLE  no coordinator or agent can be reached */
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
 * txn_exec(). After an error no statement returns rows. TX_EINVAL: a resource is named twice, or has already
 * had its last statement; nothing was done.
 */
TX_API TX_MUST_USE int txn_exec_all(txn *t, const struct txn_statement *statements, size_t n, int last,
                                    struct tx_error *error);

/* The type of a parameter. Each is written as text. PostgreSQL infers the SQL type from the statement, and a
 * service gets only the text. */
enum txn_type {
    TXN_TEXT, /* a string, as in txn_exec() */
    /* An exact integer or decimal number: "-10", "0.25", "1E+3". MariaDB takes up to 65 digits. */
    TXN_NUMBER,
    TXN_FLOAT, /* a double: "0.1", "1e-300". MariaDB has no NaN and no infinity */
    /* A time or timestamp with an offset from UTC: "2026-01-02 03:04:05+02:00". The statement fails if
     * PostgreSQL takes it as a type without time zone and the offset is not "+00:00", or if MariaDB raises a
     * warning, as it does when it drops an offset. MariaDB takes it only in a query or a plain write, because
     * CALL and the like can hide warnings. */
    TXN_ZONED_TIME,
    /* Binary data, not text: exactly `length` bytes, which may be zeros. It is for a bytea, a binary string or
     * an argument of Redis. A service gets \x and hexadecimal digits. */
    TXN_BYTES,
};

struct txn_value {
    enum txn_type type;
    const char *data; /* NULL for an SQL null */
    size_t length;    /* bytes of `data`. For text: none of them is zero; 0: it ends at its first zero byte */
};

/* Like txn_exec(), with typed values. Further errors:
 * TX_EINVAL      a value has an unknown type, or is text with a zero byte
 * TX_ESTATEMENT  the database cannot take a value unchanged */
TX_API TX_MUST_USE int txn_exec_typed(txn *t, const char *resource, const char *statement, int n_values,
                                      const struct txn_value *values, txn_rows **rows, struct tx_error *error);

struct txn_typed_statement {
    const char *resource, *text;
    int n_values;
    const struct txn_value *values;
    txn_rows **rows;
};

/* Like txn_exec_all(), with typed values; see txn_exec_typed(). */
TX_API TX_MUST_USE int txn_exec_all_typed(txn *t, const struct txn_typed_statement *statements, size_t n,
                                          int last, struct tx_error *error);

/* Leaves the last statements to the commit or vote, which sends them while the direct branches prepare. It
 * suits Redis, whose commands wait for no lock; deadlock detection does not see these statements. If one fails,
 * the transaction rolls back. The library borrows the arguments until the transaction is over. TX_EINVAL: a
 * statement is malformed or has `rows`, or this is the second call. TX_ENOMEM. */
TX_API TX_MUST_USE int txn_exec_at_commit(txn *t, const struct txn_typed_statement *statements, size_t n,
                                          struct tx_error *error);

TX_API int txn_rows_count(const txn_rows *rows);
TX_API int txn_rows_columns(const txn_rows *rows);
/* Returns a column's name, or NULL if `column` is out of range. The text belongs to `rows`. */
TX_API const char *txn_rows_name(const txn_rows *rows, int column);
/* Returns the value, NUL-terminated; NULL for an SQL null and if an index is out of range. The text belongs to
 * `rows`. */
TX_API const char *txn_rows_value(const txn_rows *rows, int row, int column);
/* Returns the value's length in bytes; 0 for an SQL null and if an index is out of range. A BINARY, VARBINARY,
 * BLOB or BIT value of MariaDB can contain zero bytes; txn_rows_value() then points to the whole value.
 * PostgreSQL's bytea arrives as text: \x and hexadecimal digits. */
TX_API size_t txn_rows_length(const txn_rows *rows, int row, int column);
/* Returns the number of rows that an INSERT, UPDATE, DELETE or MERGE affected; 0 for other statements. */
TX_API long long txn_rows_affected(const txn_rows *rows);
TX_API void txn_rows_free(txn_rows *rows);

/* Services that take part in transactions (libtx_participant.h) */

/* Size of a context in bytes, including the terminating NUL. */
#define TXN_CONTEXT_SIZE 256

/* Writes the transaction's context for one request to a service that takes part as `resource`. The context is a
 * short printable text without blanks; the application sends it along in whatever protocol it speaks with the
 * service. The first context begins the branch.
 *
 * Get a new context for every request, and send one request after the other. Every request must reach the
 * service: if one is lost, the service does not vote yes, and the transaction is rolled back. The coordinator
 * always logs the outcome of a transaction with such a branch. TX_EINVAL: the transaction is over, `resource`
 * is not a valid name, or a connection is enlisted under it. After that, TX_EREFUSED (more than 64 branches)
 * or TX_ENOMEM, the transaction can only be rolled back. If that was so before, returns
 * the error that caused it. */
TX_API TX_MUST_USE int txn_export(txn *t, const char *resource, char context[TXN_CONTEXT_SIZE],
                                  struct tx_error *error);

/* Snapshots: reads of several databases as of one moment. libtx_snapshot(3) lists the errors. */

/* A snapshot and its connections belong to one thread at a time. */
typedef struct tx_snapshot tx_snapshot;

/* Creates a snapshot that is not open yet. Add connections with tx_snapshot_add_pg() and
 * tx_snapshot_add_mariadb(). */
TX_API TX_MUST_USE int tx_snapshot_new(tx_client *client, tx_snapshot **out, struct tx_error *error);

/* Begins a read-only REPEATABLE READ transaction on each connection. Together they see each of Assent's
 * transactions in all its databases or in none. They see every transaction whose txn_commit() returned 0 before
 * this call. The caller must not end the read-only transactions itself. After an error none of them is open.
 *
 * Returns TX_EDENIED unless the coordinators' setting snapshot_clients names the client's key, because commits
 * in these resources pause during the call. */
TX_API TX_MUST_USE int tx_snapshot_open(tx_snapshot *s, struct tx_error *error);

/* Ends the read-only transactions. The snapshot is closed even after an error, and can be opened again.
 *
 * TX_ESTATEMENT: a PostgreSQL table that was read had been rewritten, truncated or replaced since the snapshot
 * was opened, so it may have looked empty. Discard what you have read. tx_snapshot_free() does not check this.
 */
TX_API int tx_snapshot_close(tx_snapshot *s, struct tx_error *error);

/* Closes and frees the snapshot. Call it before closing its connections or its client. `s` may be NULL. */
TX_API void tx_snapshot_free(tx_snapshot *s);

/* Outcomes */

enum tx_outcome {
    TX_OUTCOME_COMMITTED,
    TX_OUTCOME_ABORTED,
    TX_OUTCOME_PENDING, /* not decided yet; the transaction can still commit or roll back */
    /* The group has no record. The transaction is finished and acknowledged, or older than the retention time.
     * Or it never had a record, because it was read-only or its own client rolled it back. */
    TX_OUTCOME_FORGOTTEN,
};

/* Looks up the outcome of a transaction by its id, even if another process began it. TX_EDENIED: the key that
 * began it has another name than this client's key. TX_EINVAL: not an id. TX_ENOTFOUND: the id belongs to
 * another group, or was never issued. TX_EUNREACHABLE, TX_ETIMEOUT. */
TX_API TX_MUST_USE int tx_client_outcome(tx_client *client, const char *id, enum tx_outcome *outcome,
                                         struct tx_error *error);

#ifdef __cplusplus
}
#endif

#endif
