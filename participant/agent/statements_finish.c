/* statements_finish: handles WIRE_FINISH, by which an application asks for a proof, a commit in one phase, a
 * rollback, or the outcome of a branch. See statements.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "participant/agent/statements.h"

/* Limit of FINISH_STATUS requests under way. A resource may have as many as it leaves free for all others. */
enum { ASKING_LIMIT = 1024 };

static void statements_finished(struct statements *s, const struct reply_to *to, int code, const char *text,
                                const char *proof)
{
    struct wire_message m = {.type = WIRE_FINISHED, .finished = {code, text, proof}};

    statements_send(s, to, &m);
}

/* A rollback that has succeeded is normally answered with TX_OK. But if the agent has executed nothing in this
 * branch, or got no answer to its last statement, that statement may have prepared the branch, perhaps before a
 * restart. Unless the coordinator knows of the branch, nobody here can exclude that, and the answer is
 * TX_EINDOUBT. */
void statements_answer(struct agent_branch *h)
{
    struct branch_statements *b = h->statements;
    int code = branch_result(h->state);

    if (b == NULL || !b->finish_asked)
        return;
    if (b->finish == FINISH_ROLLBACK && code == TX_EROLLBACK)
        code = (b->number == 0 || b->unsure) && !h->asked ? TX_EINDOUBT : TX_OK;
    b->finish_asked = false;
    statements_finished(&h->agent->statements, &b->finish_origin, code,
                        h->text != NULL || code == TX_OK ? h->text : tx_strerror(code), h->proof);
}

struct status_asked {
    struct statements *statements;
    struct resource *resource;
    struct reply_to origin;
    char proof[PROOF_LIMIT + 1];
};

/* An answer without a proof tells the application to stop asking, since nothing will ever show the outcome. */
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
        statements_error(s, from, TX_EBUSY, "too many such questions at once");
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
    struct agent_branch *h = arg;
    struct branch_statements *b = h->statements;
    int code = a->outcome == RM_DONE ? TX_OK : TX_EROLLBACK;

    b->proving = false;
    b->proved = code == TX_OK;
    if (b->proved)
        branches_set(&h->proof, a->proof);
    statements_finished(&h->agent->statements, &b->proof_origin, code,
                        a->text != NULL || code == TX_OK ? a->text : tx_strerror(code), a->proof);
}

static void statements_no_proof(struct statements *s, const struct agent_branch *h, const struct reply_to *from)
{
    statements_finished(s, from, TX_EROLLBACK,
                        h != NULL && h->text != NULL
                            ? h->text
                            : "the branch is not known here: rolled back after its timeout, or the agent was "
                              "restarted",
                        NULL);
}

/* Gets the proof that will show the outcome of a commit in one phase. Meanwhile the connection is busy, as with
 * a statement. */
static void statements_prove(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *h = branches_find(&s->agent->branches, &f->id, f->branch);
    struct branch_statements *b = h != NULL ? h->statements : NULL;

    if (b == NULL || branch_result(h->state) == TX_EROLLBACK) {
        statements_no_proof(s, h, from);
    } else if (b->proved) {
        statements_finished(s, from, TX_OK, NULL, h->proof);
    } else if (h->state != AT_ACTIVE) {
        statements_error(s, from, TX_EREFUSED, "the coordinator ends this branch");
    } else if (b->proving) {
        b->proof_origin = *from;
    } else if (!statements_complete(h, f->proof)) {
        agent_event(h, ON_INCOMPLETE);
        statements_no_proof(s, h, from);
    } else {
        b->proving = true;
        b->proof_origin = *from;
        h->touched_ms = agent_now(s->agent);
        h->resource->ops->prove(h->work, statements_proved, h);
    }
}

/* Whether this is the very branch that gave the proof. After a restart of the agent, late duplicates can begin
 * another branch of the same name. A request for the first one must neither commit the second one nor be
 * answered with its outcome. */
static bool statements_gave(const struct agent_branch *h, const char *proof)
{
    if (h == NULL || h->statements == NULL || !h->statements->proved)
        return false;
    if (proof == NULL || h->proof == NULL)
        return proof == h->proof;
    return strcmp(proof, h->proof) == 0;
}

/* The application wants a commit in one phase, but its branch is no longer here. Only the proof can show
 * whether it was committed before. */
static void statements_gone(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *h = branches_find(&s->agent->branches, &f->id, f->branch);

    if (h != NULL && h->state == AT_ACTIVE)
        agent_event(h, ON_INCOMPLETE);
    statements_finished(s, from, TX_EINDOUBT, "the agent was restarted during the commit", f->proof);
}

/* Returns the branch that must be finished. If the agent doesn't know it, it is added to the table, so that a
 * late statement finds it ended. */
static struct agent_branch *statements_held(struct statements *s, const struct wire_finish *f)
{
    struct resource *r = agent_resource(s->agent, f->resource);
    struct agent_branch *h = branches_find(&s->agent->branches, &f->id, f->branch);

    if (h == NULL && r != NULL) {
        h = branches_add(&s->agent->branches, &r->share, &f->id, f->branch);
        if (h == NULL)
            return NULL;
        h->agent = s->agent;
        h->resource = r;
        h->touched_ms = h->ended_ms = agent_now(s->agent);
    }
    if (h != NULL && h->statements == NULL)
        h->statements = calloc(1, sizeof *h->statements);
    if (h == NULL || h->statements == NULL)
        return NULL;
    branches_resume(h); /* the application waits for it, so the table must keep it */
    statements_own(s, h);
    return h;
}

/* Whether the coordinator decides about a branch that is prepared or about to be. When its last statement has
 * prepared a branch, the application alone decides, until the coordinator knows of the branch. */
static bool statements_is_decided_elsewhere(const struct agent_branch *h)
{
    return h->asked && branch_is_voting(h->state);
}

static void statements_end(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *h = statements_held(s, f);
    enum branch_event event = f->op == FINISH_ROLLBACK ? ON_FINISH_ROLLBACK : ON_FINISH_ONE_PHASE;

    if (h == NULL) {
        statements_error(s, from, TX_EBUSY, "this agent does not serve the resource, or has too many branches");
        return;
    }
    h->statements->finish_asked = true;
    h->statements->finish = f->op;
    h->statements->finish_origin = *from;
    if (statements_is_decided_elsewhere(h) || agent_event(h, event) == NULL) {
        h->statements->finish_asked = false;
        statements_error(s, from, TX_EREFUSED, "the coordinator ends this branch");
    }
}

void statements_finish(struct statements *s, const struct wire_finish *f, const struct reply_to *from)
{
    struct agent_branch *h = branches_find(&s->agent->branches, &f->id, f->branch);
    struct tx_error e = {0};
    int rc = statements_admit(s, &f->id, &e);

    if (rc == TX_OK)
        rc = statements_check_owner(s, h, &e);
    if (rc == TX_EDENIED)
        statements_denied(s, "finish", f->resource, e.msg);
    if (rc != TX_OK)
        statements_error(s, from, rc, e.msg);
    else if (f->op == FINISH_STATUS)
        statements_status(s, f, from);
    else if (f->op == FINISH_PROOF)
        statements_prove(s, f, from);
    else if (f->op == FINISH_ONE_PHASE && !statements_gave(h, f->proof))
        statements_gone(s, f, from);
    else
        statements_end(s, f, from);
}
