/* driver: MariaDB or MySQL as a resource manager. This header declares what the driver's files share.
 *
 *   driver.c            the table of functions, opening and closing; settings.c: the operator's settings
 *   settings_replicas.c whether a failover could lose branches; txadmin setup uses it too
 *   dialect.c           the SQL that differs between the two
 *   exec.c              a running branch: its statements, then prepare, one-phase commit or rollback
 *   watch.c             whether a statement has written
 *   commit_prepared.c   a prepared branch: find it, commit it or roll it back
 *   receipts.c          what receipts show about a branch; deleting old ones
 *   delegations.c       for clients: the outcome of a lost commit, and cancelling a victim's statement
 *   list.c              the prepared branches, for recovery
 *   lineage.c           whether the server has the commits that were finished in the resource
 *   verify.c            which of many committed branches the server has
 *   witness.c           the count that shows how far the coordinators' log has come
 *   restore_point.c     restore points
 *   inspect.c           one branch and its locks, for the operator; waits.c: all lock waits, for the leader
 *   detached.c          which of MariaDB's lock holders is which prepared branch
 *   diagnose.c, check.c the resource's problems, and a test of the set-up
 *   dialect_views.c     how the two databases differ for the last six
 *   login.c             connects and logs in; session.c: checks the new session
 *   connection.c        one connection on the loop: park, clean, close
 *   query.c             requests and their answers; the calls of the client library
 *   result.c            helpers that read results
 *
 * All these files follow some rules:
 *
 *   - In MariaDB, the session that prepared a branch finishes it, so its connection is parked under the
 *     branch's gid. While that session is connected, no other one can finish the branch. If another session's
 *     XA COMMIT races with the disconnect, the server can answer OK and commit nothing. So the agent waits
 *     until the first session is gone, pauses, and then trusts only the receipt.
 *   - MySQL detaches a branch when it prepares it. Any session can finish it, and an OK can be trusted. The
 *     former session may be doing other work, so the agent neither waits for it nor ends it.
 *   - A branch writes its receipt (mariadb.h) last of all. Everybody sees the receipt if and only if the
 *     branch is committed. At READ UNCOMMITTED it is visible earlier, and names the session that wrote it.
 *   - XAER_NOTA never means success.
 *   - After a failed statement the server would still accept XA PREPARE, so the driver itself votes no.
 *
 * An operation waits in the pool (pool.h) for a connection. Then its start() sends a request. replied() gets
 * the results, and either sends again or gives the connection back. dropped() is called if the connection
 * breaks, or if there is none. MariaDB manual: "XA Transactions", "Using the Non-blocking Library". */
#ifndef ASSENT_PARTICIPANT_MARIADB_DRIVER_H
#define ASSENT_PARTICIPANT_MARIADB_DRIVER_H

#include <mysql.h>

#include "libtx/libtx_step.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"
#include "participant/mariadb/dialect.h"
#include "participant/mariadb/settings.h"
#include "participant/rm/pool.h"
#include "participant/rm/rm.h"

extern const struct rm_ops rm_mariadb_ops, rm_mysql_ops;

enum {
    RM_MARIADB_RESULTS = 10,            /* most statements in one request */
    RM_MARIADB_WAIT_TIMEOUT_MS = 10000, /* how long a branch waits for a connection */
    RM_MARIADB_PRUNE_MS = 60000,        /* time between two searches for old receipts */
    RM_MARIADB_ROLE_MS = 100,           /* how long a connection trusts that its server is no replica */
    RM_MARIADB_PRUNE_BATCH = 500,
    RM_MARIADB_COUNTERS = 8, /* number of rows of RM_MARIADB_COUNTERS_SQL */
    RM_MARIADB_TRACES = 5,   /* number of statements in rm_mariadb_traces_build() */
    RM_MARIADB_TRACES_SQL_SIZE = 1024,
    RM_MARIADB_SERVER_SIZE = 17, /* the part of a server's identity that fits into evidence */
};

#define RM_MARIADB_CANCEL_TEXT "the agent cannot cancel a deadlock's victim that uses the step-wise interface"

struct rm_mariadb_conn;

/* The result of one statement. */
struct rm_mariadb_result {
    unsigned error; /* the server's error code; 0: success */
    char text[TEXT_LIMIT + 1];
    MYSQL_RES *rows; /* NULL if the statement returned no result set */
    uint64_t affected;
};

/* The results of the last request, in order, up to the first statement that failed. They are cleared after
 * replied(). */
struct rm_mariadb_reply {
    unsigned n;
    struct rm_mariadb_result results[RM_MARIADB_RESULTS];
};

