/* Tests of the history's files: what a search finds after overlaps, damage and pruning, and the stored bytes.
 */
#include "tests/unit/coordinator/wal_kit.h"

#include <sodium.h>

#include "coordinator/history/search.h"
#include "tests/lib/test.h"

enum { LOG_ID = 7, DAY_MS = 86400000, PER_ENTRY = 3, BIG = 1 << 30, ENTRY_LIMIT = 20000 };

static char path[KIT_PATH];
static struct history_store store;

static void reopen(uint64_t log_id, uint64_t size_bytes)
{
    history_store_close(&store);
    assert_int_equal(
        history_store_open(&store, path, &(struct history_limits){7 * DAY_MS, size_bytes, 0}, NULL), 0);
    history_store_load(&store, log_id, 0);
}

FIXTURE(open_store)
{
    kit_mkdir(path);
    store = (struct history_store){.dir = {.fd = -1, .lock_fd = -1}};
    reopen(LOG_ID, BIG);
}

FIXTURE(close_store)
{
    history_store_close(&store);
    kit_rmdir(path);
}

SUITE(.set_up = open_store, .tear_down = close_store);

/* An entry's time is its index. */
static bool add(uint64_t after, uint64_t last)
{
    static const struct branch_ref branch = {.number = 1, .resource = "bank", .evidence = "xid=1"};
    struct buf items = {0};
    bool has_stored;

    for (uint64_t index = after + 1; index <= last; index++) {
        for (uint32_t i = 0; i < PER_ENTRY; i++)
            history_put_item(&items, &(struct history_item){.place = {index, i, index},
                                                            .id = {.session = index, .sequence = i + 1},
                                                            .verdict = VERDICT_COMMIT,
                                                            .n_branches = 1,
                                                            .branches = &branch});
    }
    assert_false(items.failed);
    has_stored = history_store_add(
        &store, &(struct history_batch){{after, last, after + 1, last}, items.data, items.len});
    buf_release(&items);
    return has_stored;
}

static struct found {
    unsigned by_index[ENTRY_LIMIT + 1], room;
    struct history_place latest;
    struct history_gap gaps[ENTRY_LIMIT];
    size_t n_gaps;
    uint64_t from_ms;
} found;

static bool take(void *arg, const struct history_item *item)
{
    (void)arg;
    if (found.room == 0)
        return false;
    found.room--;
    assert_true(item->place.index < found.latest.index ||
                (item->place.index == found.latest.index && item->place.number < found.latest.number));
    assert_int_equal(item->id.session, item->place.index);
    found.latest = item->place;
    found.by_index[item->place.index]++;
    return true;
}

/* Its pages end in the middle of entries. Asserts that each entry is either whole, in a gap, or before the
 * period. Returns the number of whole ones. */
static uint64_t search_all(uint64_t applied)
{
    struct history_search s = {.take = take, .place = history_place_behind(applied, applied + 1)};
    uint64_t n = 0;

    found = (struct found){.latest = s.place};
    while (!s.is_finished) {
        found.room = 1000;
        history_search_run(&store, &s);
        memcpy(found.gaps + found.n_gaps, s.gaps, s.n_gaps * sizeof *s.gaps);
        found.n_gaps += s.n_gaps;
    }
    found.from_ms = s.place.at_ms;
    for (uint64_t index = 1; index <= applied; index++) {
        bool is_named = index < found.from_ms;

        for (size_t i = 0; i < found.n_gaps; i++)
            is_named = is_named || (found.gaps[i].from_ms <= index && index <= found.gaps[i].until_ms);
        assert_true(found.by_index[index] == PER_ENTRY || (found.by_index[index] == 0 && is_named));
        n += found.by_index[index] != 0;
    }
    return n;
}

TEST(test_overlapping_batches_are_stored_once)
{
    struct history_status status;

    assert_true(add(10, 20));
    assert_true(add(30, 40));
    store.applied_index = 45;
    history_store_get_status(&store, &status);
    assert_int_equal(status.n_gaps, 2);
    assert_int_equal(status.n_wanted, 3);
    assert_memory_equal(status.wanted, ((struct range[]){{41, 45}, {21, 30}, {1, 10}}),
                        3 * sizeof(struct range));
    assert_int_equal(search_all(45), 20);
    assert_int_equal(found.n_gaps, 2);

    assert_false(add(12, 18));
    assert_true(add(0, 45));
    reopen(LOG_ID, BIG);
    assert_int_equal(search_all(45), 45);
    assert_int_equal(found.n_gaps, 0);
}

TEST(test_more_gaps_than_a_page_holds)
{
    for (uint64_t i = 0; i < 3 * HISTORY_GAP_LIMIT; i++)
        assert_true(add(2 * i, 2 * i + 1));
    assert_int_equal(search_all(6 * HISTORY_GAP_LIMIT), 3 * HISTORY_GAP_LIMIT);
    assert_int_equal(found.n_gaps, 3 * HISTORY_GAP_LIMIT);
}

static uint8_t *write_three_batches(size_t *len)
{
    uint8_t *data;

    for (uint64_t i = 0; i < 3; i++)
        assert_true(add(i, i + 1));
    assert_int_equal(wal_dir_read(&store.dir, "history-00000001", &data, len, NULL), 0);
    return data;
}

static void replace_files(const uint8_t *data, size_t len)
{
    history_store_prune(&store, 100ULL * DAY_MS);
    kit_write_file(path, "history-00000001", data, len);
    reopen(LOG_ID, BIG);
}

