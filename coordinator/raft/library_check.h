/* library_check: recognizes a libraft that Assent cannot use. */
#ifndef ASSENT_RAFT_LIBRARY_CHECK_H
#define ASSENT_RAFT_LIBRARY_CHECK_H

#include "libtx/libtx.h"

/* Returns 0 if the linked libraft takes over an event's memory, as release 0.22.1 does. Otherwise returns
 * TX_EREFUSED with the remedy, or TX_ENOMEM. */
int library_check_raft(struct tx_error *e);

#endif
