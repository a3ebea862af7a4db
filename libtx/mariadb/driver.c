/* driver: see driver.h.
 *
 * One operation is one statement on the connection. A branch writes its receipt (db/mariadb.h) last. Everybody
 * can see the receipt if and only if the branch is committed.
 *
 * - After a failed statement the server would still prepare the branch, because it has undone only that
 *   statement. So libtx compares the session's counter of undone work (Handler_rollback), and the branch votes
 *   no. Other counters show whether the branch wrote.
 * - The session that prepared a branch must finish it. If that fails, libtx ends the session, because the agent
 *   can do nothing while it exists.
 * - An error does not prove that XA COMMIT did nothing: somebody may have killed the query just after the
 *   commit. So libtx rolls the branch back or looks for its receipt.
 * - Before a branch votes, its session must show that it is still in the branch.
 */
#include "libtx/mariadb/driver.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/mariadb/query.h"
#include "libtx/mariadb/status.h"
#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/err.h"
#include "libtx/txn/txn.h"

enum { MARIADB_OLDEST = 100600, MARIADB_SQL_SIZE = 2048 };

/* How much a session has written since it began, and how often a storage engine has undone a statement or a
 * transaction in it. */
struct mariadb_counts {
    uint64_t writes, undone;
};

struct mariadb_link {
    MYSQL *conn;      /* the application's connection */
    MYSQL *login;     /* login data for a second connection that cancels statements; may be NULL */
    bool no_binlog;   /* the server writes no binary log */
    bool over;        /* the operation ended without asking the server */
    unsigned tries;   /* further statements that this operation tried after the first one failed */
    bool rolled_back; /* OP_COMMIT failed and has rolled the branch back */
    bool counted;     /* OP_ASK has found that the branch wrote, and that no statement failed */
    bool in_branch;   /* a statement has shown that the session is in the branch */
    bool asking;      /* the query in flight asks how the branch ended */
    struct mariadb_query query;
    struct mariadb_reply failure; /* OP_COMMIT: why the branch was rolled back */
    struct mariadb_reply last;    /* the error of the application's last call before txn_commit(), if any */
    struct mariadb_origin origin;
    unsigned long greeted_thread; /* mysql_thread_id() at the start; a proxy gives a number of its own */
    uint64_t stamp;               /* the value of MARIADB_STAMP */
    struct mariadb_counts begun;  /* the session's counters when the branch began */
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE], key[XA_KEY_SQL_SIZE];
    char identity[MARIADB_IDENTITY_SIZE]; /* identifies the server; see identity.h */
    struct mariadb_status *status;        /* the look-up of a lost commit's outcome (OP_STATUS), or NULL */
};

/* The columns that mariadb_sql_begin() returns after the two for mariadb_read_counts(). */
enum begun_column {
    BEGUN_SERVER_ID = 2,
    BEGUN_FORCES_LOG, /* the value of MARIADB_FORCES_LOG */
    BEGUN_FORCES_BINLOG,
    BEGUN_NO_BINLOG,
    BEGUN_THREAD,
    BEGUN_STAMP,
    BEGUN_LOCATION, /* the first column of MARIADB_LOCATION */
};

/* The statements. One with several parts is a compound statement, which ends at the first error. */

/* SELECT COUNTS COUNTERS reads the session's counters in two columns: writes plus rollbacks, and rollbacks
 * alone (UNDONE). Internal temporary tables have separate counters. Keep it short: apart from the commit,
 * reading the counters takes most of the server's time for a branch, and each further CAST or IF adds a
 * tenth. */
#define UNDONE "SUM(IF(VARIABLE_NAME = 'HANDLER_ROLLBACK', VARIABLE_VALUE, 0))"
#define COUNTS "SUM(VARIABLE_VALUE), " UNDONE
#define COUNTERS                                                     \
    " FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME IN" \
    " ('HANDLER_DELETE', 'HANDLER_ROLLBACK', 'HANDLER_UPDATE', 'HANDLER_WRITE')"

