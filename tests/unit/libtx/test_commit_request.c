/* Tests which branches, and which evidence, a client lists in its request for a decision. */
#include <stdio.h>
#include <string.h>

#include "libtx/txn/commit/commit_internal.h"
#include "tests/lib/test.h"

/* In the order of enum branch_state. */
static const char *const states[] = {"active",  "writer",    "prepared",    "unknown", "refused", "read only",
                                     "holding", "committed", "rolled back", "left",    "in doubt"};

enum { STATES = sizeof states / sizeof *states };
_Static_assert(STATES == BRANCH_IN_DOUBT + 1, "every state needs a name");

/* Builds a request from one branch in each state. `expected` has the states that the request must list, each
 * with its evidence or session. */
static void assert_named(enum verdict verdict, enum branch_kind kind, bool rollback_pending,
                         const char *expected)
{
    static const struct branch_driver driver;
    struct txn_branch branches[STATES];
    struct branch_ref refs[BRANCH_LIMIT];
    struct txn t = {.id = {1, 2, 3, 4}, .n_branches = STATES};
    struct commit f = {.txn = &t};
    struct wire_message m;
    char named[512] = "";

    for (int i = 0; i < STATES; i++) {
        branches[i] = (struct txn_branch){.number = (uint16_t)i,
                                          .kind = (uint8_t)kind,
                                          .state = (enum branch_state)i,
                                          .rollback_pending = rollback_pending,
                                          .driver = &driver,
                                          .evidence = "xid=7",
                                          .session = "pid=1"};
        t.branches[i] = &branches[i];
    }
    commit_build_request(&f, verdict, WAIT_COMPLETED, true, refs, &m);
    assert_int_equal(m.type, WIRE_DECIDE);
    assert_int_equal(m.decide.id.sequence, 3);
    assert_int_equal(m.decide.verdict, verdict);
    assert_int_equal(m.decide.wait, WAIT_COMPLETED);
    assert_true(m.decide.agents_finish);
    for (size_t i = 0; i < m.decide.n_branches; i++)
        snprintf(named + strlen(named), sizeof named - strlen(named), "%s %s, ", states[refs[i].number],
                 refs[i].evidence == NULL ? "-" : refs[i].evidence);
    assert_string_equal(named, expected);
}

TEST(test_named)
{
    static const char all[] =
        "active pid=1, writer pid=1, prepared pid=1, unknown pid=1, refused pid=1, read "
        "only pid=1, holding pid=1, committed pid=1, rolled back pid=1, left pid=1, in doubt pid=1, ";
    static const char prepared[] = "prepared xid=7, unknown -, committed xid=7, left xid=7, ";

    static const char remote[] =
        "active xid=7, writer xid=7, prepared xid=7, unknown -, refused xid=7, read "
        "only xid=7, holding xid=7, committed xid=7, rolled back xid=7, left xid=7, in doubt xid=7, ";

    assert_named(VERDICT_STAGED, BRANCH_DIRECT, false, all);
    assert_named(VERDICT_COMMIT, BRANCH_DIRECT, false, prepared);
    assert_named(VERDICT_ABORT, BRANCH_DIRECT, false, prepared);
    assert_named(VERDICT_COMMIT, BRANCH_REMOTE, false, remote);
    assert_named(VERDICT_ABORT, BRANCH_REMOTE, false, "");
    assert_named(VERDICT_ABORT, BRANCH_REMOTE, true, remote); /* the agent has not heard of the rollback */
}
