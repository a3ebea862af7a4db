/* Tests of the log's files, one kind at a time: names, exact bytes, limits, and what a failure leaves. */
#include "tests/unit/coordinator/wal_kit.h"

#include "coordinator/wal/segments.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

enum { GROUP = 5, GARBAGE = 0xa5 };

static char path[KIT_PATH];
static struct wal_dir dir;
static struct tx_error error;

static void begin(void)
{
    kit_mkdir(path);
    assert_int_equal(wal_dir_open(&dir, path, &error), 0);
}

static void end(void)
{
    wal_dir_close(&dir);
    assert_int_equal(dir.fd, -1);
    assert_null(dir.path);
    kit_rmdir(path);
}

static void touch(const char *name)
{
    kit_write_file(path, name, (const uint8_t *)"x", 1);
}

/* Asserts that the file consists of these words and their checksum. */
static void assert_file(const char *name, const uint64_t *words, size_t n)
{
    uint8_t *data;
    struct cur c;
    size_t len;

    assert_int_equal(wal_dir_read(&dir, name, &data, &len, &error), 0);
    assert_int_equal(len, 8 * n + 8);
    cur_init(&c, data, len);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(cur_u64(&c), words[i]);
    assert_int_equal(cur_u64(&c), XXH3_64bits(data, 8 * n));
    free(data);
}

/* Writes the words and their checksum, with word `at` XORed with `flip`. Word n is the checksum. */
static void write_words(const char *name, const uint64_t *words, size_t n, size_t at, uint64_t flip)
{
    struct buf b = {0};

    for (size_t i = 0; i <= n; i++)
        buf_put_u64(&b, (i < n ? words[i] : XXH3_64bits(b.data, b.len)) ^ (i == at ? flip : 0));
    assert_false(b.failed);
    kit_write_file(path, name, b.data, b.len);
    buf_release(&b);
}

TEST(lock_names_its_holder)
{
    struct wal_dir other;
    char text[40];

    begin();
    snprintf(text, sizeof text, "process %ld (", (long)getpid());
    assert_int_equal(wal_dir_open(&other, path, &error), TX_EBUSY);
    assert_non_null(strstr(error.msg, text));
    touch("lock");
    assert_int_equal(wal_dir_open(&other, path, &error), TX_EBUSY);
    assert_non_null(strstr(error.msg, "process unknown ("));
    end();
}

TEST(files_are_listed_in_order)
{
    char name[WAL_DIR_NAME_SIZE];
    uint64_t *numbers;
    size_t n;

    begin();
    for (uint64_t i = 0; i < 100; i++) {
        wal_dir_name(name, "log-", i * 37 % 100 * 1000000);
        touch(name);
    }
    touch("log-7");
    touch("log-00000007.old");
    assert_int_equal(wal_dir_list(&dir, "log-", &numbers, &n, &error), 0);
    assert_int_equal(n, 100);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(numbers[i], i * 1000000);
    free(numbers);
    countdown_set(2);
    assert_int_equal(wal_dir_list(&dir, "log-", &numbers, &n, &error), TX_ENOMEM);
    assert_null(numbers);
    assert_int_equal(n, 0);
    end();
}

TEST(missing_file)
{
    uint8_t byte = 0, *data = &byte;
    size_t len = 1;

    begin();
    assert_int_equal(wal_dir_read(&dir, "a", &data, &len, &error), 0);
    assert_null(data);
    assert_int_equal(len, 0);
    assert_int_equal(wal_dir_remove(&dir, "a", &error), 0);
    assert_int_equal(wal_dir_publish(&dir, "a", "b", &error), TX_EIO);
    assert_memory_equal(error.msg, "a: ", 3);
    assert_int_equal(wal_dir_damaged(&dir, "a", "torn", &error), TX_ECORRUPT);
    assert_memory_equal(error.msg, "a: torn;", 8);
    end();
}

