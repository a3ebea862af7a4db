/* sim_copies: applications that start as copies of another, from a snapshot of its client. */
#ifndef ASSENT_SIM_COPIES_H
#define ASSENT_SIM_COPIES_H

#include <stdbool.h>
#include <stddef.h>

#include "libtx/libtx.h"
#include "libtx/shared/protocol/txid.h"

/* Sometimes creates the client from the latest snapshot, and then returns true. */
bool sim_copies_resume(tx_client **client, const struct tx_client_options *options);
/* Call it between two transactions. Sometimes takes a snapshot, and checks who has kept a shared session. */
void sim_copies_step(tx_client *client);
/* Sees the random numbers that a process has drawn. Sometimes gives an opening another one's nonce. */
void sim_copies_share_opening(void *random, size_t len);
/* Returns whether another copy may have acknowledged the transaction. */
bool sim_copies_share_session(const struct txid *id);

#endif
