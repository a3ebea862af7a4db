/*
 * bench_journal: syncs decisions to a local file, which is the minimum needed to recover them after a crash.
 * Concurrent writers share one write.
 */
#ifndef ASSENT_BENCH_JOURNAL_H
#define ASSENT_BENCH_JOURNAL_H

#include <stdbool.h>

/* Opens an unnamed file in $TMPDIR or /tmp, once per process. On failure, sets errno and returns false. */
bool bench_journal_open(void);
/* Writes one decision and waits until it is on disk. */
bool bench_journal_force(void);

#endif