struct rm_mariadb_operation {
    struct rm_operation base;
    void (*start)(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c);
    void (*replied)(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                    const struct rm_mariadb_reply *reply);
    /* These receive the first result set of an application's statement: the column names, then each row. */
    void (*columns)(struct rm_mariadb_operation *op, const MYSQL_FIELD *fields, unsigned n);
    void (*row)(struct rm_mariadb_operation *op, const char *const *values, const unsigned long *lengths,
                unsigned n);
};

struct rm_mariadb {
    struct rm_pool pool; /* must be first, because it is cast to this struct */
    const struct rm_mariadb_dialect *dialect;
    struct rm_mariadb_settings settings;
    bool is_insecure; /* see struct rm_options */
    bool pruning;
    uint64_t prune_at_ms;
    bool is_raising;                  /* a write of the witness count is under way */
    char raise_error[TEXT_LIMIT + 1]; /* why the latest such write has failed; "": it has not */
    struct rm_detached *detached;     /* see detached.h; a hash table by gid, the oldest first */
    uint64_t detached_stamp;
    unsigned n_detached_probes;
    char user[RM_MARIADB_USER_SIZE]; /* the agent's user, as the process list shows it */
};

static inline struct rm_mariadb *rm_mariadb_of(struct rm *rm)
{
    return (struct rm_mariadb *)rm;
}

/* A connection: connection.c */

/* The call of the client library that is under way; see query.c. */
enum rm_mariadb_call {
    RM_MARIADB_NOTHING,
    RM_MARIADB_RESET,
    RM_MARIADB_QUERY,
    RM_MARIADB_STORE,
    RM_MARIADB_FETCH,
    RM_MARIADB_NEXT,
    RM_MARIADB_STMT_PREPARE,
    RM_MARIADB_STMT_EXECUTE,
    RM_MARIADB_STMT_FETCH,
    RM_MARIADB_STMT_NEXT,
    RM_MARIADB_STMT_CLOSE,
};

/* A request: first the session may be reset, then the agent's own statements follow, then the application's. */
struct rm_mariadb_request {
    bool reset;
    bool tolerant; /* continues after a statement that failed */
    unsigned n_sql, next;
    char *sql[RM_MARIADB_RESULTS]; /* the agent's own statements; the request owns the strings */
    /* The application's statement, or NULL; borrowed until replied() or dropped(). */
    const struct rm_statement *statement;
    char *cast_sql; /* owned; replaces the statement's text (placeholders.h), unless it is NULL */
    bool statement_sent;
    unsigned sets; /* result sets that the statement has returned so far */
    bool yielded;  /* the present call has ended, and the next turn of the loop handles its result */
};

/* The memory of a prepared statement; see query.c. */
struct rm_mariadb_bind {
    MYSQL_BIND *binds;
    unsigned long *lengths;
    my_bool *nulls;
    char **values, *memory; /* values[i] points into `memory` or to big[i], which owns its text */
    char **big;
    unsigned n;
};

/* A session's status counters since its start or last reset. */
struct rm_mariadb_counters {
    uint64_t writes;    /* rows inserted, updated or deleted */
    uint64_t ends;      /* ROLLBACK, COMMIT and BEGIN statements, also refused ones */
    uint64_t xa_ends;   /* XA END statements; a branch cannot end without one */
    uint64_t xa_starts; /* XA START statements; 0 in a branch if FLUSH STATUS has reset the counters */
};

/* The state of a session's restrictions; see dialect.h. */
enum rm_mariadb_restrictions { RM_MARIADB_UNRESTRICTED, RM_MARIADB_RESTRICTED, RM_MARIADB_LIFTED };

struct rm_mariadb_conn {
    struct rm_conn base; /* must be first, because it is cast to this struct */
    struct rm_mariadb *rm;
    MYSQL *my;                       /* NULL while its host name is looked up */
    struct rm_mariadb_operation *op; /* gets the current request's results: the pool's operation, or `own` */
    struct rm_mariadb_operation own; /* the operation that opens or cleans the connection */
    bool in_flight;
    char why[TEXT_LIMIT + 1]; /* why the connection broke; "" if unknown */
    bool cancelled;           /* KILL QUERY may still be on its way, and must not hit another operation */
    bool gave_up;             /* a statement has given up on a lock since the last release */
    enum rm_mariadb_restrictions restrictions;
    struct rm_mariadb_request request;
    enum rm_mariadb_call call;
    int status; /* the return value of the client library's last call */
    my_bool flag;
    MYSQL *connected;
    struct rm_addresses addresses; /* from the look-up of the host's name; `n` is 0 if there was none */
    unsigned first_address;        /* the index in `addresses` at which the login begins */
    MYSQL_RES *rows;               /* the rows that are being fetched */
    MYSQL_ROW row;
    MYSQL_STMT *stmt;
    struct rm_mariadb_bind bind;
    struct rm_mariadb_reply reply;
    uint64_t thread;                     /* the server's number for this session */
    uint64_t stamp;                      /* the value of MARIADB_STAMP */
    char server[RM_MARIADB_SERVER_SIZE]; /* the beginning of the server's identity (identity.h); "": unknown */
    uint64_t server_since;               /* when the server started, in its own unix time */
    uint64_t role_checked_ms;            /* the loop time from which RM_MARIADB_ROLE_MS counts */
    struct rm_mariadb_counters before;   /* the session's counters before the current branch began */
    bool is_in_group;                    /* the server has the channels of MySQL's Group Replication */
    bool is_before_stale; /* an operation may have advanced the counters since `before` was read */
    char gid[GID_SIZE];   /* the prepared branch that a parked connection holds */
};

