/* replog_play_kit: one real node, number 1, and others that the test plays, message by message. */
#ifndef ASSENT_TESTS_REPLOG_PLAY_KIT_H
#define ASSENT_TESTS_REPLOG_PLAY_KIT_H

#include "tests/unit/coordinator/replog_kit.h"

#include "coordinator/raft/step.h"

/* Long enough for the test to control elections. become_leader() waits for this timeout. */
enum { ELECTION_MS = 1000 };

static struct net net;
/* The node's last message of each type, to each of the others. */
static struct {
    bool there;
    struct replog_message m; /* its pointers are no longer valid */
    unsigned n;              /* messages of the type */
} said[NET_NODES][32];

static inline void on_said(struct net *n, uint64_t from, uint64_t to, const void *data, size_t len)
{
    struct replog_message m;

    (void)n;
    assert_int_equal(from, 1);
    assert_true(replog_message_decode(data, len, &m));
    replog_message_release(&m);
    said[to][m.type].there = true;
    said[to][m.type].m = m;
    said[to][m.type].n++;
}

/* Waits until the node has sent a message of this type to `to`, and consumes it. */
static inline const struct raft_message *hear(uint64_t to, int type)
{
    NET_WAIT(&net, said[to][type].there);
    said[to][type].there = false;
    return &said[to][type].m.raft;
}

static inline void forget(void)
{
    memset(said, 0, sizeof said);
}

static inline struct replog_message make(uint64_t from, int type)
{
    return (struct replog_message){.type = type,
                                   .group = net.group,
                                   .log = 99,
                                   .from = from,
                                   .to = 1,
                                   .address = net.nodes[from].address,
                                   .to_voter = true};
}

static inline bool say(const struct replog_message *m)
{
    struct buf b;
    bool taken;

    buf_init(&b);
    replog_message_encode(&b, m);
    assert_false(b.failed);
    taken = replog_receive(net.nodes[1].r, b.data, b.len);
    buf_release(&b);
    return taken;
}

static inline void ask_vote(uint64_t from, uint64_t term, uint64_t last_index, uint64_t last_term)
{
    struct replog_message m = make(from, RAFT_REQUEST_VOTE);

    m.raft.request_vote = (struct raft_request_vote){
        .term = term, .candidate_id = from, .last_log_index = last_index, .last_log_term = last_term};
    /* Otherwise a node that knows a leader would refuse its vote. */
    m.raft.request_vote.disrupt_leader = true;
    said[from][RAFT_REQUEST_VOTE_RESULT].there = false;
    say(&m);
}

static inline bool granted(uint64_t to)
{
    return hear(to, RAFT_REQUEST_VOTE_RESULT)->request_vote_result.vote_granted;
}

static inline void append(uint64_t from, uint64_t term, uint64_t prev, uint64_t prev_term, uint64_t commit,
                          uint64_t entry_term, unsigned n)
{
    struct replog_message m = make(from, RAFT_APPEND_ENTRIES);
    struct raft_entry entries[16];
    uint64_t numbers[16];

    assert_true(n <= 16);
    for (unsigned i = 0; i < n; i++) {
        numbers[i] = net.next++;
        entries[i] = (struct raft_entry){
            .term = entry_term, .type = RAFT_COMMAND, .buf = {&numbers[i], sizeof numbers[i]}};
    }
    m.raft.append_entries = (struct raft_append_entries){.term = term,
                                                         .prev_log_index = prev,
                                                         .prev_log_term = prev_term,
                                                         .leader_commit = commit,
                                                         .entries = entries,
                                                         .n_entries = n};
    said[from][RAFT_APPEND_ENTRIES_RESULT].there = false;
    say(&m);
}

static inline struct raft_append_entries_result answer(uint64_t to)
{
    return hear(to, RAFT_APPEND_ENTRIES_RESULT)->append_entries_result;
}

