/* buf: a growing byte buffer for writing, and a cursor with bounds checks for reading. Numbers are
 * little-endian and have a fixed width. Both remember the first error, so that an encoder or decoder needs to
 * check only once, at its end. */
#ifndef ASSENT_BUF_H
#define ASSENT_BUF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* le_put() writes the lowest n bytes of v, at most 8; le_get() reads them. */
static inline void le_put(uint8_t *out, uint64_t v, size_t n)
{
    for (size_t i = 0; i < n; i++)
        out[i] = (uint8_t)(v >> (8 * i));
}

static inline uint64_t le_get(const uint8_t *in, size_t n)
{
    uint64_t v = 0;

    for (size_t i = 0; i < n; i++)
        v |= (uint64_t)in[i] << (8 * i);
    return v;
}

/* Returns the number of bytes that pack_text() writes: 0 for NULL. */
static inline size_t packed_text_size(const char *s)
{
    return s == NULL ? 0 : strlen(s) + 1;
}

/* Copies a string to *at and advances *at past it. Returns the copy, or NULL if `s` is NULL. */
static inline const char *pack_text(char **at, const char *s)
{
    size_t n = packed_text_size(s);
    char *copy = *at;

    if (s == NULL)
        return NULL;
    *at += n;
    return memcpy(copy, s, n);
}

struct buf {
    uint8_t *data; /* from malloc(); owned */
    size_t len, cap;
    bool failed; /* out of memory, or a string was too long: do not use the content */
};

void buf_init(struct buf *b);
void buf_release(struct buf *b);
/* Empties the buffer and keeps its memory. */
void buf_reset(struct buf *b);
/* Gives the memory to the caller, who must free() it. The buffer is then empty. */
uint8_t *buf_detach(struct buf *b, size_t *len);

void buf_put_u8(struct buf *b, uint8_t v);
void buf_put_u16(struct buf *b, uint16_t v);
void buf_put_u32(struct buf *b, uint32_t v);
void buf_put_u64(struct buf *b, uint64_t v);
void buf_put_bytes(struct buf *b, const void *p, size_t n);
/* Writes the length (u32, including the terminating NUL), the bytes and a NUL. NULL is written as length 0 and
 * read back as NULL. */
void buf_put_str(struct buf *b, const char *s);
/* Like buf_put_str(), for a value of `n` bytes that may contain zero bytes. */
void buf_put_value(struct buf *b, const char *value, size_t n);

struct cur {
    const uint8_t *p, *end;
    bool bad; /* the input was too short or malformed; every later read returns 0 or NULL */
};

void cur_init(struct cur *c, const void *p, size_t n);
uint8_t cur_u8(struct cur *c);
uint16_t cur_u16(struct cur *c);
uint32_t cur_u32(struct cur *c);
uint64_t cur_u64(struct cur *c);
/* Returns a pointer into the input; NULL if it is too short. */
const uint8_t *cur_bytes(struct cur *c, size_t n);
/* Copies the next n bytes to `out`. If the input is too short, `out` stays unchanged. */
void cur_copy(struct cur *c, void *out, size_t n);
/* Returns a NUL-terminated string in the input; may be NULL (see buf_put_str()). If it is longer than max or
 * contains a NUL, sets `bad`. */
const char *cur_str(struct cur *c, size_t max);
/* Like cur_str(), but the value may contain zero bytes. *n is its length without the terminating NUL; 0 for
 * NULL. */
const char *cur_value(struct cur *c, size_t max, size_t *n);
/* Like cur_str(), but a NULL string is an error too. So it returns NULL only if `bad` is set. */
const char *cur_str_required(struct cur *c, size_t max);
/* Returns whether everything was read without an error. */
bool cur_done(const struct cur *c);

#endif
