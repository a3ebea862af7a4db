/* Checks the agent in unit tests, which mostly drive it without a loop: after each event of a branch, each
 * request and each turn of a scan or a drain. The simulator instead checks after each callback of its loop. */
#include "participant/agent/agent.h"
#include "tests/invariants/invariants.h"

__typeof__(agent_event) __real_agent_event, __wrap_agent_event;

const struct branch_rule *__wrap_agent_event(struct agent_branch *branch, enum branch_event event)
{
    const struct agent *a = branch->agent;
    const struct branch_rule *rule = __real_agent_event(branch, event);

    invariants_check_agent(a);
    return rule;
}

CHECK_AFTER_VOID(agent_exec_statement,
                 (struct agent_server * s, const struct wire_exec *x, const struct reply_to *from),
                 (s, x, from), invariants_check_agent(s->agent))
CHECK_AFTER_VOID(agent_exec_finish,
                 (struct agent_server * s, const struct wire_finish *f, const struct reply_to *from),
                 (s, f, from), invariants_check_agent(s->agent))
CHECK_AFTER(int, agent_exec_join, (struct agent_server * s, const struct wire_exec *x, struct tx_error *e),
            (s, x, e), invariants_check_agent(s->agent))
CHECK_AFTER_VOID(agent_abandon, (struct resource * r, struct wire_cause cause, const char *why),
                 (r, cause, why), invariants_check_agent(r->agent))
CHECK_AFTER_VOID(agent_retry_now, (struct resource * r), (r), invariants_check_agent(r->agent))
CHECK_AFTER_VOID(recovery_continue_scan, (struct resource * r), (r), invariants_check_agent(r->agent))
CHECK_AFTER_VOID(agent_drain, (struct agent * a), (a), invariants_check_agent(a))
CHECK_AFTER(bool, drain_turn, (struct agent * a, unsigned timeout_ms), (a, timeout_ms),
            invariants_check_agent(a))
