/* buf: writes numbers and strings to a growing buffer, and reads them with bounds checks. */
#include "libtx/shared/util/buf.h"

#include <stdlib.h>
#include <string.h>

void buf_init(struct buf *b)
{
    memset(b, 0, sizeof *b);
}

void buf_release(struct buf *b)
{
    free(b->data);
    buf_init(b);
}

void buf_reset(struct buf *b)
{
    b->len = 0;
    b->failed = false;
}

uint8_t *buf_detach(struct buf *b, size_t *len)
{
    uint8_t *data = b->data;

    *len = b->len;
    buf_init(b);
    return data;
}

/* Returns room for n more bytes. If memory runs out, returns NULL and sets `failed`. */
static uint8_t *buf_room(struct buf *b, size_t n)
{
    size_t cap = b->cap;
    uint8_t *data;

    if (b->failed)
        return NULL;
    if (b->cap - b->len >= n)
        return b->data + b->len;
    while (cap - b->len < n)
        cap = cap == 0 ? 256 : cap * 2;
    data = realloc(b->data, cap);
    if (data == NULL) {
        b->failed = true;
        return NULL;
    }
    b->data = data;
    b->cap = cap;
    return b->data + b->len;
}

static void buf_put_le(struct buf *b, uint64_t v, size_t n)
{
    uint8_t *p = buf_room(b, n);

    if (p == NULL)
        return;
    le_put(p, v, n);
    b->len += n;
}

void buf_put_u8(struct buf *b, uint8_t v)
{
    buf_put_le(b, v, 1);
}

void buf_put_u16(struct buf *b, uint16_t v)
{
    buf_put_le(b, v, 2);
}

void buf_put_u32(struct buf *b, uint32_t v)
{
    buf_put_le(b, v, 4);
}

void buf_put_u64(struct buf *b, uint64_t v)
{
    buf_put_le(b, v, 8);
}

void buf_put_bytes(struct buf *b, const void *p, size_t n)
{
    uint8_t *to;

    if (n == 0)
        return;
    to = buf_room(b, n);
    if (to == NULL)
        return;
    memcpy(to, p, n);
    b->len += n;
}

void buf_put_value(struct buf *b, const char *value, size_t n)
{
    if (n >= UINT32_MAX) {
        b->failed = true;
        return;
    }
    buf_put_u32(b, value == NULL ? 0 : (uint32_t)n + 1);
    if (value == NULL)
        return;
    buf_put_bytes(b, value, n);
    buf_put_u8(b, 0);
}

void buf_put_str(struct buf *b, const char *s)
{
    buf_put_value(b, s, s == NULL ? 0 : strlen(s));
}

void cur_init(struct cur *c, const void *p, size_t n)
{
    static const uint8_t nothing[1]; /* C allows no arithmetic with NULL */

    c->p = p != NULL ? p : nothing;
    c->end = c->p + n;
    c->bad = false;
}

const uint8_t *cur_bytes(struct cur *c, size_t n)
{
    const uint8_t *p = c->p;

    if (c->bad || (size_t)(c->end - c->p) < n) {
        c->bad = true;
        return NULL;
    }
    c->p += n;
    return p;
}

void cur_copy(struct cur *c, void *out, size_t n)
{
    const uint8_t *p = cur_bytes(c, n);

    if (p != NULL)
        memcpy(out, p, n);
}

static uint64_t cur_le(struct cur *c, size_t n)
{
    const uint8_t *p = cur_bytes(c, n);

    return p == NULL ? 0 : le_get(p, n);
}

uint8_t cur_u8(struct cur *c)
{
    return (uint8_t)cur_le(c, 1);
}

uint16_t cur_u16(struct cur *c)
{
    return (uint16_t)cur_le(c, 2);
}

uint32_t cur_u32(struct cur *c)
{
    return (uint32_t)cur_le(c, 4);
}

uint64_t cur_u64(struct cur *c)
{
    return cur_le(c, 8);
}

const char *cur_value(struct cur *c, size_t max, size_t *n)
{
    uint32_t size = cur_u32(c);
    const uint8_t *p;

    *n = 0;
    if (c->bad || size == 0)
        return NULL;
    p = cur_bytes(c, size);
    if (p == NULL)
        return NULL;
    if (size - 1 > max || p[size - 1] != 0) {
        c->bad = true;
        return NULL;
    }
    *n = size - 1;
    return (const char *)p;
}

const char *cur_str(struct cur *c, size_t max)
{
    size_t n;
    const char *s = cur_value(c, max, &n);

    if (s == NULL || strlen(s) == n)
        return s;
    c->bad = true;
    return NULL;
}

const char *cur_str_required(struct cur *c, size_t max)
{
    const char *s = cur_str(c, max);

    if (s == NULL)
        c->bad = true;
    return s;
}

bool cur_done(const struct cur *c)
{
    return !c->bad && c->p == c->end;
}
