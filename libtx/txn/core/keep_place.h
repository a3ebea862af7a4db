/* keep_place: limits the connections that a service keeps after its vote; see tx_conn_keep(). A connection
 * waits for the decision only if it has a place. A pool uses half as many places as it has connections, so the
 * other half always serves its borrowers. */
#ifndef ASSENT_LIBTX_TXN_CORE_KEEP_PLACE_H
#define ASSENT_LIBTX_TXN_CORE_KEEP_PLACE_H

#include "libtx/txn/core/branch.h"

/* Call it before the branch's PREPARE. Sets b->place if its connection may wait for the decision. */
void keep_reserve(struct txn_branch *b);
/* Suspends the branch's place for a while if the wait was in vain. */
void keep_rest(struct txn_branch *b, uint64_t waited_ms);
/* Frees the branch's place. Disconnects it if it is still prepared, so that agents can finish it. */
void keep_release(struct txn_branch *b);

#endif
