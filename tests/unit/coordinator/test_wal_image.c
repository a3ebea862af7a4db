/* test_wal_image: how much of a large segment is read when the daemon starts, and what is found in it. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/wal/recover.h"
#include "tests/lib/test.h"

enum { SIZE = 1 << 30, FEW = 1 << 20, SEQUENCE = 1, SALT = 77 };

struct fixture {
    char path[64];
    struct wal_dir d;
    struct wal_image i;
    int fd;
};

/* Creates a sparse segment, which takes almost no disk space. */
FIXTURE(make_segment)
{
    struct wal_segment_header h = {.group = 1, .sequence = SEQUENCE, .salt = SALT, .size = SIZE};
    struct fixture *f = calloc(1, sizeof *f);
    uint8_t start[WAL_FORMAT_START];
    char name[WAL_DIR_NAME_SIZE];

    *state = f;
    strcpy(f->path, "/tmp/test_wal_image.XXXXXX");
    assert_non_null(mkdtemp(f->path));
    assert_int_equal(wal_dir_open(&f->d, f->path, NULL), TX_OK);
    wal_dir_name(name, WAL_SEGMENT_PREFIX, SEQUENCE);
    f->fd = openat(f->d.fd, name, O_RDWR | O_CREAT, 0600);
    assert_int_equal(ftruncate(f->fd, SIZE), 0);
    wal_format_put_header(start, &h);
    assert_int_equal(pwrite(f->fd, start, sizeof start, 0), sizeof start);
}

FIXTURE(remove_segment)
{
    struct fixture *f = *state;
    char name[WAL_DIR_NAME_SIZE];

    wal_image_close(&f->i);
    close(f->fd);
    wal_dir_name(name, WAL_SEGMENT_PREFIX, SEQUENCE);
    assert_int_equal(wal_dir_remove(&f->d, name, NULL), 0);
    assert_int_equal(unlinkat(f->d.fd, "lock", 0), 0);
    wal_dir_close(&f->d);
    assert_int_equal(rmdir(f->path), 0);
    free(f);
}

/* Returns the offset after the frame. */
static uint64_t put_frame(const struct fixture *f, uint64_t offset)
{
    static const uint8_t data[4000];
    const struct wal_entry entry = {.term = 1, .type = 1, .len = sizeof data, .data = data};
    uint8_t out[sizeof data + 256];
    size_t n = wal_format_put_frame(out, &entry, 1, 1, SALT, offset);

    assert_int_equal(pwrite(f->fd, out, n, (off_t)offset), n);
    return offset + n;
}

static void open_image(struct fixture *f)
{
    assert_int_equal(wal_image_open(&f->i, &f->d, SEQUENCE, NULL), TX_OK);
    assert_true(wal_format_get_header(f->i.data, f->i.size, &f->i.header));
}

SUITE(.set_up = make_segment, .tear_down = remove_segment);

TEST(test_few_entries_are_read_quickly)
{
    struct fixture *f = *state;
    enum wal_frame_kind kind;
    struct wal_frame frame;
    uint64_t end = put_frame(f, WAL_FORMAT_FIRST);

    open_image(f);
    assert_int_equal(wal_image_frame(&f->i, WAL_FORMAT_FIRST, &kind, &frame, NULL), TX_OK);
    assert_int_equal(kind, WAL_FRAME_ENTRIES);
    assert_int_equal(frame.size, end - WAL_FORMAT_FIRST);
    assert_int_equal(wal_image_frame(&f->i, end, &kind, &frame, NULL), TX_OK);
    assert_int_equal(kind, WAL_FRAME_BLANK);
    assert_in_range(f->i.read, end, FEW);
}

TEST(test_frames_behind_a_gap_are_found)
{
    static const uint64_t gaps[] = {8, 4096, 15 << 20, 100 << 20, 900 << 20};
    enum { LOG = 9 << 20 }; /* bytes of frames after the gap */
    struct fixture *f = *state;
    bool has;

    open_image(f);
    assert_int_equal(wal_image_has_frames(&f->i, WAL_FORMAT_FIRST, &has, NULL), TX_OK);
    assert_false(has);
    for (size_t n = 0; n < sizeof gaps / sizeof *gaps; n++) {
        uint64_t from = WAL_FORMAT_FIRST + gaps[n], at = from;

        while (at < from + LOG)
            at = put_frame(f, at);
        open_image(f);
        assert_int_equal(wal_image_has_frames(&f->i, WAL_FORMAT_FIRST, &has, NULL), TX_OK);
        assert_true(has);
        assert_int_equal(ftruncate(f->fd, (off_t)from), 0);
        assert_int_equal(ftruncate(f->fd, SIZE), 0);
    }
}
