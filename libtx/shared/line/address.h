/* address: the address on which a process listens, and the one under which others reach it.
 */
#ifndef ASSENT_ADDRESS_H
#define ASSENT_ADDRESS_H

#include "libtx/shared/util/err.h"

/* The two settings, with their names for messages. */
struct address {
    const char *listen_key, *listen;       /* listen NULL: does not listen */
    const char *advertise_key, *advertise; /* NULL: the same as `listen` */
};

/* Returns the address that others must use; NULL: none. */
const char *address_told(const struct address *a);
/* TX_EINVAL: others cannot connect to this address, for example *:7401. */
int address_check(const struct address *a, struct tx_error *e);

#endif
