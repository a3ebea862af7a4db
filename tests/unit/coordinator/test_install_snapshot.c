/* Tests of snapshots between nodes, piece by piece: what the leader sends when, and what a follower accepts. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/replog_play_kit.h"

#include "coordinator/raft/step.h"

enum { CHUNK = REPLOG_MESSAGE_CHUNK, INDEX = 7, TERM = 2, LENGTH = 9 * CHUNK + 5 };

/* The leader's side */

static void ship(uint64_t to, uint64_t index, size_t len)
{
    install_snapshot_send(node(), to, net.nodes[to].address);
    install_snapshot_read(node(), index, calloc(1, len), len);
}

static void confirm(uint64_t from, uint64_t term, uint64_t index, uint64_t received)
{
    struct replog_message m = make(from, REPLOG_MESSAGE_PIECE_ACK);

    m.ack = (struct replog_piece_ack){term, index, received};
    say(&m);
}

/* Asserts that n pieces were sent since the last call, and that the last one ends at offset `end`. */
static void assert_pieces(uint64_t to, unsigned n, uint64_t end)
{
    const struct replog_piece *p = &said[to][REPLOG_MESSAGE_PIECE].m.piece;

    assert_int_equal(said[to][REPLOG_MESSAGE_PIECE].n, n);
    assert_int_equal(p->offset + p->len, end);
    memset(said[to], 0, sizeof said[to]);
}

static void begin_shipping(void)
{
    begin();
    wait_for_disk();
    ship(2, INDEX, LENGTH);
    assert_pieces(2, 4, 4 * CHUNK);
}

TEST(four_pieces_are_in_flight)
{
    begin_shipping();
    confirm(2, TERM, INDEX, CHUNK);
    assert_pieces(2, 1, 5 * CHUNK);
    confirm(2, TERM, INDEX, 7 * CHUNK); /* the follower has more from an earlier transfer */
    assert_pieces(2, 3, LENGTH);
    confirm(2, TERM, INDEX, LENGTH);
    assert_int_equal(node()->senders.n, 0);
    assert_false(uv_is_active((uv_handle_t *)&node()->senders.timer));
    net_close(&net);
}

TEST(wrong_acknowledgements_are_ignored)
{
    begin_shipping();
    confirm(2, TERM + 1, INDEX, CHUNK);
    confirm(2, TERM, INDEX + 1, CHUNK);
    confirm(3, TERM, INDEX, CHUNK);
    confirm(2, TERM, INDEX, LENGTH + 1);
    confirm(2, TERM, INDEX, 0);
    assert_pieces(2, 0, 0);
    confirm(2, TERM, INDEX, CHUNK);
    assert_pieces(2, 1, 5 * CHUNK);
    net_close(&net);
}

TEST(one_piece_is_resent_after_a_pause)
{
    begin_shipping();
    confirm(2, TERM, INDEX, CHUNK);
    forget();
    for (int i = 0; i < 2; i++) {
        net_run(&net, 199);
        assert_pieces(2, 0, 0);
        net_run(&net, 1);
        assert_pieces(2, 1, 2 * CHUNK);
    }
    confirm(2, TERM, INDEX, 0); /* the follower has started again */
    net_run(&net, 200);
    assert_pieces(2, 1, CHUNK);
    net_close(&net);
}

TEST(transfer_without_progress_ends)
{
    begin_shipping();
    jump(5000);
    confirm(2, TERM, INDEX, CHUNK);
    jump(9999);
    confirm(2, TERM, INDEX, CHUNK);
    net_run(&net, 1);
    assert_int_equal(node()->senders.n, 1);
    net_run(&net, 50);
    assert_int_equal(node()->senders.n, 0);
    net_close(&net);
}

TEST(transfers_are_independent)
{
    begin_shipping();
    ship(2, INDEX + 1, 10);
    ship(3, INDEX + 1, 10);
    assert_pieces(2, 0, 0);
    assert_pieces(3, 1, 10);
    confirm(2, TERM, INDEX, LENGTH);
    net_run(&net, 200);
    assert_pieces(2, 0, 0);
    assert_pieces(3, 1, 10);
    net_close(&net);
}