TEST(metadata_keep_their_format)
{
    static const uint64_t words[] = {
        0x4154454d544e5341, 3 | 1ULL << 32, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 1, 14};
    /* Wrong magic; versions 2 and 4; zero for group, term, first segment and log; wrong checksum. */
    static const size_t damage[][2] = {{0, 1}, {1, 1}, {1, 7}, {2, 2}, {4, 4}, {6, 6}, {14, 14}, {15, 1}};
    struct wal_meta m;

    begin();
    memset(&m, GARBAGE, sizeof m);
    assert_int_equal(wal_meta_read(&dir, &m, &error), 0);
    assert_int_equal(m.identity.group, 0);
    write_words("meta", words, 15, 0, 0);
    assert_int_equal(wal_meta_read(&dir, &m, &error), 0);
    assert_int_equal(wal_meta_write(&dir, &m, &error), 0);
    assert_file("meta", words, 15);
    for (size_t i = 0; i < sizeof damage / sizeof *damage; i++) {
        write_words("meta", words, 15, damage[i][0], damage[i][1]);
        assert_int_equal(wal_meta_read(&dir, &m, &error), TX_ECORRUPT);
        assert_memory_equal(error.msg, "meta: ", 6);
    }
    end();
}

#define SNAPSHOT_7 SNAPSHOT_PREFIX "00000007"
static const uint64_t snapshot_words[] = {0x50414e53544e5341, 1, GROUP, 7, 2, 3, 8, 111, 8, 222};

TEST(snapshot_keeps_its_format)
{
    struct snapshot s;

    begin();
    write_words(SNAPSHOT_INCOMING_PREFIX "00000007", snapshot_words, 10, 0, 0);
    touch(SNAPSHOT_INCOMING_PREFIX "00000009");
    touch(SNAPSHOT_PREFIX "00000006");
    touch("snapshot.tmp");
    memset(&s, GARBAGE, sizeof s);
    assert_int_equal(snapshot_open(&dir, GROUP, 7, &s, &error), 0);
    assert_int_equal(kit_count(path, ""), 2); /* the snapshot and the lock file */
    assert_int_equal(snapshot_write(&dir, GROUP, &s, &error), 0);
    assert_file(SNAPSHOT_7, snapshot_words, 10);
    snapshot_release(&s);
    assert_int_equal(s.index, 0);
    end();
}

static void assert_snapshot_refused(const char *text)
{
    struct snapshot s;

    memset(&s, GARBAGE, sizeof s);
    assert_int_equal(snapshot_open(&dir, GROUP, 7, &s, &error), TX_ECORRUPT);
    assert_memory_equal(error.msg, text, strlen(text));
    assert_int_equal(s.index, 0);
}

TEST(wrong_snapshot_is_refused)
{
    static const size_t damage[] = {0, 1, 2, 3, 6, 8, 10}; /* magic, version, group, index, lengths, checksum */
    struct snapshot s;

    begin();
    assert_snapshot_refused(SNAPSHOT_7 ": this snapshot is missing");
    for (size_t i = 0; i < sizeof damage / sizeof *damage; i++) {
        write_words(SNAPSHOT_7, snapshot_words, 10, damage[i], 1);
        assert_snapshot_refused(SNAPSHOT_7 ": the snapshot is damaged");
    }
    memset(&s, GARBAGE, sizeof s);
    assert_int_equal(snapshot_decode((const uint8_t *)"x", 1, GROUP, &s), TX_ECORRUPT);
    assert_int_equal(s.term, 0);
    end();
}

TEST(only_segments_of_the_right_size_become_spares)
{
    const struct wal_segment_header h = {.group = GROUP, .sequence = 1, .size = 600 << 10};
    struct wal_spares spares = {.n = 3};
    struct wal_segment s;
    uint64_t freed = 1;

    begin();
    touch("spare-00000009");
    touch("segment.tmp");
    assert_int_equal(wal_segment_find_spares(&dir, h.size, &spares, &error), 0);
    assert_int_equal(kit_count(path, "s"), 0);
    assert_int_equal(wal_segment_create(&dir, 9, h, &s, &error), TX_EIO);
    assert_int_equal(s.fd, -1);
    assert_int_equal(wal_segment_create(&dir, 0, h, &s, &error), 0);
    wal_segment_close(&s);
    assert_int_equal(wal_segment_clear(&dir, &s, 0, &error), TX_EIO);
    assert_memory_equal(error.msg, "log-00000001: ", 14);
    assert_int_equal(wal_segment_retire(&dir, &spares, 1, h.size, &freed, &error), 0);
    assert_int_equal(freed, 0);
    assert_int_equal(spares.n, 1);
    assert_int_equal(spares.numbers[0], 1);
    end();
}

