/*
 * Tests of a node's limits and counters: refused messages and how often they are logged, message sizes,
 * defaults and shutdown.
 */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_play_kit.h"

#include "coordinator/raft/send.h"
#include "coordinator/raft/step.h"

static bool complains(const struct replog_message *m, const char *text)
{
    assert_false(say(m));
    return was_logged(text);
}

TEST(complains_once_a_minute_about_each_sender)
{
    struct replog_message m;

    begin();
    m = make(2, REPLOG_MESSAGE_OTHER_LOG);
    assert_true(say(&m));
    m.log++;
    assert_true(complains(&m, "restored from a backup"));
    jump(59999);
    assert_false(complains(&m, "event="));
    assert_int_equal(said[2][REPLOG_MESSAGE_OTHER_LOG].n, 0);
    jump(1);
    m.group++;
    m.type = REPLOG_MESSAGE_REMOVED;
    m.removed_index = 9;
    assert_true(complains(&m, "different groups"));
    assert_int_equal(said[2][REPLOG_MESSAGE_OTHER_LOG].n, 1);
    assert_int_equal(status().other_log_messages, 3);
    m = make(3, REPLOG_MESSAGE_OTHER_LOG);
    m.to = 2;
    assert_true(complains(&m, "message_misdirected"));
    m.from = 0;
    assert_true(complains(&m, "message_malformed"));
    net_close(&net);
}

static bool is_removed_by(uint64_t index)
{
    struct replog_message m = make(2, REPLOG_MESSAGE_REMOVED);

    m.removed_index = index;
    say(&m);
    return status().removed;
}

/* Sends a command, a configuration and a command in one message, as entries 2 to 4. */
static void append_configuration(void)
{
    const struct replog_entry *config = log_cache_at(&node()->log, 1);
    struct replog_message m = make(2, RAFT_APPEND_ENTRIES);
    const struct raft_entry command = {.term = 2, .type = RAFT_COMMAND, .buf = {&net.next, sizeof net.next}};
    struct raft_entry entries[] = {
        command, {.term = 2, .type = RAFT_CHANGE, .buf = {config->data, config->len}}, command};

    m.raft.append_entries = (struct raft_append_entries){
        .term = 2, .prev_log_index = 1, .prev_log_term = 1, .entries = entries, .n_entries = 3};
    say(&m);
    assert_int_equal(status().last_index, 4);
}

TEST(removal_must_be_newer_than_the_configuration)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 0);
    assert_false(is_removed_by(1));
    append_configuration();
    assert_false(is_removed_by(3));
    assert_true(is_removed_by(4));
    jump(3 * ELECTION_MS);
    net_run(&net, 5);
    assert_int_equal(said[3][RAFT_REQUEST_VOTE].n, 0);
    append(2, 2, 4, 2, 1, 2, 0);
    assert_false(status().removed);
    net_close(&net);
}

TEST(older_leader_learns_the_term)
{
    struct raft_append_entries_result a;

    begin();
    append_configuration();
    append(3, 1, 1, 1, 1, 1, 1);
    a = answer(3);
    assert_int_equal(a.term, 2);
    assert_int_equal(a.rejected, 1);
    assert_int_equal(a.last_log_index, 4);
    net_close(&net);
}

TEST(claim_on_an_empty_node_expires)
{
    struct tx_error e;

    net_open(&net);
    net_start(&net, 1);
    ask_vote(2, 5, 1, 1);
    jump(10000);
    assert_int_equal(replog_bootstrap(node(), &e), TX_EREFUSED);
    jump(1);
    assert_int_equal(replog_bootstrap(node(), &e), TX_OK);
    assert_int_equal(net_wait_leader(&net), 1);
    net_close(&net);
}

TEST(defaults)
{
    struct replog_options *o = &net.nodes[1].options;

    net_open(&net);
    o->election_ms = o->heartbeat_ms = 0;
    o->segment_bytes = 1 << 20;
    o->bootstrap = true;
    net_start(&net, 1);
    assert_int_equal(node()->raft.election_timeout, 500);
    assert_int_equal(node()->raft.heartbeat_timeout, 50);
    assert_int_equal(node()->raft.install_snapshot_timeout, 2000);
    assert_int_equal(node()->raft.max_catch_up_rounds, 50);
    assert_int_equal(node()->max_entry, REPLOG_ENTRY_BYTES);
    assert_int_equal(status().log_bytes, 1 << 20);
    net_close(&net);
}

/* Adds an entry to the in-memory log only. */
static void add_entry(struct log_cache *log, uint64_t term, uint32_t len)
{
    const struct replog_entry e = {.term = term, .type = RAFT_COMMAND, .len = len, .data = calloc(1, len)};

    assert_int_equal(log_cache_add(log, &e), 0);
}

/* Sends n entries to node 2, and returns the number of messages that took. */
static unsigned send_entries(uint64_t prev, unsigned n)
{
    struct replog_message m = {.type = RAFT_APPEND_ENTRIES, .to = 2};

    m.raft.append_entries =
        (struct raft_append_entries){.term = 9, .prev_log_index = prev, .prev_log_term = prev, .n_entries = n};
    forget();
    replog_send_entries(node(), &m, net.nodes[2].address);
    return said[2][RAFT_APPEND_ENTRIES].n;
}

TEST(entries_are_split_into_messages)
{
    const struct raft_append_entries *last = &said[2][RAFT_APPEND_ENTRIES].m.raft.append_entries;

    begin();
    for (uint64_t i = 2; i <= 6; i++)
        add_entry(&node()->log, i, i < 6 ? 256 << 10 : REPLOG_ENTRY_BYTES);
    assert_int_equal(send_entries(1, 5), 1); /* the end of the follower's log is unknown */
    assert_int_equal(last->n_entries, 2);
    assert_int_equal(send_entries(3, 3), 2);
    assert_int_equal(last->prev_log_index, 5);
    assert_int_equal(last->prev_log_term, 5);
    assert_int_equal(last->n_entries, 1);
    net_close(&net);
}

