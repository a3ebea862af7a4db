/* secret: keeps passwords out of places where others can see them: flags, the registry, and files that other
 * users may read.
 */
#ifndef ASSENT_SECRET_H
#define ASSENT_SECRET_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

/* Returns whether the settings contain a password: password=… in the style of libpq and similar libraries, or
 * scheme://user:…@host. */
bool secret_within(const char *settings);

/* Checks an open file. TX_EREFUSED: other users may read it; the message says what is right. If root owns the
 * file, a group may read it. libpq has the same rule for keys (PostgreSQL manual, 34.19 "SSL Support"). TX_EIO.
 */
int secret_check_file(int fd, struct tx_error *e);

#endif
