/* applier: brings the store up to the journal's last durable commit. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_APPLIER_H
#define ASSENT_PARTICIPANT_JOURNAL_APPLIER_H

#include "participant/journal/state.h"

/* Applies, answers and ends the branches in `committed`. After a failure, the remaining branches stay in that
 * list, and `apply_error` has the cause. */
void journal_apply(struct journal *j);
/* Stores the position in two spellings, without changes. So a store that does not update its position is
 * refused before it could get a change twice. */
int journal_try_store(struct journal *j, const struct journal_position *at, struct tx_error *e);
int journal_read_position(const struct journal *j, char position[TX_POSITION_SIZE], struct tx_error *e);
int journal_sync_store(const struct journal *j, struct tx_error *e);
/* TX_EHEURISTIC: an operator has given up this branch's commit. TX_EIO: that is unknown. */
int journal_check_skipped(const struct journal *j, const char *branch, struct tx_error *e);

#endif
