/* stats: counts a client's commits for tx_client_stats(). The caller does the locking. */
#ifndef ASSENT_LIBTX_CLIENT_STATS_H
#define ASSENT_LIBTX_CLIENT_STATS_H

#include "libtx/libtx.h"

/* Counts a commit that returned `code`. `counts` begins as all zero. */
void stats_commit(struct tx_stats *counts, int code, uint64_t took_us);
/* Writes exactly `size` bytes, even if the caller was compiled with a shorter or a longer struct. */
void stats_copy(const struct tx_stats *counts, struct tx_stats *out, size_t size);

#endif
