/* wire_batch: see wire_batch.h. */
#include "libtx/shared/protocol/wire_batch.h"

#include "libtx/shared/util/err.h"

/* The envelope has its own version, independent of the messages in it. */
enum { MANY_VERSION = 7, MANY_TYPE = 255, MANY_HEADER = 4 };

void many_begin(struct buf *out)
{
    const uint8_t header[MANY_HEADER] = {'A', MANY_VERSION, MANY_TYPE, 0};

    buf_put_bytes(out, header, sizeof header);
}

void many_add(struct buf *out, uint32_t number, const void *message, size_t len)
{
    buf_put_u32(out, number);
    buf_put_u32(out, (uint32_t)len);
    buf_put_bytes(out, message, len);
}

bool many_is(const void *data, size_t len)
{
    const uint8_t *p = data;

    return len >= MANY_HEADER && p[0] == 'A' && p[1] == MANY_VERSION && p[2] == MANY_TYPE && p[3] == 0;
}

void many_open(struct many *m, const void *data, size_t len)
{
    cur_init(&m->cur, data, len);
    (void)cur_bytes(&m->cur, MANY_HEADER);
    m->n = 0;
}

int many_next(struct many *m, struct many_part *out)
{
    if (cur_done(&m->cur))
        return 0;
    out->number = cur_u32(&m->cur);
    out->len = cur_u32(&m->cur);
    out->data = cur_bytes(&m->cur, out->len);
    if (m->cur.bad || out->number == 0 || ++m->n > MANY_LIMIT)
        return TX_EPROTO;
    return 1;
}
