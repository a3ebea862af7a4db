/* parts: the list of the leader's parts (core/part.h). Only this folder calls them all. */
#ifndef ASSENT_LEADER_PARTS_H
#define ASSENT_LEADER_PARTS_H

#include "coordinator/leader/core/state.h"

/* All parts in the order in which they are called, and then NULL. */
extern const struct leader_part *const leader_parts[];

/* Calls this function of each part that has it: PARTS_CALL(tick, ld). */
#define PARTS_CALL(function, ...)                                                         \
    do {                                                                                  \
        for (const struct leader_part *const *part = leader_parts; *part != NULL; part++) \
            if ((*part)->function != NULL)                                                \
                (*part)->function(__VA_ARGS__);                                           \
    } while (0)

/* Allocates each part's state, and sets the hooks. */
void parts_new(struct leader *ld);
/* Frees each part's state. The caller must have cleared the parts. */
void parts_free(struct leader *ld);

#endif
