/* Tests of changes of a group, step by step: what the leader refuses, and exactly how long it waits. */
#include "coordinator/raft/membership.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_play_kit.h"

enum { UNDER_WAY = 1 };

static int add(uint64_t id, const char *address, uint64_t replaces)
{
    net.change_rc = UNDER_WAY;
    replog_add(node(), &(struct replog_newcomer){id, address, replaces}, net_changed, &net);
    return net.change_rc;
}

static int request(void (*change)(struct replog *, uint64_t, replog_membership_cb, void *), uint64_t id)
{
    net.change_rc = UNDER_WAY;
    change(node(), id, net_changed, &net);
    return net.change_rc;
}

static int result_after(uint64_t ms)
{
    jump(ms);
    step_advance(node());
    return net.change_rc;
}

static void assert_refused(int rc, const char *why)
{
    assert_int_equal(rc, TX_EREFUSED);
    assert_non_null(strstr(net.change_why, why));
}

TEST(refusals_name_their_reason)
{
    char address[REPLOG_MESSAGE_ADDRESS + 2] = "";

    lead();
    memset(address, 'a', sizeof address - 1);
    assert_refused(add(0, "a", 0), "not a node number");
    assert_refused(add(4, "", 0), "not an address");
    assert_refused(add(4, address, 0), "not an address");
    assert_refused(add(2, address + 1, 0), "a member with this number");
    assert_refused(add(4, net.nodes[3].address, 2), "a member at this address");
    assert_refused(add(4, "a", 5), "cannot replace");
    assert_refused(add(4, net.nodes[1].address, 1), "transfer the leadership");
    assert_refused(request(replog_remove, 4), "no member");
    assert_refused(request(replog_transfer, 1), "not another");
    assert_refused(request(replog_transfer, 4), "not another");
    assert_int_equal(status().last_index, 3);
    net_close(&net);
}

TEST(only_a_leader_changes_one_thing_at_a_time)
{
    begin();
    assert_int_equal(request(replog_remove, 2), TX_ENOTLEADER);
    net_close(&net);
    lead();
    assert_int_equal(request(replog_remove, 2), UNDER_WAY);
    assert_int_equal(request(replog_remove, 3), TX_EBUSY);
    net_stop(&net, 1);
    assert_int_equal(net.change_rc, TX_EUNKNOWN);
    net_close(&net);
}

TEST(remaining_nodes_have_two_seconds_to_answer)
{
    lead();
    request(replog_remove, 3);
    store_all(3);
    assert_int_equal(result_after(2000), UNDER_WAY);
    assert_refused(result_after(1), "no majority");
    request(replog_remove, 3);
    store_all(2);
    store_all(2);
    assert_int_equal(net.change_rc, TX_OK);
    assert_int_equal(said[3][REPLOG_MESSAGE_REMOVED].m.removed_index, 6);
    forget();
    ask_vote(3, 3, 4, 3); /* node 3 has missed its removal */
    assert_int_equal(said[3][REPLOG_MESSAGE_REMOVED].m.removed_index, 6);
    net_close(&net);
}

static void begin_catching_up(uint64_t replaces)
{
    lead();
    add(4, net.nodes[4].address, replaces);
    jump(500);
    store_all(2);
    assert_int_equal(node()->change.stage, MEMBERSHIP_CATCHING_UP);
}

/* Node 2 keeps answering, until the change has ended. */
static int result_soon(void)
{
    for (int i = 0; i < 4 * NET_HEARTBEAT && net.change_rc == UNDER_WAY; i++) {
        store_all(2);
        net_run(&net, 1);
    }
    return net.change_rc;
}

static void assert_allowed_silence(unsigned election_ms, uint64_t ms)
{
    begin_catching_up(0);
    node()->election_ms = election_ms;
    result_after(ms);
    acknowledge(4, 3, 1);
    result_after(ms);
    assert_int_equal(node()->raft.max_catch_up_round_duration, 3600000);
    result_after(1);
    assert_int_equal(result_soon(), TX_ETIMEOUT);
    assert_non_null(strstr(net.change_why, "did not catch up"));
    assert_int_equal(net.nodes[1].members, 3);
    net_close(&net);
}

TEST(newcomer_may_be_silent_for_a_while)
{
    assert_allowed_silence(1000, 20000);
    assert_allowed_silence(10, 2000);
}

TEST(newcomer_with_another_log_is_refused_at_once)
{
    struct replog_message m;

    begin_catching_up(0);
    m = make(4, REPLOG_MESSAGE_OTHER_LOG);
    m.log++;
    say(&m);
    assert_refused(result_soon(), "data of another group");
    net_close(&net);
}

static void reject(uint64_t rejected, uint64_t last)
{
    struct replog_message m = make(4, RAFT_APPEND_ENTRIES_RESULT);

    m.raft.append_entries_result =
        (struct raft_append_entries_result){.term = 3, .rejected = rejected, .last_log_index = last};
    say(&m);
}

