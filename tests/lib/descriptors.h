/* descriptors: counts this process's open descriptors. */
#ifndef ASSENT_TESTS_DESCRIPTORS_H
#define ASSENT_TESTS_DESCRIPTORS_H

#include <dirent.h>
#include <stdio.h>
#include <unistd.h>

/* Also prints each one's number and target to `list`, unless that is NULL. Returns 0 without /proc. */
static inline unsigned descriptors_count(FILE *list)
{
    DIR *dir = opendir("/proc/self/fd");
    const struct dirent *entry;
    unsigned n = 0;

    if (dir == NULL)
        return 0;
    while ((entry = readdir(dir)) != NULL) {
        char target[256];
        ssize_t length = readlinkat(dirfd(dir), entry->d_name, target, sizeof target);

        n += length > 0;
        if (length > 0 && list != NULL)
            fprintf(list, "  %s: %.*s\n", entry->d_name, (int)length, target);
    }
    closedir(dir);
    return n;
}

#endif
