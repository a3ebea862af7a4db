/* sim_outage: checks the clients whose option outage is "fail". */
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/commit/vote_rules.h"
#include "tests/sim/sim.h"

__typeof__(commit_start) __real_commit_start, __wrap_commit_start;
__typeof__(vote_rules_apply) __real_vote_rules_apply, __wrap_vote_rules_apply;

void __wrap_commit_start(struct commit *c, struct txn_branch *b, enum branch_op op)
{
    if (op == OP_PREPARE && rpcs_is_failing(c->txn->client->rpcs))
        sim_fail("%s prepares a branch, although its client has stopped waiting for the group", c->txn->text);
    __real_commit_start(c, b, op);
}

struct vote_step __wrap_vote_rules_apply(const struct vote_facts *facts)
{
    struct vote_facts seen = *facts;
    struct vote_step step;

    if (sim_options.sabotage == SABOTAGE_OUTAGE_PREPARED)
        seen.is_failing = false;
    step = __real_vote_rules_apply(&seen);
    if (step.action == VOTE_REFUSE_OUTAGE && !facts->lacks_session)
        sim_count(FAULT_outage_refused);
    return step;
}