/* Fails unless the session is in exactly this branch; otherwise changes nothing. Takes the xid twice. */
#define WHILE_IN_THIS_BRANCH "XA END %s; XA START %s RESUME; "

/* A user variable that libtx sets when a branch begins. If it is missing later, the session was reset or
 * reconnected. */
#define MARKER "@assent_branch"

static struct mariadb_counts mariadb_read_counts(const struct mariadb_reply *r)
{
    uint64_t all = strtoull(r->column[0], NULL, 10), undone = strtoull(r->column[1], NULL, 10);

    return (struct mariadb_counts){all - undone, undone};
}

/* The query selects NOT @@log_bin, because the server returns 0 for a plain @@log_bin next to a SUM. */
static void mariadb_sql_begin(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC SELECT " COUNTS ", @@server_id, " MARIADB_FORCES_LOG ", " MARIADB_FORCES_BINLOG
             ", NOT @@log_bin, CONNECTION_ID(), " MARIADB_STAMP ", " MARIADB_LOCATION ", " MARKER
             " := %s" COUNTERS "; XA START %s; END",
             l->key, l->xid);
}

/* Writes a query for the session's counters, whether the branch began in this session, and whether the session
 * is in a transaction. */
static void mariadb_sql_ask(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE, "SELECT " COUNTS ", " MARKER " <=> %s, @@in_transaction" COUNTERS, l->key);
}

/* Prepares a branch that has written, or that must be prepared anyway. */
static void mariadb_sql_prepare(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "%s; XA END %s; XA PREPARE %s; END", l->xid, l->xid,
             l->receipt, l->xid, l->xid);
}

/* Writes a statement that prepares the branch only if it has written and none of its statements has failed. */
static void sql_check_and_prepare(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "CASE (SELECT IF(" UNDONE
             " <> %llu, 'failed', IF(SUM(VARIABLE_VALUE) = %llu, 'nothing', 'wrote'))" COUNTERS ")"
             " WHEN 'failed' THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = %d, MESSAGE_TEXT = 'failed';"
             " WHEN 'nothing' THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = %d, MESSAGE_TEXT = 'nothing';"
             " ELSE %s; XA END %s; XA PREPARE %s; END CASE; END",
             l->xid, l->xid, (unsigned long long)l->begun.undone,
             (unsigned long long)l->begun.writes + l->begun.undone, MARIADB_FAILED, MARIADB_READ_ONLY,
             l->receipt, l->xid, l->xid);
}

/* Writes the statement for a one-phase commit. If the server would not force such a commit to disk, the
 * statement prepares the branch first; with a binary log, that depends on a setting that can change at any
 * time. The statement continues if the application dies. If the server dies between the two steps, the
 * coordinator has no record of the prepared branch, so its agent rolls it back together with its receipt. */
static void sql_commit(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    int n = snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "%s; XA END %s; ", l->xid,
                     l->xid, l->receipt, l->xid);

    if (l->no_binlog)
        snprintf(sql + n, MARIADB_SQL_SIZE - (size_t)n, "XA COMMIT %s ONE PHASE; END", l->xid);
    else
        snprintf(sql + n, MARIADB_SQL_SIZE - (size_t)n,
                 "IF " MARIADB_FORCES_ONE_PHASE " THEN XA COMMIT %s ONE PHASE; "
                 "ELSE XA PREPARE %s; XA COMMIT %s; END IF; END",
                 l->xid, l->xid, l->xid);
}

