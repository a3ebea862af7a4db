/* test_old_copy: what a node does with the watermarks that others send it, and what it remembers of them. */
#include <sodium.h>

#include "coordinator/raft/watermarks.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_play_kit.h"

enum { LOG = 99, SAVE_MS = 5000, LISTEN_MS = 1500 };

static void tell(uint64_t from, struct watermark w)
{
    replog_take_watermarks(node(), from, &(struct watermark_list){.log = LOG, .n = 1, .items = {w}});
    wait_for_disk();
}

static struct watermark known(uint64_t id)
{
    struct watermark_list list;

    replog_get_watermarks(node(), id != 1 ? id : 2, false, &list);
    for (size_t i = 0; i < list.n; i++) {
        if (list.items[i].node == id)
            return list.items[i];
    }
    return (struct watermark){0};
}

static void save(void)
{
    replog_save_watermarks(node());
    wait_for_disk();
}

/* Node 1 is a voter, and has three entries. Two of them are committed. */
static void begin_voting(void)
{
    begin();
    append(2, 2, 1, 1, 2, 2, 2);
    assert_int_equal(answer(2).last_log_index, 3);
    tell(2, (struct watermark){1, 1, 1});
    assert_int_equal(known(1).index, 2);
    save();
    forget();
}

static void assert_voiceless(void)
{
    ask_vote(3, 9, 99, 8);
    net_run(&net, 3 * ELECTION_MS);
    for (uint64_t id = 2; id <= 3; id++) {
        assert_int_equal(said[id][RAFT_REQUEST_VOTE].n, 0);
        assert_int_equal(said[id][RAFT_REQUEST_VOTE_RESULT].n, 0);
        assert_int_equal(said[id][RAFT_APPEND_ENTRIES_RESULT].n, 0);
    }
}

static void assert_stops(void)
{
    assert_true(status().is_old_copy);
    assert_int_equal(known(2).node + known(1).node, 0);
    assert_voiceless();
    assert_int_equal(net.nodes[1].fatals, 1);
    assert_int_equal(net.nodes[1].role, REPLOG_FOLLOWER);
    assert_non_null(strstr(net.nodes[1].error.msg, "old copy"));
    assert_non_null(strstr(net.nodes[1].error.msg, "Move it away"));
    assert_non_null(strstr(net.nodes[1].error.msg, "operations/recover.md"));
}

/* Node 2 commits a configuration of these voters as entry 4. */
static void change_members(const uint64_t *ids, size_t n)
{
    struct replog_message m = make(2, RAFT_APPEND_ENTRIES);
    struct raft_entry entry = {.term = 2, .type = RAFT_CHANGE};
    struct raft_configuration c;

    raft_configuration_init(&c);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(raft_configuration_add(&c, ids[i], net.nodes[ids[i]].address, RAFT_VOTER), 0);
    assert_int_equal(raft_configuration_encode(&c, &entry.buf), 0);
    raft_configuration_close(&c);
    m.raft.append_entries = (struct raft_append_entries){.term = 2,
                                                         .prev_log_index = 3,
                                                         .prev_log_term = 2,
                                                         .leader_commit = 4,
                                                         .entries = &entry,
                                                         .n_entries = 1};
    say(&m);
    raft_free(entry.buf.base);
    assert_int_equal(answer(2).last_log_index, 4);
}

FIXTURE(close_net)
{
    net_close(&net);
}

SUITE(.tear_down = close_net);

TEST(a_watermark_counts_only_what_is_committed_and_stored)
{
    struct watermark_list list;

    begin_voting();
    append(2, 2, 3, 2, 5, 2, 2);
    replog_get_watermarks(node(), 2, false, &list);
    assert_int_equal(list.n, 1);
    assert_int_equal(list.items[0].index, 3);
    wait_for_disk();
    assert_int_equal(known(1).index, 5);
    assert_int_equal(known(1).term, 2);
}

TEST(a_node_that_lacks_its_watermark_stops_at_every_start)
{
    begin_voting();
    tell(2, (struct watermark){1, 3, 2});
    assert_false(status().is_behind);
    tell(2, (struct watermark){1, 4, 2});
    assert_stops();
    for (int i = 0; i < 2; i++) {
        restart_killed();
        assert_int_equal(net.nodes[1].members, 3);
        assert_stops();
    }
}

