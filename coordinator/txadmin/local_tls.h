/* local_tls: the TLS settings that txadmin finds beside its keys file. With them, an authority does not lock
 * out an operator whose environment lacks the variables, as under sudo. */
#ifndef ASSENT_TXADMIN_LOCAL_TLS_H
#define ASSENT_TXADMIN_LOCAL_TLS_H

#include "libtx/shared/net/keys.h"

/* Fills in the TLS settings that `o` lacks from group.env, txcoordd.conf and txagentd.conf, in this order.
 * Skips a file that it may not read. The strings are valid until the next call. TX_EINVAL: such a line is
 * malformed. */
int local_tls_fill(struct security_options *o, struct tx_error *e);

#endif
