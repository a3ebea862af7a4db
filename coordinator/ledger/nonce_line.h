/* nonce_line: keeps a transaction's id whole if the ledger lacks its session, as after a restore.
 *
 * A record names only the session and the sequence number. So its free text then begins with a line that has
 * the nonce. */
#ifndef ASSENT_LEDGER_NONCE_LINE_H
#define ASSENT_LEDGER_NONCE_LINE_H

#include "coordinator/ledger/ledger.h"

/* Returns `text` itself if `s`, the transaction's session in the ledger, has the nonce. Otherwise returns
 * `out`, with the line and as much of `text` as fits. `s` and `text` may be NULL. */
const char *nonce_line_put(const struct session *s, const struct txid *id, const char *text,
                           char out[TEXT_LIMIT + 1]);
/* Returns the nonce in the decision's texts, or 0. */
uint64_t nonce_line_find(const struct decision *d);
/* Returns the text without the line; NULL: nothing is left. `text` may be NULL. */
const char *nonce_line_skip(const char *text);

#endif
