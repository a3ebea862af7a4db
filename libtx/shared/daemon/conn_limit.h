/* conn_limit: limits the number of connections that a daemon accepts, so that it keeps enough descriptors for
 * its own files, and logs what that limit refuses. */
#ifndef ASSENT_DAEMON_CONN_LIMIT_H
#define ASSENT_DAEMON_CONN_LIMIT_H

#include <uv.h>

#include "libtx/shared/util/err.h"

/* Raises the limit of open files as far as possible, and then accepts up to `max` connections, or fewer if that
 * limit leaves no room for them. The HTTP endpoint has a limit of its own. Call it once, before the first
 * listener. TX_EIO: the system allows too few files. */
int connections_limit(unsigned max, struct tx_error *e);

/* Logs refused connections and a swamped listener, at most once a second. It does not keep the loop running. */
void connections_watch(uv_loop_t *loop);
/* Returns the loop time at which a refused connection was last logged, or 0 if none was. */
uint64_t connections_refused_ms(void);
/* Stops logging refused connections. It is safe to call without connections_watch(). */
void connections_unwatch(void);

#endif
