/* commit_internal: what all phases use: the change of phase and its time limit, the branches, and the result.
 * See commit.h. */
#include "libtx/txn/commit/commit_internal.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

#include "libtx/shared/util/invariant.h"
#include "libtx/txn/core/conn.h"
#include "libtx/txn/core/keep_place.h"
#include "libtx/txn/core/time_limit.h"
#include "libtx/txn/requests/identify.h"

enum {
    CONFIRM_MS = 250, /* how long to wait for the "staged" record before asking for an ordinary decision */
    EXPLAIN_MS = 500,
    /* How long to wait for the ABORT to be logged; if it is not, agents' scans discover the branches later. */
    HAND_OVER_MS = 5000,
};

/* phases */

uint32_t commit_phase_timeout_ms(const struct commit *c, enum commit_phase phase)
{
    const struct tx_client *client = c->txn->client;

    switch (phase) {
    case PHASE_IDENTIFY:
        return IDENTIFY_WAIT_MS;
    case PHASE_CONFIRM:
        return MIN(client->commit_timeout_ms, CONFIRM_MS);
    case PHASE_VOTE:
    case PHASE_STAGE:
        return c->txn->timeout_ms;
    case PHASE_COMMIT:
    case PHASE_YIELD:
    case PHASE_AWAIT:
        return client->commit_timeout_ms / 2; /* COMMIT and AWAIT get half each */
    case PHASE_CALLER:
    case PHASE_EXPLAIN:
        return EXPLAIN_MS;
    case PHASE_SESSION:
        return client->session.connect_timeout_ms;
    case PHASE_HAND_OVER:
        return MIN(client->commit_timeout_ms, HAND_OVER_MS);
    default:
        return client->commit_timeout_ms;
    }
}

void commit_start_clock(struct commit *c)
{
    uint64_t until_ms = clock_now_ms() + commit_phase_timeout_ms(c, c->phase);

    c->deadline_ms = txn_limit_wait(c->txn, until_ms);
}

void commit_name_limit(const struct commit *c, enum commit_phase phase, char out[LIMIT_TEXT_SIZE])
{
    bool votes = phase == PHASE_VOTE || phase == PHASE_STAGE;

    if (txn_is_past_deadline(c->txn))
        snprintf(out, LIMIT_TEXT_SIZE, "before the deadline");
    else
        snprintf(out, LIMIT_TEXT_SIZE, "within %u ms, see the %s timeout",
                 (unsigned)commit_phase_timeout_ms(c, phase), votes ? "transaction" : "commit");
}

static void (*commit_observer)(enum commit_phase phase);

void commit_observe(void (*observer)(enum commit_phase phase))
{
    commit_observer = observer;
}

static enum trace_phase commit_traced_phase(enum commit_phase phase)
{
    if (phase <= PHASE_STAGE)
        return TRACE_PREPARE;
    return phase <= PHASE_DECIDE || phase == PHASE_EXPLAIN ? TRACE_DECIDE : TRACE_FINISH;
}

static void commit_enter(struct commit *c, enum commit_phase phase)
{
    trace_enter(&c->txn->trace, commit_traced_phase(phase));
    if (commit_observer != NULL)
        commit_observer(phase);
    if (phase != PHASE_DECIDE)
        rpcs_expect_no_decision(c->txn->client->rpcs, c->txn->waiter);
    c->phase = phase;
    commit_start_clock(c);
    c->is_entering = true;
}

void commit_advance(struct commit *c, enum phase_event event)
{
    const struct phase_transition *row = commit_phase_find(c->phase, event, c->decision);

    if (!INVARIANT(row != NULL))
        c->code = err_set(&c->error, TX_EINDOUBT,
                          "the outcome of %s is not known, look it up by this id: libtx has no rule for event "
                          "%d in phase %d with decision %d; report this bug",
                          c->txn->text, (int)event, (int)c->phase, (int)c->decision);
    commit_enter(c, row != NULL ? row->next : PHASE_OVER);
}

