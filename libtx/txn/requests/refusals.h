/* refusals: remembers the resources that have last refused a client's branch as unavailable, as in a drain.
 *
 * A transaction in such a resource prepares nothing until it knows that the resource takes part. MariaDB writes
 * a prepared branch's rows to its binary log, so every retry would otherwise add rows there. An outdated note
 * only costs a round trip. Any thread may call these functions. */
#ifndef ASSENT_LIBTX_TXN_REQUESTS_REFUSALS_H
#define ASSENT_LIBTX_TXN_REQUESTS_REFUSALS_H

#include "libtx/txn/core/txn.h"

/* Adds or removes the note. It adds none if memory is short. */
void refusals_note(struct tx_client *client, const char *resource, bool has_refused);
bool refusals_include(struct tx_client *client, const char *resource);
/* Returns whether the transaction has a branch in such a resource. */
bool refusals_concern(const struct txn *t);

#endif
