/* replay: the start of a journal. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_REPLAY_H
#define ASSENT_PARTICIPANT_JOURNAL_REPLAY_H

#include "participant/journal/state.h"

/* Reads or creates the log, applies the commits that the store lacks, and reserves the prepared changes. It
 * writes nothing if the journal is damaged or the store does not fit. It has the errors of tx_journal_open().
 */
int journal_replay(struct journal *j, uint64_t now_ms, struct tx_error *e);

#endif