/* Writes the statement that performs the operation. */
static void mariadb_sql_operation(const struct mariadb_link *l, enum branch_op op, char sql[MARIADB_SQL_SIZE])
{
    switch (op) {
    case OP_ASK:
        mariadb_sql_ask(l, sql);
        return;
    case OP_COMMIT_READ_ONLY:
        snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC XA END %s; XA COMMIT %s ONE PHASE; END", l->xid,
                 l->xid);
        return;
    case OP_PREPARE:
        (l->counted ? mariadb_sql_prepare : sql_check_and_prepare)(l, sql);
        return;
    case OP_COMMIT:
        sql_commit(l, sql);
        return;
    case OP_COMMIT_PREPARED:
        snprintf(sql, MARIADB_SQL_SIZE, "XA COMMIT %s", l->xid);
        return;
    case OP_ROLLBACK_PREPARED:
        snprintf(sql, MARIADB_SQL_SIZE, "XA ROLLBACK %s", l->xid);
        return;
    default:
        snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC XA END %s; XA ROLLBACK %s; END", l->xid, l->xid);
        return;
    }
}

/* A branch that its session has left before txn_commit() or txn_rollback()
 *
 * Inside a branch the server refuses COMMIT, ROLLBACK and every statement that commits implicitly. But XA with
 * the branch's name, mysql_reset_connection(), mysql_change_user() and a new connection under the old handle do
 * end the branch, and the application may not notice. Whatever it writes after that is outside of any branch,
 * and usually commits by itself. So libtx must not report it as rolled back. It does not touch that work
 * either, because it may belong to somebody else by now.
 *
 * The session's counters show what happened. In a new session they start at zero, and the user variable that
 * libtx set at the branch's start is missing.
 */

#define LEFT_BRANCH_TEXT \
    "the connection left its branch before the end (reset, reconnected, or XA was sent on it)"

/* Call this if the session is not in the branch. The reply to mariadb_sql_ask() shows what became of the data
 * that was written on the connection. Sets b->cause accordingly. */
static void mariadb_judge_ended(struct txn_branch *b, const struct mariadb_reply *r)
{
    const struct mariadb_link *l = b->link;
    const struct mariadb_counts now = mariadb_read_counts(r), none = {0};
    const struct mariadb_counts begun = strcmp(r->column[2], "1") == 0 ? l->begun : none;
    bool open = strcmp(r->column[3], "0") != 0;

    if (!r->rows)
        err_set(&b->cause, TX_EHAZARD,
                "%s: " LEFT_BRANCH_TEXT ", and the server does not say what was committed: %u %s", b->resource,
                r->error, r->text);
    else if (now.writes == begun.writes)
        err_set(&b->cause, TX_EROLLBACK, "%s: " LEFT_BRANCH_TEXT, b->resource);
    else if (now.undone == begun.undone && !open)
        err_set(&b->cause, TX_EHEURISTIC, "%s: " LEFT_BRANCH_TEXT "; what it wrote is committed", b->resource);
    else
        err_set(&b->cause, TX_EHAZARD, "%s: " LEFT_BRANCH_TEXT "; some of what it wrote may be committed",
                b->resource);
}

/* Stops the waiting statement of a deadlock's victim. MariaDB has no cancel request, but lets
 * every user kill its own statements from a second connection. */

/* Returns an unconnected handle with the address, account and options of `from`, or NULL if memory runs out.
 * The cancelling thread needs this copy, because mysql_change_user() and a reconnect free the originals. */
static MYSQL *mariadb_copy_login(MYSQL *from, bool has_tls)
{
    MYSQL *login = mysql_init(NULL);

    if (login == NULL)
        return NULL;
    mariadb_copy_options(login, from, has_tls);
    (void)mysql_options(login, MARIADB_OPT_HOST, from->host);
    (void)mysql_options(login, MARIADB_OPT_PORT, &from->port);
    (void)mysql_options(login, MARIADB_OPT_UNIXSOCKET, from->unix_socket);
    (void)mysql_options(login, MARIADB_OPT_USER, from->user);
    (void)mysql_options(login, MARIADB_OPT_PASSWORD, from->passwd);
    return login;
}

/* Kills the statement if both its thread id and its query id match. So nothing happens if the statement is
 * over, or if the new connection leads to another server. */
