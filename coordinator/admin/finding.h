/* finding: one result of the command doctor. */
#ifndef ASSENT_ADMIN_FINDING_H
#define ASSENT_ADMIN_FINDING_H

#include "libtx/shared/util/json.h"

/* Appends {level, check, text, remedy} to the array `findings`. `remedy` may be NULL. */
void finding_add(cJSON *findings, const char *level, const char *check, const char *remedy, const char *format,
                 ...) __attribute__((format(printf, 5, 6)));
/* Turns the finding that was just added into a note: advice that is neither a warning nor an error. Add that
 * finding with the level "ok". txadmin prints a note's remedy, which it leaves out for other such findings. */
void finding_make_note(cJSON *findings);

#endif
