/* names: the set of committed branches.
 *
 * A session numbers its transactions, so one row has a bit for each of 256 consecutive ones. The rows of
 * earlier logs are a sorted table on disk, which each new log inherits without its expired rows. Only the
 * current log's commits are in memory, and the log's size limits them. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_NAMES_H
#define ASSENT_PARTICIPANT_JOURNAL_NAMES_H

#include "participant/journal/disk.h"

struct name_table {
    struct journal_disk *disk;
    int fd; /* borrowed */
    uint64_t offset, n_rows, salt;
};

/* A zeroed struct is empty. */
struct journal_names {
    struct name_table table;
    struct recent_row *recent;
};

void journal_names_add(struct journal_names *n, const char *branch);
/* TX_OK, TX_ENOTFOUND, or the error of a read. */
int journal_names_find(const struct journal_names *n, const char *branch, struct tx_error *e);
/* Checks every row on disk. */
int journal_names_verify(const struct journal_names *n, struct tx_error *e);
/* Writes the unexpired rows to the empty table `to`, without forcing them. */
int journal_names_save(struct journal_names *n, struct name_table *to, uint64_t now_s, uint64_t retention_s,
                       struct tx_error *e);
/* Frees the rows in memory. */
void journal_names_release(struct journal_names *n);

#endif
