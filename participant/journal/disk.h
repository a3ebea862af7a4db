/* disk: the journal's directory. All I/O goes through this table, so that a test can fail or lose each write.
 */
#ifndef ASSENT_PARTICIPANT_JOURNAL_DISK_H
#define ASSENT_PARTICIPANT_JOURNAL_DISK_H

#include <stdbool.h>

#include "libtx/libtx.h"

/* Each function returns a negated errno if it fails. */
struct journal_disk {
    /* Returns a descriptor. With `creates`, the file is new and empty. */
    int (*open)(struct journal_disk *d, const char *name, bool creates);
    void (*close)(int fd);
    /* -ENODATA: the file is too short. */
    int (*read)(int fd, void *data, size_t len, uint64_t offset);
    int (*write)(int fd, const void *data, size_t len, uint64_t offset);
    int (*sync)(int fd);
    int (*sync_names)(struct journal_disk *d);
    /* Returns 0 if the name exists. */
    int (*find)(struct journal_disk *d, const char *name);
    int (*rename)(struct journal_disk *d, const char *from, const char *to);
    int (*link)(struct journal_disk *d, const char *from, const char *to);
    int (*remove)(struct journal_disk *d, const char *name);
    /* Calls `found` with each name in the directory. */
    int (*list)(struct journal_disk *d, void (*found)(void *arg, const char *name), void *arg);
    int directory;
};

/* Creates the directory if necessary, and locks it. TX_ELOCKED, TX_EIO. Close it after a failure too. */
int journal_disk_open(struct journal_disk *d, const char *path, struct tx_error *e);
void journal_disk_close(struct journal_disk *d);

/* Describes a failed or short read, or with -EBADMSG wrong content. Returns TX_ECORRUPT or TX_EIO. */
int journal_disk_explain_read(int rc, uint64_t offset, struct tx_error *e);
/* Describes a failed write. Returns TX_EIO, or TX_OK if `rc` is no failure. */
int journal_disk_explain_write(int rc, struct tx_error *e);

#endif
