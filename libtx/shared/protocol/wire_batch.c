/* wire_batch: packs messages into a batch, and unpacks them. */
#include "libtx/shared/protocol/wire_batch.h"

#include <string.h>

#include "libtx/shared/protocol/wire.h"

enum { WIRE_BATCH_TYPE = 255 };

static const uint8_t header[WIRE_HEADER_SIZE] = {'A', WIRE_VERSION, WIRE_BATCH_TYPE, 0};

void wire_batch_begin(struct buf *out)
{
    buf_put_bytes(out, header, sizeof header);
}

void wire_batch_add(struct buf *out, uint32_t number, const void *message, size_t len)
{
    buf_put_u32(out, number);
    buf_put_u32(out, (uint32_t)len);
    buf_put_bytes(out, message, len);
}

bool wire_batch_is(const void *data, size_t len)
{
    return len >= sizeof header && memcmp(data, header, sizeof header) == 0;
}

void wire_batch_open(struct wire_batch_reader *m, const void *data, size_t len)
{
    cur_init(&m->cur, data, len);
    (void)cur_bytes(&m->cur, sizeof header);
    m->n = 0;
}

int wire_batch_next(struct wire_batch_reader *m, struct wire_batch_item *out)
{
    if (cur_done(&m->cur))
        return 0;
    out->number = cur_u32(&m->cur);
    out->len = cur_u32(&m->cur);
    out->data = cur_bytes(&m->cur, out->len);
    if (m->cur.bad || out->number == 0 || ++m->n > WIRE_BATCH_LIMIT)
        return TX_EPROTO;
    return 1;
}
