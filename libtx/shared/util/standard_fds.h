/* standard_fds: keeps our files and sockets off the descriptors 0 to 2 if a program has closed those. Otherwise
 * its output would go into them, and libuv would abort when it closes one. */
#ifndef ASSENT_UTIL_STANDARD_FDS_H
#define ASSENT_UTIL_STANDARD_FDS_H

#include <stdbool.h>

enum { STANDARD_FDS = 3 };

/* Gives each closed standard descriptor a placeholder that still acts as closed: reads and writes fail with
 * EBADF, and exec closes it. Our programs call this first. The library calls it whenever it opens a descriptor
 * that it keeps or writes, because its program may detach at any time. */
void standard_fds_reserve(void);
/* Whether `fd` is closed or a placeholder. */
bool standard_fds_is_closed(int fd);

#endif
