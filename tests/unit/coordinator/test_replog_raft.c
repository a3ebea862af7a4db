/* Tests of single rules of Raft: one real node, and two that the test plays, message by message. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_play_kit.h"

TEST(one_vote_a_term)
{
    begin();
    ask_vote(2, 5, 1, 1);
    assert_true(granted(2));
    ask_vote(3, 5, 9, 5);
    assert_false(granted(3));
    for (int i = 0; i < 2; i++) {
        restart_killed();
        ask_vote(3, 5, 9, 5);
        assert_false(granted(3));
        ask_vote(2, 5, 1, 1);
        assert_true(granted(2));
    }
    ask_vote(3, 4, 9, 4);
    assert_false(granted(3));
    ask_vote(3, 6, 9, 5);
    assert_true(granted(3));
    restart_killed();
    assert_int_equal(status().term, 6);
    net_close(&net);
}

TEST(no_vote_for_a_shorter_log)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 5);
    assert_int_equal(answer(2).last_log_index, 6);
    ask_vote(3, 3, 5, 2);
    assert_false(granted(3));
    ask_vote(3, 4, 1, 1);
    assert_false(granted(3));
    ask_vote(3, 5, 6, 2);
    assert_true(granted(3));
    restart_killed();
    ask_vote(2, 6, 5, 2);
    assert_false(granted(2));
    ask_vote(2, 7, 2, 3);
    assert_true(granted(2));
    net_close(&net);
}

/* A follower doesn't acknowledge a former leader's entries to a new leader that has not matched them. */
TEST(unchecked_tail)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 3);
    assert_int_equal(answer(2).last_log_index, 4);
    append(3, 3, 1, 1, 1, 0, 0);
    assert_int_equal(answer(3).last_log_index, 1);
    append(3, 3, 2, 2, 4, 0, 0);
    assert_int_equal(answer(3).last_log_index, 2);
    assert_int_equal(status().commit_index, 2);
    /* The same holds while those entries are still being written. */
    append(3, 3, 4, 2, 2, 3, 3);
    append(2, 4, 2, 2, 9, 0, 0);
    assert_int_equal(answer(2).last_log_index, 2);
    NET_WAIT(&net, status().forced_writes > 0);
    net_run(&net, 50);
    assert_int_equal(status().commit_index, 2);
    net_close(&net);
}

/* Shorter tails replace the log's tail twice in a row, without waiting for the disk. */
TEST(tail_replaced_in_flight)
{
    struct raft_append_entries_result a;
    uint64_t writes;

    begin();
    append(2, 2, 1, 1, 1, 2, 10);
    append(3, 3, 4, 2, 1, 3, 5);
    append(2, 4, 3, 2, 1, 4, 2);
    writes = status().forced_writes;
    do
        a = answer(2);
    while (a.last_log_index < 5);
    assert_int_equal(a.last_log_index, 5);
    assert_int_equal(status().last_index, 5);
    /* The write that was under way has the first tail, so the answer must wait for another. */
    assert_true(status().forced_writes >= writes + 2);
    restart_killed();
    assert_int_equal(status().last_index, 5);
    append(3, 5, 5, 4, 5, 0, 0);
    assert_int_equal(answer(3).last_log_index, 5);
    NET_WAIT(&net, net.nodes[1].applied == 4);
    /* The numbers of entries 2, 3, and of the last two. */
    assert_int_equal(net.history[0], 1);
    assert_int_equal(net.history[1], 2);
    assert_int_equal(net.history[2], 16);
    assert_int_equal(net.history[3], 17);
    net_close(&net);
}

/* Figure 8 of the Raft paper: reaching a majority does not commit an entry of an older term. */
TEST(figure_8)
{
    begin_leading();
    NET_WAIT(&net, status().forced_writes >= 2);
    net_run(&net, 20);
    acknowledge(2, 3, 2);
    acknowledge(3, 3, 2);
    assert_int_equal(status().commit_index, 1);
    assert_int_equal(net.nodes[1].role, REPLOG_FOLLOWER);
    /* Another leader can still replace the entry. */
    append(3, 4, 1, 1, 1, 4, 1);
    assert_int_equal(answer(3).last_log_index, 2);
    assert_int_equal(net.nodes[1].applied, 0);
    append(3, 4, 2, 4, 2, 0, 0);
    assert_int_equal(answer(3).last_log_index, 2);
    assert_int_equal(net.nodes[1].applied, 1);
    assert_int_equal(net.history[0], 2);
    net_close(&net);
}

