/* squeeze: replaces bytes with a reference to their last occurrence. */
#include "libtx/shared/util/squeeze.h"

#include <sys/param.h>

enum { REPEAT = 128 /* the lowest first byte of a repetition */, MIN_REPEAT = 4, TABLE_BITS = 10 };

static void put_literals(const uint8_t *data, size_t len, struct buf *out)
{
    for (size_t at = 0; at < len; at += REPEAT) {
        size_t n = MIN(len - at, REPEAT);

        buf_put_u8(out, (uint8_t)(n - 1));
        buf_put_bytes(out, data + at, n);
    }
}

void squeeze(const uint8_t *data, size_t len, struct buf *out)
{
    uint32_t last[1 << TABLE_BITS] = {0}; /* positions, by the hash of the MIN_REPEAT bytes there */
    size_t done = 0;

    for (size_t at = 0; at + MIN_REPEAT <= len; at++) {
        uint32_t *slot = &last[(uint32_t)(le_get(data + at, MIN_REPEAT) * 2654435761U) >> (32 - TABLE_BITS)];
        size_t distance = at - *slot, n = 0, most = MIN(len - at, UINT8_MAX - REPEAT + MIN_REPEAT);

        *slot = (uint32_t)at;
        if (at < done || distance == 0 || distance > UINT16_MAX)
            continue;
        while (n < most && data[at + n] == data[at + n - distance])
            n++;
        if (n < MIN_REPEAT)
            continue;
        put_literals(data + done, at - done, out);
        buf_put_u8(out, (uint8_t)(REPEAT + n - MIN_REPEAT));
        buf_put_u16(out, (uint16_t)distance);
        done = at + n;
    }
    put_literals(data + done, len - done, out);
}

bool unsqueeze(struct cur *from, uint8_t *out, size_t size, size_t *len)
{
    for (*len = 0; !cur_done(from);) {
        size_t first = cur_u8(from), n = first < REPEAT ? first + 1 : first - REPEAT + MIN_REPEAT;
        size_t distance = first < REPEAT ? 0 : cur_u16(from);
        const uint8_t *source = first < REPEAT ? cur_bytes(from, n) : NULL;

        if (distance > 0 && distance <= *len)
            source = out + *len - distance;
        if (source == NULL || n > size - *len)
            return false;
        for (size_t i = 0; i < n; i++) /* Copy byte by byte, because a repetition may overlap itself. */
            out[(*len)++] = source[i];
    }
    return true;
}
