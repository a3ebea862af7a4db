/* commit_decide: asks the coordinator for the decision, and handles a missing reply. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/commit_order.h"

enum { DOUBT_TEXT_SIZE = 8192 }; /* enough for the address and the reason of each coordinator */

enum {
    /* The end of the commit timeout that is reserved for asking only for the decision, in case the remote
     * branches are slow to finish. Before a near deadline, half of the time is reserved. */
    DECIDED_MS = 1000,
};

/* PHASE_DECIDE */

/* Asks the coordinator to commit. If there are direct branches, the request waits only for the decision,
 * because this client commits them. Otherwise one request can return both decision and completion. */
void commit_enter_decide(struct commit *c)
{
    bool direct = commit_count(c, BRANCH_DIRECT, BRANCH_PREPARED) > 0;
    bool logged = c->until == UNTIL_LOGGED && !commit_has_order(c);
    enum wire_wait wait = direct || logged ? WAIT_DECIDED : WAIT_COMPLETED;
    uint64_t deadline_ms = c->deadline_ms, left_ms = (uint64_t)rpcs_poll_ms(c->deadline_ms);
    struct tx_error e;
    int rc;

    crash_point(CRASH_CLIENT_ALL_PREPARED);
    if (c->until == UNTIL_LOGGED && !logged)
        c->until = UNTIL_ORDERED;
    if (wait == WAIT_COMPLETED && (left_ms / 2 > DECIDED_MS || c->txn->deadline_ms != 0))
        deadline_ms -= MIN(left_ms / 2, DECIDED_MS);
    if (!direct && c->txn->lock_requests == 0) /* batching would delay lock release */
        rpcs_expect_decision(c->txn->client->rpcs, c->txn->waiter);
    rc = commit_send_request(c, VERDICT_COMMIT, wait,
                             logged || (commit_is_pooled(c) && !commit_is_attached(c, RANK_LOCKER)),
                             deadline_ms, &e);
    if (rc == TX_OK)
        crash_point(CRASH_CLIENT_COMMIT_SENT);
    else
        commit_follow_decision(c, rc, NULL, &e);
}

/* The coordinator does not know the session. (For a session that merely expired it would have replied ABORT.)
 * So the session belongs to a group that lost its data, and that group may have committed the transaction. */
static void commit_session_gone(struct commit *c, const struct tx_error *e)
{
    c->code = err_set(&c->error, TX_EINDOUBT,
                      "an operator has to find out the outcome of %s, whose branches stay prepared: %s",
                      c->txn->text, e->msg);
    commit_advance(c, EVENT_SESSION_UNKNOWN);
}

/* Reports that the outcome is in doubt, and keeps the whole text for txn_message(). */
static void commit_report_doubt(struct commit *c, const struct tx_error *e)
{
    struct txn *t = c->txn;
    char text[DOUBT_TEXT_SIZE];
    size_t n = (size_t)snprintf(text, sizeof text,
                                "the outcome of %s is not known yet, look it up by this id: ", t->text);

    if (strcmp(e->msg, c->rpc.error.msg) == 0)
        rpc_write_whole_error(&c->rpc, t->client->rpcs, text + n, sizeof text - n);
    else
        strcpy(text + n, e->msg);
    c->code = err_set(&c->error, TX_EINDOUBT, "%s", text);
    free(t->whole_message);
    t->whole_message = strdup(text);
}

/* No decision arrived. If no coordinator can have taken the request, nobody can have decided to commit, so the
 * transaction is rolled back. If a request that also waited for the branches timed out, asks for the decision
 * alone. Otherwise the outcome is in doubt, and the client keeps asking in the background: perhaps no
 * coordinator has heard of this transaction, and then nobody else would ever decide it. */
static void commit_undecided(struct commit *c, int rc, const struct tx_error *e)
{
    if (c->decision == DECISION_UNREQUESTED) {
        c->code = err_set(&c->error, TX_EROLLBACK, "rolled back: %s", e->msg);
        c->cause = cause_of_code(rc);
        commit_advance(c, rc == TX_ESESSION ? EVENT_SESSION_UNKNOWN : EVENT_NO_REPLY);
    } else if (rc == TX_ESESSION) {
        commit_session_gone(c, e);
    } else if (rc != TX_ETIMEOUT || c->wait != WAIT_COMPLETED || clock_now_ms() >= c->deadline_ms ||
               commit_send_request(c, VERDICT_COMMIT, WAIT_DECIDED, false, c->deadline_ms, NULL) != TX_OK) {
        if (c->proposed == VERDICT_COMMIT)
            commit_keep_resending(c, VERDICT_COMMIT);
        commit_report_doubt(c, e);
        commit_advance(c, rc == TX_ETIMEOUT && commit_remote(c) > 0 ? EVENT_REMOTE_TIMEOUT : EVENT_NO_REPLY);
    }
}

void commit_follow_decision(struct commit *c, int rc, const char *reason, const struct tx_error *e)
{
    char why[TEXT_LIMIT + 32];

    if (rc != TX_OK) {
        commit_undecided(c, rc, e);
        return;
    }
    if (c->decision == DECISION_ABORT) {
        if (c->code == TX_OK)
            c->cause = c->abort_cause;
        snprintf(why, sizeof why, "rolled back: %s", reason);
        commit_fail(c, TX_EROLLBACK, why);
    }
    commit_advance(c, EVENT_DECIDED);
}

bool commit_step_decide(struct commit *c)
{
    char reason[TEXT_LIMIT + 1];
    struct tx_error e;
    int rc;

    if (!rpc_step(&c->rpc))
        return false;
    rc = commit_read_reply(c, reason, &e);
    if (rc == TX_OK && c->decision == DECISION_COMMIT)
        crash_point(CRASH_CLIENT_DECIDED);
    commit_follow_decision(c, rc, reason, &e);
    return true;
}

/* PHASE_EXPLAIN */

/* Looks up the outcome, to find out who caused the timeout. A commit waits for the agents' votes, but a look-up
 * does not. So if the coordinator replies to the look-up, an agent is late. */
void commit_enter_explain(struct commit *c)
{
    struct wire_message m = {.type = WIRE_OUTCOME, .outcome = {c->txn->id}};

    (void)rpc_start(&c->rpc, c->txn->client->rpcs, c->txn->waiter, &m, NULL, c->deadline_ms, NULL);
}

static void commit_blame_agents(struct commit *c)
{
    char names[128] = "", limit[LIMIT_TEXT_SIZE];
    size_t n = 0;

    for (size_t i = 0; i < c->txn->n_branches && n < sizeof names; i++) {
        const struct txn_branch *b = commit_get_branch(c, i);

        if (b->kind == BRANCH_REMOTE)
            n += (size_t)snprintf(names + n, sizeof names - n, "%s%s", n > 0 ? " or " : "", b->resource);
    }
    commit_name_limit(c, PHASE_DECIDE, limit);
    err_set(&c->error, TX_EINDOUBT,
            "the outcome of %s is not known yet, look it up by this id: no answer from the agent of %s %s",
            c->txn->text, names, limit);
}

bool commit_step_explain(struct commit *c)
{
    const struct wire_message *reply;

    if (rpc_is_open(&c->rpc) && !rpc_step(&c->rpc))
        return false;
    if (rpc_is_open(&c->rpc) && rpc_result(&c->rpc, &reply, NULL) == TX_OK)
        commit_blame_agents(c);
    rpc_end(&c->rpc);
    commit_advance(c, EVENT_DONE);
    return true;
}