/* These implement struct rm_pool_ops. */
void rm_mariadb_conn_connect(struct rm_conn *conn);
bool rm_mariadb_conn_has_several_addresses(void *conn);
void rm_mariadb_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1]);
void rm_mariadb_conn_start(struct rm_conn *conn);
void rm_mariadb_conn_probe(struct rm_conn *conn);

/* Returns the operation's connection to the pool. Set `clean` if the session is unchanged. */
void rm_mariadb_conn_release(struct rm_mariadb_conn *c, bool clean);
/* The same for an operation that has sent no query, so that a clean session's counters are unchanged. */
void rm_mariadb_conn_release_counted(struct rm_mariadb_conn *c, bool clean);
/* Keeps the connection that has prepared `gid` out of use, until rm_mariadb_conn_unpark() takes it to finish
 * that branch. */
void rm_mariadb_conn_park(struct rm_mariadb_conn *c, const char *gid);
/* Starts the operation on the connection that is parked for this gid. False: there is none. */
bool rm_mariadb_conn_unpark(struct rm_mariadb *rm, const char *gid, struct rm_mariadb_operation *op);
/* Asks the server, on another connection, to stop the present statement. */
void rm_mariadb_conn_cancel(struct rm_mariadb_conn *c);

/* Sending: query.c. If sending fails the connection breaks later, never from inside these functions. */

/* Sends up to RM_MARIADB_RESULTS statements. They run one after the other, up to the first that fails, or all
 * of them if `tolerant` is set. */
void rm_mariadb_send(struct rm_mariadb_conn *c, const char *const *sql, unsigned n, bool tolerant);
/* Sends the application's statement, after `n` of the agent's own. The operation gets its rows one by one. */
void rm_mariadb_send_statement(struct rm_mariadb_conn *c, const char *const *before, unsigned n,
                               const struct rm_statement *s);
/* Resets the session, and then sends the statements. */
void rm_mariadb_send_reset(struct rm_mariadb_conn *c, const char *const *sql, unsigned n);
/* Closes the connection now, with the client library's error as the reason. */
void rm_mariadb_io_fail(struct rm_mariadb_conn *c);
/* Whether the session is in a transaction, according to the server's last answer. */
bool rm_mariadb_io_in_transaction(const struct rm_mariadb_conn *c);
/* Frees what a request in flight holds, and closes the library's connection. */
void rm_mariadb_io_release(struct rm_mariadb_conn *c);

/* A new session: login.c opens it, and session.c checks it */

/* Loads the client library's authentication plugins. Call it before any login: if two threads need a new plugin
 * at once, one login fails, and the server counts that. */
void rm_mariadb_load_plugins(void);
/* Checks the settings and privileges of a new session. Ends with rm_conn_ready() or rm_conn_lost(). */
void rm_mariadb_session_begin(struct rm_mariadb_conn *c);
/* Trusts the reply's i-th result, that of role_sql, from now on, unless it is late: it may then predate a
 * switchover. */
void rm_mariadb_note_role_answer(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply, unsigned i);
/* Returns why the answer to role_sql, the reply's i-th statement, rules the server out, or NULL. */
const char *rm_mariadb_role_refusal(const struct rm_mariadb_reply *reply, unsigned i);

/* SQL that reads a session's counters; rm_mariadb_counters_read() takes the answer. MariaDB's internal
 * temporary tables have counters of their own. An application's temporary tables count here, so a branch that
 * wrote only to those is prepared like any other. */
#define RM_MARIADB_COUNTERS_SQL                                                  \
    "SHOW SESSION STATUS WHERE Variable_name IN"                                 \
    " ('Com_begin', 'Com_commit', 'Com_rollback', 'Com_xa_end', 'Com_xa_start'," \
    " 'Handler_delete', 'Handler_update', 'Handler_write')"
