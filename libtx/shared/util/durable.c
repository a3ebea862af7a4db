/* durable: syncs the directory that holds a file's name. */
#include "libtx/shared/util/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Syncs the directory whose path is the first `len` bytes of `path`, followed by `suffix`. */
static int durable_sync_directory(const char *path, size_t len, const char *suffix)
{
    char dir[PATH_MAX];
    int fd, failed;

    if ((size_t)snprintf(dir, sizeof dir, "%.*s%s", (int)len, path, suffix) >= sizeof dir) {
        errno = ENAMETOOLONG;
        return -1;
    }
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    failed = fsync(fd) < 0 ? errno : 0;
    close(fd);
    errno = failed;
    return failed == 0 ? 0 : -1;
}

static int durable_allow_unsupported(int rc)
{
    return rc < 0 && (errno == EACCES || errno == EINVAL || errno == EROFS) ? 0 : rc;
}

int durable_sync_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return durable_sync_directory(path, slash == NULL ? 0 : (size_t)(slash - path) + 1, ".");
}

int durable_try_sync_name(const char *path)
{
    return durable_allow_unsupported(durable_sync_name(path));
}

int durable_try_sync_directory_name(const char *path)
{
    return durable_allow_unsupported(durable_sync_directory(path, strlen(path), "/.."));
}

/* An existing directory is synced too, because its creator may not have done that. The caller reports a path
 * that exists and is no directory. */
int durable_make_directory(const char *path, mode_t mode)
{
    struct stat st;

    if (mkdir(path, mode) < 0 && errno != EEXIST)
        return -1;
    return stat(path, &st) == 0 && S_ISDIR(st.st_mode) ? durable_try_sync_directory_name(path) : 0;
}
