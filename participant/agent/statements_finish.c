/* statements_finish: handles WIRE_FINISH, by which an application asks for a proof, a commit in one phase, a
 * rollback, or the outcome of a branch. See statements.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "participant/agent/statements.h"

/* The limit on FINISH_STATUS requests under way. A resource gets another only while it has fewer than there are
 * free slots, so it cannot block the other resources. */
enum { ASKING_LIMIT = 1024 };

static void statements_finished(struct statements *s, const struct reply_to *to, int code, const char *text,
                                const char *proof)
{
    struct wire_message m = {.type = WIRE_FINISHED, .finished = {code, text, proof}};

    statements_send(s, to, &m);
}

/* Returns the answer to FINISH_ROLLBACK.
 *
 * ◆ AT_HEURISTIC_COMMIT can also mean that the agent abandoned a late duplicate of a properly committed branch.
 * But libtx never rolls back a branch that it may have committed, so here the commit is against its decision.
 *
 * A successful rollback is normally answered with TX_OK. But a last statement may have prepared the branch
 * unnoticed: before a restart of the agent, or when the resource did not answer. In those cases the answer is
 * TX_EINDOUBT, unless the coordinator knows of the branch. */
static int statements_rollback_result(const struct agent_branch *branch)
{
    const struct branch_statements *b = branch->statements;
    int code = branch_result(branch->state);

    if (branch->state == AT_HEURISTIC_COMMIT)
        return TX_EHEURISTIC;
    if (b->damage != TX_OK)
        return b->damage;
    if (code != TX_EROLLBACK)
        return code;
    return (b->number == 0 || b->unsure) && !branch->asked ? TX_EINDOUBT : TX_OK;
}

/* Returns the proof for the answer to WIRE_FINISH; `intact` is memory for it. See PROOF_INTACT. */
static const char *statements_answer_proof(const struct agent_branch *branch, char intact[PROOF_LIMIT + 1])
{
    const struct branch_statements *b = branch->statements;

    if (b->finish != FINISH_ROLLBACK || b->finish_origin.version < 9 || b->number == 0 || b->executing ||
        b->damage != TX_OK || branch_result(branch->state) != TX_EROLLBACK)
        return branch->proof;
    snprintf(intact, PROOF_LIMIT + 1, PROOF_INTACT "%llu",
             (unsigned long long)(agent_now(branch->agent) - branch->agent->statements.opened_ms));
    return intact;
}

void statements_answer(struct agent_branch *branch)
{
    struct branch_statements *b = branch->statements;
    char intact[PROOF_LIMIT + 1];
    const char *text;
    int code;

    if (b == NULL || !b->finish_asked)
        return;
    code = b->finish == FINISH_ROLLBACK ? statements_rollback_result(branch) : branch_result(branch->state);
    text = b->damage == TX_EHEURISTIC ? RM_ENDED_TEXT
           : b->damage == TX_EHAZARD  ? RM_UNCHECKED_TEXT
                                      : branch->text;
    b->finish_asked = false;
    statements_finished(&branch->agent->statements, &b->finish_origin, code,
                        text != NULL || code == TX_OK ? text : tx_strerror(code),
                        statements_answer_proof(branch, intact));
}

struct status_asked {
    struct statements *statements;
    struct resource *resource;
    struct reply_to origin;
    char proof[PROOF_LIMIT + 1];
};

/* Sends the outcome to the application. After RM_HAZARD it omits the proof, so the application stops asking. */
static void statements_status_known(void *arg, const struct rm_answer *a)
{
    static const int codes[] = {[RM_DONE] = TX_OK, [RM_REFUSED] = TX_EROLLBACK};
    struct status_asked *q = arg;
    bool known = a->outcome == RM_DONE || a->outcome == RM_REFUSED;
    int code = known ? codes[a->outcome] : TX_EINDOUBT;

    q->statements->asking--;
    q->resource->asked--;
    statements_finished(q->statements, &q->origin, code, a->text != NULL ? a->text : tx_strerror(code),
                        a->outcome == RM_HAZARD ? NULL : q->proof);
    free(q);
}

static void statements_status(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct resource *r = agent_resource(s->agent, f->resource);
    struct status_asked *q;

    if (r == NULL || f->proof == NULL) {
        statements_finished(s, from, TX_EINDOUBT,
                            r == NULL ? "this agent does not serve the resource"
                                      : "without a proof the outcome cannot be established",
                            f->proof);
        return;
    }
    q = r->asked < ASKING_LIMIT - s->asking ? calloc(1, sizeof *q) : NULL;
    if (q == NULL) {
        statements_error(s, from, TX_EBUSY, "too many outcomes are being looked up; try again later");
        return;
    }
    s->asking++;
    r->asked++;
    q->statements = s;
    q->resource = r;
    q->origin = *from;
    snprintf(q->proof, sizeof q->proof, "%s", f->proof);
    r->ops->status(r->rm, f->proof, statements_status_known, q);
}

static void statements_proved(void *arg, const struct rm_answer *a)
{
    struct agent_branch *branch = arg;
    struct branch_statements *b = branch->statements;
    int code = a->outcome == RM_DONE ? TX_OK : TX_EROLLBACK;

    b->proving = false;
    b->proved = code == TX_OK;
    if (b->proved)
        branches_set_text(&branch->proof, a->proof);
    statements_finished(&branch->agent->statements, &b->proof_origin, code,
                        a->text != NULL || code == TX_OK ? a->text : tx_strerror(code), a->proof);
}

