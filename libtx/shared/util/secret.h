/* secret: keeps passwords out of places where others can see them: flags, the group's registry of resources,
 * and files that other users may read.
 */
#ifndef ASSENT_SECRET_H
#define ASSENT_SECRET_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

/* Returns whether the settings contain a password: password=… in the style of libpq and similar libraries, or
 * scheme://user:…@host. */
bool secret_within(const char *settings);

/* Checks that an open file is private. As in libpq, the group may read it if root owns it (PostgreSQL manual,
 * 34.19 "SSL Support"). Returns TX_EREFUSED if other users have access, or TX_EIO. */
int secret_check_file(int fd, struct tx_error *e);

#endif
