/* backup_watch: finds the newest file in the timer's directory, again and again. */
#include "coordinator/group/backup_watch.h"

#include <dirent.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "libtx/shared/util/thread.h"

/* Matches only the timer's dated copies, because the operator may keep other backups in the directory. */
#define BACKUP_NAMES "daily-*.backup"

/* Ignore a file that is dated this far ahead, because it would hide that the backups have stopped. */
enum { FUTURE_S = 86400 };

static _Atomic uint64_t newest_s;

static uint64_t find_newest_s(const char *path)
{
    DIR *directory = opendir(path);
    const struct dirent *entry;
    time_t newest = 0;

    if (directory == NULL)
        return 0;
    while ((entry = readdir(directory)) != NULL) {
        struct stat st;

        if (fnmatch(BACKUP_NAMES, entry->d_name, 0) == 0 &&
            fstatat(dirfd(directory), entry->d_name, &st, 0) == 0 && S_ISREG(st.st_mode) &&
            st.st_mtime > newest && st.st_mtime < time(NULL) + FUTURE_S)
            newest = st.st_mtime;
    }
    closedir(directory);
    return (uint64_t)newest;
}

static _Noreturn void *watch(void *path)
{
    for (;;) {
        newest_s = find_newest_s(path);
        poll(NULL, 0, BACKUP_WATCH_MS);
    }
}

int backup_watch_start(struct tx_error *e)
{
    char *path = getenv(BACKUP_WATCH_VARIABLE);
    pthread_t thread;
    int failure;

    if (path == NULL || *path == '\0')
        return TX_OK;
    failure = thread_start(&thread, watch, path);
    if (failure != 0)
        return err_set(e, TX_EIO, "cannot start a thread to watch %s: %s. Raise the limit on tasks (TasksMax)",
                       path, strerror(failure));
    pthread_detach(thread);
    return TX_OK;
}

uint64_t backup_watch_get_newest_s(void)
{
    return newest_s;
}
