/* vote_rules: the table from the facts of a vote to an event. The first row that matches counts. */
#include "libtx/txn/commit/vote_rules.h"

enum condition {
    IF_FAILED,
    IF_NO,
    IF_WRONG_DATABASE_SUSPECTED,
    IF_WRONG_DATABASE,
    IF_NO_WRITER,
    IF_ONE_WRITER,
    IF_NO_SESSION,
    IF_OUTAGE_FAILS,
    IF_SERVICE_TOO_LONG,
    IF_SERVICE_PREPARED,
    IF_PREPARED,
    IF_DRAINED,
    IF_CAN_STAGE,
    ALWAYS,
};

static const struct vote_rule {
    enum condition condition;
    struct vote_step step;
} vote_rules[] = {
    {IF_FAILED, {VOTE_REFUSE_FAILED, EVENT_REFUSED, "a failed transaction never commits"}},
    {IF_NO, {VOTE_REFUSE_BRANCH, EVENT_REFUSED, "a commit needs every vote"}}, /* ◆ */
    {IF_WRONG_DATABASE_SUSPECTED, {VOTE_ASK_IDENTITY, EVENT_NONE, "the resource may have moved"}},
    {IF_WRONG_DATABASE, {VOTE_REFUSE_BRANCH, EVENT_REFUSED, "no agent could finish that branch"}},

    {IF_NO_WRITER, {VOTE_ADVANCE, EVENT_NO_WRITER, "the readers have ended"}},
    {IF_ONE_WRITER, {VOTE_ADVANCE, EVENT_ONE_WRITER, "one phase is enough"}},
    {IF_NO_SESSION, {VOTE_REFUSE_OUTAGE, EVENT_REFUSED, "two phases need a session"}}, /* ◆ */
    {IF_OUTAGE_FAILS, {VOTE_REFUSE_OUTAGE, EVENT_REFUSED, "the program prefers an error to a long wait"}},

    {IF_SERVICE_TOO_LONG, {VOTE_REFUSE_TOO_LONG, EVENT_REFUSED, "the vote would not reach the caller"}},
    {IF_SERVICE_PREPARED, {VOTE_ADVANCE, EVENT_SERVICE_PREPARED, "every direct writer has voted yes"}},
    {IF_PREPARED, {VOTE_ADVANCE, EVENT_PREPARED, "every direct writer has voted yes"}},

    {IF_DRAINED, {VOTE_REFUSE_DRAINED, EVENT_REFUSED, "no agent may be left to finish a prepared branch"}},
    {IF_CAN_STAGE, {VOTE_ADVANCE, EVENT_CAN_STAGE, "the writers can prepare while the leader logs"}},
    {ALWAYS, {VOTE_PREPARE_WRITERS, EVENT_NONE, "the writers have not voted yet"}},
};

static bool condition_holds(enum condition condition, const struct vote_facts *f)
{
    switch (condition) {
    case IF_FAILED:
        return f->has_failed;
    case IF_NO:
        return f->has_no;
    case IF_WRONG_DATABASE_SUSPECTED:
        return f->writers == 0 && f->has_wrong_database && !f->is_identified;
    case IF_WRONG_DATABASE:
        return f->writers == 0 && f->has_wrong_database;
    case IF_NO_WRITER:
        return f->writers + f->prepared + f->remote == 0 && !f->has_locks;
    case IF_ONE_WRITER:
        return f->writers + f->remote == 1 && f->prepared == 0 && !f->needs_log;
    case IF_NO_SESSION:
        return f->lacks_session;
    case IF_OUTAGE_FAILS:
        return f->is_failing;
    case IF_SERVICE_TOO_LONG:
        return f->writers == 0 && f->is_service && f->is_too_long;
    case IF_SERVICE_PREPARED:
        return f->writers == 0 && f->is_service;
    case IF_PREPARED:
        return f->writers == 0;
    case IF_DRAINED:
        return f->has_drained;
    case IF_CAN_STAGE:
        return f->can_stage;
    case ALWAYS:
        break;
    }
    return true;
}

struct vote_step vote_rules_apply(const struct vote_facts *facts)
{
    const struct vote_rule *rule = vote_rules;

    while (!condition_holds(rule->condition, facts))
        rule++;
    return rule->step;
}
