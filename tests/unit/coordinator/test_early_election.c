/* test_early_election: what followers do when they learn that a node is down. The clock is simulated. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_kit.h"

enum { EARLY_MS = 700, ELECTION_MS = 1000, FIRST_TURN_MS = 50 /* ends before the second voter's turn */ };

static struct net net;
static uint64_t first_term;

static void start_group(uint64_t nodes)
{
    net_open(&net);
    for (uint64_t id = 1; id <= nodes; id++)
        net.nodes[id].options.election_ms = ELECTION_MS;
    net_group(&net, nodes);
    net_commit(&net, 5);
    NET_WAIT(&net, net_all_applied(&net));
    first_term = net.nodes[1].term;
}

static void report_to_all(uint64_t about, bool is_down)
{
    for (uint64_t id = 1; id < NET_NODES; id++) {
        if (id != about && net.nodes[id].up)
            replog_note_node(net.nodes[id].r, about, is_down);
    }
}

static void end_with_leader(uint64_t id, unsigned elections)
{
    net_run(&net, EARLY_MS);
    assert_int_equal(net_leader(&net), id);
    assert_int_equal(net.nodes[id].term, first_term + elections);
    net_commit(&net, 5);
    net_check(&net);
    net_close(&net);
}

TEST(turns_follow_the_rank_and_not_the_id)
{
    start_group(5);
    assert_int_equal(net_remove(&net, 2), TX_OK);
    assert_int_equal(net_remove(&net, 3), TX_OK);
    net_run(&net, 2 * NET_HEARTBEAT);
    net_kill(&net, 1);
    report_to_all(1, true);
    net_run(&net, FIRST_TURN_MS);
    assert_int_equal(net_leader(&net), 4);
    end_with_leader(4, 1);
}

TEST(five_nodes_lose_the_first_candidate_too)
{
    start_group(5);
    net_kill(&net, 1);
    net_kill(&net, 2);
    report_to_all(1, true);
    report_to_all(2, true);
    end_with_leader(3, 1);
}

TEST(a_lagging_follower_loses_its_turn)
{
    start_group(3);
    net.cut[1][2] = true;
    net_commit(&net, 5);
    net_kill(&net, 1);
    report_to_all(1, true);
    end_with_leader(3, 1);
}

TEST(a_candidate_asks_again_if_a_lagging_follower_notices_late)
{
    start_group(3);
    net.cut[1][3] = true;
    net_commit(&net, 5);
    net_kill(&net, 1);
    replog_note_node(net.nodes[2].r, 1, true);
    net_run(&net, FIRST_TURN_MS);
    assert_int_equal(net_leader(&net), 0);
    replog_note_node(net.nodes[3].r, 1, true);
    end_with_leader(2, 1);
}

TEST(a_refused_candidate_yields_to_a_follower_that_notices_late)
{
    start_group(3);
    net_kill(&net, 1);
    replog_note_node(net.nodes[2].r, 1, true);
    net_run(&net, ELECTION_MS * 2 / 5); /* node 2 uses up its turns */
    replog_note_node(net.nodes[3].r, 1, true);
    net_run(&net, 3 * FIRST_TURN_MS);
    assert_int_equal(net_leader(&net), 3);
    end_with_leader(3, 1);
}

/* A message takes longer than the time between two turns, so the first two pre-votes cross. */
static void kill_distant_leader(void)
{
    net_kill(&net, 1);
    net.latency_ms = ELECTION_MS / 9;
    report_to_all(1, true);
    net_run(&net, 4 * net.latency_ms);
}

TEST(crossed_pre_votes_do_not_split_the_vote)
{
    for (uint64_t nodes = 3; nodes <= 5; nodes++) {
        start_group(nodes);
        kill_distant_leader();
        end_with_leader(2, 1);
    }
}

TEST(the_longer_log_wins_crossed_pre_votes)
{
    start_group(3);
    net.cut[1][2] = true;
    net_commit(&net, 1);
    kill_distant_leader();
    end_with_leader(3, 1);
}

TEST(the_last_entries_arrive_after_the_report)
{
    start_group(3);
    report_to_all(1, true);
    net_commit(&net, 1);
    net_kill(&net, 1);
    end_with_leader(2, 1);
}

TEST(a_minority_deposes_nobody)
{
    start_group(5);
    replog_note_node(net.nodes[2].r, 1, true);
    replog_note_node(net.nodes[3].r, 1, true);
    end_with_leader(1, 0);
}

TEST(a_new_connection_ends_the_election)
{
    start_group(3);
    report_to_all(1, true);
    report_to_all(1, false);
    end_with_leader(1, 0);
}

/* Node 2 uses up its turns in vain, and then reaches the leader again. */
static void lose_and_regain_leader(void)
{
    start_group(3);
    replog_note_node(net.nodes[2].r, 1, true);
    net_run(&net, EARLY_MS);
    replog_note_node(net.nodes[2].r, 1, false);
    net_commit(&net, 1);
    NET_WAIT(&net, net_all_applied(&net));
}

TEST(a_follower_that_has_regained_its_leader_defends_it)
{
    lose_and_regain_leader();
    replog_note_node(net.nodes[3].r, 1, true);
    end_with_leader(1, 0);
}

TEST(a_follower_gets_new_turns_for_a_second_loss)
{
    lose_and_regain_leader();
    net_kill(&net, 1);
    report_to_all(1, true);
    end_with_leader(2, 1);
}

TEST(a_dead_follower_causes_no_election)
{
    start_group(5);
    net_kill(&net, 2);
    report_to_all(2, true);
    end_with_leader(1, 0);
}
