/* remote: branches on an agent's connections. This file has txn_export() of libtx.h and the driver for
 * commit.c; remote_exec.c executes statements.
 *
 * The coordinator asks the agents to prepare and finish these branches. The client itself does only two things:
 * it rolls back, and it commits in one phase if no other branch matters. Every request names its branch, and
 * every statement has a number, so the agent recognizes duplicates.
 *
 * OP_COMMIT sends FINISH_EVIDENCE, then FINISH_ONE_PHASE. If the first gets no answer, nothing is committed. If
 * the second gets no answer, for example because the agent died just after the COMMIT, OP_STATUS asks for the
 * outcome with the evidence. Any agent of a database can answer that.
 */
#include "libtx/txn/remote/remote.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/libtx.h"
#include "libtx/shared/db/mariadb_statement.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/err.h"
#include "libtx/txn/core/time_limit.h"

enum { REMOTE_STATUS_MS = 200 }; /* pause between two requests for the outcome */

/* Beginning a branch and numbering its requests */

static const struct branch_driver remote_driver;

struct remote_link *remote_link_of(const struct txn_branch *b)
{
    return b->driver == &remote_driver ? b->link : NULL;
}

void remote_release(struct txn_branch *b)
{
    struct remote_link *l = b->link;

    directory_leave(&b->txn->client->directory, b->resource, l->agent);
    free(l);
}

int remote_branch(struct txn *t, const char *resource, struct txn_branch **out, struct tx_error *e)
{
    struct remote_link *l;
    int rc = txn_check_idle(t, e);

    if (rc != TX_OK)
        return rc;
    if (open_txns_victim(&t->listed) != NULL && (rc = txn_check(t, e)) != TX_OK)
        return rc;
    if ((rc = txn_check_failure(t, e)) != TX_OK)
        return rc;
    *out = resource != NULL ? txn_find_branch(t, resource) : NULL;
    if (*out != NULL && (*out)->driver != &remote_driver)
        return err_set(e, TX_EINVAL,
                       "%s is enlisted with a connection; execute the statement on that connection", resource);
    if (*out != NULL && ((struct remote_link *)(*out)->link)->last)
        return err_set(e, TX_EINVAL, "%s has had its last statement; commit or roll back now", resource);
    if (*out != NULL)
        return TX_OK;
    /* Refuse only without a session, because a known agent can commit one branch without the group. */
    if (txn_is_private(t) && (rc = txn_refuse_for_outage(t, "a remote branch", e)) != TX_OK)
        return rc;
    l = calloc(1, sizeof *l);
    if (l == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = txn_add_branch(t, BRANCH_REMOTE, resource, &remote_driver, l, out, e);
    if (rc != TX_OK)
        free(l);
    return rc;
}

/* Writes the branch's provisional evidence: the number of its statements, and the agent's epoch. The agent may
 * have restarted since, and a late duplicate of a statement may have begun the branch again. From this evidence
 * the agent sees that statements are missing, or that it holds another branch than the one that answered. */
static void remote_put_evidence(struct txn_branch *b)
{
    const struct remote_link *l = b->link;
    int n = snprintf(b->evidence, sizeof b->evidence, EVIDENCE_STATEMENTS "%u", (unsigned)l->statements);

    if (l->epoch != 0)
        snprintf(b->evidence + n, sizeof b->evidence - (size_t)n, EVIDENCE_EPOCH "%llu",
                 (unsigned long long)l->epoch);
}

uint32_t remote_count(struct txn_branch *b)
{
    struct remote_link *l = b->link;

    l->statements++;
    remote_put_evidence(b);
    return l->statements;
}

void remote_note_epoch(struct txn_branch *b, uint64_t epoch)
{
    struct remote_link *l = b->link;

    l->epoch = l->epoch == 0 ? epoch : l->epoch;
    remote_put_evidence(b);
}

int txn_export(txn *t, const char *resource, char context[TXN_CONTEXT_SIZE], struct tx_error *error)
{
    struct txn_branch *b;
    struct context c;
    struct tx_error e;
    int rc = txn_check_idle(t, &e);

    if (rc == TX_OK)
        rc = txn_check_not_joined(t, "export a context", &e);
    if (rc == TX_OK)
        rc = remote_branch(t, resource, &b, &e);
    if (rc != TX_OK)
        return txn_end_call(t, rc, &e, error);
    ((struct remote_link *)b->link)->exported = true;
    t->n_far_writes++;
    txn_list_branch(b, 0, 0);
    t->logged = true; /* the client cannot ask the service for the outcome */
    c = (struct context){
        .id = t->id, .branch = b->number, .number = remote_count(b), .timeout_ms = t->timeout_ms};
    snprintf(c.resource, sizeof c.resource, "%s", b->resource);
    context_format(&c, context);
    return TX_OK;
}

static void remote_explain(struct txn_branch *b, int code, const char *text)
{
    err_set(&b->cause, code, "%s: %s", b->resource, text);
    b->detail = cause_blame(cause_of_code(code), b->resource);
}

/* The operations of struct branch_driver */

static bool remote_ready(struct txn_branch *b)
{
    (void)b;
    return true; /* the agent reports to the coordinator whether it can prepare */
}

/* Sends WIRE_FINISH to the branch's agent. If it cannot, `calling` is false and nothing was sent. */
static void remote_send(struct txn_branch *b, enum wire_finish_op op)
{
    struct remote_link *l = b->link;
    struct rpcs *rpcs = b->txn->client->rpcs;
    struct wire_message m = {.type = WIRE_FINISH};

    m.finish = (struct wire_finish){.op = (uint8_t)op,
                                    .id = b->txn->id,
                                    .branch = b->number,
                                    .resource = b->resource,
                                    .evidence = *b->evidence != '\0' ? b->evidence : NULL};
    l->again_ms = 0;
    remote_watch_begin(l);
    b->rollback_pending = op == FINISH_ROLLBACK && (l->prepares || (l->exported && l->agent == NULL));
    l->calling = l->agent != NULL &&
                 rpc_start(&l->rpc, rpcs, b->txn->waiter, &m, l->agent, l->deadline_ms, &b->cause) == TX_OK;
}

/* Returns when the client stops waiting for a rollback that it requests now. */
static uint64_t remote_rollback_deadline_ms(const struct remote_link *l)
{
    return clock_now_ms() + (l->is_lost ? REMOTE_ROLLBACK_LOST_MS : REMOTE_ROLLBACK_MS);
}

/* Shortens the wait for a rollback if the agent is known to be gone, for example from another branch. A branch
 * that may be prepared keeps its wait, because a late answer could change its outcome. */
static void remote_limit_rollback(struct txn_branch *b)
{
    struct remote_link *l = b->link;

    l->deadline_ms = MIN(l->deadline_ms, remote_rollback_deadline_ms(l));
    if (l->agent != NULL && !l->prepares &&
        rpcs_agent_is_gone(b->txn->client->rpcs, l->agent, REMOTE_ROLLBACK_MS))
        l->deadline_ms = MIN(l->deadline_ms, clock_now_ms() + REMOTE_ROLLBACK_LOST_MS);
}

static void remote_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct remote_link *l = b->link;

    l->deadline_ms = deadline_ms;
    if (op == OP_ROLLBACK)
        remote_limit_rollback(b);
    l->awaits_evidence = op == OP_COMMIT;
    l->is_unknowable = false;
    l->denied_ms = 0;
    b->answer = op == OP_COMMIT ? ANSWER_NO : ANSWER_LOST;
    remote_send(b, op == OP_COMMIT ? FINISH_EVIDENCE : op == OP_STATUS ? FINISH_STATUS : FINISH_ROLLBACK);
}