static void cancel_send(MYSQL *conn, unsigned long thread, uint64_t statement)
{
    char sql[MARIADB_SQL_SIZE];
    int n = snprintf(sql, sizeof sql,
                     "IF EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = %lu"
                     " AND QUERY_ID = %" PRIu64 ") THEN KILL QUERY ID %" PRIu64 "; END IF",
                     thread, statement, statement);

    if (mysql_send_query(conn, sql, (unsigned long)n) == 0)
        (void)mysql_read_query_result(conn);
}

/* Kills the statement with this query id, from a second connection. Runs in its own thread. */
static void mariadb_cancel_statement(void *link, uint64_t statement)
{
    static const unsigned seconds = 3;
    const struct mariadb_link *l = link;
    const struct st_mysql_options *to;
    MYSQL *conn = l->login != NULL ? mysql_init(NULL) : NULL;

    if (conn == NULL)
        return;
    to = &l->login->options;
    mariadb_copy_options(conn, l->login, l->origin.tls);
    (void)mysql_options(conn, MYSQL_OPT_READ_TIMEOUT, &seconds);
    if (mysql_real_connect(conn, to->host, to->user, to->password, NULL, to->port, to->unix_socket, 0) != NULL)
        cancel_send(conn, l->origin.thread, statement);
    mysql_close(conn);
}

/* The operations of struct branch_driver */

static bool mariadb_refuse(struct txn_branch *b, const char *why)
{
    err_set(&b->cause, TX_EROLLBACK, "%s: %s", b->resource, why);
    return false;
}

/* Returns whether a statement can be sent on the connection. */
static bool mariadb_can_send(struct txn_branch *b)
{
    const struct mariadb_link *l = b->link;

    if (mysql_get_socket(l->conn) < 0)
        return mariadb_refuse(b, "the connection is lost");
    if (l->conn->status != MYSQL_STATUS_READY || (l->conn->server_status & SERVER_MORE_RESULTS_EXIST) != 0)
        return mariadb_refuse(b, "the connection is busy: a result was not read before the commit");
    return true;
}

/* Returns whether the handle has reconnected since the branch began. */
static bool mariadb_has_reconnected(const struct mariadb_link *l)
{
    return mysql_thread_id(l->conn) != l->greeted_thread;
}

/* Checks that the connection is usable and has not reconnected. Also saves the application's last error, which
 * may explain why the server refuses the branch. */
static bool mariadb_ready(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    l->last.error = mysql_errno(l->conn);
    snprintf(l->last.text, sizeof l->last.text, "%u %s", l->last.error, mysql_error(l->conn));
    if (!mariadb_can_send(b))
        return false;
    return !mariadb_has_reconnected(l) ||
           mariadb_refuse(b, "the connection has reconnected since it was enlisted");
}

/* Returns true, and sets b->answer, if libtx sends no rollback. Breaks a connection that cannot take a
 * statement, so that the server rolls back. */
static bool mariadb_nothing_to_roll_back(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    b->answer = ANSWER_YES;
    if (l->rolled_back)
        return true;
    if (mariadb_can_send(b))
        return false;
    mariadb_break(l->conn);
    b->answer = ANSWER_LOST;
    return true;
}

static void mariadb_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct mariadb_link *l = b->link;
    char sql[MARIADB_SQL_SIZE];

    (void)deadline_ms; /* the caller abandons an operation that takes too long */
    l->tries = 0;
    l->over = op == OP_ROLLBACK && mariadb_nothing_to_roll_back(b);
    if (l->over)
        return;
    if (op == OP_STATUS) {
        l->over = mariadb_status_start(&l->status, l->conn, &l->origin, l->key) != TX_OK;
        b->answer = ANSWER_LOST;
        return;
    }
    l->asking = op == OP_ROLLBACK && mariadb_has_reconnected(l);
    if (l->asking)
        mariadb_sql_ask(l, sql);
    else
        mariadb_sql_operation(l, op, sql);
    mariadb_query_start(&l->query, l->conn, sql);
}

/* Establishes from the reply to a prepare or commit whether the session was still in the branch, and translates
 * the server's XA errors to MARIADB_ENDED or MARIADB_UNDONE. A deadlock's victim is still in the branch, but
 * can only be rolled back. */
