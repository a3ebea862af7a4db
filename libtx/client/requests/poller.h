/* poller: serves callers that sleep in their own event loop instead of rpcs_wait(). One thread of the library
 * polls the connections for them, and makes a caller's descriptor readable when one of its RPCs has changed.
 * While the client has only one such caller, that caller reads its answers without the thread (reader.h).
 *
 * The caller repeats: poller_resume(), do what is due, poller_park(), sleep on poller_fd().
 */
#ifndef ASSENT_LIBTX_CLIENT_POLLER_H
#define ASSENT_LIBTX_CLIENT_POLLER_H

#include "libtx/client/requests/servers.h"

/* Takes a waiter for rpc_start(), which must never go to rpcs_wait(). The first call starts the thread. NULL:
 * out of memory, descriptors or threads. */
struct waiter *poller_take_waiter(struct rpcs *cs);
/* The waiter must have no open RPC. */
void poller_give_waiter(struct waiter *w);
/* Ends the thread, if there is one. */
void poller_stop(struct rpcs *cs);

int poller_fd(const struct waiter *w);
/* Makes the descriptor readable as soon as one of the waiter's RPCs changes, or poller_wake() is called.
 * Returns false instead if that has already happened since poller_resume(). */
bool poller_park(struct waiter *w);
/* Afterwards the descriptor is not readable until the next poller_park(). */
void poller_resume(struct waiter *w);
/* Wakes the caller for a reason other than an RPC. Any thread may call it. */
void poller_wake(struct waiter *w);

#endif
