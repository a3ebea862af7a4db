/* mariadb: the driver for direct branches on the application's libmariadb connections (libtx_mariadb.h).
 * mariadb_enlist.c enlists a connection; mariadb_sql.c has the statements.
 *
 * One operation is one statement on the connection. A branch writes its receipt (xa_xid.h) last. Everybody can
 * see the receipt if and only if the branch is committed.
 *
 * - After a failed statement the server would still prepare the branch, because it has undone only that
 *   statement. So libtx compares the session's counter of undone work (Handler_rollback), and the branch votes
 *   no. Other counters show whether the branch wrote.
 * - The session that prepared a branch must finish it. If that fails, libtx ends the session, because the agent
 *   can do nothing while it exists.
 * - An error does not prove that XA COMMIT did nothing: somebody may have killed the query just after the
 *   commit. So libtx rolls the branch back or looks for its receipt.
 * - Before a branch votes, its session must show that it is still in the branch; see mariadb_ended.c.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/mariadb/mariadb_inside.h"
#include "libtx/shared/util/err.h"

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
    if (!l->held && (r->error == MARIADB_NOTA || r->error == MARIADB_RMFAIL))
        r->error = strstr(r->text, "ROLLBACK ONLY") != NULL ? MARIADB_UNDONE : MARIADB_ENDED;
    l->held = l->held || (r->error != MARIADB_ENDED && !mariadb_is_lost(r->error));
}

static void mariadb_voted(struct txn_branch *b, bool wrote)
{
    const struct mariadb_link *l = b->link;

    b->wrote = wrote;
    snprintf(b->proof, sizeof b->proof, "thread=%lu", l->origin.thread);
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
    l->asking = !l->held;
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

const struct branch_driver mariadb_driver = {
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
