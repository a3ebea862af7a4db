/* credentials: txadmin's own key, and the coordinators' keys that it trusts. */
#ifndef ASSENT_TXADMIN_CREDENTIALS_H
#define ASSENT_TXADMIN_CREDENTIALS_H

#include <limits.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/net/keys.h"

/* Finds the key files in the options and the environment. The default identity is the file `name` beside the
 * keys file, where setup puts it. *out is valid until the next call. It also finds the settings of TLS
 * (local_tls.h). TX_EINVAL: there is no identity, or a setting is malformed. */
int credentials_find(const struct arguments *a, const char *name, struct security_options *out,
                     struct tx_error *e);
/* Reads this program's key and the keys of the coordinators that it trusts. *out is valid until
 * credentials_close(). Errors are those of security_open() and security_check_address(). */
int credentials_open(const struct arguments *a, const struct security **out, struct tx_error *e);
/* Wipes and frees the keys. Call it at the end of the program. */
void credentials_close(void);
/* Returns the path of a file beside the keys file. */
const char *credentials_path(const struct security_options *o, const char *name, char out[PATH_MAX]);

#endif
