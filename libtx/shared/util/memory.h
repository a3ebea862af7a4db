/* memory: ends a program that is out of memory in the middle of work that it can neither refuse nor postpone.
 * If the coordinator's leader ends, another node takes over. An agent or a participant owes answers, but finds
 * the same work again after its restart. Also reuses the memory of large rows.
 */
#ifndef ASSENT_MEMORY_H
#define ASSENT_MEMORY_H

#include <stddef.h>
#include <stdint.h>

/* For an agent: the rows of all statements, in answers under way and in stored ones. Any resource may fill
 * MEMORY_SHARED. The rest is a reserve, in which each resource has a share. */
enum { MEMORY_SHARED = 512 << 20, MEMORY_MOST = 768 << 20 };

/* Returns the bytes in large blocks, which the system has provided one by one; after memory_reuse(), the bytes
 * in all blocks. */
size_t memory_large_blocks(void);

/* For a daemon that handles large rows: makes malloc() reuse their memory for the next ones. Fresh memory costs
 * more than the work itself, because each copy of a row causes thousands of page faults. */
void memory_reuse(void);
/* Call this while large rows are being handled. */
void memory_note_large(void);
/* Call this from time to time. It returns memory to the system if there were no large rows for some seconds. */
void memory_rest(uint64_t now_ms);

/* Logs what needed the memory, and aborts. Only this function may end a program in this way; the tests treat
 * every other abort as a bug. */
_Noreturn void memory_exhausted(const char *what);

#endif
