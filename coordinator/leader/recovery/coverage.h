/* coverage: judges whether a database's witness count keeps up with its commits. It compares only the counts,
 * so it notices any cause of a stall. Pure. */
#ifndef ASSENT_LEADER_RECOVERY_COVERAGE_H
#define ASSENT_LEADER_RECOVERY_COVERAGE_H

#include <stdbool.h>
#include <stdint.h>

enum { COVERAGE_MS = 60000 }; /* a commit that no count covers for this long means a stall */

/* Starts as zeros. */
struct coverage {
    uint64_t newest;  /* the lowest count that covers all commits */
    uint64_t awaited; /* the count that the database has lacked since `since_ms`; 0: none */
    uint64_t since_ms;
    bool is_stalled;
};

/* Notes a commit that this count, or any higher one, covers. */
void coverage_note_commit(struct coverage *c, uint64_t count, uint64_t now);
/* Takes the count that the database has; 0: none, or unknown. Returns true if a stall begins. */
bool coverage_take_count(struct coverage *c, uint64_t stored, uint64_t now);
/* Ends a stall and restarts the wait, because no count can be expected now. */
void coverage_excuse(struct coverage *c);

#endif
