/* finding: one result of the command doctor. */
#ifndef ASSENT_ADMIN_FINDING_H
#define ASSENT_ADMIN_FINDING_H

#include "libtx/shared/util/json.h"

/* Appends {level, check, text, remedy} to the array `findings`. `remedy` may be NULL. */
void finding_add(cJSON *findings, const char *level, const char *check, const char *remedy, const char *format,
                 ...) __attribute__((format(printf, 5, 6)));
/* Marks the last finding, whose level is "ok", as a note. txadmin then prints its remedy too. */
void finding_make_note(cJSON *findings);

#endif
