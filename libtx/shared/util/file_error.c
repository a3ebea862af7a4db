/* file_error: finds the remedy for "Permission denied"; see file_error.h. */
#include "libtx/shared/util/file_error.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns the owner of the longest part of the path that the program can see, or 0. */
static uid_t find_owner(const char *path)
{
    char part[PATH_MAX];
    struct stat st;

    snprintf(part, sizeof part, "%s", path);
    while (stat(part, &st) != 0) {
        char *slash = strrchr(part, '/');

        if (slash == NULL)
            return 0;
        *slash = '\0';
    }
    return st.st_uid;
}

bool file_error_needs_owner(const char *path)
{
    return geteuid() == 0 && find_owner(path) != 0;
}

const char *file_error_text(const char *path, int failure)
{
    static _Thread_local char text[160];
    struct passwd entry, *user = NULL;
    char strings[1024], number[16];
    bool needs_owner;
    uid_t uid;

    if (failure != EACCES)
        return strerror(failure);
    needs_owner = file_error_needs_owner(path);
    uid = needs_owner ? find_owner(path) : geteuid();
    (void)getpwuid_r(uid, &entry, strings, sizeof strings, &user);
    snprintf(number, sizeof number, "'#%u'", (unsigned)uid);
    snprintf(text, sizeof text,
             needs_owner
                 ? "%s; the program gives up root's privileges. Start it with systemctl, or with sudo -u %.32s"
                 : "%s; give the user %.32s access, or choose another path",
             strerror(failure), user != NULL ? user->pw_name : number);
    return text;
}
