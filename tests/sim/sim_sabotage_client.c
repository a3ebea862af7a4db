/*
 * sim_sabotage_client: breaks libtx's rules on purpose. It is separate from sim_sabotage.c because libtx and
 * the coordinator each define their own branch states.
 */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/core/txn.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_app.h"
#include "tests/sim/sim_deadlock.h"

int __real_rpc_start(struct rpc *c, struct rpcs *cs, struct waiter *w, const struct wire_message *m,
                     struct rpc_server *agent, uint64_t deadline_ms, struct tx_error *e);
int __wrap_rpc_start(struct rpc *c, struct rpcs *cs, struct waiter *w, const struct wire_message *m,
                     struct rpc_server *agent, uint64_t deadline_ms, struct tx_error *e);
int __real_rpc_result(struct rpc *c, const struct wire_message **reply, struct tx_error *e);
int __wrap_rpc_result(struct rpc *c, const struct wire_message **reply, struct tx_error *e);

__typeof__(commit_advance) __real_commit_advance, __wrap_commit_advance;
void __real_commit_follow_decision(struct commit *f, int rc, const char *reason, const struct tx_error *e);
void __wrap_commit_follow_decision(struct commit *f, int rc, const char *reason, const struct tx_error *e);
bool __real_commit_step_confirm(struct commit *f);
bool __wrap_commit_step_confirm(struct commit *f);

int __wrap_rpc_result(struct rpc *c, const struct wire_message **reply, struct tx_error *e)
{
    int rc = __real_rpc_result(c, reply, e);

    if (rc == TX_EUNREACHABLE && c->want == WIRE_DECIDED && c->check_ms != 0) /* it was sent */
        sim_count(FAULT_unproposed);
    if (sim_options.sabotage == SABOTAGE_CLIENT_GIVES_UP && rc == TX_ETIMEOUT && c->want == WIRE_DECIDED)
        c->sent = false;
    return rc;
}

/* Adds the evidence of all branches to the request, even of those whose vote is unknown. */
static void add_proofs(const struct commit *f, const struct wire_message *m, struct branch_ref *refs)
{
    memcpy(refs, m->decide.branches, m->decide.n_branches * sizeof *refs);
    for (size_t i = 0; i < m->decide.n_branches; i++) {
        for (size_t k = 0; k < f->txn->n_branches; k++) {
            const struct txn_branch *b = f->txn->branches[k];

            if (b->number == refs[i].number && *b->evidence != '\0')
                refs[i].evidence = b->evidence;
        }
    }
}

/* Reports all branches as finished, including those that the client could not commit. */
static void finish_all(struct wire_decide *d, struct finished_branch *finished)
{
    for (size_t i = 0; i < d->n_branches; i++)
        finished[i] = (struct finished_branch){d->id.sequence, d->branches[i].number};
    d->acks.n_finished = d->n_branches;
    d->acks.finished = finished;
}

/* Sometimes drops a request that nobody waits for, as if the client had no memory to queue it. */
static bool final_lost(const struct waiter *w, const struct wire_message *m)
{
    bool undoes_lock = m->type == WIRE_LOCK && m->lock.request.number != 0; /* it ends no transaction */

    if (w != NULL || undoes_lock || world_calm() || !sim_chance(1000))
        return false;
    sim_count(FAULT_final_lost);
    return true;
}

int __wrap_rpc_start(struct rpc *c, struct rpcs *cs, struct waiter *w, const struct wire_message *m,
                     struct rpc_server *agent, uint64_t deadline_ms, struct tx_error *e)
{
    struct finished_branch finished[BRANCH_LIMIT];
    struct branch_ref refs[BRANCH_LIMIT];
    struct wire_message other = *m;

    if (sim_options.sabotage == SABOTAGE_DOUBT_WAITS && w == NULL)
        return TX_ENOMEM;
    if (final_lost(w, m)) {
        if (m->type == WIRE_LOCK || m->type == WIRE_DECIDE)
            deadlock_end_lost(m->type == WIRE_LOCK ? &m->lock.id : &m->decide.id);
        check_final_lost(&m->decide.id);
        return TX_ENOMEM;
    }
    if (sim_options.sabotage == SABOTAGE_EARLY_PROOF && w != NULL && m->type == WIRE_DECIDE) {
        add_proofs((const struct commit *)(void *)((char *)c - offsetof(struct commit, rpc)), m, refs);
        other.decide.branches = refs;
    }
    if (sim_options.sabotage == SABOTAGE_RANKS_UNSENT && m->type == WIRE_DECIDE) {
        for (size_t i = 0; i < m->decide.n_branches; i++) {
            refs[i] = m->decide.branches[i];
            refs[i].rank = RANK_WRITER;
        }
        other.decide.branches = refs;
    }
    if (sim_options.sabotage == SABOTAGE_LEFT_IS_FINISHED && m->type == WIRE_DECIDE &&
        m->decide.acks.n_finished > 0)
        finish_all(&other.decide, finished);
    return __real_rpc_start(c, cs, w, &other, agent, deadline_ms, e);
}

/* transactions without a session */

__typeof__(session_begin) __real_session_begin, __wrap_session_begin;
__typeof__(session_try_begin) __real_session_try_begin, __wrap_session_try_begin;

/* Makes a private id look like any other. */
static int disguise_private(int rc, struct txid *id)
{
    if (sim_options.sabotage == SABOTAGE_PRIVATE_PREPARED && rc == TX_OK)
        id->session &= ~TXID_PRIVATE;
    return rc;
}

int __wrap_session_begin(struct app_session *s, enum session_need need, uint64_t deadline_ms, struct txid *id,
                         struct tx_error *e)
{
    return disguise_private(__real_session_begin(s, need, deadline_ms, id, e), id);
}

int __wrap_session_try_begin(struct app_session *s, enum session_need need, struct session_want *want,
                             struct waiter *w, struct txid *id, struct tx_error *e)
{
    return disguise_private(__real_session_try_begin(s, need, want, w, id, e), id);
}

/* parallel commit */

void __wrap_commit_advance(struct commit *f, enum phase_event event)
{
    if (sim_options.sabotage == SABOTAGE_LOST_IS_NO && event == EVENT_VOTE_LOST)
        event = EVENT_REFUSED;
    __real_commit_advance(f, event);
}

/* PHASE_TWO_EARLY makes the client commit the branches itself, because agents would wait for the decision. */
void __wrap_commit_follow_decision(struct commit *f, int rc, const char *reason, const struct tx_error *e)
{
    if (sim_options.sabotage == SABOTAGE_PHASE_TWO_EARLY && f->phase == PHASE_CONFIRM)
        f->until = UNTIL_COMPLETED;
    __real_commit_follow_decision(f, rc, reason, e);
}

bool __wrap_commit_step_confirm(struct commit *f)
{
    if (sim_options.sabotage != SABOTAGE_TELL_UNSTAGED)
        return __real_commit_step_confirm(f);
    commit_end_request(f, TX_ETIMEOUT);
    commit_keep_resending(f, VERDICT_COMMIT);
    f->decision = DECISION_COMMIT;
    __real_commit_follow_decision(f, TX_OK, NULL, NULL);
    return true;
}

/* calls */

__typeof__(calls_close) __real_calls_close, __wrap_calls_close;

void __wrap_calls_close(struct txn *t)
{
    const struct tx_error before = t->failure;

    __real_calls_close(t);
    if (sim_options.sabotage == SABOTAGE_VOTE_UNAWAITED)
        t->failure = before;
}
