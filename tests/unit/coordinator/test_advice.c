/* test_advice: every case of advice, and the conditions that select a row of its table. */
#include <stdbool.h>
#include <string.h>

#include "coordinator/admin/advice.h"
#include "tests/lib/test.h"

enum { FIRST = 1, SECOND = 2, THIRD = 4, SILENT = 1 << 8, LONG_AGO = 60000 };

/* What one resource knows about the transaction. */
struct seen {
    unsigned prepared, committed; /* `prepared` is SILENT if the resource is unreachable */
    enum verdict received;
    unsigned begun;
};

struct row {
    const char *name;
    struct seen a, b, stock;
    unsigned staged, age_ms;
    enum advice_action action;
    const char *reason; /* a substring of the expected reason */
    const char *risk;   /* a substring of the expected risk, or NULL for no risk */
};

static const struct row rows[] = {
    {"committed in one, prepared in the other",
     {.committed = FIRST},
     {.prepared = SECOND},
     {0},
     0,
     LONG_AGO,
     ADVICE_COMMIT,
     "committed in bank_a, so that was the decision",
     "undo a part"},
    {"committed in one, the other cannot be asked",
     {.committed = FIRST},
     {.prepared = SECOND},
     {.prepared = SILENT},
     0,
     LONG_AGO,
     ADVICE_COMMIT,
     "committed in bank_a",
     "undo a part"},
    {"committed in one, and just prepared in the other",
     {.committed = FIRST},
     {.prepared = SECOND},
     {0},
     0,
     10,
     ADVICE_COMMIT,
     "committed in bank_a",
     "undo a part"},
    {"committed by hand, against the decision",
     {.committed = FIRST},
     {SECOND, 0, VERDICT_ABORT, 0},
     {0},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "committed in bank_a, but an agent was told to roll it back",
     "the wrong decision"},
    {"an agent has committed its branch, and remembers",
     {0, 0, VERDICT_COMMIT, 0},
     {.prepared = SECOND},
     {0},
     0,
     LONG_AGO,
     ADVICE_COMMIT,
     "bank_a was told to commit",
     "undo a part"},
    {"an agent was told, and has not committed yet",
     {.prepared = FIRST},
     {SECOND, 0, VERDICT_COMMIT, 0},
     {0},
     0,
     LONG_AGO,
     ADVICE_COMMIT,
     "bank_b was told to commit",
     "undo a part"},
    {"an agent has rolled its branch back",
     {0, 0, VERDICT_ABORT, 0},
     {.prepared = SECOND},
     {0},
     0,
     LONG_AGO,
     ADVICE_ABORT,
     "bank_a was told to roll it back. The abort rests on that order",
     "rolled back"},
    {"an agent was told to roll back; another one is away",
     {.prepared = FIRST},
     {SECOND, 0, VERDICT_ABORT, 0},
     {.prepared = SILENT},
     0,
     LONG_AGO,
     ADVICE_ABORT,
     "bank_b was told to roll it back",
     "rolled back"},
    {"two agents were told otherwise",
     {FIRST, 0, VERDICT_COMMIT, 0},
     {SECOND, 0, VERDICT_ABORT, 0},
     {0},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "bank_b was told to roll it back, and another one to commit",
     "the wrong decision"},
    {"prepared everywhere, a moment ago",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {0},
     0,
     ADVICE_YOUNG_MS - 1,
     ADVICE_WAIT,
     "application may still be working",
     NULL},
    {"prepared in two, and the third may have lost a branch",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {0},
     0,
     ADVICE_YOUNG_MS,
     ADVICE_LOOK,
     "it has none in stock",
     "the wrong decision"},
    {"prepared in three",
     {.prepared = FIRST},
     {.prepared = THIRD},
     {.prepared = SECOND},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "a resource that was added after the backup",
     "told is committed"},
    {"prepared, and a resource cannot be asked",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {.prepared = SILENT},
     0,
     LONG_AGO,
     ADVICE_WAIT,
     "stock may have a branch of it, and cannot be asked: its agent is away. If it is gone for good: txadmin "
     "resource remove stock",
     NULL},
    {"the only one that is prepared is not the first",
     {0},
     {.prepared = SECOND},
     {0},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "prepared in bank_b, and nothing proves",
     "the wrong decision"},
    {"one is prepared, and there may have been others",
     {.prepared = FIRST},
     {0},
     {0},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "prepared in bank_a, and nothing proves",
     "the wrong decision"},
    {"one between others is not prepared",
     {.prepared = FIRST},
     {.prepared = THIRD},
     {0},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "nothing proves",
     "the wrong decision"},
    {"an agent remembers one that is not prepared",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {.begun = THIRD},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "nothing proves",
     "the wrong decision"},
    {"an agent remembers the one that is prepared",
     {.prepared = FIRST},
     {.prepared = SECOND, .begun = SECOND},
     {.prepared = THIRD},
     0,
     LONG_AGO,
     ADVICE_LOOK,
     "a resource that was added after the backup",
     "told is committed"},
    {"staged, and all of it is prepared",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {0},
     FIRST | SECOND,
     LONG_AGO,
     ADVICE_LOOK,
     "unless the application has seen a rollback",
     "told is committed"},
    {"staged with one branch, which is prepared",
     {.prepared = FIRST},
     {0},
     {0},
     FIRST,
     LONG_AGO,
     ADVICE_LOOK,
     "unless the application has seen a rollback",
     "told is committed"},
    {"staged, and a branch is not there",
     {.prepared = FIRST},
     {.prepared = SECOND},
     {0},
     FIRST | SECOND | THIRD,
     LONG_AGO,
     ADVICE_LOOK,
     "nothing proves",
     "the wrong decision"},
    {"staged, and finished after the backup",
     {0},
     {0},
     {0},
     FIRST | SECOND,
     LONG_AGO,
     ADVICE_FORGET,
     "only its record is left",
     NULL},
    {"not staged, and finished since the last scan",
     {0},
     {0},
     {0},
     0,
     LONG_AGO,
     ADVICE_NONE,
     "no branch of it is prepared any more",
     NULL},
    {"staged, finished, and its agents remember",
     {0, 0, VERDICT_COMMIT, 0},
     {0, 0, VERDICT_COMMIT, 0},
     {0},
     FIRST | SECOND,
     LONG_AGO,
     ADVICE_FORGET,
     "only its record is left",
     NULL},
    {"staged, and its resource cannot be asked",
     {0},
     {.prepared = SILENT},
     {0},
     FIRST | SECOND,
     LONG_AGO,
     ADVICE_WAIT,
     "bank_b may have a branch",
     NULL},
};