static inline void acknowledge(uint64_t from, uint64_t term, uint64_t last)
{
    struct replog_message m = make(from, RAFT_APPEND_ENTRIES_RESULT);

    m.raft.append_entries_result = (struct raft_append_entries_result){.term = term, .last_log_index = last};
    say(&m);
}

static inline void grant(uint64_t from, uint64_t term, bool pre)
{
    struct replog_message m = make(from, RAFT_REQUEST_VOTE_RESULT);

    m.raft.request_vote_result =
        (struct raft_request_vote_result){.term = term, .vote_granted = true, .pre_vote = pre};
    say(&m);
}

static inline struct replog_status status(void)
{
    struct replog_status s;

    replog_get_status(net.nodes[1].r, &s);
    return s;
}

/* Node 1 joins the group of node 2, which leads in term 2. Entry 1 makes all three nodes voters. */
static inline void begin(void)
{
    struct replog_message m;
    struct raft_configuration c;
    struct raft_entry entry = {.term = 1, .type = RAFT_CHANGE};

    net_open(&net);
    net.nodes[1].options.election_ms = ELECTION_MS;
    net.nodes[1].options.snapshot_bytes = 4096;
    forget();
    net.spy = on_said;
    net_start(&net, 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    raft_configuration_init(&c);
    for (uint64_t i = 1; i <= 3; i++)
        assert_int_equal(raft_configuration_add(&c, i, net.nodes[i].address, RAFT_VOTER), 0);
    assert_int_equal(raft_configuration_encode(&c, &entry.buf), 0);
    raft_configuration_close(&c);
    m = make(2, RAFT_APPEND_ENTRIES);
    m.to_voter = false;
    m.raft.append_entries =
        (struct raft_append_entries){.term = 2, .leader_commit = 1, .entries = &entry, .n_entries = 1};
    say(&m);
    raft_free(entry.buf.base);
    assert_int_equal(answer(2).last_log_index, 1);
}

static inline void restart_killed(void)
{
    net_kill(&net, 1);
    net_start(&net, 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    forget();
}

static inline void become_leader(uint64_t term)
{
    forget();
    NET_WAIT(&net, said[2][RAFT_REQUEST_VOTE].there);
    assert_true(hear(2, RAFT_REQUEST_VOTE)->request_vote.pre_vote);
    grant(2, term, true);
    assert_false(hear(2, RAFT_REQUEST_VOTE)->request_vote.pre_vote);
    assert_int_equal(status().term, term);
    grant(2, term, false);
    hear(2, RAFT_APPEND_ENTRIES);
}

/* Node 1 receives entry 2 from the leader of term 2, then wins term 3. */
static inline void begin_leading(void)
{
    begin();
    append(2, 2, 1, 1, 1, 2, 1);
    assert_int_equal(answer(2).last_log_index, 2);
    become_leader(3);
}

static inline struct replog *node(void)
{
    return net.nodes[1].r;
}

/* Lets time pass without running a timer. */
static inline void jump(uint64_t ms)
{
    net_clock_ms += ms;
    uv_update_time(&net.loop);
}

static inline void wait_for_disk(void)
{
    while (net.loop.active_reqs.count > 0)
        uv_run(&net.loop, UV_RUN_ONCE);
}

/* The follower acknowledges the leader's whole log. No time passes. */
static inline void store_all(uint64_t follower)
{
    wait_for_disk();
    acknowledge(follower, status().term, status().last_index);
}

/* Node 1 leads in term 3, and all nodes have its three entries. */
static inline void lead(void)
{
    begin_leading();
    store_all(2);
    store_all(3);
    assert_int_equal(status().role, REPLOG_LEADER);
}

static char logged[4096];

static inline void on_logged(void *arg, const char *line)
{
    (void)arg;
    snprintf(logged + strlen(logged), sizeof logged - strlen(logged), "%s\n", line);
}

/* Whether a log line since the last call contains this text. Needs log_divert(on_logged, NULL). */
static inline bool was_logged(const char *text)
{
    bool found = strstr(logged, text) != NULL;

    *logged = '\0';
    return found;
}

#endif