static void statements_no_proof(struct statements *s, const struct agent_branch *branch,
                                const struct reply_to *from)
{
    statements_finished(s, from, TX_EROLLBACK,
                        branch != NULL && branch->text != NULL
                            ? branch->text
                            : "the branch is not known here: rolled back after its timeout, or the agent was "
                              "restarted",
                        NULL);
}

/* Gets the proof that will show the outcome of a commit in one phase. Meanwhile the connection is busy, as with
 * a statement. */
static void statements_prove(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *branch = branches_find(&s->agent->branches, &f->id, f->branch);
    struct branch_statements *b = branch != NULL ? branch->statements : NULL;

    if (b == NULL || branch_result(branch->state) == TX_EROLLBACK) {
        statements_no_proof(s, branch, from);
    } else if (b->proved) {
        statements_finished(s, from, TX_OK, NULL, branch->proof);
    } else if (branch->state != AT_ACTIVE) {
        statements_error(s, from, TX_EREFUSED, "the coordinator ends this branch");
    } else if (b->proving) {
        b->proof_origin = *from;
    } else if (!statements_complete(branch, f->proof)) {
        agent_event(branch, ON_INCOMPLETE);
        statements_no_proof(s, branch, from);
    } else {
        b->proving = true;
        b->proof_origin = *from;
        branch->touched_ms = agent_now(s->agent);
        branch->resource->ops->prove(branch->work, statements_proved, branch);
    }
}

/* Whether `proof` came from this branch. After a restart of the agent, late duplicates can begin another branch
 * of the same name. A request for the original must neither commit that branch nor get its outcome. */
static bool statements_gave_proof(const struct agent_branch *branch, const char *proof)
{
    if (branch == NULL || branch->statements == NULL || !branch->statements->proved)
        return false;
    if (proof == NULL || branch->proof == NULL)
        return proof == branch->proof;
    return strcmp(proof, branch->proof) == 0;
}

/* Answers a request for a one-phase commit of a branch that the agent no longer has. Only the proof can show
 * whether the branch was committed earlier. */
static void statements_gone(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *branch = branches_find(&s->agent->branches, &f->id, f->branch);

    if (branch != NULL && branch->state == AT_ACTIVE)
        agent_event(branch, ON_INCOMPLETE);
    statements_finished(s, from, TX_EINDOUBT, "the agent was restarted during the commit", f->proof);
}

/* Returns the branch that must be finished. If the agent doesn't know it, it is added to the table, so that a
 * late statement finds it ended. */
static struct agent_branch *statements_find_to_end(struct statements *s, const struct wire_finish *f)
{
    struct resource *r = agent_resource(s->agent, f->resource);
    struct agent_branch *branch = branches_find(&s->agent->branches, &f->id, f->branch);

    if (branch == NULL && r != NULL) {
        branch = agent_add_branch(r, &f->id, f->branch);
        if (branch == NULL)
            return NULL;
        branch->touched_ms = branch->ended_ms = agent_now(s->agent);
    }
    if (branch != NULL && branch->statements == NULL)
        branch->statements = calloc(1, sizeof *branch->statements);
    if (branch == NULL || branch->statements == NULL)
        return NULL;
    branches_resume(branch); /* the application waits for the branch, so the table must keep it */
    statements_own(s, branch);
    return branch;
}

/* Whether only the coordinator may end this branch. The application may still roll back a branch that its last
 * statement has prepared, but only until the coordinator has asked about it. After an early vote the
 * coordinator does not ask. That is safe, because libtx never rolls back a branch whose commit it may have
 * requested. */
static bool statements_is_decided_elsewhere(const struct agent_branch *branch)
{
    return branch->asked && branch_is_voting(branch->state);
}

static void statements_end(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *branch = statements_find_to_end(s, f);
    enum branch_event event = f->op == FINISH_ROLLBACK ? ON_FINISH_ROLLBACK : ON_FINISH_ONE_PHASE;

    if (branch == NULL) {
        statements_error(s, from, TX_EBUSY, "this agent does not serve the resource, or has too many branches");
        return;
    }
    branch->statements->finish_asked = true;
    branch->statements->finish = f->op;
    branch->statements->finish_origin = *from;
    if (statements_is_decided_elsewhere(branch) || agent_event(branch, event) == NULL) {
        branch->statements->finish_asked = false;
        statements_error(s, from, TX_EREFUSED, "the coordinator ends this branch");
    }
}

void statements_finish(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *branch = branches_find(&s->agent->branches, &f->id, f->branch);
    struct tx_error e = {0};
    int rc = statements_admit(s, &f->id, &e);

    if (rc == TX_OK)
        rc = statements_check_owner(s, branch, &e);
    if (rc == TX_EDENIED)
        statements_denied(s, "finish", f->resource, e.msg);
    if (rc != TX_OK)
        statements_error(s, from, rc, e.msg);
    else if (f->op == FINISH_STATUS)
        statements_status(s, f, from);
    else if (f->op == FINISH_PROOF)
        statements_prove(s, f, from);
    else if (f->op == FINISH_ONE_PHASE && !statements_gave_proof(branch, f->proof))
        statements_gone(s, f, from);
    else
        statements_end(s, f, from);
}
