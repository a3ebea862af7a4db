/* pg: the driver for direct branches on the application's libpq connections (libtx_pg.h). pg_enlist.c enlists a
 * connection; pg_hold.c checks whether it still holds its branch.
 *
 * One operation is one string of SQL on the connection; see pg_sql.c.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/pg_inside.h"
#include "libtx/shared/util/err.h"

#define PROOF_PREFIX "xid="

PGconn *pg_branch_conn(const struct txn_branch *b)
{
    return ((const struct pg_link *)b->link)->watch->conn;
}

bool pg_refuse(struct txn_branch *b, const char *why)
{
    err_set(&b->cause, TX_EROLLBACK, "%s: %s", b->resource, why);
    return false;
}

/* Returns advice about an error of the application's own statement; "" for none. */
static const char *pg_advice(const char *sqlstate)
{
    bool helps = strcmp(sqlstate, "25006") == 0 || strncmp(sqlstate, "40", 2) == 0;
    const char *remedy = helps ? pg_remedy(OP_PREPARE, sqlstate) : NULL;

    return remedy != NULL ? remedy : "";
}

/* Checks that the connection is alive and that no statement has failed. PHASE_LOOK has already made sure that
 * it still holds the branch. */
static bool pg_ready(struct txn_branch *b)
{
    const struct pg_track *t = &((struct pg_link *)b->link)->watch->track;
    char why[sizeof t->text + 96];

    if (PQstatus(pg_branch_conn(b)) != CONNECTION_OK)
        return pg_refuse(b, "the connection is lost");
    if (PQtransactionStatus(pg_branch_conn(b)) == PQTRANS_INTRANS)
        return true;
    snprintf(why, sizeof why, "a statement had failed: %s%s%s", t->text,
             *pg_advice(t->sqlstate) != '\0' ? "; " : "", pg_advice(t->sqlstate));
    return pg_refuse(b, why);
}

/* Returns true if there is nothing to roll back, so that no ROLLBACK is sent. */
static bool pg_nothing_to_roll_back(struct txn_branch *b)
{
    const struct pg_link *l = b->link;

    b->answer = l->gone || PQstatus(pg_branch_conn(b)) == CONNECTION_OK ? ANSWER_YES : ANSWER_LOST;
    return l->gone || PQtransactionStatus(pg_branch_conn(b)) == PQTRANS_IDLE || b->answer == ANSWER_LOST;
}

static bool pg_writes(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->track.wrote;
}

static const char *pg_session(struct txn_branch *b)
{
    return pg_branch_system(b)->backend;
}

static const char *pg_identity(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->system.identity;
}

static void pg_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct pg_link *l = b->link;
    char sql[PG_SQL_SIZE];

    (void)deadline_ms; /* the caller abandons an operation that takes too long */
    l->over = op == OP_ROLLBACK && pg_nothing_to_roll_back(b);
    if (op == OP_LOOK)
        l->over = pg_look(b);
    if (op == OP_COMMIT_PREPARED && l->may_miss_standby) {
        l->over = true;
        b->answer = ANSWER_LOST; /* leaves the commit to an agent, which does wait for the standby */
    }
    if (l->over || op == OP_LOOK)
        return;
    l->confirming = false;
    if (op == OP_STATUS) {
        l->over = pg_status_start(&l->status, pg_branch_conn(b), b->proof + strlen(PROOF_PREFIX),
                                  l->incarnation, l->level) != TX_OK;
        b->answer = ANSWER_LOST;
        return;
    }
    pg_sql(b, op, sql);
    l->watch->wait_has_ended = false;
    pg_query_start(&l->query, pg_branch_conn(b), sql);
}

