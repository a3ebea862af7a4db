/* Tests when the gate lets a driver delete old receipts. */
#include "participant/rm/gate.h"
#include "tests/lib/test.h"

enum { TICK_MS = 100 };

static struct rm_gate gate;
static uint64_t now_ms;

static void reconnect(enum standing standing)
{
    rm_gate_end(&gate);
    rm_gate_begin(&gate, now_ms);
    (void)rm_gate_take_verdict(&gate, now_ms, standing);
}

/* Lets time pass with a leader. Returns whether the driver could delete at any moment. */
static bool prunes_within(uint64_t ms)
{
    bool prunes = false;

    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += TICK_MS) {
        prunes = prunes || rm_gate_may_prune(&gate, now_ms); /* the driver's timer may fire first */
        rm_gate_note_leader(&gate, now_ms);
    }
    return prunes;
}

static void assert_postponed(void)
{
    assert_false(prunes_within(RM_GATE_KEEP_MS));
    assert_true(prunes_within(2 * TICK_MS));
}

FIXTURE(set_up)
{
    gate = (struct rm_gate){0};
    now_ms = 1;
    reconnect(STANDING_PRIMARY);
    assert_postponed();
}

SUITE(.set_up = set_up);

TEST(test_a_reconnect_postpones_the_deletion)
{
    reconnect(STANDING_PRIMARY);
    assert_postponed();
}

TEST(test_an_absence_postpones_the_deletion)
{
    now_ms += RM_GATE_ABSENCE_MS;
    assert_postponed();
}

TEST(test_an_election_postpones_nothing)
{
    now_ms += RM_GATE_ABSENCE_MS / 2;
    assert_true(prunes_within(TICK_MS));
}

TEST(test_the_wait_begins_when_the_gate_opens)
{
    reconnect(STANDING_BEHIND);
    assert_false(prunes_within(2 * RM_GATE_KEEP_MS));
    assert_true(rm_gate_take_verdict(&gate, gate.generation, STANDING_PRIMARY));
    assert_postponed();
}

TEST(test_frequent_reconnects_do_not_prolong_the_wait)
{
    reconnect(STANDING_PRIMARY);
    assert_false(prunes_within(RM_GATE_KEEP_MS / 2));
    reconnect(STANDING_PRIMARY);
    assert_true(prunes_within(RM_GATE_KEEP_MS / 2 + 2 * TICK_MS));
}
