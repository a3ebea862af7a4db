/* address: the address on which a process listens, and the one under which others reach it.
 */
#ifndef ASSENT_ADDRESS_H
#define ASSENT_ADDRESS_H

#include "libtx/shared/util/err.h"

/* A listen setting and its advertise setting. The `_key` fields are the settings' names, for errors. */
struct address {
    const char *listen_key, *listen;       /* `listen` is NULL if the process does not listen */
    const char *advertise_key, *advertise; /* NULL: the same as `listen` */
};

/* Returns the address that others must use; NULL: none. */
const char *address_advertised(const struct address *a);
/* Returns TX_EINVAL if others could not connect to the advertised address, as with *:7401. */
int address_check(const struct address *a, struct tx_error *e);

#endif