/* Sets the branch's cause after a failure. For a commit in doubt, it says how to look up the outcome. */
static void pg_explain_answer(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_link *l = b->link;

    if (l->confirming && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: committed, but its synchronous standby has not confirmed it; after a failover the change "
                "may be missing",
                b->resource);
    else if (b->op == OP_COMMIT && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT; run SELECT pg_xact_status('%s') there to find out "
                "whether it committed",
                b->resource, b->proof + strlen(PROOF_PREFIX));
    else if (b->answer != ANSWER_YES && b->answer != ANSWER_READ_ONLY)
        pg_explain(&b->cause, b->resource, b->op, r);
}

static void pg_take_reply(struct txn_branch *b)
{
    const struct pg_link *l = b->link;
    const struct pg_response *r = &l->query.reply;

    if (b->op == OP_LOOK) {
        pg_take_marker(b, r);
        return;
    }
    pg_learn(b, r);
    if (l->confirming)
        b->answer = pg_query_has_confirmed(&l->query) ? ANSWER_YES : ANSWER_LOST;
    else
        b->answer = pg_judge(b->op, r);
    pg_explain_answer(b, r);
}

static bool pg_step_status(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (!pg_status_step(l->status, &b->answer))
        return false;
    if (b->answer == ANSWER_NO)
        err_set(&b->cause, TX_EROLLBACK, "%s: connection lost during COMMIT, the server did not commit",
                b->resource);
    else if (b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT, and the server crashed or was replaced since, so its xid "
                "%s proves nothing; compare the data to find out whether it committed",
                b->resource, b->proof + strlen(PROOF_PREFIX));
    pg_status_free(l->status);
    l->status = NULL;
    return true;
}

/* If COMMIT succeeded but the server stopped waiting for its synchronous standby, starts a new wait and returns
 * true. */
static bool pg_confirm(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (b->op != OP_COMMIT || !l->query.reply.early || l->query.reply.lost)
        return false;
    l->confirming = true;
    pg_query_start_confirming(&l->query, pg_branch_conn(b), l->level);
    return true;
}

static void pg_take_forwarded_notice(struct pg_link *l)
{
    l->query.reply.early |= l->watch->wait_has_ended;
    l->watch->wait_has_ended = false;
}

static bool pg_step(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (l->over)
        return true;
    if (b->op == OP_STATUS)
        return pg_step_status(b);
    if (!pg_query_step(&l->query))
        return false;
    pg_take_forwarded_notice(l);
    if (pg_confirm(b))
        return false;
    pg_take_reply(b);
    return true;
}

static size_t pg_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    struct pg_link *l = b->link;

    if (b->op == OP_STATUS)
        return pg_status_wants(l->status, fd, until_ms);
    pg_query_wants(&l->query, fd);
    return 1;
}

static void pg_abandon(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (l->over)
        return;
    if (b->op == OP_STATUS) {
        pg_status_free(l->status);
        l->status = NULL;
        b->answer = ANSWER_LOST; /* b->cause keeps the error of the lost COMMIT */
        return;
    }
    pg_query_abandon(&l->query);
    pg_take_forwarded_notice(l);
    pg_take_reply(b);
}

static void pg_let_go(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    pg_watch_release(l->watch);
    l->watch = NULL;
}

/* PQcancel() returns when the server has signalled the backend. A backend that is idle by then ignores it. */
static void pg_cancel_statement(void *link, uint64_t statement)
{
    const struct pg_link *l = link;
    char error[256];

    (void)statement;
    if (l->cancel != NULL && !l->watch->has_left)
        (void)PQcancel(l->cancel, error, sizeof error);
}

static void pg_release(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    pg_let_go(b);
    PQfreeCancel(l->cancel);
    pg_status_free(l->status);
    free(l);
}

const struct branch_driver pg_driver = {
    .ready = pg_ready,
    .start = pg_start,
    .step = pg_step,
    .wants = pg_wants,
    .abandon = pg_abandon,
    .release = pg_release,
    .session = pg_session,
    .identity = pg_identity,
    .holds = pg_holds,
    .writes = pg_writes,
    .let_go = pg_let_go,
    .cancel = pg_cancel_statement,
};
