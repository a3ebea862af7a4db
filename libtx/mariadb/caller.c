/* caller: see caller.h. It passes the statements of branch.h to the caller. The resource's agent does what
 * needs a second connection. */
#include "libtx/mariadb/caller.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/mariadb/branch.h"
#include "libtx/shared/util/err.h"
#include "libtx/txn/agent_job.h"

enum { MARIADB_SYNTAX_ERROR = 1064 };

struct mariadb_caller {
    struct mariadb_branch branch;
    enum mariadb_sql sent;    /* SQL_NONE: the operation ended without asking the server */
    struct txn_branch *owner; /* for the thread that cancels */
    struct job_target target; /* constant once the branch has begun */
    struct agent_job job;
};

_Static_assert((int)MARIADB_SQL_SIZE <= (int)CONN_SQL_SIZE, "a statement fits into a request");

/* Requests and replies */

static void mariadb_caller_send(struct txn_branch *b, enum mariadb_sql which)
{
    struct mariadb_caller *l = b->link;
    char sql[MARIADB_SQL_SIZE];

    l->sent = which;
    if (which == SQL_NONE)
        return;
    mariadb_sql_write(&l->branch.facts, which, sql);
    conn_send(b, TX_QUERY, sql);
}

/* The protocol has 16 bits for an error's number. Drivers give their own errors no number, a negative one, or
 * one from the ranges of the client libraries: 2000 to 2999, and 5000 to 5999. */
static bool mariadb_caller_is_server_error(unsigned number)
{
    return number >= 1000 && number <= UINT16_MAX && number / 1000 != 2 && number / 1000 != 5;
}

bool mariadb_caller_receive(struct txn_branch *b, enum mariadb_sql sent, struct mariadb_reply *r)
{
    const struct conn_reply *reply = conn_receive(b);

    if (reply == NULL)
        return false;
    memset(r, 0, sizeof *r);
    if (reply->kind == TX_REPLY_OK && mariadb_sql_split_value(sent, reply->text, r))
        return true;
    if (reply->kind == TX_REPLY_OK) {
        r->error = MARIADB_NO_VALUE;
        snprintf(r->text, sizeof r->text, "the reply \"%.40s\" is not the statement's value", reply->text);
        return true;
    }
    r->error = reply->kind == TX_REPLY_ERROR && mariadb_caller_is_server_error(reply->number)
                   ? reply->number
                   : MARIADB_CONNECTION_LOST;
    snprintf(r->text, sizeof r->text, "%.*s", (int)sizeof r->text - 1, reply->text);
    if (reply->number == 0 && *reply->sqlstate != '\0')
        snprintf(r->text, sizeof r->text, "%.80s; the error has no number, so check the tx_conn's kind",
                 reply->text);
    if (mariadb_is_lost(r->error))
        conn_close(b);
    return true;
}

/* OP_BEGIN */

/* Turns "10.6.12-MariaDB" into 100600. */
static unsigned long mariadb_caller_parse_version(const char *text)
{
    char *end;
    unsigned long major = strtoul(text, &end, 10);

    return major * 10000 + (*end == '.' ? strtoul(end + 1, NULL, 10) * 100 : 0);
}

/* Only MariaDB can parse the statement, so its version need not have that name. */
static int mariadb_caller_check_begin(struct txn_branch *b, const struct mariadb_reply *r, struct tx_error *e)
{
    const char *version = r->column[BEGUN_VERSION];

    if (r->error == MARIADB_SYNTAX_ERROR)
        return mariadb_branch_check_server(0, "MySQL, or too old for BEGIN NOT ATOMIC", e);
    if (mariadb_branch_check_idle(r->error == MARIADB_NOT_IDLE, e) != TX_OK)
        return TX_EINVAL;
    if (r->error == 0 &&
        mariadb_branch_check_server(mariadb_caller_parse_version(version), version, e) != TX_OK)
        return TX_EINVAL;
    return mariadb_branch_take_begin(b, r, e);
}

/* Returns the statement that must follow. */
static enum mariadb_sql mariadb_caller_take_begin(struct txn_branch *b, const struct mariadb_reply *r)
{
    struct mariadb_caller *l = b->link;
    struct tx_error e;

    if (mariadb_is_lost(r->error)) {
        mariadb_branch_explain(b, r);
        b->cause.code = TX_EIO;
        b->answer = ANSWER_LOST;
        return SQL_NONE;
    }
    if (mariadb_caller_check_begin(b, r, &e) != TX_OK) {
        err_set(&b->cause, TX_ESTATEMENT, "%s: %s: %s", b->resource, branch_op_text(OP_BEGIN), e.msg);
        b->answer = ANSWER_NO;
        return r->error == MARIADB_SYNTAX_ERROR || r->error == MARIADB_NOT_IDLE ? SQL_NONE
                                                                                : SQL_END_AND_ROLLBACK;
    }
    l->owner = b;
    l->target = (struct job_target){
        .identity = l->branch.identity, .backend = l->branch.facts.thread, .stamp = l->branch.stamp};
    txn_list_branch(b, l->target.backend, l->target.stamp);
    b->answer = ANSWER_YES;
    return SQL_NONE;
}