static void mariadb_take_vote(struct mariadb_link *l, struct mariadb_reply *r)
{
    if (!l->in_branch && (r->error == MARIADB_NOTA || r->error == MARIADB_RMFAIL))
        r->error = strstr(r->text, "ROLLBACK ONLY") != NULL ? MARIADB_UNDONE : MARIADB_ENDED;
    l->in_branch = l->in_branch || (r->error != MARIADB_ENDED && !mariadb_is_lost(r->error));
}

static void mariadb_voted(struct txn_branch *b, bool wrote)
{
    const struct mariadb_link *l = b->link;

    b->wrote = wrote;
    snprintf(b->evidence, sizeof b->evidence, "thread=%lu", l->origin.thread);
}

/* Handles the reply to OP_ASK, which has the session's counters. Turns it into an error if a statement had
 * failed, or if the session was reset or reconnected. */
static void mariadb_take_ask(struct txn_branch *b, struct mariadb_reply *r)
{
    struct mariadb_link *l = b->link;

    if (r->error == 0 && strcmp(r->column[2], "1") != 0)
        r->error = MARIADB_ENDED;
    else if (r->error == 0 && mariadb_read_counts(r).undone != l->begun.undone)
        r->error = MARIADB_FAILED;
    b->answer = mariadb_judge(OP_ASK, r);
    if (b->answer != ANSWER_YES)
        return;
    l->counted = mariadb_read_counts(r).writes != l->begun.writes;
    if (l->counted)
        mariadb_voted(b, true);
    else
        b->answer = ANSWER_READ_ONLY;
}

/* Writes the next statement after XA ROLLBACK failed to find the branch. If the session was still in the
 * branch at the vote, the server has rolled it back, and a ROLLBACK cleans up the session. Otherwise the branch
 * was ended outside libtx, and the statement asks for its outcome. */
static void mariadb_gone_sql(struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    l->asking = !l->in_branch;
    if (l->asking)
        mariadb_sql_ask(l, sql);
    else
        strcpy(sql, "ROLLBACK");
}

/* Writes the next statement to try after an error; returns false if there is none. If OP_PREPARE finds that the
 * branch wrote nothing, it prepares it anyway. In a rollback, XA END fails if it was sent before, or if the
 * server has rolled the branch back; a plain XA ROLLBACK then shows which. */
static bool mariadb_next_sql(const struct txn_branch *b, unsigned error, char sql[MARIADB_SQL_SIZE])
{
    struct mariadb_link *l = b->link;
    unsigned tries = b->op == OP_ROLLBACK ? l->tries + 1 : l->tries;

    if (error == 0 || error == MARIADB_ENDED || mariadb_is_lost(error) || l->asking)
        return false;
    if (b->op == OP_PREPARE && error == MARIADB_READ_ONLY)
        mariadb_sql_prepare(l, sql);
    else if (b->op != OP_COMMIT && b->op != OP_ROLLBACK)
        return false;
    else if (tries == 0)
        mariadb_sql_operation(l, OP_ROLLBACK, sql);
    else if (tries == 1)
        mariadb_sql_operation(l, OP_ROLLBACK_PREPARED, sql);
    else if (tries == 2 && b->op == OP_ROLLBACK && (error == MARIADB_NOTA || error == MARIADB_OUTSIDE))
        mariadb_gone_sql(l, sql);
    else
        return false;
    return true;
}

/* Sends a follow-up statement if the reply calls for one, and then returns true. */
static bool mariadb_send_next(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;
    char sql[MARIADB_SQL_SIZE];

    if (b->op == OP_COMMIT_READ_ONLY || b->op == OP_PREPARE || b->op == OP_COMMIT)
        mariadb_take_vote(l, &l->query.reply);
    if (l->tries == 0)
        l->failure = l->query.reply;
    if (!mariadb_next_sql(b, l->query.reply.error, sql))
        return false;
    l->tries++;
    mariadb_query_start(&l->query, l->conn, sql);
    return true;
}

