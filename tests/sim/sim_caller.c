/* sim_caller: a branch driver that hands its requests to the caller of txn_step(). */
#include "tests/sim/sim_caller.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/txn/core/conn.h"
#include "libtx/txn/requests/delegation.h"

struct caller {
    const struct txn_branch *owner;
    uint64_t pid;
    char xid[24], epoch[24];
    struct delegation delegation;
};

enum server_op sim_direct_op(enum branch_op op)
{
    static const enum server_op ops[] = {[OP_ASK] = SERVER_PROVE,
                                         [OP_COMMIT_READ_ONLY] = SERVER_ONE_PHASE,
                                         [OP_PREPARE] = SERVER_PREPARE,
                                         [OP_COMMIT] = SERVER_ONE_PHASE,
                                         [OP_STATUS] = SERVER_STATUS,
                                         [OP_ROLLBACK] = SERVER_ABANDON,
                                         [OP_COMMIT_PREPARED] = SERVER_COMMIT,
                                         [OP_ROLLBACK_PREPARED] = SERVER_ROLLBACK,
                                         [OP_BEGIN] = SERVER_PROVE,
                                         [OP_HOLD] = SERVER_PROVE,
                                         [OP_RELEASE] = SERVER_ONE_PHASE};

    return ops[op];
}

static bool caller_ready(struct txn_branch *b)
{
    if (!conn_is_usable(b))
        err_set(&b->cause, TX_EROLLBACK, "%s: the connection is lost", b->resource);
    return conn_is_usable(b);
}

static void caller_look_up(struct txn_branch *b, uint64_t deadline_ms)
{
    struct caller *c = b->link;
    const struct delegation_target target = {.identity = b->resource, .xid = c->xid, .incarnation = c->epoch};

    if (sscanf(b->evidence, "x%23s e%23s", c->xid, c->epoch) != 2)
        sim_fail("a one-phase commit was sent without evidence");
    delegation_start(&c->delegation, b, DELEGATION_LOOK_UP, &target, deadline_ms);
}

static void caller_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    char text[16];

    if (op == OP_STATUS) {
        caller_look_up(b, deadline_ms);
        return;
    }
    snprintf(text, sizeof text, "%d", (int)sim_direct_op(op));
    conn_send(b, TX_QUERY, text);
}

static enum branch_answer caller_judge(struct txn_branch *b, const struct conn_reply *reply)
{
    if (reply->kind == TX_REPLY_LOST)
        return ANSWER_LOST;
    if (reply->kind == TX_REPLY_ERROR)
        return reply->number == RM_FAILED && strcmp(reply->text, "busy") == 0 ? ANSWER_BUSY : ANSWER_NO;
    if (b->op != OP_ASK && b->op != OP_PREPARE)
        return ANSWER_YES;
    b->wrote = *reply->text != '\0';
    snprintf(b->evidence, sizeof b->evidence, "%.63s", reply->text);
    return b->wrote ? ANSWER_YES : ANSWER_READ_ONLY;
}

static void caller_end(struct txn_branch *b, enum branch_answer answer)
{
    struct caller *c = b->link;
    int code = b->op != OP_BEGIN ? TX_EROLLBACK : answer == ANSWER_LOST ? TX_EIO : TX_ESTATEMENT;

    b->answer = answer;
    if (answer == ANSWER_NO || answer == ANSWER_LOST) {
        err_set(&b->cause, code, "%s: %s", b->resource, answer == ANSWER_NO ? "refused" : "lost");
    } else if (b->op == OP_BEGIN) {
        c->owner = b;
        c->pid = b->exchange->conn->backend;
        txn_list_branch(b, c->pid, 0);
    }
}

static bool caller_step(struct txn_branch *b)
{
    struct caller *c = b->link;
    const struct conn_reply *reply;
    enum branch_answer answer;

    if (b->op == OP_STATUS && delegation_step(&c->delegation, &answer)) {
        if (answer != ANSWER_LOST)
            sim_count(FAULT_looked_up);
    } else if (b->op != OP_STATUS && (reply = conn_receive(b)) != NULL) {
        answer = caller_judge(b, reply);
    } else {
        return false;
    }
    caller_end(b, answer);
    return true;
}

static size_t caller_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    const struct caller *c = b->link;

    (void)fd;
    if (b->op == OP_STATUS)
        *until_ms = MIN(*until_ms, delegation_due_ms(&c->delegation));
    return 0;
}

static void caller_abandon(struct txn_branch *b)
{
    struct caller *c = b->link;

    delegation_end(&c->delegation);
    conn_close(b);
    caller_end(b, b->op == OP_STATUS ? ANSWER_LOST : caller_judge(b, conn_receive(b)));
}

static void caller_release(struct txn_branch *b)
{
    struct caller *c = b->link;

    delegation_end(&c->delegation);
    free(c);
}

static void caller_cancel(void *link, uint64_t statement)
{
    const struct caller *c = link;

    delegation_cancel(c->owner, &(struct delegation_target){.backend = c->pid}, statement);
}

tx_conn *sim_caller_new(const struct backend *backend, void *user)
{
    static const struct branch_driver driver = {.ready = caller_ready,
                                                .start = caller_start,
                                                .step = caller_step,
                                                .wants = caller_wants,
                                                .abandon = caller_abandon,
                                                .release = caller_release,
                                                .cancel = caller_cancel};
    static const struct conn_kind kind = {.driver = &driver, .link_size = sizeof(struct caller)};
    struct tx_conn *conn = calloc(1, sizeof *conn);

    assert(conn != NULL);
    conn->kind = &kind;
    conn->backend = backend->pid;
    conn->user = user;
    return conn;
}

static const char *caller_identity(struct txn_branch *b)
{
    return b->resource;
}

void sim_caller_attach(struct txn_branch *b)
{
    static struct branch_driver attached;

    attached = *b->driver;
    attached.leave = conn_close;
    attached.identity = caller_identity;
    b->driver = &attached;
}
