/* memory: sets malloc()'s thresholds, returns free memory to the system, and aborts when memory runs out. */
#include "libtx/shared/util/memory.h"

#include <malloc.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/param.h>

#include "libtx/shared/util/log.h"

#ifdef __GLIBC__

enum {
    BLOCK_REUSED = 32 << 20, /* malloc() uses mmap() only from this size on; glibc's maximum */
    FREE_MOST = 128 << 20,   /* malloc() returns the free end of the heap at once above this size */
    TRIM_MS = 1000,          /* time from the last large row to the first malloc_trim() */
    /* The longest interval between two calls of malloc_trim(). Trimming repeats at doubling intervals, because
     * answers that were still being sent free their memory later. */
    TRIM_MAX_MS = 600000,
};

/* Only a daemon's main thread writes these variables. A program that embeds a participant does not call
 * memory_reuse(), and so only reads them. */
static bool reuses, saw_large_rows;
static uint64_t since_ms, trim_ms = TRIM_MS;

size_t memory_large_blocks(void)
{
    struct mallinfo2 m = mallinfo2();

    return m.hblkhd + (reuses ? m.uordblks : 0);
}

void memory_reuse(void)
{
    reuses = mallopt(M_MMAP_THRESHOLD, BLOCK_REUSED) == 1 && mallopt(M_TRIM_THRESHOLD, FREE_MOST) == 1;
}

void memory_note_large(void)
{
    if (reuses)
        saw_large_rows = true;
}

void memory_trim_if_idle(uint64_t now_ms)
{
    if (!reuses)
        return;
    if (saw_large_rows) {
        since_ms = now_ms;
        trim_ms = TRIM_MS;
    }
    saw_large_rows = false;
    if (now_ms - since_ms < trim_ms)
        return;
    since_ms = now_ms;
    trim_ms = MIN(2 * trim_ms, TRIM_MAX_MS);
    malloc_trim(0);
}

#else

/* musl's malloc() has neither statistics nor settings. Only the daemons and participants need them. */

size_t memory_large_blocks(void)
{
    return 0;
}

void memory_reuse(void)
{
}

void memory_note_large(void)
{
}

void memory_trim_if_idle(uint64_t now_ms)
{
    (void)now_ms;
}

#endif

void memory_exhausted(const char *what)
{
    log_plain_text("event=no_memory what=\"%s\"", what);
    log_drain();
    abort();
}