/* Takes the reply to the rollback after a refusal. XA END finds no branch if XA START had failed. */
static enum mariadb_sql mariadb_caller_take_undo(struct txn_branch *b, const struct mariadb_reply *r)
{
    if (r->error != 0 && r->error != MARIADB_NOTA && r->error != MARIADB_RMFAIL)
        conn_close(b);
    return SQL_NONE;
}

/* OP_STATUS */

static void mariadb_caller_take_status(struct txn_branch *b, enum branch_answer answer)
{
    const struct mariadb_caller *l = b->link;
    const struct tx_error lost = b->cause;

    mariadb_branch_take_status(b, answer);
    if (answer == ANSWER_LOST)
        err_set(&b->cause, lost.code, "%s; %s", lost.msg, l->job.error.msg);
}

/* The operations of struct branch_driver */

static bool mariadb_caller_ready(struct txn_branch *b)
{
    return conn_is_usable(b) || branch_refuse_for_now(b, "the connection is lost");
}

static void mariadb_caller_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct mariadb_caller *l = b->link;

    if (op == OP_BEGIN) {
        l->branch.facts.for_any_driver = true;
        l->branch.facts.allows_undo = (b->exchange->conn->abilities & TX_RAISES_ERRORS) != 0;
        mariadb_branch_name(b);
        mariadb_caller_send(b, SQL_BEGIN);
    } else if (op == OP_STATUS) {
        agent_job_start(&l->job, b, JOB_LOOK_UP, &l->target, deadline_ms);
    } else {
        mariadb_caller_send(b, mariadb_branch_start(b, op));
    }
}

/* Returns the statement that must follow. SQL_NONE: the operation has its answer. */
static enum mariadb_sql mariadb_caller_take_reply(struct txn_branch *b, struct mariadb_reply *r)
{
    const struct mariadb_caller *l = b->link;
    enum mariadb_sql next;

    if (b->op == OP_BEGIN)
        return l->sent == SQL_BEGIN ? mariadb_caller_take_begin(b, r) : mariadb_caller_take_undo(b, r);
    next = mariadb_branch_continue(b, r);
    if (next == SQL_NONE && mariadb_branch_finish(b, r))
        conn_close(b);
    return next;
}

static bool mariadb_caller_step(struct txn_branch *b)
{
    struct mariadb_caller *l = b->link;
    enum branch_answer answer;
    struct mariadb_reply r;

    if (b->op == OP_STATUS) {
        if (!agent_job_step(&l->job, &answer))
            return false;
        mariadb_caller_take_status(b, answer);
        return true;
    }
    while (l->sent != SQL_NONE && mariadb_caller_receive(b, l->sent, &r))
        mariadb_caller_send(b, mariadb_caller_take_reply(b, &r));
    return l->sent == SQL_NONE;
}

static size_t mariadb_caller_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    const struct mariadb_caller *l = b->link;

    (void)fd;
    if (b->op == OP_STATUS)
        *until_ms = MIN(*until_ms, agent_job_due_ms(&l->job));
    return 0;
}

static void mariadb_caller_abandon(struct txn_branch *b)
{
    struct mariadb_caller *l = b->link;
    struct mariadb_reply r = {.error = MARIADB_CONNECTION_LOST};

    if (b->op == OP_STATUS) {
        agent_job_end(&l->job);
        mariadb_caller_take_status(b, ANSWER_LOST);
        return;
    }
    if (l->sent == SQL_NONE)
        return;
    conn_close(b);
    if (b->op == OP_BEGIN) {
        (void)mariadb_caller_step(b);
        return;
    }
    (void)mariadb_caller_receive(b, l->sent, &r);
    mariadb_branch_abandon(b, &r);
}

static void mariadb_caller_release(struct txn_branch *b)
{
    struct mariadb_caller *l = b->link;

    agent_job_end(&l->job);
    free(l);
}

static void mariadb_caller_cancel(void *link, uint64_t statement)
{
    const struct mariadb_caller *l = link;

    agent_job_cancel(l->owner, &l->target, statement);
}

static const struct branch_driver mariadb_caller_driver = {
    .ready = mariadb_caller_ready,
    .start = mariadb_caller_start,
    .step = mariadb_caller_step,
    .wants = mariadb_caller_wants,
    .abandon = mariadb_caller_abandon,
    .release = mariadb_caller_release,
    .leave = conn_close,
    .identity = mariadb_branch_identity,
    .cancel = mariadb_caller_cancel,
};

const struct conn_kind mariadb_conn_kind = {.driver = &mariadb_caller_driver,
                                            .link_size = sizeof(struct mariadb_caller),
                                            .snapshot = &mariadb_snapshot_caller};
