/* watermark_list: encodes and decodes lists of watermarks. */
#include "coordinator/raft/watermark_list.h"

void watermark_list_put(struct buf *out, const struct watermark_list *list)
{
    buf_put_u64(out, list->log);
    buf_put_u8(out, (uint8_t)list->n);
    for (const struct watermark *w = list->items; w < list->items + list->n; w++) {
        buf_put_u64(out, w->node);
        buf_put_u64(out, w->index);
        buf_put_u64(out, w->term);
    }
}

void watermark_list_get(struct cur *c, struct watermark_list *out)
{
    out->log = cur_u64(c);
    out->n = cur_u8(c);
    if (out->n > WATERMARK_LIMIT) {
        out->n = 0;
        c->bad = true;
    }
    for (struct watermark *w = out->items; w < out->items + out->n; w++) {
        w->node = cur_u64(c);
        w->index = cur_u64(c);
        w->term = cur_u64(c);
    }
}