/* Interprets the reply to a one-phase commit. If the commit failed and the branch was rolled back, the answer
 * is NO. Otherwise the outcome is unknown, and the receipt will show it when the session is gone. */
static void mariadb_take_commit(struct txn_branch *b, struct mariadb_reply *r)
{
    struct mariadb_link *l = b->link;

    if (l->tries > 0 && mariadb_is_rolled_back(r->error)) {
        *r = l->failure;
        l->rolled_back = true;
        b->answer = ANSWER_NO;
    } else if (r->error == 0 || r->error == MARIADB_ENDED) {
        b->answer = mariadb_judge(OP_COMMIT, r);
    } else {
        b->answer = ANSWER_LOST;
    }
}

/* Sets the branch's cause after a failure. For a commit in doubt, it says how to look up the outcome. */
static void mariadb_explain_answer(struct txn_branch *b, struct mariadb_reply *r)
{
    const struct mariadb_link *l = b->link;

    if (r->error == MARIADB_FAILED || r->error == MARIADB_UNDONE)
        snprintf(r->text, sizeof r->text, "%.*s", l->last.error != 0 ? (int)sizeof r->text - 1 : 0,
                 l->last.text);
    if (b->op == OP_COMMIT && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: %s XA COMMIT; it is committed if assent.receipt has a row with gid = %s", b->resource,
                r->error == MARIADB_LATE ? "no answer in time to" : "connection lost during", l->key);
    else if (b->answer == ANSWER_NO || b->answer == ANSWER_LOST)
        mariadb_explain(&b->cause, b->resource, b->op, r);
}

/* Breaks the connection if libtx has given up on an answer, or if a commit or rollback failed. In both cases
 * the session may still hold the branch. */
static void mariadb_end_session(const struct txn_branch *b)
{
    const struct mariadb_link *l = b->link;
    bool finishing = b->op == OP_ROLLBACK || b->op == OP_COMMIT_PREPARED || b->op == OP_ROLLBACK_PREPARED;

    if (b->answer == ANSWER_LOST || (finishing && b->answer == ANSWER_NO))
        mariadb_break(l->conn);
}

static void mariadb_take_reply(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;
    struct mariadb_reply *r = &l->query.reply;

    if (l->asking) {
        mariadb_judge_ended(b, r);
        b->answer = ANSWER_NO;
        return;
    }
    if (b->op == OP_ASK) {
        mariadb_take_ask(b, r);
    } else if (b->op == OP_COMMIT) {
        mariadb_take_commit(b, r);
    } else {
        b->answer = mariadb_judge(b->op, r);
        if (b->op == OP_PREPARE && b->answer == ANSWER_YES)
            mariadb_voted(b, l->tries == 0);
    }
    mariadb_explain_answer(b, r);
    mariadb_end_session(b);
}

static bool mariadb_step_status(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    if (!mariadb_status_step(l->status, &b->answer))
        return false;
    if (b->answer == ANSWER_NO)
        err_set(&b->cause, TX_EROLLBACK, "%s: connection lost during XA COMMIT, the server did not commit",
                b->resource);
    mariadb_status_free(l->status);
    l->status = NULL;
    return true;
}

static bool mariadb_step(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    if (l->over)
        return true;
    if (b->op == OP_STATUS)
        return mariadb_step_status(b);
    while (mariadb_query_step(&l->query)) {
        if (mariadb_send_next(b))
            continue;
        mariadb_take_reply(b);
        return true;
    }
    return false;
}

static size_t mariadb_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    struct mariadb_link *l = b->link;

    if (b->op == OP_STATUS)
        return mariadb_status_wants(l->status, fd, until_ms);
    mariadb_query_wants(&l->query, fd);
    return 1;
}