TEST(uncommitted_entries_hide_no_loss)
{
    begin_voting();
    tell(2, (struct watermark){1, 3, 4});
    assert_stops();
}

TEST(a_leader_that_is_a_copy_steps_down_at_once)
{
    begin_leading();
    store_all(2);
    assert_int_equal(net.nodes[1].role, REPLOG_LEADER);
    tell(2, (struct watermark){1, 1, 1});
    assert_int_equal(known(1).index, 3);
    forget();
    tell(3, (struct watermark){1, 3, 2});
    assert_int_equal(net.nodes[1].role, REPLOG_FOLLOWER);
    assert_stops();
}

/* Otherwise a copy that has led would overwrite the evidence against it, and get its original refused. */
TEST(a_node_reports_its_watermark_only_after_it_has_been_checked)
{
    struct watermark_list list;

    begin_voting();
    replog_get_watermarks(node(), 3, true, &list);
    assert_int_equal(list.n, 0);
    tell(3, (struct watermark){3, 5, 3});
    replog_get_watermarks(node(), 3, true, &list);
    assert_int_equal(list.n, 2);
    tell(2, (struct watermark){3, 9, 2});
    assert_int_equal(known(3).index, 5);
}

TEST(the_watermarks_of_others_survive_a_crash_and_a_stop)
{
    begin_voting();
    tell(2, (struct watermark){3, 7, 2});
    tell(3, (struct watermark){3, 6, 2});
    jump(SAVE_MS);
    save();
    restart_killed();
    assert_int_equal(known(3).index, 7);
    tell(3, (struct watermark){3, 8, 2});
    net_stop(&net, 1);
    net_start(&net, 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    assert_int_equal(known(3).index, 8);
}

TEST(a_damaged_file_refuses_nobody)
{
    char path[KIT_PATH + 16];
    FILE *file;

    begin_voting();
    tell(2, (struct watermark){1, 3, 2});
    net_stop(&net, 1);
    snprintf(path, sizeof path, "%s/watermarks", net.nodes[1].dir);
    file = fopen(path, "r+");
    assert_non_null(file);
    assert_int_equal(fseek(file, -(8 + 3 + 16), SEEK_END), 0); /* the index of the last item, its own */
    assert_int_equal(fgetc(file), 3);
    assert_int_equal(fseek(file, -1, SEEK_CUR), 0);
    fputc(77, file);
    fclose(file);
    net_start(&net, 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    assert_false(status().is_behind);
}

/* A node ignores a file that it cannot read, so the samples of stored data would not show that. */
TEST(the_file_of_release_0_11_0_is_read)
{
    static const char hex[] = "0101fbc3fe6391d5d34902020000000000000006000000000000000100000000000000010000"
                              "00000000000600000000000000010000000000000001007bc79664a82c26e8";
    uint8_t bytes[sizeof hex / 2];
    char path[KIT_PATH + 16];
    FILE *file;

    begin_voting();
    assert_int_equal(sodium_hex2bin(bytes, sizeof bytes, hex, strlen(hex), NULL, NULL, NULL), 0);
    snprintf(path, sizeof path, "%s/watermarks", net.nodes[1].dir);
    file = fopen(path, "w");
    assert_true(file != NULL && fwrite(bytes, sizeof bytes, 1, file) == 1 && fclose(file) == 0);
    node()->identity.log = 0x49d3d59163fec3fb;
    watermarks_load(node());
    assert_int_equal(watermarks_find(node(), 2).index, 6);
    assert_int_equal(watermarks_find(node(), 2).term, 1);
    assert_true(node()->watermarks.has_had_vote && node()->watermarks.was_member[0]);
}

TEST(watermarks_of_another_log_are_ignored)
{
    begin_voting();
    replog_take_watermarks(node(), 2, &(struct watermark_list){.log = LOG + 1, .n = 1, .items = {{1, 50, 2}}});
    assert_false(status().is_behind);
}

TEST(a_removed_node_is_no_witness_but_an_unknown_one_is)
{
    begin_voting();
    change_members((const uint64_t[]){1, 2}, 2);
    for (int i = 0; i < 2; i++) {
        save();
        tell(3, (struct watermark){1, 50, 2});
        tell(3, (struct watermark){2, 50, 2});
        tell(4, (struct watermark){2, 50, 2});
        assert_false(status().is_behind);
        assert_int_equal(known(2).index, 0);
        restart_killed();
    }
    tell(4, (struct watermark){1, 50, 2});
    assert_stops();
}

TEST(a_full_table_keeps_the_members)
{
    begin_voting();
    tell(2, (struct watermark){3, 1, 1});
    for (uint64_t id = 100; id < 100 + 2 * WATERMARK_LIMIT; id++)
        tell(2, (struct watermark){id, id, 2});
    assert_int_equal(known(3).index, 1);
    assert_int_equal(known(1).index, 2);
    assert_int_equal(known(100).index, 0);
    assert_int_equal(known(99 + 2 * WATERMARK_LIMIT).index, 99 + 2 * WATERMARK_LIMIT);
}

static void append_to_newcomer(uint64_t prev, uint64_t prev_term)
{
    struct replog_message m = make(2, RAFT_APPEND_ENTRIES);
    uint64_t number = net.next++;
    struct raft_entry entry = {.term = 2, .type = RAFT_COMMAND, .buf = {&number, sizeof number}};

    m.to_voter = false;
    m.raft.append_entries = (struct raft_append_entries){
        .term = 2, .prev_log_index = prev, .prev_log_term = prev_term, .entries = &entry, .n_entries = 1};
    say(&m);
    assert_int_equal(answer(2).last_log_index, prev + 1);
}

TEST(a_node_that_joins_under_its_old_number_catches_up_without_a_vote)
{
    begin();
    tell(2, (struct watermark){1, 3, 2});
    restart_killed();
    assert_true(status().is_behind);
    append_to_newcomer(1, 1);
    forget();
    append(2, 2, 2, 2, 1, 2, 0); /* a late message for its predecessor */
    assert_voiceless();
    append_to_newcomer(2, 2);
    ask_vote(3, 9, 99, 8);
    assert_true(granted(3));
    assert_int_equal(net.nodes[1].fatals, 0);
}

/* As in a directory that an older release has written. */
TEST(without_a_file_only_the_present_leader_stops_a_copy)
{
    begin();
    forget();
    log_divert(on_logged, NULL);
    tell(3, (struct watermark){1, 3, 2});
    append(3, 1, 1, 1, 1, 1, 0);
    assert_voiceless();
    log_divert(NULL, NULL);
    assert_true(was_logged("event=old_copy"));
    assert_false(status().is_old_copy);
    append(2, 2, 1, 1, 1, 2, 0);
    assert_stops();
}

static void restart_listening(void)
{
    net_kill(&net, 1);
    net_start(&net, 1);
    replog_listen_first(node(), LISTEN_MS);
    net_run(&net, LISTEN_MS / 2);
}

static void begin_alone(void)
{
    net_open(&net);
    net_found(&net, 1);
    net_wait_leader(&net);
    restart_listening();
    assert_int_equal(net.nodes[1].members, 1);
    assert_int_equal(net_leader(&net), 0);
}

TEST(a_lone_voter_leads_after_it_has_listened)
{
    begin_alone();
    assert_int_equal(net_wait_leader(&net), 1);
}

/* As in a group that has shrunk to one node, whose watermark no longer rises. */
TEST(a_lone_voter_leads_at_once_if_its_watermark_is_in_the_snapshot)
{
    struct replog_status before;

    net_open(&net);
    net_found(&net, 1);
    net_wait_leader(&net);
    replog_take_watermarks(
        node(), 2, &(struct watermark_list){.log = replog_log_id(node()), .n = 1, .items = {{1, 1, 1}}});
    while (node()->log.first == 1) {
        net_propose(&net, 1, 100);
        net_run(&net, 20);
    }
    net_stop(&net, 1);
    net_start(&net, 1);
    before = status();
    assert_true(node()->log.first > 1);
    uv_run(&net.loop, UV_RUN_NOWAIT);
    assert_int_equal(status().last_index, before.last_index + 1);
}

TEST(a_copy_from_before_the_group_grew_never_leads)
{
    uint64_t last;

    begin_alone();
    last = status().last_index;
    replog_take_watermarks(
        node(), 2, &(struct watermark_list){.log = replog_log_id(node()), .n = 1, .items = {{1, last + 1, 1}}});
    for (int i = 0; i < 2; i++) {
        NET_WAIT(&net, net.nodes[1].fatals == 1);
        assert_int_equal(status().last_index, last);
        restart_listening();
    }
}
