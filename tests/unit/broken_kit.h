/* broken_kit: shows that the checks in tests/invariants notice a mistake that the test has seeded. */
#ifndef ASSENT_BROKEN_KIT_H
#define ASSENT_BROKEN_KIT_H

#include <string.h>

#include "tests/invariants/invariants.h"
#include "tests/lib/test.h"

static const char *broken_condition;

static inline void broken_note(const char *file, int line, const char *condition)
{
    (void)file, (void)line;
    if (broken_condition == NULL)
        broken_condition = condition;
}

static inline void broken_expect(const char *part)
{
    if (broken_condition == NULL || strstr(broken_condition, part) == NULL)
        fail_msg("expected \"%s\" to break, but got: %s", part,
                 broken_condition != NULL ? broken_condition : "nothing");
}

/* Runs the event, and checks that the first broken condition contains `part`. */
#define assert_breaks(event, part)                                     \
    do {                                                               \
        __typeof__(invariants_on_broken) usual = invariants_on_broken; \
        broken_condition = NULL;                                       \
        invariants_on_broken = broken_note;                            \
        (void)(event);                                                 \
        invariants_on_broken = usual;                                  \
        broken_expect(part);                                           \
    } while (0)

#endif
