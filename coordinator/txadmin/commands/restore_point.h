/* restore_point: what the commands restore-point and snapshot share, and the directory of restore points.
 * The functions print their own errors. */
#ifndef ASSENT_TXADMIN_RESTORE_POINT_H
#define ASSENT_TXADMIN_RESTORE_POINT_H

#include <limits.h>

#include "coordinator/txadmin/save.h"
#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/db/restore_point.h"

enum { CATALOG_DIR_SIZE = PATH_MAX - 128 };

/* Writes the directory's path to `dir`. If `for_writing` is set, also creates the directory and checks that it
 * is writable. */
bool catalog_open(const struct arguments *a, bool for_writing, char dir[CATALOG_DIR_SIZE]);

/* Returns --timeout, or its default for restore points and snapshots. */
unsigned points_timeout_ms(const struct arguments *a);
/* Like request_ask(), but adds --without and --max-pause to the question. Copies the list "without" into the
 * answer. */
enum exit_status points_ask(const struct arguments *a, const char *command, const char *name, cJSON **answer);
/* With --json, prints the last message of complain() as JSON. Returns `status`. */
enum exit_status points_fail(const struct arguments *a, enum exit_status status);

#endif