TEST(header_keeps_its_format)
{
    static const uint8_t expected[WAL_FORMAT_START - 8] = {
        'A', 'S', 'S', 'N', 'T', 'L', 'O', 'G', 1, [16] = GROUP, [24] = 6, [32] = 7, [43] = 0x40};
    struct wal_segment_header h = {GROUP, 6, 7, WAL_FORMAT_MAX_SEGMENT};
    uint8_t out[WAL_FORMAT_START];
    struct cur c;

    memset(out, GARBAGE, sizeof out);
    wal_format_put_header(out, &h);
    assert_memory_equal(out + 8, expected, sizeof expected);
    cur_init(&c, out, 8);
    assert_int_equal(cur_u64(&c), XXH3_64bits(expected, 48));
    assert_true(wal_format_get_header(out, 56, &h));
    assert_false(wal_format_get_header(out, 55, &h));
}

/*
 * Asserts that `expected` follows the frame's checksum, and that the frame is found even at a segment's very
 * end.
 */
static void assert_frame(const struct wal_entry *entry, const uint8_t *expected, size_t size)
{
    enum { AT = 8, SALT = 77 };
    uint8_t out[128];

    memset(out, GARBAGE, sizeof out);
    assert_int_equal(wal_format_put_frame(out + AT, entry, entry != NULL, 9, SALT, AT), size);
    assert_memory_equal(out + AT + 8, expected, size - 8 + WAL_FORMAT_BLANK);
    assert_int_equal(wal_format_find(out, AT + size, 0, SALT), AT);
    assert_int_equal(wal_format_find(out, AT + size - 1, 0, SALT), 0);
    assert_int_equal(wal_format_frame_end(out, sizeof out, AT), AT + size);
    assert_int_equal(wal_format_frame_end(out, AT + size, AT), AT + size);
    assert_in_range(wal_format_frame_end(out, AT + size - 1, AT), AT, AT + size - 1);
}

TEST(frames_keep_their_format)
{
    static const uint8_t last[40] = {'F', 'R', 'A', 'M', [8] = 9, [20] = 2};
    static const uint8_t empty[56] = {'F', 'R', 'A', 'M', 16, [8] = 9, [16] = 1, [20] = 1, [24] = 3, [32] = 4};
    static const uint8_t one[64] = {
        'F', 'R', 'A', 'M', 24, [8] = 9, [16] = 1, [20] = 1, [24] = 3, [32] = 4, [36] = 1, [40] = 'x'};

    assert_frame(NULL, last, 32);
    assert_frame(&(struct wal_entry){3, 4, 0, NULL}, empty, 48);
    assert_frame(&(struct wal_entry){3, 4, 1, (const uint8_t *)"x"}, one, 56);
}

TEST(tail_is_cleared_to_the_end)
{
    enum { SIZE = 600 << 10, FROM = 5000 };
    static uint8_t expected[SIZE];
    struct wal_segment s;
    uint8_t *data;
    size_t len;

    begin();
    memset(expected, GARBAGE, SIZE);
    kit_write_file(path, "log-00000001", expected, SIZE);
    assert_int_equal(
        wal_segment_open(&dir, &(struct wal_segment_header){.sequence = 1, .size = SIZE}, &s, &error), 0);
    assert_int_equal(wal_segment_clear(&dir, &s, FROM, &error), 0);
    wal_segment_close(&s);
    memset(expected + FROM, 0, SIZE - FROM);
    assert_int_equal(wal_dir_read(&dir, "log-00000001", &data, &len, &error), 0);
    assert_int_equal(len, SIZE);
    assert_int_equal(memcmp(data, expected, SIZE), 0);
    free(data);
    end();
}
