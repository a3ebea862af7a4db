/* frame: writes and parses the heads of frames, and collects their content. */
#include "libtx/shared/net/frame.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

enum { TYPE_MESSAGE = 1, SIZE_BYTES = 8, ID_BYTES = 4 };

/* The id's top bit marks the last entry in nanomsg's stack of ids (RFC sp-request-reply-01). */
#define LAST_ID 0x80000000U

/* The number names the protocol: 3 * 16 + 0 for REQ, 3 * 16 + 1 for REP. */
const uint8_t frame_request_greeting[FRAME_GREETING_SIZE] = {0, 'S', 'P', 0, 0, 48, 0, 0};
const uint8_t frame_reply_greeting[FRAME_GREETING_SIZE] = {0, 'S', 'P', 0, 0, 49, 0, 0};

static size_t head_size(bool has_type)
{
    return (size_t)has_type + SIZE_BYTES + ID_BYTES;
}

size_t frame_write_head(uint8_t out[FRAME_HEAD_MAX], bool has_type, uint32_t id, size_t len)
{
    const uint64_t size = htobe64((uint64_t)len + ID_BYTES);
    const uint32_t marked = htobe32(id | LAST_ID);

    if (has_type)
        *out++ = TYPE_MESSAGE;
    memcpy(out, &size, SIZE_BYTES);
    memcpy(out + SIZE_BYTES, &marked, ID_BYTES);
    return head_size(has_type);
}

struct iovec frame_reader_get_room(struct frame_reader *r)
{
    const size_t head = head_size(r->has_type);

    if (r->received < head)
        return (struct iovec){r->head + r->received, head - r->received};
    return (struct iovec){(uint8_t *)r->frame.data + (r->received - head), head + r->frame.len - r->received};
}

static bool take_head(struct frame_reader *r)
{
    const uint8_t *p = r->head;
    uint64_t size;
    uint32_t id;

    if (r->has_type && *p++ != TYPE_MESSAGE)
        return false;
    memcpy(&size, p, SIZE_BYTES);
    memcpy(&id, p + SIZE_BYTES, ID_BYTES);
    size = be64toh(size);
    if (size < ID_BYTES || size - ID_BYTES > r->max_bytes)
        return false;
    r->frame.id = be32toh(id) & ~LAST_ID;
    r->frame.len = (size_t)size - ID_BYTES;
    r->frame.data = malloc(r->frame.len + 1);
    return r->frame.data != NULL;
}

enum frame_progress frame_reader_advance(struct frame_reader *r, size_t n, struct frame *out)
{
    const size_t head = head_size(r->has_type);

    r->received += n;
    if (r->received == head && r->frame.data == NULL && !take_head(r)) {
        frame_reader_reset(r);
        return FRAME_FAILED;
    }
    if (r->received < head + r->frame.len)
        return FRAME_PARTIAL;
    *out = r->frame;
    r->frame.data = NULL;
    frame_reader_reset(r);
    return FRAME_COMPLETE;
}

void frame_reader_reset(struct frame_reader *r)
{
    free(r->frame.data);
    r->frame = (struct frame){0};
    r->received = 0;
}
