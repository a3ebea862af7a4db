/* until: waits for an event in a loop. */
#ifndef ASSENT_TESTS_UNTIL_H
#define ASSENT_TESTS_UNTIL_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/clock.h"
#include "tests/lib/assertions.h"

/* Repeats the statement that follows until the condition holds. The patience only ends a test that hangs, so
 * make it far longer than a busy machine needs. */
#define UNTIL(condition, patience_ms)                                      \
    for (uint64_t until_end_ms = clock_now_ms() + (uint64_t)(patience_ms); \
         !(condition) && until_goes_on(until_end_ms, #condition, __FILE__, __LINE__);)

static inline bool until_goes_on(uint64_t end_ms, const char *condition, const char *file, int line)
{
    if (clock_now_ms() > end_ms)
        fail_msg("%s:%d: this never became true: %s", file, line, condition);
    return true;
}

#endif
