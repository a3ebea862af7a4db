/* short_id: lets an operator name a transaction by the beginning or the end of its id. */
#ifndef ASSENT_TXADMIN_SHORT_ID_H
#define ASSENT_TXADMIN_SHORT_ID_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/protocol/txid.h"

enum short_id_use {
    SHORT_ID_LISTED,  /* at most one listed transaction may match; without one, the id is "" */
    SHORT_ID_LASTING, /* one must match, and the part must never come to mean another one: for a change */
    SHORT_ID_CERTAIN, /* also, no outage may hide another one: for a decision that nobody confirms */
};

enum { SHORT_ID_CANDIDATES = 10 };

/* Returns whether the text can be an id or a part of one, and writes it in lower case. */
bool short_id_read(const char *text, char part[TXID_TEXT_SIZE]);
/* Returns the same, and prints why not. */
bool short_id_check(const char *text);
/* Writes the whole id for the command's first operand. A whole id needs no question, and need not be listed.
 * After any status but EXIT_DONE the error is printed, as by request_ask(). */
enum exit_status short_id_expand(const struct arguments *a, enum short_id_use use, char id[TXID_TEXT_SIZE]);
/* Prints the first SHORT_ID_CANDIDATES of these transactions on standard error. They may be from the history.
 */
void short_id_print_candidates(cJSON *transactions);

#endif
