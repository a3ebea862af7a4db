/* answers: builds the answer to a request for a decision, with the reason for an abort. */
#include "coordinator/leader/txn/answers.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/leader/txn/decision_notes.h"
#include "coordinator/ledger/nonce_line.h"
#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/crash_point.h"

void answers_ask_again(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->n_waiters; i++)
        leader_reply_unknown(ld, &t->waiters[i].to);
    leader_txn_keep_waiters(t, 0);
}

static void explain_presumed_abort(const struct leader *ld, uint64_t session, struct wire_decided *out)
{
    const struct session *s = ledger_session(ld->ledger, session);
    /* A closed session may leave the ledger at once, so a missing one counts as closed. */
    bool has_expired = s != NULL && s->state == SESSION_EXPIRED;

    out->reason = has_expired ? "session expired" : "session closed";
    out->cause = has_expired ? WIRE_CAUSE_UNAVAILABLE : WIRE_CAUSE_REFUSED;
}

/* Adds the reason and the cause. Prefers this leader's own copy of the reason, because the log may have cut it
 * short. */
static void explain_logged_abort(const struct decision *decision, const struct leader_txn *t,
                                 char resource[NAME_LIMIT + 1], struct wire_decided *out)
{
    struct decision_notes notes;

    decision_notes_parse(decision->reason, &notes);
    out->reason = notes.reason;
    out->cause = notes.cause;
    if (*notes.blamed != '\0')
        out->resource = strcpy(resource, notes.blamed);
    if (t != NULL && t->reason != NULL && out->reason != NULL &&
        strncmp(t->reason, out->reason, strlen(out->reason)) == 0)
        out->reason = t->reason;
}

/* Returns the verdict of the record or the transaction; if neither has one, the presumed ABORT. `t` may be
 * NULL. */
static enum verdict final_verdict(const struct decision *decision, const struct leader_txn *t)
{
    if (decision != NULL)
        return decision->verdict;
    if (t != NULL && (t->commit.state == COMMIT_RESOLVING || t->commit.state == COMMIT_ENDING))
        return t->commit.verdict; /* an operator's FORGET has just deleted the record */
    return VERDICT_ABORT;
}

/* Returns what the agent has reported about the worst heuristic outcome, or NULL. */
static const char *explain_heuristic(const struct decision *decision, char text[TEXT_LIMIT + 1])
{
    for (size_t i = 0; decision->heuristic != HEURISTIC_NONE && i < decision->n_branches; i++) {
        const struct decision_branch *b = &decision->branches[i];

        if (b->heuristic == decision->heuristic && nonce_line_skip(b->heuristic_text) != NULL) {
            snprintf(text, TEXT_LIMIT + 1, "%s: %s", b->resource, nonce_line_skip(b->heuristic_text));
            return text;
        }
    }
    return NULL;
}

void answers_send(struct leader *ld, const struct txid *id, const struct leader_txn *t,
                  const struct reply_to *to)
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct wire_message m = {.type = WIRE_DECIDED};
    char text[TEXT_LIMIT + 1];
    uint8_t calls[CALL_LIMIT / 8];
    const char *doubt;

    m.decided.verdict = (uint8_t)final_verdict(decision, t);
    doubt = m.decided.verdict == VERDICT_ABORT ? ld->hooks->explain_doubt(ld, id) : NULL;
    if (doubt != NULL) {
        leader_reply_error(ld, to, TX_EUNKNOWN, "%s", doubt);
        return;
    }
    m.decided.completed = t == NULL || commit_fsm_completed(&t->commit);
    m.decided.report_at_once =
        ld->hooks->hurries_clients(ld) || (t != NULL && commit_fsm_awaits_client(&t->commit));
    m.decided.await_standbys = t != NULL && t->client_confirms;
    if (decision != NULL) {
        m.decided.heuristic = (uint8_t)decision->heuristic;
        if (decision->verdict == VERDICT_COMMIT)
            m.decided.reason = explain_heuristic(decision, text);
        else if (decision->verdict == VERDICT_ABORT)
            explain_logged_abort(decision, t, text, &m.decided);
    } else if (m.decided.verdict == VERDICT_ABORT) {
        explain_presumed_abort(ld, id->session, &m.decided);
    }
    if (m.decided.verdict == VERDICT_ABORT)
        m.decided.joined_calls = ld->hooks->list_calls(ld, id, calls);
    leader_reply(ld, to, &m);
    crash_point(CRASH_COORD_ANSWERED);
}

bool answers_is_due(const struct leader_txn *t, uint8_t wait)
{
    if (wait == WAIT_DATABASES)
        return commit_fsm_completed_up_to(&t->commit, ORDER_UNKNOWN);
    return wait == WAIT_DECIDED || (wait == WAIT_WRITERS ? commit_fsm_completed_up_to(&t->commit, ORDER_FIRST)
                                                         : commit_fsm_completed(&t->commit));
}

void answers_send_due(struct leader *ld, struct leader_txn *t)
{
    size_t left = 0;

    for (size_t i = 0; i < t->n_waiters; i++) {
        if (answers_is_due(t, t->waiters[i].wait))
            answers_send(ld, &t->id, t, &t->waiters[i].to);
        else
            t->waiters[left++] = t->waiters[i];
    }
    leader_txn_keep_waiters(t, left);
}
