/* recovery_rules: the table from a branch's facts to an action. The first row that matches counts. Each row
 * names its statuses, so a new status matches none, and its branches wait. */
#include "coordinator/leader/recovery/recovery_rules.h"

#define IS(status) (1U << STATUS_##status)
#define DECIDED (IS(COMMIT) | IS(ABORT))
#define OURS (DECIDED | IS(OPEN) | IS(STAGED) | IS(LOST))

enum condition {
    ALWAYS,
    IF_GIVEN_UP,
    IF_SILENT,
    IF_UNHANDLED,
    IF_VOTING,
    IF_FINISHING,
    IF_UNPROVABLE,
    IF_FORGOTTEN,
    IF_OMITTED,
    IF_ORIGINAL_MAY_RUN,
    IF_LOG_MAY_BE_OLD,
};

static const struct recovery_rule {
    unsigned statuses;
    enum condition condition;
    struct recovery_step step;
} recovery_rules[] = {
    {IS(FOREIGN), ALWAYS, {RECOVERY_ASK_OPERATOR, "this log never issued its id"}},
    {OURS, IF_GIVEN_UP, {RECOVERY_ASK_OPERATOR, "its change may have been redone by hand"}}, /* ◆ */

    {IS(LOST), ALWAYS, {RECOVERY_ABORT_IF_LATER, "the lost log may have had its decision"}},
    {IS(OPEN), IF_LOG_MAY_BE_OLD, {RECOVERY_AWAIT_WITNESSES, "a later log may have committed it"}}, /* ◆ */
    {IS(OPEN), IF_SILENT, {RECOVERY_ABORT_SILENT, "its client has probably died"}},
    {IS(OPEN), IF_UNHANDLED, {RECOVERY_ABORT_IF_OLD, "its client may still request the commit"}},
    {IS(OPEN), ALWAYS, {RECOVERY_WAIT, "its decision is under way"}},
    {IS(STAGED), IF_VOTING, {RECOVERY_COUNT_VOTE, "a prepared branch is a yes vote"}},
    {IS(STAGED), ALWAYS, {RECOVERY_WAIT, "the transaction may already count as committed"}},

    {DECIDED, IF_FINISHING, {RECOVERY_RESEND, "the order to finish it may have been lost"}},
    {DECIDED, IF_UNPROVABLE, {RECOVERY_ASK_OPERATOR, "its COMMIT may have gone to another broker"}}, /* ◆ */
    {DECIDED, IF_FORGOTTEN, {RECOVERY_CHECK_SERVER, "it may be committed on another server"}},       /* ◆ */
    {IS(COMMIT), IF_OMITTED, {RECOVERY_ROLL_BACK, "it belongs to a duplicate call"}},
    {IS(COMMIT), ALWAYS, {RECOVERY_COMMIT, "it is prepared again, or an operator's decision missed it"}},
    {IS(ABORT), IF_ORIGINAL_MAY_RUN, {RECOVERY_WAIT, "the original group may still commit it"}},     /* ◆ */
    {IS(ABORT), IF_LOG_MAY_BE_OLD, {RECOVERY_AWAIT_WITNESSES, "a later log may have committed it"}}, /* ◆ */
    {IS(ABORT), ALWAYS, {RECOVERY_ROLL_BACK, "the transaction can no longer commit"}},
};

static bool condition_holds(enum condition condition, const struct recovery_facts *f)
{
    switch (condition) {
    case ALWAYS:
        return true;
    case IF_GIVEN_UP:
        return f->is_given_up;
    case IF_SILENT:
        return f->is_client_silent && f->work == WORK_IS_NONE && !f->original_may_run;
    case IF_UNHANDLED:
        return f->work == WORK_IS_NONE;
    case IF_VOTING:
        return f->work == WORK_IS_VOTE;
    case IF_FINISHING:
        return f->work == WORK_IS_FINISH;
    case IF_UNPROVABLE:
        return f->is_forgotten && f->is_in_broker;
    case IF_FORGOTTEN:
        return f->is_forgotten;
    case IF_OMITTED:
        return f->is_omitted;
    case IF_ORIGINAL_MAY_RUN:
        return f->original_may_run;
    case IF_LOG_MAY_BE_OLD:
        return f->log_may_be_old;
    }
    return false;
}

struct recovery_step recovery_rules_apply(const struct recovery_facts *facts)
{
    for (size_t i = 0; i < sizeof recovery_rules / sizeof *recovery_rules; i++) {
        const struct recovery_rule *rule = &recovery_rules[i];

        if ((rule->statuses & 1U << facts->status) != 0 && condition_holds(rule->condition, facts))
            return rule->step;
    }
    return (struct recovery_step){RECOVERY_WAIT, NULL};
}