TEST(four_megabytes_are_in_flight)
{
    static const unsigned cases[][2] = {{100, 4096}, {4095, 1024}, {4096, 1023}, {700000, 8}};

    begin();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        node()->log.bytes = cases[i][0];
        append(2, 2, 1, 1, 1, 2, 0);
        assert_int_equal(node()->raft.max_inflight_entries, cases[i][1]);
    }
    net_close(&net);
}

TEST(log_counts_its_bytes)
{
    struct log_cache log;

    log_cache_init(&log);
    for (uint32_t i = 1; i <= 5; i++)
        add_entry(&log, i, 1u << i);
    assert_int_equal(log_cache_truncate(&log, 5), 0);
    assert_int_equal(log.bytes, 2 + 4 + 8 + 16);
    log_cache_drop_before(&log, 3);
    log_cache_drop_before(&log, 2);
    assert_int_equal(log.bytes, 8 + 16);
    assert_int_equal(log_cache_at(&log, 3)->term, 3);
    log_cache_release(&log);
    assert_int_equal(log_cache_last(&log), 0);
}

TEST(replaced_entries_are_freed)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 3);
    wait_for_disk();
    append(3, 3, 1, 1, 1, 3, 1);
    assert_int_equal(node()->log.n_replaced, 3);
    wait_for_disk();
    assert_int_equal(node()->log.n_replaced, 0);
    restart_killed();
    assert_int_equal(node()->log.n_replaced, 0);
    net_close(&net);
}

TEST(members_and_leader_are_reported_once)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 0);
    append_configuration();
    assert_int_equal(net.nodes[1].leader, 2);
    assert_int_equal(net.nodes[1].term, 2);
    net.nodes[1].leader = net.nodes[1].members = 0;
    append(2, 2, 4, 2, 1, 2, 0);
    assert_int_equal(net.nodes[1].members, 0);
    assert_int_equal(net.nodes[1].leader, 0);
    net_close(&net);
}

TEST(nothing_happens_after_a_fatal_error)
{
    lead();
    net_propose(&net, 1, 1);
    replog_die_raft(node(), RAFT_NOMEM, "first");
    replog_die_raft(node(), RAFT_IOERR, "second");
    assert_int_equal(net.nodes[1].fatals, 1);
    assert_int_equal(net.nodes[1].error.code, TX_ENOMEM);
    net_propose(&net, 1, 1);
    assert_false(uv_is_active((uv_handle_t *)&node()->timer));
    assert_false(uv_is_active((uv_handle_t *)&node()->turn));
    net_stop(&net, 1);
    assert_int_equal(net.waiting, 2);
    net_close(&net);
}

/* Whichever allocation fails, the node either does its work or says why it cannot. */
TEST(lack_of_memory_is_reported)
{
    struct net_node *n = &net.nodes[1];
    bool reached = true;

    net_open(&net);
    n->options.bootstrap = true;
    n->options.snapshot_bytes = 1000;
    for (long i = 1; reached; i++) {
        kit_empty(n->dir);
        net.n_history = 0;
        countdown_set(i);
        for (int start = 0; start < 2 && net_try_start(&net, 1) == 0; start++) {
            NET_WAIT(&net, n->fatals > 0 || n->role == REPLOG_LEADER);
            net_propose(&net, 1, 10);
            NET_WAIT(&net, n->fatals > 0 || status().snapshots > 0);
            net_stop(&net, 1);
        }
        reached = countdown_seen() >= i;
        assert_int_equal(strstr(n->error.msg, "memory") != NULL, reached);
        n->error = (struct tx_error){0};
    }
    countdown_set(0);
    net_close(&net);
}

TEST(error_of_libraft_is_fatal)
{
    struct raft_event unknown = {.type = (enum raft_event_type)0},
                      transfer = {.type = RAFT_TRANSFER, .transfer = {9}};

    lead();
    assert_false(uv_is_active((uv_handle_t *)&node()->turn)); /* an idle node sleeps */
    assert_int_equal(step_event(node(), &transfer), RAFT_BADID);
    append(3, 4, 3, 3, 3, 4, 0);
    assert_int_equal(step_event(node(), &transfer), RAFT_NOTLEADER);
    assert_int_equal(step_submit(node(), RAFT_BARRIER, calloc(1, 8), 8), RAFT_NOTLEADER);
    assert_int_equal(net.nodes[1].fatals, 0);
    step_event(node(), &unknown);
    assert_int_equal(net.nodes[1].error.code, TX_EIO);
    net_close(&net);
}

/* The node joined a group but was stopped before it received an entry. */
TEST(guest_never_begins_a_log)
{
    struct replog_message m;

    net_open(&net);
    m = make(2, RAFT_APPEND_ENTRIES);
    m.raft.append_entries.term = 1;
    for (int restarts = 0; restarts <= 1; restarts++) {
        net_start(&net, 1);
        m.to_voter = false;
        say(&m);
        net_run(&net, 1);
        assert_int_equal(status().last_index, 0);
        m.to_voter = true;
        say(&m);
        assert_int_equal(net.nodes[1].error.code, TX_EREFUSED);
        assert_int_equal(net.nodes[1].fatals, 1);
        net_stop(&net, 1);
    }
    net_close(&net);
}

ON_START(start_log)
{
    log_init("test_replog_limits", LOG_WARN);
    log_divert(on_logged, NULL);
}
