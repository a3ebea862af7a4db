/* disk: the journal's directory in a real file system. */
#include "participant/journal/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"

static int disk_result(int rc)
{
    return rc < 0 ? -errno : rc;
}

static int disk_open(struct journal_disk *d, const char *name, bool creates)
{
    standard_fds_reserve();
    return disk_result(openat(d->directory, name, O_RDWR | O_CLOEXEC | (creates ? O_CREAT | O_EXCL : 0), 0600));
}

static void disk_close(int fd)
{
    close(fd);
}

static int disk_read(int fd, void *data, size_t len, uint64_t offset)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = TEMP_FAILURE_RETRY(pread(fd, (char *)data + done, len - done, (off_t)(offset + done)));

        if (n <= 0)
            return n < 0 ? -errno : -ENODATA;
        done += (size_t)n;
    }
    return 0;
}

static int disk_write(int fd, const void *data, size_t len, uint64_t offset)
{
    for (size_t done = 0; done < len;) {
        ssize_t n =
            TEMP_FAILURE_RETRY(pwrite(fd, (const char *)data + done, len - done, (off_t)(offset + done)));

        if (n <= 0)
            return n < 0 ? -errno : -ENOSPC;
        done += (size_t)n;
    }
    return 0;
}

static int disk_sync(int fd)
{
    return disk_result(fdatasync(fd));
}

static int disk_sync_names(struct journal_disk *d)
{
    return disk_result(fsync(d->directory));
}

static int disk_find(struct journal_disk *d, const char *name)
{
    struct stat st;

    return disk_result(fstatat(d->directory, name, &st, 0));
}

static int disk_rename(struct journal_disk *d, const char *from, const char *to)
{
    return disk_result(renameat(d->directory, from, d->directory, to));
}

static int disk_link(struct journal_disk *d, const char *from, const char *to)
{
    return disk_result(linkat(d->directory, from, d->directory, to, 0));
}

static int disk_remove(struct journal_disk *d, const char *name)
{
    return disk_result(unlinkat(d->directory, name, 0));
}

static int disk_list(struct journal_disk *d, void (*found)(void *arg, const char *name), void *arg)
{
    int fd = openat(d->directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct dirent *entry;
    DIR *entries;

    if (fd < 0)
        return -errno;
    entries = fdopendir(fd);
    if (entries == NULL) {
        close(fd);
        return -ENOMEM;
    }
    while ((entry = readdir(entries)) != NULL)
        found(arg, entry->d_name);
    return disk_result(closedir(entries));
}

int journal_disk_open(struct journal_disk *d, const char *path, struct tx_error *e)
{
    *d = (struct journal_disk){disk_open, disk_close,  disk_read, disk_write,  disk_sync, disk_sync_names,
                               disk_find, disk_rename, disk_link, disk_remove, disk_list, -1};
    standard_fds_reserve();
    if (durable_make_directory(path, 0700) == 0)
        d->directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d->directory >= 0 && flock(d->directory, LOCK_EX | LOCK_NB) == 0)
        return TX_OK;
    if (errno == EWOULDBLOCK)
        return err_set(
            e, TX_ELOCKED,
            "the journal is already open. Stop the process that has it, and any child that it has forked; a "
            "standby tries again instead");
    return err_set(e, TX_EIO, "cannot open the journal's directory: %s. Check store.journal", strerror(errno));
}

void journal_disk_close(struct journal_disk *d)
{
    if (d->directory < 0)
        return;
    flock(d->directory, LOCK_UN); /* unlock first, because a forked child shares the descriptor */
    close(d->directory);
}

int journal_disk_explain_read(int rc, uint64_t offset, struct tx_error *e)
{
    if (rc == -ENODATA || rc == -EBADMSG)
        return err_set(e, TX_ECORRUPT,
                       "the journal is %s byte %" PRIu64 ". Restore the journal and the store from one backup",
                       rc == -ENODATA ? "cut off near" : "damaged at", offset);
    return err_set(e, TX_EIO, "cannot read the journal: %s. Check its files and its disk", strerror(-rc));
}

int journal_disk_explain_write(int rc, struct tx_error *e)
{
    if (rc >= 0)
        return TX_OK;
    return err_set(e, TX_EIO, "cannot write the journal: %s. %s its disk", strerror(-rc),
                   rc == -ENOSPC || rc == -EDQUOT ? "Make room on" : "Check its files and");
}