TEST(transfers_end_with_their_term)
{
    lead();
    ship(2, INDEX, 10);
    ask_vote(3, 4, 9, 3);
    assert_int_equal(node()->senders.n, 0);
    ship(2, INDEX, 10);
    ask_vote(3, 5, 9, 3);
    ship(3, INDEX, 10);
    assert_int_equal(node()->senders.n, 1);
    assert_int_equal(said[3][REPLOG_MESSAGE_PIECE].m.piece.term, 5);
    net_close(&net);
}

/* Commits entries that take 128 bytes each in the log. A snapshot waits until they are applied. */
static void commit(size_t n)
{
    size_t snapshot_bytes = node()->snapshot_bytes;

    node()->snapshot_bytes = SIZE_MAX;
    net.entry = 128 - WAL_FORMAT_ENTRY;
    net_propose(&net, 1, n);
    net_run(&net, 1);
    wait_for_disk();
    node()->snapshot_bytes = snapshot_bytes;
    store_all(2);
    store_all(3);
    wait_for_disk();
}

TEST(file_is_read_at_once_and_again)
{
    lead();
    install_snapshot_send(node(), 2, net.nodes[2].address); /* there is no file yet */
    commit(40);
    net_run(&net, 60);
    assert_int_equal(said[2][REPLOG_MESSAGE_PIECE].m.piece.index, 43);
    install_snapshot_send(node(), 3, net.nodes[3].address);
    wait_for_disk();
    assert_int_equal(said[3][REPLOG_MESSAGE_PIECE].m.piece.index, 43);
    net_close(&net);
}

TEST(snapshots_follow_the_growth_of_the_log)
{
    lead();
    commit(97);
    assert_int_equal(status().snapshot_index, 100);
    assert_int_equal(node()->log.first, 100 - 63);
    commit(31);
    assert_int_equal(status().snapshots, 1);
    commit(1);
    assert_int_equal(status().snapshots, 2);
    node()->snapshot_bytes = 100 * 128; /* a group retains this much log for slow nodes */
    commit(168);
    assert_int_equal(node()->log.first, 300 - 100);
    assert_int_equal(node()->raft.trail.offset + 1, node()->log.first);
    assert_int_equal(node()->raft.trail.snapshot.term, 3);
    assert_int_equal(node()->raft.configuration_last_snapshot_index, 1);
    commit(2);
    assert_int_equal(status().appends, 302);
    restart_killed();
    assert_int_equal(node()->bytes_since_snapshot, 2 * 128);
    assert_int_equal(node()->raft.trail.snapshot.term, 3);
    assert_int_equal(node()->raft.configuration_last_snapshot_index, 1);
    assert_null(node()->recovered.data.data);
    net_close(&net);
}

/* The follower's side */

enum { UNANSWERED = -1 };

/* Returns how many bytes the node acknowledges. */
static int64_t offer(uint64_t from, struct replog_piece piece)
{
    struct replog_message m = make(from, REPLOG_MESSAGE_PIECE);
    const struct replog_piece_ack *ack = &said[from][REPLOG_MESSAGE_PIECE_ACK].m.ack;

    m.piece = piece;
    forget();
    say(&m);
    if (ack->term == 0)
        return UNANSWERED;
    assert_int_equal(ack->term, piece.term);
    assert_int_equal(ack->index, piece.index);
    return (int64_t)ack->received;
}

TEST(pieces_are_taken_in_order)
{
    static const struct {
        uint64_t from, term, index, total, offset;
        int64_t received;
    } steps[] = {
        {2, 1, 7, 40, 0, UNANSWERED}, /* an old term */
        {2, 2, 1, 40, 0, 40},         /* applied already */
        {2, 2, 7, 40, 10, 0},         /* not the beginning */
        {2, 2, 7, 40, 0, 10},         /* the beginning */
        {2, 2, 7, 40, 0, 10},         /* a duplicate */
        {2, 2, 7, 40, 20, 10},        /* a gap */
        {3, 2, 7, 40, 0, 0},          /* another node, without a newer term */
        {2, 2, 7, 40, 10, 20},        /* the next piece */
        {2, 2, 8, 40, 0, 10},         /* a newer snapshot */
        {3, 3, 8, 20, 0, 10},         /* a newer leader */
        {3, 3, 8, 20, 10, 20},        /* complete, but damaged */
        {2, 2, 9, 1 << 30, 0, 10},    /* the largest size allowed */
        {2, 2, 9, (1 << 30) + 1, 0, 0},
    };
    static const uint8_t data[10];

    begin();
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct replog_piece p = {steps[i].term,   steps[i].index, steps[i].total,
                                 steps[i].offset, data,           sizeof data};

        assert_int_equal(offer(steps[i].from, p), steps[i].received);
        assert_int_equal(was_logged("snapshot_too_large"), p.total > 1 << 30);
    }
    net_close(&net);
}

