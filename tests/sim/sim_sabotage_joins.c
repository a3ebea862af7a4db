/* sim_sabotage_joins: breaks the leader's rules for the branches of services. */
#include <sys/param.h>

#include "coordinator/leader/calls/joins.h"
#include "tests/sim/sim.h"

__typeof__(ledger_join_term) __real_ledger_join_term, __wrap_ledger_join_term;
__typeof__(joins_describe_leader) __real_joins_describe_leader, __wrap_joins_describe_leader;
__typeof__(decision_omits_branch) __real_decision_omits_branch, __wrap_decision_omits_branch;
__typeof__(joins_take_voting) __real_joins_take_voting, __wrap_joins_take_voting;

/* NUMBERS_SHARED gives every leader the first join term. */
uint64_t __wrap_ledger_join_term(const struct ledger *l)
{
    uint64_t term = __real_ledger_join_term(l);

    return sim_options.sabotage == SABOTAGE_NUMBERS_SHARED ? MIN(term, 1) : term;
}

struct wire_leader __wrap_joins_describe_leader(const struct leader *ld)
{
    struct wire_leader leader = __real_joins_describe_leader(ld);

    if (sim_options.sabotage == SABOTAGE_NUMBERS_SHARED)
        leader.term = 1;
    return leader;
}

bool __wrap_decision_omits_branch(const struct decision *d, uint16_t number)
{
    return sim_options.sabotage != SABOTAGE_UNLISTED_COMMITS && __real_decision_omits_branch(d, number);
}

void __wrap_joins_take_voting(struct leader *ld, const struct reply_to *from, const struct wire_voting *m)
{
    if (sim_options.sabotage == SABOTAGE_KEPT_COMMITS && m->kept != 0 && !m->has_let_go)
        leader_reply(ld, from, &(struct wire_message){WIRE_OUTCOME_IS, .outcome_is = {TX_OUTCOME_COMMITTED}});
    else
        __real_joins_take_voting(ld, from, m);
}