/* Once a majority has an entry of the leader's term, all earlier entries are committed too. */
TEST(own_term_commits)
{
    begin_leading();
    acknowledge(3, 3, 3);
    NET_WAIT(&net, status().commit_index == 3); /* the leader's own write may finish later */
    assert_int_equal(net.nodes[1].role, REPLOG_LEADER);
    assert_int_equal(net.nodes[1].applied, 1);
    /* Uncommitted proposals end as unknown when the leader is deposed. */
    net_propose(&net, 1, 4);
    NET_WAIT(&net, status().last_index == 7);
    append(3, 9, 3, 3, 3, 0, 0);
    assert_int_equal(net.unknown, 4);
    assert_int_equal(net.nodes[1].role, REPLOG_FOLLOWER);
    net_propose(&net, 1, 2);
    NET_WAIT(&net, net.refused == 2);
    net_close(&net);
}

/* One message both deposes the leader and overwrites its last proposals. Their callbacks must still run. */
TEST(deposed_and_replaced)
{
    begin_leading();
    acknowledge(3, 3, 3);
    NET_WAIT(&net, net.nodes[1].role == REPLOG_LEADER);
    net_propose(&net, 1, 4);
    NET_WAIT(&net, status().last_index == 7);
    assert_int_equal(net.waiting, 4);
    append(3, 9, 3, 3, 3, 9, 1);
    assert_int_equal(net.waiting, 0);
    assert_int_equal(net.unknown, 4);
    assert_int_equal(net.nodes[1].role, REPLOG_FOLLOWER);
    net_close(&net);
}

/* Late, impossible and damaged messages */

/*
 * A late duplicate of the very first entries arrives after they were compacted away. It names no previous entry
 * that the follower could check.
 */
TEST(late_first_entries)
{
    struct raft_append_entries_result a;
    uint64_t last = 1;

    begin();
    NET_WAIT(&net, status().forced_writes > 0);
    for (int i = 0; i < 40; i++, last += 10) {
        append(2, 2, last, last == 1 ? 1 : 2, last, 2, 10);
        NET_WAIT(&net, status().commit_index >= last);
    }
    NET_WAIT(&net, status().snapshot_index > 250);
    net_run(&net, 20);
    append(2, 2, 0, 0, last, 2, 16);
    a = answer(2);
    assert_int_equal(a.rejected, 0);
    assert_in_range(a.last_log_index, status().commit_index, last);
    append(2, 2, last, 2, last + 1, 2, 1);
    NET_WAIT(&net, net.nodes[1].applied == last);
    assert_int_equal(net.nodes[1].fatals, 0);
    net_close(&net);
}

/*
 * Entries of an older term arrive late, when their sender leads again. The follower's answer must neither
 * acknowledge them nor report a shorter log than it has already acknowledged.
 */
TEST(entries_of_an_older_term)
{
    struct raft_append_entries_result a;

    begin();
    append(2, 2, 1, 1, 1, 2, 9);
    NET_WAIT(&net, answer(2).last_log_index == 10);
    ask_vote(2, 3, 10, 2);
    assert_true(granted(2));
    append(2, 2, 0, 0, 0, 2, 1);
    a = answer(2);
    assert_int_equal(a.term, 3);
    assert_true(a.rejected > 0 || a.last_log_index == 0);
    append(2, 2, 12, 2, 1, 2, 1);
    a = answer(2);
    assert_int_equal(a.term, 3);
    assert_int_equal(a.rejected, 12);
    assert_int_equal(a.last_log_index, 10);
    assert_int_equal(status().last_index, 10);
    net_close(&net);
}

/* The target of a transfer deposes this node but loses the election, and this node leads again. */
TEST(transfer_comes_back)
{
    begin_leading();
    acknowledge(2, 3, 3);
    acknowledge(3, 3, 3);
    NET_WAIT(&net, net.nodes[1].role == REPLOG_LEADER);
    net.change_rc = 1;
    replog_transfer(net.nodes[1].r, 2, net_changed, &net);
    NET_WAIT(&net, said[2][RAFT_TIMEOUT_NOW].there);
    ask_vote(2, 4, 3, 3);
    assert_int_equal(net.change_rc, 1);
    become_leader(5);
    acknowledge(2, 5, 4);
    NET_WAIT(&net, net.nodes[1].role == REPLOG_LEADER);
    assert_int_equal(net.change_rc, TX_EREFUSED);
    net_propose(&net, 1, 1);
    NET_WAIT(&net, status().last_index == 5);
    acknowledge(2, 5, 5);
    NET_WAIT(&net, net.waiting == 0);
    assert_int_equal(net.committed, 1);
    net_close(&net);
}