/* Offers a complete snapshot file with these fields, announced as snapshot INDEX. */
static void offer_file(uint64_t index, uint64_t term, uint64_t config_index)
{
    const struct replog_entry *config = log_cache_at(&node()->log, 1);
    struct snapshot s = {.index = index, .term = term, .config_index = config_index};
    struct wal_dir d;
    uint8_t *data;
    size_t len;

    buf_put_bytes(&s.config, config->data, config->len);
    buf_put_u64(&s.data, 0);
    assert_int_equal(wal_dir_open(&d, net.nodes[2].dir, NULL), 0);
    assert_int_equal(snapshot_write(&d, net.group, &s, NULL), 0);
    assert_int_equal(snapshot_read(&d, index, &data, &len, NULL), 0);
    assert_int_equal(offer(2, (struct replog_piece){TERM, INDEX, len, 0, data, len}), len);
    free(data);
    wal_dir_close(&d);
    snapshot_release(&s);
}

static bool installs(uint64_t index, uint64_t term, uint64_t config_index)
{
    offer_file(index, term, config_index);
    wait_for_disk();
    assert_null(node()->receiver.file.data);
    assert_null(node()->receiver.snapshot.data.data);
    return status().installs == 1;
}

TEST(only_a_consistent_snapshot_is_installed)
{
    begin();
    assert_false(installs(INDEX + 1, TERM, 1));
    assert_false(installs(INDEX, 0, 1));
    assert_false(installs(INDEX, TERM + 1, 1));
    assert_false(installs(INDEX, TERM, INDEX + 1));
    assert_true(installs(INDEX, TERM, INDEX));
    assert_int_equal(answer(2).last_log_index, INDEX);
    assert_int_equal(status().applied_index, INDEX);
    assert_int_equal(node()->bytes_since_snapshot, 0);
    assert_int_equal(node()->raft.configuration_committed_index, INDEX);
    append(2, TERM, INDEX - 2, 1, INDEX, TERM, 3); /* overlaps the snapshot */
    assert_int_equal(answer(2).last_log_index, INDEX + 1);
    net_close(&net);
}

TEST(node_stops_while_it_installs)
{
    begin();
    wait_for_disk();
    offer_file(INDEX, TERM, 1);
    net_stop(&net, 1);
    assert_int_equal(net.nodes[1].restores, 0);
    net_start(&net, 1);
    assert_int_equal(status().applied_index, INDEX);
    net_close(&net);
}

static int refuse_snapshot(void *ctx, const void *data, size_t len, struct tx_error *e)
{
    (void)ctx;
    (void)data;
    (void)len;
    return err_set(e, TX_ECORRUPT, "unreadable");
}

TEST(refused_snapshot_is_fatal)
{
    begin();
    node()->cb.restore = refuse_snapshot;
    offer_file(INDEX, TERM, 1);
    wait_for_disk();
    assert_string_equal(net.nodes[1].error.msg, "snapshot 7 from the leader: unreadable");
    net_close(&net);
}

/* The snapshot's configuration is unreadable, so a fatal error shows that the node used it. */
TEST(own_snapshot_counts_only_if_it_is_newer)
{
    uint8_t config[16] = {0};
    struct snapshot s = {.index = INDEX, .config = {.data = config, .len = sizeof config}};

    begin();
    assert_true(installs(INDEX, TERM, 1));
    node()->snapshotting = true;
    step_on_snapshotted(node(), &s);
    assert_false(node()->snapshotting);
    assert_int_equal(net.nodes[1].fatals, 0);
    s.index++;
    step_on_snapshotted(node(), &s);
    assert_int_equal(net.nodes[1].fatals, 1);
    net_close(&net);
}

ON_START(start_log)
{
    log_init("test_install_snapshot", LOG_WARN);
    log_divert(on_logged, NULL);
}
