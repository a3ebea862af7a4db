/* test_handover_rules: who counts as stranded or heard, and when a leader yields. The simulator plays whole
 * groups. */
#include "coordinator/group/handover.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { START_MS = 1000, MINUTE_MS = 60000, ROUND_MS = 250 };

static const struct reach_tally stopped = {.stranded_programs = 1, .is_certain = true};
static const struct reach_tally without_agents = {
    .stranded_agents = 2, .heard_agents = 1, .heard_programs = 1, .is_certain = true};

/* Repeats a bid until it wins, and returns the time that this took. */
static uint64_t bid_until_won(struct handover *h, uint64_t *now, uint64_t bidder, const struct reach_tally *t,
                              uint64_t limit_ms)
{
    uint64_t start = *now;

    for (; *now - start < limit_ms; *now += ROUND_MS) {
        handover_set_role(h, *now, true);
        if (handover_take_bid(h, *now, bidder, BID_ASK, t))
            break;
    }
    return *now - start;
}

static enum handover_bid_kind bid_for(struct handover *h, uint64_t now, uint32_t n_programs, uint32_t n_agents)
{
    struct handover_bid bid = {.stranded = {.n_programs = n_programs, .n_agents = n_agents}};

    handover_set_role(h, now, false);
    handover_make_bid(h, now, true, &bid);
    return bid.kind;
}

TEST(test_failed_transfers_back_off_and_prefer_another_node)
{
    struct handover h = {0};
    uint64_t now = START_MS;

    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 0);
    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 7000);
    assert_int_equal(bid_until_won(&h, &now, 3, &stopped, MINUTE_MS), 10000);
    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 20000);
    handover_set_role(&h, now, false);
    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 0);
}

TEST(test_a_refused_leader_tries_each_fit_node_in_turn)
{
    static const uint64_t fit[] = {2, 4};
    struct handover h = {0};

    handover_set_role(&h, START_MS, true);
    assert_int_equal(handover_choose_successor(&h, START_MS, fit, 0), 0);
    assert_int_equal(handover_choose_successor(&h, START_MS, fit, 2), 2);
    assert_int_equal(handover_choose_successor(&h, START_MS + 4999, fit, 2), 0);
    assert_int_equal(handover_choose_successor(&h, START_MS + 5000, fit, 2), 4);
    assert_int_equal(handover_choose_successor(&h, START_MS + 14999, fit, 2), 0);
    assert_int_equal(handover_choose_successor(&h, START_MS + 15000, fit, 2), 2);
}

TEST(test_a_node_that_has_yielded_rests_for_ten_minutes)
{
    struct handover h = {0};
    uint64_t now = START_MS;

    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 0);
    assert_int_equal(bid_for(&h, now + 9 * MINUTE_MS, 0, 3), BID_NONE);
    assert_int_equal(bid_for(&h, now + 9 * MINUTE_MS, 1, 0), BID_RECALL);
    assert_int_equal(bid_for(&h, now + 10 * MINUTE_MS, 0, 3), BID_ASK);
}

TEST(test_a_node_that_an_operator_has_relieved_waits_fifteen_seconds)
{
    struct handover h = {0};

    handover_set_role(&h, START_MS, true);
    handover_note_relief(&h, START_MS);
    assert_int_equal(bid_for(&h, START_MS + 14999, 1, 1), BID_NONE);
    assert_int_equal(bid_for(&h, START_MS + 15000, 1, 1), BID_ASK);
}

TEST(test_a_recalled_lead_stays_while_the_fault_lasts)
{
    struct handover h = {0};
    uint64_t now = START_MS;

    assert_int_equal(bid_until_won(&h, &now, 2, &without_agents, MINUTE_MS), 0);
    assert_int_equal(bid_for(&h, now, 1, 0), BID_RECALL);
    assert_int_equal(bid_until_won(&h, &now, 2, &without_agents, 60 * MINUTE_MS), 60 * MINUTE_MS);
    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), MINUTE_MS);
    now += MINUTE_MS;
    assert_int_equal(bid_until_won(&h, &now, 2, &without_agents, MINUTE_MS), 0);
}

TEST(test_a_lead_that_agents_recalled_still_follows_all_programs)
{
    struct handover h = {0};
    uint64_t now = START_MS;

    assert_int_equal(bid_until_won(&h, &now, 2, &without_agents, MINUTE_MS), 0);
    assert_int_equal(bid_for(&h, now, 0, 1), BID_RECALL);
    assert_int_equal(bid_until_won(&h, &now, 2, &without_agents, MINUTE_MS), MINUTE_MS);
    assert_int_equal(bid_until_won(&h, &now, 2, &stopped, MINUTE_MS), 0);
    assert_int_equal(bid_for(&h, now, 0, 1), BID_NONE);
}

TEST(test_a_rare_program_recalls_the_lead_for_its_agents)
{
    const struct reach_tally between_runs = {.stranded_programs = 1, .heard_agents = 2, .is_certain = true};
    struct handover_bid bid = {.stranded = {.n_agents = 2, .is_reached = true}};
    struct handover h = {0};
    uint64_t now = START_MS;

    assert_int_equal(bid_until_won(&h, &now, 2, &between_runs, MINUTE_MS), 0);
    assert_int_equal(bid_for(&h, now, 0, 2), BID_NONE);
    handover_make_bid(&h, now, true, &bid);
    assert_int_equal(bid.kind, BID_RECALL);
    assert_int_equal(bid_until_won(&h, &now, 2, &between_runs, MINUTE_MS), MINUTE_MS);
}

