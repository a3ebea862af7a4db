/* parallel_commit: see parallel_commit.h. */
#include "coordinator/leader/parallel_commit.h"

#include "coordinator/leader/transactions.h"
#include "libtx/shared/util/crash_point.h"

/* The staged record */

/* Copies the staged record's branches into the flight, without their evidence. In a staged record evidence only
 * names the database session for staged_resolve_branches(). */
static void staged_load_record(struct leader *ld, struct flight *f, const struct decision *decision)
{
    struct branch_ref branches[BRANCH_LIMIT];

    for (size_t i = 0; i < decision->n_branches; i++)
        branches[i] = (struct branch_ref){.number = decision->branches[i].number,
                                          .kind = decision->branches[i].kind,
                                          .resource = decision->branches[i].resource};
    flight_set_branches(f, branches, decision->n_branches);
    for (size_t i = 0; i < f->commit.n; i++)
        f->commit.branches[i].state = BRANCH_VOTING;
    f->commit.verdict = VERDICT_STAGED;
    f->commit.agents_finish = decision->agents_finish;
    f->origin = decision->origin;
    f->since_ms = ld->now;
}

void staged_resume(struct leader *ld, struct flight *f)
{
    staged_load_record(ld, f, ledger_decision(ld->ledger, f->id.session, f->id.sequence));
    flight_set_text(&f->reason, NULL); /* drop the reason of an abort that the ledger refused */
    flights_step(ld, f, COMMIT_STAGE_LOGGED);
    if (f->client_session == NULL)
        flights_step(ld, f, COMMIT_CLIENT_SILENT);
}

/* A flight that has proposed a verdict keeps waiting for it. But the ledger refuses an abort that this leader
 * proposed before it knew of the staged record. Then the flight returns to the staged state. */
void staged_applied(struct leader *ld, struct flight *f, const struct record *r)
{
    bool refused = r->decide.verdict == VERDICT_ABORT && f->commit.verdict == VERDICT_ABORT;

    if (commit_fsm_staged(&f->commit) || (f->commit.state == COMMIT_DECIDING && !refused))
        return;
    if (f->commit.state == COMMIT_STAGING)
        crash_point(CRASH_COORD_STAGED);
    else
        flights_ask_again(ld, f); /* the callers asked for a verdict, not for staging */
    staged_resume(ld, f);
}

/* Verdicts */

/* The decision may name only staged branches, each of them once. */
static int staged_check_branches(const struct flight *f, const struct wire_decide *m, struct tx_error *e)
{
    for (size_t i = 0; i < m->n_branches; i++) {
        const struct branch_ref *b = &m->branches[i];

        if (b->kind != BRANCH_DIRECT || commit_fsm_find(&f->commit, b->number, b->resource) == NULL)
            return err_set(e, TX_EINVAL, "branch %u on %s was not staged", (unsigned)b->number, b->resource);
        for (size_t k = 0; k < i; k++) {
            if (m->branches[k].number == b->number)
                return err_set(e, TX_EINVAL, "branch %u is named twice", (unsigned)b->number);
        }
    }
    return TX_OK;
}

int staged_decide(struct leader *ld, struct flight *f, const struct wire_decide *m, struct tx_error *e)
{
    if (staged_check_branches(f, m, e) != TX_OK)
        return TX_EINVAL;
    flight_set_branches(f, m->branches, m->n_branches);
    f->origin = ORIGIN_CLIENT;
    f->commit.agents_finish = m->agents_finish != 0;
    if (m->verdict == VERDICT_ABORT)
        flights_reason(f, "rolled back by the application");
    flights_step(ld, f, m->verdict == VERDICT_COMMIT ? COMMIT_ASKED : COMMIT_CHOSEN);
    return TX_OK;
}

void staged_resolve(struct leader *ld, struct flight *f, enum verdict verdict)
{
    f->origin = ORIGIN_OPERATOR;
    f->commit.agents_finish = true;
    flights_reason(f, "decided by the operator");
    flights_step(ld, f, verdict == VERDICT_COMMIT ? COMMIT_ASKED : COMMIT_CHOSEN);
}

/* Agents finish all branches from now on: the client is gone, or will get its answer with the decision. */
void staged_vote(struct leader *ld, struct flight *f, struct commit_branch *b, const struct wire_report *r)
{
    bool refused = r->kind == REPORT_REFUSED;

    if (b->state != BRANCH_VOTING)
        return;
    f->origin = ORIGIN_INSPECTION;
    f->commit.agents_finish = true;
    if (refused)
        flights_reason(f, "branch %u on %s is not prepared, and can no longer be prepared: %s",
                       (unsigned)b->number, b->resource, r->text != NULL ? r->text : "no reason given");
    flights_do(ld, f,
               commit_fsm_vote(&f->commit, b, refused ? BRANCH_VOTED_NO : BRANCH_VOTED_YES,
                           flight_keep_evidence(f, b, r->evidence)));
}

/* Inspection */

/* An agent's silence does not count as a vote. The leader asks again until it gets an answer. */
void staged_resolve_branches(struct leader *ld, struct flight *f)
{
    for (size_t i = 0; i < f->commit.n; i++) {
        struct commit_branch *b = &f->commit.branches[i];

        if (b->state == BRANCH_VOTING)
            flights_queue(ld, f, b, TASK_RESOLVE_STAGED);
    }
    crash_point(CRASH_COORD_INSPECTING);
}

void staged_tick(struct leader *ld, struct flight *f)
{
    const struct session *s = ledger_session(ld->ledger, f->id.session);

    if (f->commit.state == COMMIT_INSPECTING)
        staged_resolve_branches(ld, f);
    else if (s != NULL && ld->now - f->since_ms > s->transaction_timeout_ms)
        flights_step(ld, f, COMMIT_CLIENT_SILENT);
}