TEST(test_any_damaged_byte_costs_at_most_its_batch)
{
    size_t len;
    uint8_t *data = write_three_batches(&len);

    for (size_t at = 0; at < len; at += 5) {
        data[at] ^= 0x10;
        replace_files(data, len);
        assert_int_equal(search_all(3), at < HISTORY_HEADER_SIZE ? 3 : 2);
        data[at] ^= 0x10;
    }
    free(data);
}

TEST(test_a_replay_replaces_a_torn_end)
{
    size_t len;
    uint8_t *data = write_three_batches(&len);

    for (size_t kept = 0; kept < len; kept += 7) {
        replace_files(data, kept);
        assert_true(add(0, 3));
        assert_int_equal(search_all(3), 3);
    }
    free(data);
}

TEST(test_a_deleted_file_is_a_gap)
{
    assert_true(add(0, 5));
    assert_true(add(6, 9));
    assert_int_equal(wal_dir_remove(&store.dir, "history-00000007", NULL), 0);
    assert_int_equal(search_all(9), 5);
}

TEST(test_files_of_another_log_are_deleted)
{
    assert_true(add(0, 5));
    reopen(LOG_ID + 1, BIG);
    assert_int_equal(search_all(5), 0);
    reopen(LOG_ID, BIG);
    assert_int_equal(store.n_files, 0);
}

TEST(test_the_oldest_files_go_first)
{
    enum { LIMIT = 3 * HISTORY_FILE_BYTES };
    struct history_status status;
    uint64_t n;

    reopen(LOG_ID, LIMIT);
    for (uint64_t i = 0; i < ENTRY_LIMIT; i += 100) {
        assert_true(add(i, i + 100));
        assert_true(store.size_bytes <= LIMIT);
    }
    n = search_all(ENTRY_LIMIT);
    assert_in_range(n, ENTRY_LIMIT / 3, ENTRY_LIMIT - 1);
    assert_int_equal(found.from_ms, ENTRY_LIMIT - n + 1);
    assert_int_equal(found.n_gaps, 0);
    history_store_get_status(&store, &status);
    assert_int_equal(status.n_wanted, 0);

    history_store_prune(&store, 7 * DAY_MS + ENTRY_LIMIT);
    assert_int_equal(store.n_files, 1);
    history_store_prune(&store, 7 * DAY_MS + ENTRY_LIMIT + 1);
    assert_int_equal(store.n_files, 0);
}

TEST(test_a_start_without_space_deletes_files_before_the_log_opens)
{
    assert_true(add(0, 5));
    history_store_close(&store);
    assert_int_equal(history_store_open(&store, path, &(struct history_limits){DAY_MS, BIG, 1ULL << 60}, NULL),
                     0);
    assert_int_equal(faccessat(store.dir.fd, "history-00000001", F_OK, 0), -1);
    history_store_load(&store, LOG_ID, 0);
    assert_false(add(5, 6));
    assert_non_null(strstr(store.problem, "no space"));
}

/* Otherwise a node would fetch them again after each pruning. */
TEST(test_a_copy_leaves_out_expired_batches)
{
    uint8_t *data;
    size_t len;

    assert_true(add(0, 2) && add(2, 4));
    assert_int_equal(history_store_read(&store, &store.files[0], &data, &len), TX_OK);
    history_store_prune(&store, 8 * DAY_MS);
    assert_true(history_store_add_file(&store, data, len, 7 * DAY_MS + 3));
    assert_int_equal(store.files[0].span.after, 2);
    free(data);
}

TEST(test_a_second_process_deletes_nothing)
{
    struct history_store second;
    struct wal_dir log;

    assert_true(add(0, 2));
    assert_int_equal(wal_dir_open(&log, path, NULL), 0);
    assert_int_equal(history_store_open(&second, path, &(struct history_limits){0}, NULL), TX_EBUSY);
    wal_dir_close(&log);
    reopen(LOG_ID, BIG);
    assert_int_equal(store.n_files, 1);
}

/* Never change these bytes: every later version must read them. */
TEST(test_version_1_stays_readable)
{
    static const char hex[] = "4849533161000000c0a3ac5875231d2804000000000000000500000000000000e803000000000000"
                              "e903000000000000050000000000000001000000e903000000000000020000000000000003000000"
                              "00000000cdab00000000000002020500000073686f7000060000006f7264657200050000006c6174"
                              "6500010200010500000062616e6b00060000007869643d3900";
    struct branch_ref room[BRANCH_LIMIT];
    uint8_t data[sizeof hex / 2];
    struct history_item item;
    struct history_batch b;
    struct cur c;

    assert_int_equal(sodium_hex2bin(data, sizeof data, hex, sizeof hex - 1, NULL, NULL, NULL), 0);
    cur_init(&c, data, sizeof data);
    assert_true(history_get_batch(&c, LOG_ID, &b));
    assert_memory_equal(&b.span, (&(struct history_span){4, 5, 1000, 1001}), sizeof b.span);
    cur_init(&c, b.items, b.size_bytes);
    assert_true(history_get_item(&c, &item, room));
    assert_true(cur_done(&c));
    assert_true(item.place.index == 5 && item.place.number == 1 && item.place.at_ms == 1001);
    assert_true(txid_equal(&item.id, &(struct txid){0, 2, 3, 0xabcd}));
    assert_true(item.verdict == VERDICT_ABORT && item.origin == ORIGIN_RECOVERY && item.n_branches == 1);
    assert_string_equal(item.application, "shop");
    assert_string_equal(item.name, "order");
    assert_string_equal(item.reason, "late");
    assert_true(room[0].number == 2 && room[0].kind == BRANCH_REMOTE);
    assert_string_equal(room[0].resource, "bank");
    assert_string_equal(room[0].evidence, "xid=9");
}