/* Returns what a missing answer means. If the client had not yet asked for the COMMIT, or the branch has
 * written nothing (it has no evidence), nothing is committed. */
static enum branch_answer remote_lost(const struct txn_branch *b)
{
    const struct remote_link *l = b->link;

    return b->op == OP_COMMIT && (l->awaits_evidence || *b->evidence == '\0') ? ANSWER_NO : ANSWER_LOST;
}

void remote_suspect_copy(const struct txn_branch *b, int code, const struct wire_cause *stated)
{
    if (code == TX_EROLLBACK && *stated->sqlstate == '\0' && stated->number == 0)
        session_suspect_copy(&b->txn->client->session, b->txn->id.session);
}

static void remote_take_finished(struct txn_branch *b, const struct wire_finished *w)
{
    struct remote_link *l = b->link;

    if (l->awaits_evidence && w->code == TX_OK)
        snprintf(b->evidence, sizeof b->evidence, "%s", w->evidence != NULL ? w->evidence : "");
    l->is_unknowable = b->op == OP_STATUS && w->code == TX_EINDOUBT && w->evidence == NULL;
    b->rollback_pending = b->rollback_pending && w->code != TX_OK;
    b->answer = w->code == TX_OK ? ANSWER_YES : w->code == TX_EROLLBACK ? ANSWER_NO : remote_lost(b);
    if (w->cause.reason != WIRE_REASON_REFUSED) /* at the end of a branch, that is an ordinary refusal */
        remote_suspect_copy(b, w->code, &w->cause);
    remote_explain(b, w->code, w->text != NULL ? w->text : tx_strerror(w->code));
    b->detail = cause_blame(cause_of_answer(w->code, &w->cause), b->resource);
}

