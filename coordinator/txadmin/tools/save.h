/* save: writes the files of backups and restore points. */
#ifndef ASSENT_TXADMIN_SAVE_H
#define ASSENT_TXADMIN_SAVE_H

#include <stdio.h>

#include "coordinator/txadmin/tools/txadmin.h"

/* Lets `fill` write a temporary file, forces it to disk and renames it, so that a file with the given name is
 * always complete. Only its owner can read it. Complains about failures. */
enum exit_status save_file(const char *path, enum exit_status (*fill)(void *arg, FILE *f), void *arg);

struct ledger_fetch {
    const struct arguments *arguments;
    const char *verb; /* asks for a piece */
    cJSON *answer;    /* before: the first piece, or NULL; after: the last one, which the caller frees */
};

/* For save_file(), with a struct ledger_fetch: fetches a backup piece by piece. */
enum exit_status save_ledger(void *arg, FILE *f);

#endif
