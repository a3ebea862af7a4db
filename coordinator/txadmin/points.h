/* points: functions that the verbs restore-point and snapshot share. */
#ifndef ASSENT_TXADMIN_POINTS_H
#define ASSENT_TXADMIN_POINTS_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/db/point_step.h"

/* Returns --timeout, or its default for restore points and snapshots. */
unsigned points_timeout_ms(const struct arguments *a);
/* Like caller_ask(), but adds --without and --max-pause to the question. Copies the list "without" into the
 * answer. */
enum exit_status points_ask(const struct arguments *a, const char *verb, const char *name, cJSON **answer);
/* With --json, prints the last message of complain() as JSON. Returns `status`. */
enum exit_status points_fail(const struct arguments *a, enum exit_status status);

#endif