/* The evidence has arrived, so the client can ask for the commit. If that request cannot be sent, nothing is
 * committed. */
static void remote_commit(struct txn_branch *b)
{
    struct remote_link *l = b->link;

    l->awaits_evidence = false;
    b->answer = ANSWER_NO;
    remote_send(b, FINISH_ONE_PHASE);
}

/* Sets the branch's answer from the finished call. A commit request that was never sent counts as refused, not
 * as lost. */
static void remote_take_answer(struct txn_branch *b)
{
    struct remote_link *l = b->link;
    const struct wire_message *reply;
    struct tx_error e;
    int rc = rpc_result(&l->rpc, &reply, &e);

    if (rc == TX_OK)
        remote_take_finished(b, &reply->finished);
    else
        b->answer = b->op == OP_COMMIT && !l->rpc.sent ? ANSWER_NO : remote_lost(b);
    if (rc != TX_OK)
        remote_explain(b, rc, e.msg);
    if (b->op == OP_STATUS && rc == TX_EDENIED) {
        l->question.waiter = b->txn->waiter;
        rc = directory_renew_key(&b->txn->client->directory, b->resource, l->agent, &l->question, &l->denied_ms,
                                 l->deadline_ms);
        if (rc == RPC_PENDING) /* the call stays open, so the next step comes here again */
            return;
        l->is_unknowable = rc != TX_OK;
    }
    rpc_end(&l->rpc);
    l->calling = false;
    if (l->awaits_evidence && b->answer == ANSWER_YES)
        remote_commit(b);
    else if (b->op == OP_STATUS && b->answer == ANSWER_LOST && !l->is_unknowable &&
             clock_now_ms() < l->deadline_ms)
        l->again_ms = clock_now_ms() + REMOTE_STATUS_MS;
}

/* Makes another agent of the resource the one to ask for the outcome. Returns false if none is usable.
 *
 * ◆ PostgreSQL knows whether the branch can still commit, and the evidence shows whether the same server
 * answers. A MariaDB replica that lags, or another instance of a service, would report a rollback of a branch
 * that has committed or may yet commit. */
static bool remote_change_agent(struct txn_branch *b)
{
    struct remote_link *l = b->link;
    struct directory *d = &b->txn->client->directory;
    const struct resource_kind *kind = directory_kind(d, b->resource);
    struct rpc_server *other = NULL;

    if (kind != NULL && kind->any_agent_knows_outcome)
        other = directory_join_other(d, b->resource, &b->txn->id, l->agent);
    if (other == NULL)
        return false;
    rpc_end(&l->rpc);
    directory_leave(d, b->resource, l->agent);
    l->agent = other;
    b->agent = server_address(other);
    return true;
}

/* Ends the call to an agent that counts as lost. But once the commit may have been requested, only an agent can
 * report its outcome. Without another agent, the call then goes on until its deadline. */
static void remote_give_up(struct txn_branch *b, const struct tx_error *e)
{
    struct remote_link *l = b->link;
    bool is_in_doubt = remote_lost(b) == ANSWER_LOST && (b->op == OP_STATUS || rpc_has_left(&l->rpc));

    if (is_in_doubt && !remote_change_agent(b))
        return;
    rpc_end(&l->rpc);
    l->calling = false;
    l->is_lost = !is_in_doubt;
    b->answer = b->op == OP_COMMIT && !l->rpc.sent ? ANSWER_NO : remote_lost(b);
    remote_explain(b, e->code, b->answer == ANSWER_LOST ? "its agent was lost during the commit" : e->msg);
    if (b->op == OP_STATUS)
        l->again_ms = clock_now_ms();
}

static bool remote_step(struct txn_branch *b)
{
    struct remote_link *l = b->link;
    struct tx_error e;

    if (l->again_ms != 0 && clock_now_ms() >= l->again_ms)
        remote_send(b, FINISH_STATUS);
    if (l->calling && rpc_step(&l->rpc))
        remote_take_answer(b);
    else if (l->calling && b->op != OP_ROLLBACK && remote_watch_step(b, &e))
        remote_give_up(b, &e);
    return !l->calling && l->again_ms == 0;
}

static size_t remote_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    const struct remote_link *l = b->link;
    uint64_t due = l->calling ? rpc_due_ms(&l->rpc) : l->again_ms;

    (void)fd;
    if (rpc_is_open(&l->question.rpc))
        due = rpc_next_ms(&l->question.rpc);
    else if (l->calling && b->op != OP_ROLLBACK && l->watch.due_ms < due)
        due = l->watch.due_ms;
    if (due < *until_ms)
        *until_ms = due;
    return 0;
}