bool rm_mariadb_counters_read(const struct rm_mariadb_reply *reply, unsigned i, struct rm_mariadb_counters *n);

/* Questions that take one round trip: connection.c */

struct rm_mariadb_question {
    unsigned n_sql;
    const char *sql[2];
    /* Replaces `sql` if the request depends on the `arg` of rm_mariadb_ask(). */
    void (*send)(struct rm_mariadb_conn *c, void *arg);
    /* Calls `done` with the answer. If the reply contains none, returns false instead. */
    bool (*answer)(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply, rm_text_cb done,
                   void *arg);
    bool changes_session; /* by a write, which advances the session's counters and may wait for a lock */
};

/* Sends the question ahead of waiting operations. `question` must be static. */
void rm_mariadb_ask(struct rm *rm, const struct rm_mariadb_question *question, rm_text_cb done, void *arg);

/* Results: result.c */

/* Writes "code: message". `r` may be NULL. */
void rm_mariadb_error_text(const struct rm_mariadb_result *r, char *out, size_t size);
/* A value in the first row of the reply's i-th statement. NULL: it is null, or there is no row or no such
 * result. */
const char *rm_mariadb_value(const struct rm_mariadb_reply *reply, unsigned i, unsigned column);
/* Like rm_mariadb_value(), but returns "" instead of NULL. */
const char *rm_mariadb_text(const struct rm_mariadb_reply *reply, unsigned i, unsigned column);
bool rm_mariadb_is_true(const struct rm_mariadb_reply *reply, unsigned i, unsigned column);
/* Whether all `n` statements were executed. */
bool rm_mariadb_all_done(const struct rm_mariadb_reply *reply, unsigned n);
/* The first result that failed, or NULL. */
const struct rm_mariadb_result *rm_mariadb_failure(const struct rm_mariadb_reply *reply);
/* Finds the next row of XA RECOVER that is a branch of Assent. False: there is none. */
bool rm_mariadb_next_gid(MYSQL_RES *rows, char gid[GID_SIZE]);
/* Whether the reply's i-th statement, an XA RECOVER, lists this gid. */
bool rm_mariadb_listed(const struct rm_mariadb_reply *reply, unsigned i, const char *gid);
/* These convert a gid to the SQL for its xid, and for its receipt's key. They abort if the gid is invalid. */
void rm_mariadb_xid(const char *gid, char xid[XA_XID_SQL_SIZE]);
void rm_mariadb_key(const char *gid, char key[XA_KEY_SQL_SIZE]);

/* Receipts: receipts.c */

/* A branch's traces: what XA RECOVER, its receipt and the process list show about it. */
struct rm_mariadb_traces {
    bool listed;     /* XA RECOVER lists the branch */
    bool written;    /* the branch's receipt row exists, committed or not */
    bool committed;  /* the branch's receipt row is committed */
    bool connected;  /* the session that wrote the receipt still exists */
    bool own;        /* the session that wrote the receipt belongs to the agent's user */
    uint64_t thread; /* id of the session that wrote the receipt; 0: not known */
};

/* A pause between the end of a session and XA COMMIT or XA ROLLBACK of the branch that it prepared. After a
 * session has left the process list, the server needs a moment to detach its branch. With this pause none of
 * 20,000 branches was lost; without it, 8 of 40,000 were. */
#define RM_MARIADB_PAUSE_SQL "DO SLEEP(0.02)"

struct rm_mariadb_traces_sql {
    char receipt[RM_MARIADB_TRACES_SQL_SIZE], committed[RM_MARIADB_TRACES_SQL_SIZE];
    const char *sql[RM_MARIADB_TRACES];
};

/* Builds the statements that fill a struct rm_mariadb_traces. Their order guarantees that a branch that is not
 * listed and has no receipt does not exist. The caller may skip the first one, XA RECOVER, which is slow if
 * many branches are prepared; then `listed` is unknown. `key` is the receipt's key from xa_xid_key(). */
void rm_mariadb_traces_build(const struct rm_mariadb_conn *c, struct rm_mariadb_traces_sql *q, const char *key);
/* Reads the results of the statements from rm_mariadb_traces_build(); `last` is the index of the final one.
 * Pass NULL as `gid` if XA RECOVER was left out. Returns false if a statement has failed. */
bool rm_mariadb_traces_read(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply,
                            unsigned last, const char *gid, struct rm_mariadb_traces *v);

