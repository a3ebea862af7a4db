/* squeeze: a small compressor for short data that repeats itself. Pure.
 *
 * The output is a series of tokens. If a token's first byte n is below 128, n + 1 literal bytes follow.
 * Otherwise two bytes with a distance follow, and the reader copies n - 124 bytes from that far back. */
#ifndef ASSENT_UTIL_SQUEEZE_H
#define ASSENT_UTIL_SQUEEZE_H

#include "libtx/shared/util/buf.h"

/* Appends the compressed data to `out`. */
void squeeze(const uint8_t *data, size_t len, struct buf *out);

/* Reads the rest of `from`, and sets *len. Returns false if it is malformed, or gives more than `size` bytes.
 */
bool unsqueeze(struct cur *from, uint8_t *out, size_t size, size_t *len);

#endif
