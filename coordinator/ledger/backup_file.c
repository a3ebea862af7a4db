/* backup_file: locks the temporary file of a backup, and names a backup from before a restore. */
#include "coordinator/ledger/backup_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Opens the file, and waits for its lock. Starts again if the lock's last owner has renamed or removed the
 * file. Goes on without a lock if the file system has none. */
static int open_locked(const char *path)
{
    for (;;) {
        int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        struct stat opened, named;

        if (fd < 0 || flock(fd, LOCK_EX) < 0 || fstat(fd, &opened) < 0)
            return fd;
        if (stat(path, &named) == 0 ? named.st_ino == opened.st_ino : errno != ENOENT)
            return fd;
        close(fd);
    }
}

FILE *backup_file_open_part(const char *path)
{
    int fd = open_locked(path);
    FILE *f = fd >= 0 && ftruncate(fd, 0) == 0 && fchmod(fd, 0600) == 0 ? fdopen(fd, "w") : NULL;

    if (f == NULL && fd >= 0)
        close(fd);
    return f;
}

int backup_file_name_kept(const char *path, char out[PATH_MAX], struct tx_error *e)
{
    for (unsigned n = 1; n == 1 || access(out, F_OK) == 0; n++) {
        if (snprintf(out, PATH_MAX, "%s" BACKUP_FILE_KEPT_SUFFIX, path, n) >= PATH_MAX)
            return err_set(e, TX_EINVAL, "the file's path is too long");
    }
    return TX_OK;
}
