/* save: writes the files of backups and restore points. */
#ifndef ASSENT_TXADMIN_SAVE_H
#define ASSENT_TXADMIN_SAVE_H

#include <stdio.h>

#include "coordinator/txadmin/txadmin.h"

/* Lets `fill` write a temporary file, forces it to disk and renames it, so that a file with the given name is
 * always complete. Only its owner can read it. Prints an error if it fails. If only the final sync of the
 * directory fails, the file exists. Processes that save the same file do so one at a time, so `fill` may
 * examine the file that it replaces. */
enum exit_status save_file(const char *path, enum exit_status (*fill)(void *arg, FILE *f), void *arg);

struct saved_bytes {
    char *data;
    size_t size;
};

/* Like save_file(), into memory. The caller frees out->data in any case. */
enum exit_status save_to_memory(struct saved_bytes *out, enum exit_status (*fill)(void *arg, FILE *f),
                                void *arg);

/* Returns whether standard output can take `what`, such as "a backup". Prints an error if not. */
bool save_may_use_output(const struct arguments *a, const char *what);
/* Like save_file(), for standard output. It writes nothing unless `fill` succeeds. */
enum exit_status save_to_output(enum exit_status (*fill)(void *arg, FILE *f), void *arg);

struct ledger_fetch {
    const struct arguments *arguments;
    const char *command;  /* the request that fetches one piece */
    cJSON *answer;        /* the latest piece; the caller frees it, and may preset it to the first piece */
    uint64_t deadline_ms; /* until this time, by clock_now_ms(), the caller will start again if `is_dropped` */
    /* The coordinator no longer has the ledger, and there is time for a new one. Nothing has been printed. */
    bool is_dropped;
};

/* Fetches a backup piece by piece and writes it to `f`. This is a callback for save_file(); `arg` is a struct
 * ledger_fetch. */
enum exit_status save_ledger(void *arg, FILE *f);
/* Fetches a new backup with the request `command`, and begins again if another backup displaces it. The caller
 * frees out->data and *description, the coordinator's first answer, in any case. */
enum exit_status save_fetch_backup(const struct arguments *a, const char *command, struct saved_bytes *out,
                                   cJSON **description);

#endif
