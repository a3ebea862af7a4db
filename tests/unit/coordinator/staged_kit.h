/* staged_kit: for the tests of parallel commit at the leader: transaction 1 and its two branches. */
#ifndef ASSENT_STAGED_KIT_H
#define ASSENT_STAGED_KIT_H

#include "tests/unit/coordinator/leader_kit.h"

/* The branches when they are staged, and when they are prepared. */
static const struct branch_ref working[] = {
    {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "pid=1 start=2"},
    {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b", .evidence = "pid=3 start=4"}};
static const struct branch_ref prepared[] = {
    {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "xid=5"},
    {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b", .evidence = "xid=6"}};

static inline uint32_t ask(struct leader_kit *k, enum verdict verdict, const struct branch_ref *branches,
                           size_t n)
{
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide = (struct wire_decide){.id = kit_id(k, 1),
                                    .verdict = (uint8_t)verdict,
                                    .wait = WAIT_DECIDED,
                                    .agents_finish = verdict == VERDICT_COMMIT,
                                    .n_branches = n,
                                    .branches = branches};
    return kit_ask(k, &m);
}

static inline uint32_t stage(struct leader_kit *k)
{
    return ask(k, VERDICT_STAGED, working, 2);
}

static inline uint32_t commit(struct leader_kit *k)
{
    return ask(k, VERDICT_COMMIT, prepared, 2);
}

static inline const struct decision *record_of(const struct leader_kit *k)
{
    return ledger_decision(leader_ledger(k->d), k->session, 1);
}

static inline void expect_record(const struct leader_kit *k, enum verdict verdict, enum origin origin)
{
    assert_non_null(record_of(k));
    assert_int_equal(record_of(k)->verdict, verdict);
    assert_int_equal(record_of(k)->origin, origin);
}

/* A leader at which transaction 1 is staged. */
static inline struct leader_kit *staged(void)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked = stage(k);

    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_STAGED);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    return k;
}

/* Lets time pass while the client sends heartbeats and the agent pulls. Returns the last PULL. */
static inline uint32_t live(struct leader_kit *k, uint64_t ms)
{
    uint32_t pull = 0;

    for (uint64_t t = 0; t < ms; t += 500) {
        (void)kit_beat(k, WIRE_HEARTBEAT, NULL, NULL);
        pull = kit_pull(k, NULL, 0);
        kit_pass(k, 500);
    }
    return pull;
}

/* Closes the client's session, so that agents inspect the staged transaction. Returns the waiting PULL. */
static inline uint32_t doubted(struct leader_kit *k)
{
    uint32_t pull = kit_pull(k, NULL, 0);

    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    assert_int_equal(ledger_session(leader_ledger(k->d), k->session)->state, SESSION_CLOSED);
    return pull;
}

static inline void finish(struct leader_kit *k, enum report_kind kind)
{
    (void)kit_report(k, 1, 1, kind);
    (void)kit_report(k, 1, 2, kind);
    kit_pass(k, 300);
    assert_true(record_of(k) == NULL || record_of(k)->ended);
}

#endif
