/* own_name: a starting daemon's wait for the host name that it must listen on. A container's name often
 * resolves only some seconds after its start, or still has the address of the previous container. */
#ifndef ASSENT_DAEMON_OWN_NAME_H
#define ASSENT_DAEMON_OWN_NAME_H

#include <stdbool.h>

#include "libtx/shared/daemon/http.h"
#include "libtx/shared/util/err.h"

/* Blocks until the name in `address` resolves to an address of this machine, without a time limit. Returns at
 * once if `address` is NULL or has no name. If it has to wait, it logs that once and serves /healthz meanwhile.
 * SIGTERM and SIGINT end the wait with TX_OK, and set *is_stopped. Errors are those of http_open(). */
int own_name_await(const char *setting, const char *address, const struct http_settings *http, bool *is_stopped,
                   struct tx_error *e);

#endif