static void remote_abandon(struct txn_branch *b)
{
    struct remote_link *l = b->link;

    if (l->calling) {
        b->answer = remote_lost(b);
        remote_explain(b, TX_ETIMEOUT, "no answer from its agent");
        rpc_end(&l->rpc);
        rpc_end(&l->question.rpc);
    }
    l->calling = false;
    l->again_ms = 0;
}

static const struct branch_driver remote_driver = {
    .ready = remote_ready,
    .start = remote_start,
    .step = remote_step,
    .wants = remote_wants,
    .abandon = remote_abandon,
    .release = remote_release,
};

/* Rolling back after a failed statement
 *
 * The agent refuses statements that visibly end a transaction. In PostgreSQL there are no others: a procedure
 * cannot commit inside a transaction block. A service's statement cannot end its branch either. But in MariaDB
 * a procedure or dynamic SQL can run XA COMMIT. The agent checks for that after the statement. If the client
 * does not get the result of that check, the outcome is unknown: TX_EHAZARD.
 */

bool remote_can_end_branch(const struct txn_branch *b, const char *statement)
{
    const struct resource_kind *kind;

    /* A single word may name a statement whose text only the agent knows. */
    if (strpbrk(statement, " \t\r\n(") != NULL && !mariadb_statement_executes_others(statement))
        return false;
    kind = directory_kind(&b->txn->client->directory, b->resource);
    return kind == NULL || kind->statement_can_end_branch;
}

/* Returns whether the agent's evidence covers the suspect statement. On a new connection another process may
 * answer, which has executed the statement a second time. Such a process is younger than the statement. */
static bool abort_is_intact(const struct txn_branch *b, const char *evidence)
{
    const struct remote_link *l = b->link;

    if (evidence == NULL || strncmp(evidence, EVIDENCE_INTACT, sizeof EVIDENCE_INTACT - 1) != 0)
        return false;
    return l->generation == rpcs_generation(b->txn->client->rpcs, l->agent) ||
           strtoull(evidence + sizeof EVIDENCE_INTACT - 1, NULL, 10) > clock_now_ms() - l->sent_ms;
}

/* Fails the transaction if the branch has or may have committed. */
static void abort_judge(struct txn_branch *b, const struct wire_finished *w)
{
    const struct remote_link *l = b->link;
    struct tx_error e;

    if (w->code == TX_EHEURISTIC || w->code == TX_EHAZARD)
        err_set(&e, w->code, "%s: %s", b->resource, w->text != NULL ? w->text : tx_strerror(w->code));
    else if (l->is_suspect && !abort_is_intact(b, w->evidence))
        err_set(&e, TX_EHAZARD,
                "%s: the statement may have ended the transaction by itself; its agent has not confirmed the "
                "rollback. Check the data before you run the transaction again",
                b->resource);
    else
        return;
    txn_fail_with(b->txn, &e, cause_blame(cause_of_code(e.code), b->resource));
}

/* Returns false while it waits for l->rpc. */
static bool abort_step(struct txn_branch *b, struct waiter *w)
{
    static const struct wire_finished silence = {.code = TX_ETIMEOUT};
    const struct wire_message m = {
        .type = WIRE_FINISH, .finish = {FINISH_ROLLBACK, b->txn->id, b->number, b->resource, b->evidence}};
    struct remote_link *l = b->link;
    uint64_t until_ms = remote_rollback_deadline_ms(l);
    const struct wire_message *reply;
    int rc;

    /* Overrun the deadline for a suspect statement, because giving up early would report a needless hazard. */
    if (!l->is_suspect)
        until_ms = txn_limit_wait(b->txn, until_ms);
    rc = rpc_try(&l->rpc, b->txn->client->rpcs, w, &m, l->agent, until_ms, &reply, NULL);
    if (rc == RPC_PENDING)
        return false;
    b->early_vote = NULL;
    abort_judge(b, rc == TX_OK ? &reply->finished : &silence);
    rpc_end(&l->rpc);
    return true;
}

bool remote_abort(struct txn_branch *b, struct waiter *w, uint64_t *due_ms)
{
    struct remote_link *l = remote_link_of(b);
    uint64_t next_ms;

    if (l == NULL || l->agent == NULL || (!l->is_suspect && open_txns_victim(&b->txn->listed) == NULL))
        return true;
    if (abort_step(b, w)) {
        l->is_suspect = false;
        return true;
    }
    next_ms = rpc_next_ms(&l->rpc);
    *due_ms = next_ms < *due_ms ? next_ms : *due_ms;
    return false;
}
