/* rows: the result of a statement that an agent executed (txn_rows of libtx.h). */
#ifndef ASSENT_LIBTX_TXN_REMOTE_ROWS_H
#define ASSENT_LIBTX_TXN_REMOTE_ROWS_H

#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire.h"

/* Takes over the message from which `w` borrows, and leaves *message empty. NULL: out of memory; then it has
 * taken nothing. */
struct txn_rows *rows_take(const struct wire_rows *w, struct channel_message *message);

#endif
