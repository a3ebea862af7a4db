/* standard_fds: fills closed standard descriptors with O_PATH descriptors, which allow no I/O. */
#include "libtx/shared/util/standard_fds.h"

#include <fcntl.h>
#include <unistd.h>

/* Takes the lowest free number. dup2() could close a file that another thread has just opened. */
static void reserve_lowest(void)
{
    int fd = open("/dev/null", O_PATH | O_CLOEXEC);

    if (fd < 0) /* a chroot may lack /dev */
        fd = open("/", O_PATH | O_CLOEXEC);
    if (fd >= STANDARD_FDS)
        close(fd);
}

void standard_fds_reserve(void)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        if (fcntl(fd, F_GETFD) < 0)
            reserve_lowest();
    }
}

bool standard_fds_is_closed(int fd)
{
    int flags = fcntl(fd, F_GETFL);

    return flags < 0 || (flags & O_PATH) != 0;
}
