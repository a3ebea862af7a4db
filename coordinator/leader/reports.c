/* reports: see reports.h. */
#include "coordinator/leader/reports.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/access/access.h"
#include "coordinator/leader/agents/asks.h"
#include "coordinator/leader/agents/queues.h"
#include "coordinator/leader/flights/flight.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/found.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/shares/shares.h"

static void take_vote(struct leader *d, const struct wire_report *r, enum commit_branch_state vote)
{
    struct flight *f = flights_find(d, r->id.session, r->id.sequence);
    struct commit_branch *b = f == NULL ? NULL : commit_find(&f->commit, r->branch, r->resource);

    if (b == NULL || !txid_equal(&f->id, &r->id))
        return;
    if (commit_staged(&f->commit)) {
        if (vote != BRANCH_VOTED_READ_ONLY)
            staged_vote(d, f, b, r);
        return;
    }
    if (b->kind != BRANCH_REMOTE)
        return;
    if (vote == BRANCH_VOTED_NO && f->commit.state == COMMIT_PREPARING) {
        flights_reason(f, "branch %u on %s voted no: %s", (unsigned)r->branch, r->resource,
                       r->text != NULL ? r->text : "no reason given");
        f->origin = ORIGIN_COORDINATOR;
        f->cause = CAUSE_VOTE_NO;
    }
    flights_do(d, f, commit_vote(&f->commit, b, vote, flight_keep_proof(f, b, r->proof)));
}

/* Returns whether the leader asked for a rollback only because the ledger had forgotten the transaction. That
 * happens if a scan saw the branch prepared, and the transaction was then committed, acknowledged and dropped
 * before the agent was asked. */
static bool was_forgotten(const struct leader *d, const struct wire_report *r, enum heuristic kind)
{
    return kind == HEURISTIC_COMMIT && ledger_outcome(d->ledger, &r->id) == STANDING_FORGOTTEN;
}

/* Logs the heuristic outcome of a branch that no flight handles. A transaction without a decision has no
 * heuristic outcome yet. The number of these records is limited, because an agent could name transactions of
 * ended sessions without end. */
static void log_heuristic(struct leader *d, const struct wire_report *r, enum heuristic kind)
{
    enum standing standing = ledger_branch_standing(d->ledger, &r->id);
    struct record record = {.type = RECORD_HEURISTIC, .session = r->id.session, .sequence = r->id.sequence};

    if (!shares_keep_heuristic(d, r->resource) || standing == STANDING_FOREIGN || standing == STANDING_OPEN ||
        standing == STANDING_LOST || was_forgotten(d, r, kind))
        return;
    record.heuristic.branch = r->branch;
    record.heuristic.kind = (uint8_t)kind;
    record.heuristic.resource = r->resource;
    record.heuristic.text = r->text;
    (void)leader_log(d, &record);
}

/* Finds the flight and the branch that the report is about; NULL if either is in another state. */
static struct flight *flight_in(const struct leader *d, const struct wire_report *r, enum commit_state state,
                                enum commit_branch_state branch, struct commit_branch **b)
{
    struct flight *f = flights_find(d, r->id.session, r->id.sequence);

    if (f == NULL || f->commit.state != state || !txid_equal(&f->id, &r->id))
        return NULL;
    *b = commit_find(&f->commit, r->branch, r->resource);
    return *b != NULL && (*b)->state == branch ? f : NULL;
}

static struct flight *finishing(const struct leader *d, const struct wire_report *r, struct commit_branch **b)
{
    return flight_in(d, r, COMMIT_RESOLVING, BRANCH_FINISHING, b);
}

static void take_heuristic(struct leader *d, const struct wire_report *r, enum heuristic kind)
{
    struct commit_branch *b;
    struct flight *f = finishing(d, r, &b);

    if (f != NULL)
        flights_note_heuristic(d, f, b, kind, r->text);
    else if (flights_find(d, r->id.session, r->id.sequence) == NULL)
        log_heuristic(d, r, kind);
    (void)found_done(d, &r->id, r->branch, r->resource);
}

static bool is_hazard(const struct leader *d, const struct wire_report *r)
{
    const struct decision *decision = ledger_decision(d->ledger, r->id.session, r->id.sequence);

    for (size_t i = 0; decision != NULL && txid_equal(&decision->id, &r->id) && i < decision->n_branches; i++) {
        const struct decision_branch *b = &decision->branches[i];

        if (b->number == r->branch && strcmp(b->resource, r->resource) == 0)
            return b->heuristic == HEURISTIC_HAZARD;
    }
    return false;
}

