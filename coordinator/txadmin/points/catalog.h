/* catalog: a directory of restore points. Each has its ledger in TARGET.ledger, and its description in
 * TARGET.json. The description is written last, so every point that has one is complete. Functions that fail
 * have complained. */
#ifndef ASSENT_CATALOG_H
#define ASSENT_CATALOG_H

#include <limits.h>

#include "coordinator/txadmin/tools/txadmin.h"

enum { CATALOG_DIR_SIZE = PATH_MAX - 128 };

/* Finds the directory's name. `for_writing`: also creates it, and checks that it is writable. */
bool catalog_open(const struct arguments *a, bool for_writing, char dir[CATALOG_DIR_SIZE]);
/* Stores the leader's answer, and turns it into an item like those of catalog_read(). */
enum exit_status catalog_add(const struct arguments *a, const char *dir, cJSON *point);
/* Adds the descriptions to an array, oldest first, each with the path of its "ledger". False: some are damaged
 * or unreadable; the others are added. */
bool catalog_read(const char *dir, cJSON *points);

#endif
