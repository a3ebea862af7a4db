/* show_past: the part of the command show that reads the history. Each function prints its errors, as
 * request_ask() does. */
#ifndef ASSENT_TXADMIN_SHOW_PAST_H
#define ASSENT_TXADMIN_SHOW_PAST_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/protocol/txid.h"

/* Writes the id of the only transaction that has the first operand as its name, or in the history as a part of
 * its id. */
enum exit_status show_past_find(const struct arguments *a, char id[TXID_TEXT_SIZE]);
/* Prints the transaction from the history. If that lacks it, reports the leader's `refusal` instead, together
 * with the history's period. Frees `refusal`. */
enum exit_status show_past_print(const struct arguments *a, const char *id, cJSON *refusal);

#endif