TEST(impossible_messages)
{
    struct replog_message m;

    begin_leading();
    acknowledge(2, 3, 3);
    NET_WAIT(&net, net.nodes[1].role == REPLOG_LEADER);
    append(3, 3, 3, 3, 3, 0, 0); /* a second leader of the term */
    m = make(2, RAFT_APPEND_ENTRIES_RESULT);
    m.raft.append_entries_result = (struct raft_append_entries_result){.term = 3, .rejected = 3};
    say(&m); /* a follower that has lost what it acknowledged */
    m.raft.append_entries_result = (struct raft_append_entries_result){.term = 3, .rejected = 4};
    say(&m);
    acknowledge(2, 3, 1000);
    grant(3, 9, true);
    grant(3, 9, false);
    m = make(3, RAFT_TIMEOUT_NOW);
    m.raft.timeout_now = (struct raft_timeout_now){.term = 3, .last_log_index = 3, .last_log_term = 3};
    say(&m);
    m.group++;
    say(&m);
    assert_int_equal(net.nodes[1].role, REPLOG_LEADER);
    assert_int_equal(net.nodes[1].fatals, 0);
    assert_int_equal(status().term, 3);
    net_close(&net);
}

/* The result carries the term that the node would have begun. With that term, it would depose its leader. */
TEST(a_late_pre_vote_result_does_not_raise_the_term)
{
    struct replog_message refusal;

    begin();
    assert_true(hear(3, RAFT_REQUEST_VOTE)->request_vote.pre_vote);
    restart_killed();
    refusal = make(2, RAFT_REQUEST_VOTE_RESULT);
    refusal.raft.request_vote_result = (struct raft_request_vote_result){.term = 3, .pre_vote = true};
    say(&refusal);
    assert_int_equal(status().term, 2);
    grant(3, 3, true);
    assert_int_equal(status().term, 2);
    net_close(&net);
}

/* Messages are truncated or have bits flipped. The node ignores each one, or obeys it if it is still valid. */
TEST(damaged_messages)
{
    struct replog_message m;
    struct buf b;

    begin();
    net.any_address = true;
    append(2, 2, 1, 1, 1, 2, 5);
    for (int i = 0; i < 4000; i++) {
        static const int types[] = {RAFT_APPEND_ENTRIES_RESULT, RAFT_REQUEST_VOTE,
                                    RAFT_REQUEST_VOTE_RESULT,   RAFT_TIMEOUT_NOW,
                                    REPLOG_MESSAGE_PIECE_ACK,   REPLOG_MESSAGE_REMOVED};

        m = make(2, types[i % 6]);
        if (m.type == RAFT_REQUEST_VOTE)
            m.raft.request_vote = (struct raft_request_vote){.term = 2, .candidate_id = 2};
        else
            m.ack = (struct replog_piece_ack){2, 1, 1};
        buf_init(&b);
        replog_message_encode(&b, &m);
        if (i % 3 == 0)
            b.len = net_random(&net, b.len);
        else
            b.data[net_random(&net, b.len)] ^= (uint8_t)(1 << net_random(&net, 8));
        replog_receive(net.nodes[1].r, b.data, b.len);
        buf_release(&b);
        assert_int_equal(net.nodes[1].fatals, 0);
    }
    net_close(&net);
}

ON_START(start_log)
{
    log_init("test_replog_raft", getenv("ASSENT_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR);
}

/* A node with a later term but a shorter log can win no pre-vote. So unless the other one learns that term,
 * the two never elect a leader. */
TEST(a_refused_pre_vote_teaches_the_later_term)
{
    struct replog_message m;

    begin();
    m = make(3, RAFT_REQUEST_VOTE);
    m.raft.request_vote = (struct raft_request_vote){
        .term = 3, .candidate_id = 3, .last_log_index = 9, .last_log_term = 2, .pre_vote = true};
    ask_vote(2, 7, 1, 1);
    say(&m);
    assert_int_equal(hear(3, RAFT_REQUEST_VOTE_RESULT)->request_vote_result.term, 7);

    hear(2, RAFT_REQUEST_VOTE);
    m = make(2, RAFT_REQUEST_VOTE_RESULT);
    m.raft.request_vote_result = (struct raft_request_vote_result){.term = 12, .pre_vote = true};
    say(&m);
    assert_int_equal(status().term, 12);
    net_close(&net);
}