static struct recollection recollection(const char *resource, const struct seen *s)
{
    bool silent = s->prepared == SILENT;

    return (struct recollection){.resource = resource,
                                 .unanswered = silent ? "its agent is away" : NULL,
                                 .prepared = silent ? 0 : s->prepared,
                                 .committed = s->committed,
                                 .begun = s->begun,
                                 .received = s->received};
}

TEST(test_rows)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct row *r = &rows[i];
        const struct recollection recollections[] = {
            recollection("bank_a", &r->a), recollection("bank_b", &r->b), recollection("stock", &r->stock)};
        const struct advice_case c = {recollections, 3, r->staged, r->age_ms};
        struct advice out;

        advise(&c, &out);
        assert_int_equal(out.basis, ADVICE_BY_EVIDENCE);
        if (out.action != r->action || strstr(out.reason, r->reason) == NULL ||
            (r->risk == NULL) != (out.risk == NULL) || (r->risk != NULL && strstr(out.risk, r->risk) == NULL))
            fail_msg("%s: %s, %s; %s", r->name, advice_action_name(out.action), out.reason,
                     out.risk != NULL ? out.risk : "no risk");
    }
}

TEST(test_a_service_may_have_prepared_a_duplicate)
{
    static const struct {
        struct recollection caller;
        enum advice_action action;
        const char *reason;
    } cases[] = {
        {{.resource = "orders"}, ADVICE_LOOK, "a service has prepared it in stock"},
        {{.resource = "orders", .prepared = FIRST | SECOND}, ADVICE_LOOK, "which calls had succeeded"},
        {{.resource = "orders", .has_joined_committed = true}, ADVICE_LOOK, "repeats another one"},
        {{.resource = "orders", .received = VERDICT_COMMIT}, ADVICE_LOOK, "repeats another one"},
        {{.resource = "orders", .received = VERDICT_ABORT}, ADVICE_ABORT, "was told to roll it back"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct recollection seen[] = {cases[i].caller,
                                            {.resource = "stock", .has_joined_prepared = true}};
        struct advice out;

        advise(&(struct advice_case){seen, 2, 0, LONG_AGO}, &out);
        assert_int_equal(out.action, cases[i].action);
        assert_non_null(strstr(out.reason, cases[i].reason));
    }
}

TEST(test_the_history_proves_a_decision_only_for_the_branches_that_it_lists)
{
    static const struct {
        enum verdict verdict;
        size_t n_listed, n_omitted;
        enum advice_action action;
        const char *reason;
    } cases[] = {
        {VERDICT_COMMIT, 2, 0, ADVICE_COMMIT, "it was committed at noon"},
        {VERDICT_ABORT, 1, 0, ADVICE_ABORT, "it was aborted at noon"},
        {VERDICT_COMMIT, 0, 1, ADVICE_ABORT, "belongs to a duplicate request"},
        {VERDICT_COMMIT, 1, 1, ADVICE_LOOK, "without some of the prepared branches"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct advice advice;

        advise_by_history(cases[i].verdict, "noon", cases[i].n_listed, cases[i].n_omitted, &advice);
        assert_int_equal(advice.action, cases[i].action);
        assert_int_equal(advice.basis, ADVICE_BY_EVIDENCE);
        assert_non_null(strstr(advice.reason, cases[i].reason));
    }
}

static void assert_leader_advice(const struct advice *a, const char *action, const char *reason, bool has_risk)
{
    assert_string_equal(advice_action_name(a->action), action);
    assert_int_equal(a->basis, ADVICE_BY_LEADER);
    assert_non_null(strstr(a->reason, reason));
    assert_int_equal(a->risk != NULL, has_risk);
}

TEST(test_the_leader_advises_unless_the_decision_is_lost)
{
    struct advice_standing s = {.next = "waits for the client"};
    struct advice advice;

    assert_true(advise_by_standing(&s, &advice));
    assert_leader_advice(&advice, "wait", s.next, false);

    s.is_decided = true;
    assert_true(advise_by_standing(&s, &advice));
    assert_leader_advice(&advice, "none", s.next, false);

    s.is_left_to_operator = true;
    assert_false(advise_by_standing(&s, &advice));

    s.has_returned_branch = true;
    assert_true(advise_by_standing(&s, &advice));
    assert_leader_advice(&advice, "look", "was given up", true);
}

TEST(test_agents_are_not_asked_if_they_can_prove_nothing)
{
    struct advice_obstacles o = {0};
    struct advice advice;

    assert_false(advise_by_obstacles(&o, &advice));

    o.is_foreign = true;
    assert_true(advise_by_obstacles(&o, &advice));
    assert_leader_advice(&advice, "look", "never issued its session", true);

    o.has_unprovable_branch = true;
    assert_true(advise_by_obstacles(&o, &advice));
    assert_leader_advice(&advice, "look", "messages in the broker", true);
}

TEST(test_only_the_callers_own_branches_have_a_bit)
{
    assert_int_equal(advice_branch_bit(0), 0);
    assert_int_equal(advice_branch_bit(1), FIRST);
    assert_int_equal(advice_branch_bit(BRANCH_LIMIT), UINT64_C(1) << (BRANCH_LIMIT - 1));
    assert_int_equal(advice_branch_bit(BRANCH_LIMIT + 1), 0);
}