bool commit_was_requested(const struct commit *c)
{
    return c->decision != DECISION_UNREQUESTED && c->decision != DECISION_IMPOSSIBLE &&
           c->decision != DECISION_ONE_PHASE;
}

bool commit_is_committed(const struct commit *c)
{
    return c->decision == DECISION_COMMIT || c->decision == DECISION_FORCED ||
           c->decision == DECISION_ONE_PHASE;
}

/* branches */

struct txn_branch *commit_get_branch(const struct commit *c, size_t i)
{
    return c->txn->branches[i];
}

size_t commit_count(const struct commit *c, enum branch_kind kind, enum branch_state state)
{
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        n += b->kind == kind && b->state == state;
    }
    return n;
}

size_t commit_remote(const struct commit *c)
{
    return commit_count(c, BRANCH_REMOTE, BRANCH_ACTIVE);
}

bool commit_has_written(struct txn_branch *b)
{
    if (b->kind != BRANCH_DIRECT)
        return false;
    return b->wrote || (b->driver->writes != NULL && b->driver->writes(b));
}

bool commit_writes(const struct commit *c, struct txn_branch *b)
{
    return commit_has_written(b) || (b->kind == BRANCH_DIRECT && b->driver->writes == NULL &&
                                     client_expects_write(c->txn->client, b->resource));
}

void commit_start(struct commit *c, struct txn_branch *b, enum branch_op op)
{
    /* Tie each irrevocable operation to its phase, so that the table's rules hold for the branches too. */
    assert(op != OP_PREPARE || c->phase == PHASE_VOTE || c->phase == PHASE_STAGE);
    assert(op != OP_PREPARE || c->decision != DECISION_IMPOSSIBLE);
    assert(op != OP_COMMIT || (c->phase == PHASE_SINGLE && c->n_prepared == 0));
    assert(op != OP_COMMIT_PREPARED || c->phase == PHASE_COMMIT);
    assert(op != OP_ROLLBACK_PREPARED || c->phase == PHASE_ROLLBACK);
    if (op == OP_PREPARE)
        keep_reserve(b);
    b->op = op;
    b->driver->start(b, op, c->deadline_ms);
}

/* the result */

void commit_fail(struct commit *c, int code, const char *why)
{
    if (c->code != TX_OK)
        return;
    c->code = code;
    err_set(&c->error, code, "%s", why);
}

void commit_note_ended(struct commit *c, const struct txn_branch *b)
{
    int code = b->cause.code;

    if ((code == TX_EHEURISTIC && c->ended.code != code) || (code == TX_EHAZARD && c->ended.code == TX_OK))
        c->ended = b->cause;
}

void commit_note_forced(struct commit *c)
{
    if (c->decision != DECISION_COMMIT)
        return;
    c->decision = DECISION_FORCED;
    c->code = err_set(&c->error, TX_EHEURISTIC,
                      "%s was committed by force while it was rolled back here; see txadmin", c->txn->text);
}

/* A branch whose request was never sent is not to blame if another one gave no reply. */
static const struct txn_branch *commit_find_culprit(const struct commit *c, const struct txn_branch *b)
{
    for (size_t i = 0; b->exchange != NULL && b->exchange->was_withdrawn && i < c->txn->n_branches; i++) {
        if (commit_get_branch(c, i)->answer == ANSWER_LOST)
            return commit_get_branch(c, i);
    }
    return b;
}

void commit_fail_branch(struct commit *c, const struct txn_branch *b)
{
    char why[sizeof b->cause.msg + 32];

    b = commit_find_culprit(c, b);
    commit_note_ended(c, b);
    if (c->code == TX_OK)
        c->cause = cause_blame(b->detail, b->resource);
    snprintf(why, sizeof why, "rolled back: %s", b->cause.msg);
    commit_fail(c, TX_EROLLBACK, why);
}
