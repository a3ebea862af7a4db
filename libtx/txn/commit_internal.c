/* commit_internal: what all phases use: the change of phase and its time limit, the branches, and the result.
 * See commit.h. */
#include "libtx/txn/commit_internal.h"

#include <stdio.h>

enum {
    CONFIRM_MS = 250, /* how long to wait for the "staged" record before asking for an ordinary decision */
    EXPLAIN_MS = 500,
    /* How long to wait for the ABORT to be logged; if it is not, agents' scans discover the branches later. */
    HAND_OVER_MS = 5000,
};

/* phases */

uint32_t finish_confirm_ms(const struct finish *f)
{
    uint32_t ms = f->txn->client->commit_timeout_ms;

    return ms < CONFIRM_MS ? ms : CONFIRM_MS;
}

uint32_t finish_timeout_ms(const struct finish *f, enum finish_phase phase)
{
    const struct tx_client *client = f->txn->client;

    switch (phase) {
    case PHASE_CONFIRM:
        return finish_confirm_ms(f);
    case PHASE_VOTE:
    case PHASE_STAGE:
        return client->transaction_timeout_ms;
    case PHASE_CARRY_OUT:
    case PHASE_AWAIT:
        return client->commit_timeout_ms / 2; /* CARRY_OUT and AWAIT get half each */
    case PHASE_EXPLAIN:
        return EXPLAIN_MS;
    case PHASE_HAND_OVER:
        return client->commit_timeout_ms < HAND_OVER_MS ? client->commit_timeout_ms : HAND_OVER_MS;
    default:
        return client->commit_timeout_ms;
    }
}

static void (*finish_observer)(enum finish_phase phase);

void finish_observe(void (*observer)(enum finish_phase phase))
{
    finish_observer = observer;
}

void finish_enter(struct finish *f, enum finish_phase phase)
{
    if (finish_observer != NULL)
        finish_observer(phase);
    if (phase != PHASE_DECIDE)
        calls_expect_no_decision(f->txn->client->calls, f->txn->waiter);
    f->phase = phase;
    f->deadline_ms = call_now_ms() + finish_timeout_ms(f, phase);
    f->is_entering = true;
}

/* branches */

struct txn_branch *finish_branch(const struct finish *f, size_t i)
{
    return f->txn->branches[i];
}

size_t finish_count(const struct finish *f, enum branch_kind kind, enum branch_state state)
{
    size_t n = 0;

    for (size_t i = 0; i < f->txn->n_branches; i++) {
        const struct txn_branch *b = finish_branch(f, i);

        n += b->kind == kind && b->state == state;
    }
    return n;
}

size_t finish_remote(const struct finish *f)
{
    return finish_count(f, BRANCH_REMOTE, BRANCH_ACTIVE);
}

bool finish_writes(const struct finish *f, struct txn_branch *b)
{
    if (b->kind != BRANCH_DIRECT)
        return false;
    return b->driver->writes != NULL ? b->driver->writes(b) : client_expects_write(f->txn->client, b->resource);
}

void finish_start(struct finish *f, struct txn_branch *b, enum branch_op op)
{
    b->op = op;
    b->driver->start(b, op, f->deadline_ms);
}

/* the result */

void finish_fail(struct finish *f, int code, const char *why)
{
    if (f->code != TX_OK)
        return;
    f->code = code;
    err_set(&f->error, code, "%s", why);
}

void finish_note_ended(struct finish *f, const struct txn_branch *b)
{
    int code = b->cause.code;

    if ((code == TX_EHEURISTIC && f->ended.code != code) || (code == TX_EHAZARD && f->ended.code == TX_OK))
        f->ended = b->cause;
}

void finish_fail_branch(struct finish *f, const struct txn_branch *b)
{
    char why[sizeof b->cause.msg + 32];

    finish_note_ended(f, b);
    snprintf(why, sizeof why, "rolled back: %s", b->cause.msg);
    finish_fail(f, TX_EROLLBACK, why);
}