static void mariadb_abandon(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    if (l->over)
        return;
    if (b->op == OP_STATUS) {
        mariadb_status_free(l->status);
        l->status = NULL;
        b->answer = ANSWER_LOST; /* b->cause keeps the error of the lost commit */
        return;
    }
    mariadb_query_abandon(&l->query);
    if (mariadb_is_lost(l->query.reply.error)) {
        l->query.reply.error = MARIADB_LATE;
        strcpy(l->query.reply.text, "no answer in time"); /* the caller appends the timeout's value */
    }
    mariadb_take_reply(b);
}

static void mariadb_leave(struct txn_branch *b)
{
    const struct mariadb_link *l = b->link;

    mariadb_break(l->conn);
}

static const char *mariadb_identity(struct txn_branch *b)
{
    return ((struct mariadb_link *)b->link)->identity;
}

static void mariadb_release(struct txn_branch *b)
{
    struct mariadb_link *l = b->link;

    mariadb_status_free(l->status);
    mysql_close(l->login);
    free(l);
}

static const struct branch_driver mariadb_driver = {
    .ready = mariadb_ready,
    .start = mariadb_start,
    .step = mariadb_step,
    .wants = mariadb_wants,
    .abandon = mariadb_abandon,
    .release = mariadb_release,
    .leave = mariadb_leave,
    .identity = mariadb_identity,
    .cancel = mariadb_cancel_statement,
};

/* Enlisting a connection */

static int mariadb_check_server(MYSQL *conn, struct tx_error *e)
{
    if (!mariadb_connection(conn) || mysql_get_server_version(conn) < (unsigned long)MARIADB_OLDEST)
        return err_set(e, TX_EINVAL, "the server is %.40s; MariaDB 10.6 or later is needed",
                       mysql_get_server_info(conn));
    return TX_OK;
}

/* MYSQL_OPT_RECONNECT is refused because after a reconnect the application would continue outside the
 * branch. */
int mariadb_check_free(MYSQL *conn, struct tx_error *e)
{
    my_bool reconnects = 0;

    if (mysql_send_query == NULL || mariadb_connection == NULL)
        return err_set(e, TX_EINVAL, "the program is not linked with libmariadb");
    if (conn == NULL || mysql_get_socket(conn) < 0)
        return err_set(e, TX_EINVAL, "the connection is closed");
    if (conn->status != MYSQL_STATUS_READY || (conn->server_status & SERVER_MORE_RESULTS_EXIST) != 0)
        return err_set(e, TX_EINVAL, "the connection is busy: read its results first");
    if (mysql_get_optionv(conn, MYSQL_OPT_RECONNECT, &reconnects) != 0 || reconnects)
        return err_set(e, TX_EINVAL, "the connection has MYSQL_OPT_RECONNECT; switch it off");
    return mariadb_check_server(conn, e);
}

static int mariadb_check_enlisted(const struct txn *t, const MYSQL *conn, struct tx_error *e)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct mariadb_link *l = t->branches[i]->link;

        if (t->branches[i]->driver == &mariadb_driver && l->conn == conn)
            return err_set(e, TX_EINVAL, "the connection is enlisted already, for %s",
                           t->branches[i]->resource);
    }
    return TX_OK;
}

static int mariadb_check_idle(const MYSQL *conn, struct tx_error *e)
{
    if ((conn->server_status & SERVER_STATUS_IN_TRANS) != 0)
        return err_set(
            e, TX_EINVAL,
            "the connection is in a transaction; send COMMIT or ROLLBACK first, or enlist before it");
    return TX_OK;
}

static int mariadb_check_durable(const struct mariadb_reply *r, struct tx_error *e)
{
    if (strcmp(r->column[BEGUN_FORCES_LOG], "1") != 0)
        return err_set(e, TX_EINVAL,
                       "innodb_flush_log_at_trx_commit is neither 1 nor 3: prepared branches can be lost; set "
                       "it to 1");
    if (strcmp(r->column[BEGUN_FORCES_BINLOG], "1") != 0)
        return err_set(
            e, TX_EINVAL,
            "the binary log is on and sync_binlog is not 1: prepared branches can be lost; set it to 1");
    return TX_OK;
}

