/* reader: lets a step-wise caller read its own answers while it is the client's only one. That saves a
 * hand-over from the polling thread (poller.h).
 *
 * This caller's descriptor is an epoll instance. It contains the waiter's eventfd and, while the caller is
 * parked, the connections with open requests. The polling thread leaves these out of its poll(); that is called
 * a loan. A loan ends as soon as anybody else waits, and otherwise after a short time. So a caller that
 * stops stepping delays nobody. It is harmless if both watch a connection, because they read under the mutex.
 *
 * The caller of these functions must hold the mutex.
 */
#ifndef ASSENT_LIBTX_CLIENT_READER_H
#define ASSENT_LIBTX_CLIENT_READER_H

#include "libtx/client/requests/servers_internal.h"

/* Returns the client's reader, and makes it the first time. NULL: out of memory or descriptors. */
struct waiter *reader_get(struct rpcs *cs);
void reader_free(struct rpcs *cs);

/* Makes the reader's descriptor watch the connections with open requests, unless others wait too. */
void reader_watch(struct rpcs *cs, uint64_t now);
/* Undoes that for one connection. Returns false if it was not watched. */
bool reader_unwatch(struct rpcs *cs, struct rpc_server *server);
/* Ends all loans. */
void reader_recall(struct rpcs *cs);
/* Must precede the closing of the server's channel. */
void reader_forget(struct rpcs *cs, struct rpc_server *server);

#endif