enum {
    RM_MARIADB_TOKEN_SIZE = 8,
    RM_MARIADB_RECEIPT_SIZE = 2 * RM_MARIADB_TOKEN_SIZE + XA_KEY_SQL_SIZE,
};
/* For a one-phase commit, adds a random suffix to `key` and sends the request that writes the receipt. After a
 * restart of the agent, a duplicate request can begin another branch of the same name. The suffix keeps their
 * receipts apart. The reply's last result has the receipt's time, and whether the server forces a one-phase
 * commit. */
void rm_mariadb_receipt_send_one_phase(struct rm_mariadb_conn *c, char key[RM_MARIADB_RECEIPT_SIZE]);
/* The evidence of a one-phase commit ends with this and rm_mariadb_conn.server. Evidence from before 0.3.0
 * lacks that part. */
#define RM_MARIADB_EVIDENCE_SERVER " on="
/* Reads the key (as SQL) and the time of the receipt that this evidence names. If it names none, the key is the
 * SQL value NULL, which matches no receipt, and the time is 0. */
void rm_mariadb_receipt_parse(const char *evidence, char key[EVIDENCE_LIMIT], uint64_t *at);

/* Deletes a batch of old receipts, if it is time. If there are more, the next batch follows soon. */
void rm_mariadb_prune(struct rm_pool *pool);

/* Large rows: query.c */

/* Limits what the library reads into memory. Must be called before it connects. */
void rm_mariadb_result_limit_set(MYSQL *my);
/* Whether the client library's buffer has grown for a large row. Only closing the connection frees it. */
bool rm_mariadb_result_limit_has_large_buffer(const struct rm_mariadb_conn *c);
/* Whether the agent is too short of memory to go on reading a result of this size. */
bool rm_mariadb_result_limit_fills_memory(struct rm_mariadb_conn *c, size_t bytes);

/* The functions of struct rm_ops */

struct rm_branch *rm_mariadb_branch_begin(struct rm *rm, const char *gid,
                                          void (*lost)(void *arg, const char *why), void *arg);
int rm_mariadb_branch_exec(struct rm_branch *branch, const struct rm_statement *s, rm_rows_cb done, void *arg,
                           struct tx_error *e);
void rm_mariadb_branch_keep_locks(struct rm_branch *branch);
void rm_mariadb_branch_prepare(struct rm_branch *branch, const char *gid, rm_answer_cb done, void *arg);
void rm_mariadb_branch_get_evidence(struct rm_branch *branch, rm_answer_cb done, void *arg);
void rm_mariadb_branch_one_phase(struct rm_branch *branch, rm_answer_cb done, void *arg);
void rm_mariadb_branch_abandon(struct rm_branch *branch, rm_answer_cb done, void *arg);
void rm_mariadb_branch_end(struct rm_branch *branch);
/* Returns the id of the branch's session, or 0 if it never had one. Also stores its MARIADB_STAMP. */
uint64_t rm_mariadb_branch_thread(const struct rm_branch *branch, uint64_t *stamp);

void rm_mariadb_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done,
                              void *arg);
void rm_mariadb_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg);
void rm_mariadb_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg);
/* Returns the statement that must precede the report of a one-phase commit; see MARIADB_AWAIT_FLUSH. */
const char *rm_mariadb_await_flush_sql(const struct rm_mariadb *rm);
void rm_mariadb_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg);
void rm_mariadb_look_up(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg);
void rm_mariadb_cancel(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg);

void rm_mariadb_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                     void *arg);
void rm_mariadb_committed(struct rm *rm, const struct txid *id, rm_list_cb done, void *arg);
void rm_mariadb_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
void rm_mariadb_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg);
/* Names the first few XA transactions that other programs have left prepared; "" if it has found none. */
void rm_mariadb_find_foreign(struct rm *rm, rm_text_cb done, void *arg);
void rm_mariadb_name_prepared(struct rm *rm, rm_text_cb done, void *arg);
void rm_mariadb_check_replicas(struct rm *rm, rm_text_cb done, void *arg);
void rm_mariadb_waits(struct rm *rm, rm_json_cb done, void *arg);
void rm_mariadb_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg);
/* Writes what the operator should do about a connection that failed with the message `why`. */
void rm_mariadb_connect_remedy(struct rm *rm, const char *why, char out[TEXT_LIMIT + 1]);
enum rm_refusal rm_mariadb_classify_refusal(const char *why);

void rm_mariadb_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg);
void rm_mariadb_verify(struct rm *rm, struct rm_verification *question, rm_text_cb done);
void rm_mariadb_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg);
bool rm_mariadb_declines_witness(struct rm *rm);
void rm_mariadb_identify(struct rm *rm, rm_text_cb done, void *arg);

#endif
