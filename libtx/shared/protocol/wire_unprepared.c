/* wire_unprepared: see wire_unprepared.h. */
#include "libtx/shared/protocol/wire_unprepared.h"

#include "libtx/shared/protocol/words.h"

enum { UNPREPARED_ENTRY_BYTES = 64 + 2 * NAME_LIMIT /* more than the largest entry */ };

bool wire_unprepared_put(struct buf *list, const struct wire_unprepared *u)
{
    if (list->len + UNPREPARED_ENTRY_BYTES > UNPREPARED_BYTES)
        return false;
    buf_put_u64(list, u->id.group);
    buf_put_u64(list, u->id.session);
    buf_put_u64(list, u->id.sequence);
    buf_put_u64(list, u->id.nonce);
    buf_put_u16(list, u->number);
    buf_put_u64(list, u->age_ms);
    buf_put_str(list, u->resource);
    buf_put_str(list, u->label);
    return !list->failed;
}

bool wire_unprepared_next(struct cur *list, struct wire_unprepared *u)
{
    u->id.group = cur_u64(list);
    u->id.session = cur_u64(list);
    u->id.sequence = cur_u64(list);
    u->id.nonce = cur_u64(list);
    u->number = cur_u16(list);
    u->age_ms = cur_u64(list);
    u->resource = cur_str_required(list, NAME_LIMIT);
    u->label = cur_str_required(list, NAME_LIMIT);
    return !list->bad && u->number != 0;
}