static void mariadb_identify(struct mariadb_link *l, const struct mariadb_reply *r)
{
    const char *columns[MARIADB_LOCATION_COLUMNS];

    for (int i = 0; i < MARIADB_LOCATION_COLUMNS; i++)
        columns[i] = r->column[BEGUN_LOCATION + i];
    identity_format_mariadb(columns, l->identity);
}

/* Sends XA START. The same statement returns the server's identity and settings, so they are current even if
 * the connection was reset or reconnected. */
static int mariadb_begin(struct mariadb_link *l, struct tx_error *e)
{
    const struct mariadb_reply *r = &l->query.reply;
    char sql[MARIADB_SQL_SIZE];

    mariadb_sql_begin(l, sql);
    l->origin.tls = mysql_get_ssl_cipher(l->conn) != NULL;
    l->greeted_thread = mysql_thread_id(l->conn);
    l->origin.enlisted_ms = clock_now_ms();
    mariadb_query_run(&l->query, l->conn, sql);
    if (r->error != 0)
        return err_set(e, TX_EINVAL, "XA START failed: %u %s", r->error, r->text);
    l->begun = mariadb_read_counts(r);
    l->origin.thread = strtoul(r->column[BEGUN_THREAD], NULL, 10);
    l->stamp = strtoull(r->column[BEGUN_STAMP], NULL, 10);
    snprintf(l->origin.server_id, sizeof l->origin.server_id, "%.15s", r->column[BEGUN_SERVER_ID]);
    l->no_binlog = strcmp(r->column[BEGUN_NO_BINLOG], "1") == 0;
    mariadb_identify(l, r);
    return mariadb_check_durable(r, e);
}

/* Adds the branch to the transaction, which assigns the number for its xid, and then begins it on the server.
 * If that fails, removes the branch again. */
static int mariadb_join(struct txn *t, const char *resource, struct mariadb_link *l, struct tx_error *e)
{
    char sql[MARIADB_SQL_SIZE];
    struct txn_branch *b;
    int rc = txn_add_branch(t, BRANCH_DIRECT, resource, &mariadb_driver, l, &b, e);

    if (rc != TX_OK)
        return rc;
    xa_xid_format(&t->id, b->number, l->xid);
    xa_xid_receipt(&t->id, b->number, l->receipt);
    xa_xid_key(&t->id, b->number, l->key);
    rc = mariadb_begin(l, e);
    if (rc == TX_OK) {
        l->login = mariadb_copy_login(l->conn, l->origin.tls);
        txn_list_branch(b, l->origin.thread, l->stamp);
        return rc;
    }
    mariadb_sql_operation(l, OP_ROLLBACK, sql);
    mariadb_query_run(&l->query, l->conn, sql);
    txn_drop_branch(t, b);
    return rc;
}

int txn_enlist_mariadb(txn *t, const char *resource, MYSQL *conn, struct tx_error *error)
{
    struct mariadb_link *l = NULL;
    struct tx_error e;
    int rc = client_check_process(t->client, &e);

    if (rc == TX_OK)
        rc = mariadb_check_free(conn, &e);
    if (rc == TX_OK)
        rc = mariadb_check_enlisted(t, conn, &e);
    if (rc == TX_OK)
        rc = mariadb_check_idle(conn, &e);
    if (rc == TX_OK && (l = calloc(1, sizeof *l)) == NULL)
        rc = err_set(&e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK) {
        l->conn = conn;
        rc = mariadb_join(t, resource, l, &e);
    }
    if (rc != TX_OK) {
        free(l);
        err_wrap(&e, rc, "enlist %.63s", resource != NULL ? resource : "NULL");
    }
    return txn_end_call(t, rc, &e, error);
}

_Static_assert((int)BEGUN_LOCATION + (int)MARIADB_LOCATION_COLUMNS <= (int)MARIADB_COLUMNS &&
                   (int)MARIADB_LOCATION_LIMIT < (int)MARIADB_COLUMN_SIZE,
               "a stored reply");
