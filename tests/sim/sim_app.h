/* sim_app: the checks of the results that applications get. */
#ifndef ASSENT_SIM_APP_H
#define ASSENT_SIM_APP_H

#include <stdbool.h>

#include "libtx/libtx.h"
#include "libtx/shared/protocol/txid.h"

/*
 * Checks a result of txn_commit(), txn_rollback() or tx_client_outcome(). TX_OK means committed in every
 * branch; TX_ETIMEOUT means committed, but possibly unfinished.
 */
void check_reported(const struct txid *id, int code);
/*
 * Checks a commit that was just reported to the application. If `completed`, every branch must have committed.
 */
void check_committed(const struct txid *id, bool completed);
/*
 * Notes that the client's final request was lost, so the transaction may stay undecided until its session ends.
 */
void check_final_lost(const struct txid *id);
/* Called when the application is still in doubt long after the faults have stopped. */
void check_doubt_ends(const struct txid *id);
/* Checks that the group was allowed to answer that it has forgotten the transaction. */
void check_forgotten(const struct txid *id);

/* Picks a decided transaction of any application. Returns false if there is none. */
bool check_pick_asked(struct txid *id);
/* Checks an outcome that any application has looked up. */
void check_outcome(const struct txid *id, bool committed);

#endif
