/* lock_request: checks, encodes and decodes a request about a lock. */
#include "libtx/shared/protocol/lock_request.h"

#include <string.h>

#include "libtx/shared/util/utf8.h"

bool lock_request_valid(const struct lock_request *r)
{
    if (r->op < LOCK_ACQUIRE || r->op > LOCK_FINISHED || r->is_shared > 1)
        return false;
    return lock_op_releases(r->op) || (r->number != 0 && r->thread != 0 && r->name != NULL &&
                                       *r->name != '\0' && strlen(r->name) <= LOCK_NAME_LIMIT);
}

void lock_request_put(struct buf *b, const struct lock_request *r)
{
    buf_put_u8(b, r->op);
    buf_put_u8(b, r->is_shared);
    buf_put_u64(b, r->number);
    buf_put_u64(b, r->thread);
    buf_put_u64(b, r->handle);
    buf_put_str(b, r->name);
}

void lock_request_get(struct cur *c, struct lock_request *r)
{
    r->op = cur_u8(c);
    r->is_shared = cur_u8(c);
    r->number = cur_u64(c);
    r->thread = cur_u64(c);
    r->handle = cur_u64(c);
    r->name = cur_str(c, LOCK_NAME_LIMIT);
}

int lock_name_check(const char *name, struct tx_error *e)
{
    size_t len = name != NULL ? strlen(name) : 0;

    if (len == 0 || len > LOCK_NAME_LIMIT)
        return err_set(e, TX_EINVAL, "the lock's name has %zu bytes; use 1 to %d", len, LOCK_NAME_LIMIT);
    for (size_t at = 0; at < len; at += utf8_visible_length(name + at))
        if (utf8_visible_length(name + at) == 0)
            return err_set(e, TX_EINVAL, "byte %zu of the lock's name is a control character or not UTF-8",
                           at + 1);
    return TX_OK;
}
