/*
 * fuzz_frame: fuzzes the reader of frames (frame.h), which both ends of a connection use.
 *
 * Input: one byte for the size of each read and for the presence of type bytes, and then the connection's
 * bytes. Checks: every frame is within the limit. Writing the frames again gives the bytes that were read. The
 * reader fails only at a head that is malformed, and the result does not depend on the size of the reads.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "libtx/shared/net/frame.h"
#include "tests/fuzz/targets.h"

enum { LIMIT = 300, ID_BYTES = 4, MARK = 0x80 /* the id's top bit, which a reader ignores */ };

static void check_frame(const struct frame *f, bool has_type, const uint8_t *begin, const uint8_t *end)
{
    uint8_t head[FRAME_HEAD_MAX], seen[FRAME_HEAD_MAX];
    const size_t n = frame_write_head(head, has_type, f->id, f->len);

    fuzz_check(f->len <= LIMIT && (size_t)(end - begin) == n + f->len);
    memcpy(seen, begin, n);
    seen[n - ID_BYTES] |= MARK;
    fuzz_check(memcmp(seen, head, n) == 0 && memcmp(begin + n, f->data, f->len) == 0);
}

static bool is_valid_head(const uint8_t *head, bool has_type)
{
    uint64_t size = 0;

    for (size_t i = 0; i < sizeof size; i++)
        size = size << 8 | head[has_type + i];
    return (!has_type || head[0] == 1) && size >= ID_BYTES && size <= LIMIT + ID_BYTES;
}

/* Returns the number of bytes in complete frames. */
static size_t read_frames(const uint8_t *data, size_t len, bool has_type, size_t step)
{
    struct frame_reader r = {.max_bytes = LIMIT, .has_type = has_type};
    enum frame_progress progress = FRAME_PARTIAL;
    size_t begin = 0;
    struct frame f;

    for (size_t at = 0; at < len && progress != FRAME_FAILED;) {
        const struct iovec room = frame_reader_get_room(&r);
        const size_t n = MIN(MIN(step, room.iov_len), len - at);

        fuzz_check(n > 0);
        memcpy(room.iov_base, data + at, n);
        at += n;
        progress = frame_reader_advance(&r, n, &f);
        fuzz_check(progress != FRAME_FAILED || !is_valid_head(data + begin, has_type));
        if (progress == FRAME_COMPLETE) {
            check_frame(&f, has_type, data + begin, data + at);
            free(f.data);
            begin = at;
        }
    }
    frame_reader_reset(&r);
    return begin;
}

void fuzz_frame_run(const uint8_t *data, size_t len)
{
    bool has_type;

    if (len < 2)
        return;
    has_type = data[0] % 2 != 0;
    fuzz_check(read_frames(data + 1, len - 1, has_type, len) ==
               read_frames(data + 1, len - 1, has_type, data[0] / 2U + 1));
}

void fuzz_frame_seed(struct fuzz_sink *to)
{
    static const uint8_t content[LIMIT];
    static const size_t sizes[] = {3, 0, LIMIT, 1};

    for (uint8_t first = 0; first < 20; first += 5) {
        struct buf b = {0};

        buf_put_u8(&b, first);
        for (uint32_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
            uint8_t head[FRAME_HEAD_MAX];

            buf_put_bytes(&b, head, frame_write_head(head, first % 2 != 0, i, sizes[i]));
            buf_put_bytes(&b, content, sizes[i]);
        }
        fuzz_put_buf(to, &b);
    }
}