TEST(test_a_cut_or_oversized_bid_is_refused)
{
    struct handover_bid bid = {BID_RECALL, {.n_agents = 3, .n_programs = 2, .sessions = {0, 7}}}, read = {0};
    struct buf out;
    struct cur c;

    buf_init(&out);
    handover_encode_bid(&bid, &out);
    for (size_t len = 0; len <= out.len; len++) {
        cur_init(&c, out.data, len);
        assert_int_equal(handover_decode_bid(&read, &c), len == out.len);
    }
    assert_int_equal(read.kind, BID_RECALL);
    assert_memory_equal(&read.stranded, &bid.stranded, sizeof bid.stranded);
    memset(out.data + 5, 0x7f, 4);
    cur_init(&c, out.data, out.len);
    assert_false(handover_decode_bid(&read, &c));
    buf_release(&out);
}

/* Counting */

static unsigned roles; /* of the sender's key; 0: the group has no keys */

/* Asks a follower for ten seconds, on a new connection after each `connection_ms`. Returns the most programs
 * and agents that it lists in a lasting report. */
static struct reach_stranded keep_asking(struct wire_message m, uint64_t pause_ms, uint64_t connection_ms)
{
    struct leader_kit *k = kit_bare(NULL);
    struct reach_stranded list, most = {0};

    if (roles != 0)
        k->sender = (struct sender){.key = k->key, .name = "asker", .roles = roles};
    leader_set_role(k->d, k->now, KIT_WALL, false, 2);
    for (uint64_t ms = 0; ms < 10000; ms += pause_ms, k->now += pause_ms) {
        k->asked = (uint32_t)(ms / connection_ms);
        kit_expect_error(k, kit_ask(k, &m), TX_ENOTLEADER);
        if (reach_list_stranded(k->d, k->now, &list) &&
            list.n_agents + list.n_programs > most.n_agents + most.n_programs)
            most = list;
    }
    kit_free(k);
    return most;
}

TEST(test_a_sender_that_reconnects_counts_once)
{
    assert_int_equal(
        keep_asking((struct wire_message){WIRE_LOCATE, .locate.group = KIT_GROUP}, 500, 2000).n_agents, 1);
    assert_int_equal(keep_asking((struct wire_message){.type = WIRE_OPEN_SESSION}, 40, 2000).n_programs, 1);
    assert_int_equal(
        keep_asking((struct wire_message){WIRE_HEARTBEAT, .heartbeat.session = 7}, 40, 2000).sessions[0], 7);
}

FIXTURE(drop_roles)
{
    roles = 0;
}

TEST(test_only_a_key_with_that_role_counts_as_an_agent, .tear_down = drop_roles)
{
    const struct wire_message search = {WIRE_LOCATE, .locate.group = KIT_GROUP};

    roles = ROLE_CLIENT;
    assert_int_equal(keep_asking(search, 500, 2000).n_agents, 0);
    roles = ROLE_AGENT;
    assert_int_equal(keep_asking(search, 500, 2000).n_agents, 1);
    roles = ROLE_AGENT | ROLE_CLIENT;
    assert_int_equal(keep_asking(search, 500, 2000).n_agents, 1);
}

TEST(test_short_idle_and_foreign_senders_do_not_count)
{
    assert_int_equal(keep_asking((struct wire_message){.type = WIRE_OPEN_SESSION}, 10, 10).n_programs, 0);
    assert_int_equal(
        keep_asking((struct wire_message){WIRE_HEARTBEAT, .heartbeat.session = 7}, 40, 1000).n_programs, 0);
    assert_int_equal(keep_asking((struct wire_message){WIRE_LOCATE, .locate.group = 5}, 500, 2000).n_agents, 0);
    assert_int_equal(keep_asking((struct wire_message){WIRE_DECIDE, .decide.id.group = 5}, 40, 2000).n_programs,
                     0);
}

TEST(test_a_program_that_awaits_a_slow_answer_is_not_stranded)
{
    struct leader_kit *k = kit_new(NULL);
    const struct reach_stranded list = {.n_programs = 1, .sessions = {k->session}};
    struct reach_tally t;

    kit_pass(k, 7000);
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_pass(k, 2000);
    t = reach_compare(k->d, &list);
    assert_true(t.is_certain && t.stranded_programs == 0 && t.heard_programs == 1);
    kit_pass(k, 1000);
    t = reach_compare(k->d, &list);
    assert_true(t.is_certain && t.stranded_programs == 1 && t.heard_programs == 0);
    kit_free(k);
}

TEST(test_a_new_or_stalled_leader_is_not_certain)
{
    const struct reach_stranded list = {.n_agents = 1};
    struct leader_kit *k = kit_bare(NULL);

    for (int i = 0; i < 2; i++) {
        kit_pass(k, 2500);
        assert_false(reach_compare(k->d, &list).is_certain);
        kit_pass(k, 1000);
        assert_true(reach_compare(k->d, &list).is_certain);
        k->now += 1000;
    }
    kit_free(k);
}
