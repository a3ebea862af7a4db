/*
 * Tests of membership changes while some nodes don't answer. No node may leave if the rest would lack a
 * majority.
 */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_kit.h"

#include "coordinator/raft/replog_internal.h"

static void start_three(struct net *net)
{
    net_open(net);
    net_group(net, 3);
}

/*
 * One of three nodes has just died unnoticed. Removing the live follower would leave the leader without a
 * majority.
 */
TEST(stays_able_to_go_on)
{
    static struct net net;
    uint64_t leader, dead, alive;

    start_three(&net);
    net_commit(&net, 10);
    leader = net_wait_leader(&net);
    dead = leader % 3 + 1;
    alive = dead % 3 + 1;
    net_kill(&net, dead);
    assert_int_equal(net_remove(&net, alive), TX_EREFUSED);
    assert_int_equal(net_leader(&net), leader);
    net_commit(&net, 10);
    assert_int_equal(net_remove(&net, dead), TX_OK);
    net_commit(&net, 10);
    /* The leader of two nodes may remove the other one. */
    assert_int_equal(net_remove(&net, alive), TX_OK);
    net_commit(&net, 10);
    net_check(&net);
    net_close(&net);
}

/*
 * The leader is deposed while it checks who would remain. It reports a definite failure, and nothing changes.
 */
TEST(asks_and_is_deposed)
{
    static struct net net;
    uint64_t leader;

    start_three(&net);
    net_commit(&net, 10);
    leader = net_wait_leader(&net);
    net_isolate(&net, leader, true);
    assert_int_equal(net_remove(&net, leader % 3 + 1), TX_ENOTLEADER);
    net_isolate(&net, leader, false);
    net_commit(&net, 10);
    NET_WAIT(&net, net_all_applied(&net));
    for (uint64_t i = 1; i <= 3; i++)
        assert_int_equal(net.nodes[i].members, 3);
    net_check(&net);
    net_close(&net);
}

/*
 * A lone voter leads without starting a new term. If that were the removed leader's term, the two could write
 * different entries with the same index and term.
 */
TEST(leader_of_two_hands_over_first)
{
    static struct net net;
    uint64_t leader, other, term;

    net_open(&net);
    net_group(&net, 2);
    net_commit(&net, 10);
    leader = net_wait_leader(&net);
    other = 3 - leader;
    term = net.nodes[leader].term;
    assert_int_equal(net_remove(&net, leader), TX_EREFUSED);
    assert_int_equal(net_leader(&net), leader);
    assert_int_equal(net_transfer(&net, other), TX_OK);
    assert_int_equal(net_remove(&net, leader), TX_OK);
    net_commit(&net, 10);
    assert_int_equal(net_leader(&net), other);
    assert_true(net.nodes[other].term > term);
    net_check(&net);
    net_close(&net);
}

/* A node that was being added may have entries of the old term that the crash took from the lone voter. */
TEST(lone_voter_restarts_in_a_new_term)
{
    static struct net net;

    net_open(&net);
    net_group(&net, 1);
    for (int i = 0; i < 2; i++) {
        uint64_t term;

        net_commit(&net, 3);
        term = net.nodes[1].term;
        net_kill(&net, 1);
        net_start(&net, 1);
        assert_int_equal(net_wait_leader(&net), 1);
        assert_true(net.nodes[1].term > term);
    }
    net_close(&net);
}

static void lose_promotion(struct net *net, uint64_t from, uint64_t to, const void *data, size_t len)
{
    (void)data;
    (void)len;
    if (from == 1 && to == 2 && net->nodes[1].r->change.stage == MEMBERSHIP_PROMOTING)
        net->nodes[2].deaf = true;
}

/*
 * Once the first node has logged the second one's promotion, it needs that node's vote, even if the entry never
 * reached it.
 */