/* Handles the end of a hazard. Another server had answered in place of the branch's own, so the branch was
 * reported as a hazard. Now the right server is back and has finished it. The operator still gets a record,
 * because the application was told of a hazard. */
static void end_hazard(struct leader *d, const struct wire_report *r, enum heuristic kind)
{
    struct wire_report end = *r;

    end.text = kind == HEURISTIC_COMMIT ? "committed in the end" : "rolled back in the end";
    if (is_hazard(d, r))
        log_heuristic(d, &end, kind);
}

/* Handles a finished branch. If it ended against the decision, the outcome is heuristic. If an operator made
 * the decision, the outcome always counts as heuristic and stays visible (docs/architecture.md, "Recovery"). */
static void take_finished(struct leader *d, const struct wire_report *r, enum verdict as)
{
    enum heuristic kind = as == VERDICT_COMMIT ? HEURISTIC_COMMIT : HEURISTIC_ROLLBACK;
    struct commit_branch *b;
    struct flight *f = finishing(d, r, &b);

    if (found_done(d, &r->id, r->branch, r->resource) && f == NULL)
        d->counters.recovered++;
    if (f == NULL)
        end_hazard(d, r, kind);
    else if (f->commit.verdict != as)
        flights_note_heuristic(d, f, b, kind, "finished against the decision");
    else if (f->origin == ORIGIN_OPERATOR)
        flights_note_heuristic(d, f, b, kind, "decided by the operator");
    else {
        flight_cancel(f, b);
        flights_do(d, f, commit_report(&f->commit, b));
    }
}

static void take_stuck(struct leader *d, const struct wire_report *r)
{
    struct commit_branch *b;
    struct flight *f = finishing(d, r, &b);
    struct found *seen = found_get(d, &r->id, r->branch, r->resource);

    if (f != NULL)
        queues_stuck(&flight_errand(f, b)->work);
    else
        f = flight_in(d, r, COMMIT_INSPECTING, BRANCH_VOTING, &b);
    if (f != NULL)
        flights_problem(f, b, r->text);
    if (seen == NULL)
        return;
    queues_stuck(&seen->work);
    free(seen->problem);
    seen->problem = NULL;
    if (r->text != NULL) {
        seen->problem = leader_alloc(1, strlen(r->text) + 1);
        strcpy(seen->problem, r->text);
    }
}

static void take(struct leader *d, const struct known_agent *a, const struct wire_report *r)
{
    if (r->kind != REPORT_ANSWER && !leader_ours(d, &r->id))
        return;
    switch ((enum report_kind)r->kind) {
    case REPORT_PREPARED:
        take_vote(d, r, BRANCH_VOTED_YES);
        break;
    case REPORT_READ_ONLY:
        take_vote(d, r, BRANCH_VOTED_READ_ONLY);
        break;
    case REPORT_REFUSED:
        take_vote(d, r, BRANCH_VOTED_NO);
        break;
    case REPORT_COMMITTED:
        take_finished(d, r, VERDICT_COMMIT);
        break;
    case REPORT_ROLLED_BACK:
        take_finished(d, r, VERDICT_ABORT);
        break;
    case REPORT_FOUND:
        found_report(d, r);
        break;
    case REPORT_HEURISTIC_COMMIT:
        take_heuristic(d, r, HEURISTIC_COMMIT);
        break;
    case REPORT_HEURISTIC_ROLLBACK:
        take_heuristic(d, r, HEURISTIC_ROLLBACK);
        break;
    case REPORT_HAZARD:
        take_heuristic(d, r, HEURISTIC_HAZARD);
        break;
    case REPORT_STUCK:
        take_stuck(d, r);
        break;
    case REPORT_ANSWER:
        asks_answered(d, a, r);
        break;
    }
}

void reports_take(struct leader *d, const struct known_agent *a, const struct caller *caller,
                  const struct wire_pull *m)
{
    for (size_t i = 0; i < m->n_reports; i++) {
        if (access_serves(caller, m->reports[i].resource))
            take(d, a, &m->reports[i]);
    }
}
