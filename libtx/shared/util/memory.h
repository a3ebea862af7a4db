/* memory: tunes malloc() for large rows, and aborts a program that runs out of memory in work that it can
 * neither refuse nor postpone. Aborting is safe: another node replaces a leader, and an agent or participant
 * discovers its unfinished work again after a restart. */
#ifndef ASSENT_MEMORY_H
#define ASSENT_MEMORY_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

/* An agent's budget for result rows, both those being sent and those kept for duplicate requests. Any resource
 * may fill MEMORY_SHARED. The rest, up to MEMORY_MOST, is a reserve in which each resource has a share. */
enum { MEMORY_SHARED = 512 << 20, MEMORY_MOST = 768 << 20 };

/* Returns the bytes in blocks that malloc() got from mmap(). After memory_reuse(), large blocks are on the
 * heap, so the result includes all allocated bytes. */
size_t memory_large_blocks(void);

/* For a daemon that handles large rows: makes malloc() reuse their memory for the next ones. Fresh memory costs
 * more than the work itself, because each copy of a row causes thousands of page faults. */
void memory_reuse(void);
/* Notes that large rows are being handled, which delays returning memory to the system. */
void memory_note_large(void);
/* Returns free memory to the system if there were no large rows for a while. Call it periodically. */
void memory_trim_if_idle(uint64_t now_ms);

/* Logs what needed the memory, and aborts. Only this function may end a program in this way; the tests treat
 * every other abort as a bug. */
_Noreturn void memory_exhausted(const char *what);

/* Like calloc(), but calls memory_exhausted() instead of returning NULL. It is inline so that the tests can
 * replace that call at link time. */
static inline void *memory_require(size_t n, size_t size, const char *what)
{
    void *p = calloc(n, size);

    if (p == NULL)
        memory_exhausted(what);
    return p;
}

#endif
