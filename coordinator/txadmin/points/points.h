/* points: what the verbs restore-point and snapshot share. */
#ifndef ASSENT_TXADMIN_POINTS_H
#define ASSENT_TXADMIN_POINTS_H

#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/shared/databases/point_step.h"

/* Like caller_ask(), with --without and --max-pause. The answer gets the list "without". */
enum exit_status points_ask(const struct arguments *a, const char *verb, const char *name, cJSON **answer);
/* Returns `status` for the last complaint, which it also prints as JSON if --json is set. */
enum exit_status points_fail(const struct arguments *a, enum exit_status status);

#endif