TEST(newcomer_votes_before_it_knows)
{
    static struct net net;

    net_open(&net);
    net_found(&net, 1);
    net_start(&net, 2);
    net_commit(&net, 10);
    net.spy = lose_promotion;
    assert_int_equal(net_add(&net, 2), TX_EUNKNOWN);
    assert_int_equal(net_leader(&net), 0);
    net.spy = NULL;
    net.nodes[2].deaf = false;
    net_commit(&net, 10);
    NET_WAIT(&net, net_all_applied(&net));
    assert_int_equal(net.nodes[2].members, 2);
    net_check(&net);
    net_close(&net);
}

/* The old node leaves only after the newcomer has joined. */
TEST(one_takes_anothers_place)
{
    static struct net net;
    uint64_t leader, old, other;

    start_three(&net);
    net_commit(&net, 500);
    leader = net_wait_leader(&net);
    old = leader % 3 + 1;
    other = old % 3 + 1;
    assert_int_equal(net_replace(&net, old, 4), TX_ETIMEOUT); /* node 4 is not running */
    net_start(&net, 4);
    assert_int_equal(net_replace(&net, leader, 4), TX_EREFUSED);
    assert_int_equal(net_replace(&net, 5, 4), TX_EREFUSED);
    assert_int_equal(net_replace(&net, old, other), TX_EREFUSED);
    assert_int_equal(net.nodes[leader].members, 3);
    net_kill(&net, old);
    /* Replacing the live follower would leave the leader alone with the dead one. */
    assert_int_equal(net_replace(&net, other, 4), TX_EREFUSED);
    NET_WAIT(&net, net.nodes[leader].members == 3);
    assert_int_equal(net_replace(&net, old, 4), TX_OK);
    NET_WAIT(&net, net_all_applied(&net) && net.nodes[4].members == 3);
    net_stop(&net, other);
    net_commit(&net, 10);
    net_check(&net);
    net_close(&net);
}

TEST(one_of_four_is_replaced)
{
    static struct net net;

    net_open(&net);
    net_group(&net, 4);
    net_start(&net, 5);
    net_commit(&net, 10);
    assert_int_equal(net_replace(&net, net_wait_leader(&net) % 4 + 1, 5), TX_OK);
    net_commit(&net, 10);
    NET_WAIT(&net, net.nodes[5].members == 4);
    net_check(&net);
    net_close(&net);
}

static bool knows(const struct net *net, uint64_t who, uint64_t id)
{
    struct replog_member members[NET_NODES];
    size_t n = replog_members(net->nodes[who].r, members, NET_NODES);

    for (size_t i = 0; i < n; i++) {
        if (members[i].id == id)
            return strcmp(members[i].address, net->nodes[id].address) == 0;
    }
    return false;
}

/*
 * Each node in turn restarts at a new address. All logs record that, so the nodes find each other after a full
 * stop, when the test's network starts to check addresses.
 */
TEST(all_move)
{
    static struct net net;

    start_three(&net);
    net_commit(&net, 10);
    net.any_address = true;
    for (uint64_t id = 1; id <= 3; id++) {
        /* Only a leader that has heard the old address writes the new one, and no leader writes its own. */
        net_run(&net, NET_ELECTION);
        net_stop(&net, id);
        net_commit(&net, 1);
        snprintf(net.nodes[id].address, sizeof net.nodes[id].address, "tcp://10.0.1.%" PRIu64 ":1", id);
        net_start(&net, id);
        NET_WAIT(&net, knows(&net, 1, id) && knows(&net, 2, id) && knows(&net, 3, id));
        net_commit(&net, 10);
    }
    for (uint64_t id = 1; id <= 3; id++)
        net_kill(&net, id);
    net.any_address = false;
    for (uint64_t id = 1; id <= 3; id++)
        net_start(&net, id);
    net_commit(&net, 10);
    net_check(&net);
    net_close(&net);
}

ON_START(start_log)
{
    log_init("test_membership", LOG_ERROR);
}
