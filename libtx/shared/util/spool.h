/* spool: hands lines to a thread that writes them in order, so that a hung reader or disk stops nobody else.
 *
 * spool_put() returns when its line is written, so a crash loses nothing. But it waits at most SPOOL_WAIT_MS in
 * a second. After that, lines stay in memory of a fixed size, and those that do not fit are dropped and
 * counted. Any thread may call these functions. */
#ifndef ASSENT_UTIL_SPOOL_H
#define ASSENT_UTIL_SPOOL_H

#include <stdbool.h>
#include <stdint.h>

enum {
    SPOOL_WAIT_MS = 100,       /* well below an election's timeout */
    SPOOL_PATIENCE_MS = 10000, /* for the last lines; without a limit, a failed daemon would never restart */
    SPOOL_BYTES = 1 << 20,     /* of waiting lines, besides those that the thread has already taken */
    SPOOL_RESERVE_BYTES = 1 << 20, /* further room for vital lines */
};

struct spool;

/* The callbacks run on the spool's thread, and may block. */
struct spool_ops {
    void (*write)(void *arg, const char *line);
    void (*report_dropped)(void *arg, uint64_t n_lines); /* runs before the first ordinary line after a gap */
    void *arg;
};

/* Returns NULL if memory or threads have run out. */
struct spool *spool_start(const struct spool_ops *ops);
/* Copies the line. Cause few vital lines while spool_is_stalled(), so that the reserve holds them all. */
void spool_put(struct spool *s, const char *line, bool is_vital);
/* Whether the current write, or a vital line, has been waiting for SPOOL_WAIT_MS. */
bool spool_is_stalled(struct spool *s);
uint64_t spool_count_dropped(struct spool *s);
/* Waits until the lines so far are written. Returns false if the destination takes none for `patience_ms`. */
bool spool_drain(struct spool *s, unsigned patience_ms);
/* Drains the spool, and ends its thread. Later lines are never written. Returns false if the thread still
 * hangs; then neither `s` nor the callbacks' argument may ever be freed. */
bool spool_stop(struct spool *s, unsigned patience_ms);
void spool_free(struct spool *s);

#endif
