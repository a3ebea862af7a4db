/* catalog: a directory of restore points. Each has its ledger in TARGET.ledger, and its description in
 * TARGET.json. The description is written last, so every point that has one is complete. The functions print
 * their own errors. */
#ifndef ASSENT_CATALOG_H
#define ASSENT_CATALOG_H

#include <limits.h>

#include "coordinator/txadmin/save.h"

enum { CATALOG_DIR_SIZE = PATH_MAX - 128 };

/* Writes the directory's path to `dir`. If `for_writing` is set, also creates the directory and checks that it
 * is writable. */
bool catalog_open(const struct arguments *a, bool for_writing, char dir[CATALOG_DIR_SIZE]);
/* Saves the restore point that the leader has returned in `point`. Afterwards `point` has the same fields as an
 * item from catalog_read(). The caller sets `arguments` and `deadline_ms` of a zeroed `fetch`. */
enum exit_status catalog_add(struct ledger_fetch *fetch, const char *dir, cJSON *point);
/* Adds the descriptions to an array, oldest first, each with the path of its "ledger". Skips damaged or
 * unreadable ones, and then returns false. */
bool catalog_read(const char *dir, cJSON *points);

#endif