TEST(emptied_newcomer_begins_again)
{
    begin_catching_up(0);
    acknowledge(4, 3, 2);
    reject(1, 0); /* late messages */
    reject(2, 2);
    assert_false(was_logged("newcomer_emptied"));
    reject(2, 1);
    assert_true(was_logged("newcomer_emptied"));
    assert_int_equal(result_soon(), UNDER_WAY);
    assert_int_equal(status().last_index, 6); /* removed and added again */
    result_after(20001);
    assert_int_equal(result_soon(), TX_ETIMEOUT);
    net_close(&net);
}

TEST(replacement_asks_after_catching_up)
{
    begin_catching_up(3);
    store_all(4);
    assert_int_equal(node()->change.stage, MEMBERSHIP_PROBING);
    result_after(2001);
    assert_refused(result_soon(), "no majority");
    assert_null(replog_find_server(node(), 4));
    net_close(&net);
}

static void lead_ahead_of_node_2(void)
{
    lead();
    net_propose(&net, 1, 1);
    net_run(&net, 1);
    store_all(3);
}

TEST(transfer_waits_for_the_whole_log)
{
    struct replog_member members[3];

    lead_ahead_of_node_2();
    assert_int_equal(replog_members(node(), members, 2), 2);
    assert_int_equal(members[1].match_index, 3);
    assert_true(members[1].voter);
    request(replog_transfer, 2);
    net_propose(&net, 1, 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    assert_int_equal(net.refused, 1);
    assert_int_equal(result_after(2 * ELECTION_MS), UNDER_WAY);
    assert_int_equal(result_after(1), TX_ETIMEOUT);
    request(replog_transfer, 2);
    ask_vote(3, 4, 9, 3);
    assert_int_equal(net.change_rc, TX_EUNKNOWN);
    net_close(&net);
}

TEST(transfer_chooses_the_longest_log)
{
    lead_ahead_of_node_2();
    request(replog_transfer, 0);
    assert_int_equal(said[3][RAFT_TIMEOUT_NOW].n, 1);
    assert_int_equal(result_after(ELECTION_MS), UNDER_WAY);
    assert_int_equal(result_soon(), TX_ETIMEOUT);
    request(replog_transfer, 0);
    assert_int_equal(said[2][RAFT_TIMEOUT_NOW].n, 1); /* the first node wins a tie */
    append(3, 4, 4, 3, 4, 4, 0);
    assert_refused(net.change_rc, "another node took over");
    net_close(&net);
}

/* Node 3 sends from this address. Returns its address in the configuration afterwards. */
static const char *move_to(const char *address)
{
    snprintf(net.nodes[3].address, sizeof net.nodes[3].address, "%s", address);
    store_all(3);
    store_all(2);
    return replog_find_server(node(), 3)->address;
}

TEST(address_changes_once_in_five_seconds)
{
    begin_leading();
    net.any_address = true;
    assert_string_equal(move_to("another spelling"), "tcp://10.0.0.3:1");
    assert_string_equal(move_to("a"), "a");
    jump(4999);
    assert_string_equal(move_to("b"), "a");
    jump(1);
    assert_string_equal(move_to("b"), "b");
    result_after(5000);
    assert_false(node()->addresses[3].moved);
    (void)move_to(net.nodes[2].address);
    assert_true(was_logged("group_change"));
    result_after(5000);
    assert_false(was_logged("group_change")); /* a refused address is not tried again */
    net_close(&net);
}

/* The leader writes the copy's address itself here, in place of its predecessor. */
TEST(leader_takes_its_address_back_from_a_copy)
{
    lead();
    membership_heard(node(), 1, net.nodes[1].address);
    membership_heard(node(), 1, "the copy's");
    step_advance(node());
    assert_string_equal(replog_find_server(node(), 1)->address, "the copy's");
    net.any_address = true;
    store_all(3);
    store_all(2);
    result_after(1);
    assert_string_equal(replog_find_server(node(), 1)->address, net.nodes[1].address);
    net_close(&net);
}

TEST(last_node_stays_and_leads)
{
    net_open(&net);
    net_found(&net, 1);
    net_wait_leader(&net);
    assert_refused(request(replog_remove, 1), "the last node");
    assert_refused(request(replog_transfer, 0), "no other voting member");
    net_close(&net);
}

TEST(interrupted_addition_begins_again)
{
    begin_catching_up(0);
    ask_vote(3, 4, 9, 3);
    assert_int_equal(net.change_rc, TX_EUNKNOWN);
    become_leader(5);
    store_all(2);
    assert_int_equal(add(4, net.nodes[4].address, 0), UNDER_WAY);
    assert_null(replog_find_server(node(), 4));
    store_all(2);
    assert_non_null(replog_find_server(node(), 4));
    net_close(&net);
}

ON_START(start_log)
{
    log_init("test_membership_steps", LOG_WARN);
    log_divert(on_logged, NULL);
}
