/* identify: refuses a connection that was enlisted under another resource's name. Otherwise the branch would be
 * prepared in one database, and the agent that finishes abandoned branches would look for it in another.
 *
 * The driver knows which database a connection leads to. The group knows which one the resource's agent serves;
 * the client asks it once a minute. If nobody can answer, the transaction continues without this check.
 */
#ifndef ASSENT_LIBTX_TXN_IDENTIFY_H
#define ASSENT_LIBTX_TXN_IDENTIFY_H

#include "libtx/txn/txn.h"

/* Asks which database each resource's agent serves, unless the client knows that already. Call it before the
 * commit. Waits up to a second for each answer. */
void identify_resources(struct txn *t);
/* Returns true if the branch's connection leads to another database than the one that the resource's agent
 * serves; then b->cause says so. It confirms a mismatch with the coordinator first. */
bool identify_branch_mismatch(struct txn_branch *b);
/* Like identify_branch_mismatch(), for a connection outside a transaction, whose identity is `here`. On a
 * mismatch it returns true, and writes the identity of the agent's database to `served`. */
bool identify_connection_mismatch(struct tx_client *client, const char *resource, const char *here,
                                  char served[IDENTITY_LIMIT + 1]);

#endif
