/* requests: the journal's side of struct tx_participant_callbacks, with the same results. After
 * TX_PARTICIPANT_LATER, the writer or the applier calls config.answer. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_REQUESTS_H
#define ASSENT_PARTICIPANT_JOURNAL_REQUESTS_H

#include "participant/journal/state.h"

/* Reserves a change. After any failure but that of a duplicate, TX_EREFUSED, the branch votes no. */
int journal_add(struct journal *j, const struct tx_change *change, struct tx_error *e);
int journal_prepare(struct journal *j, const char *branch, struct tx_error *e);
int journal_commit(struct journal *j, const char *branch, struct tx_error *e);
int journal_rollback(struct journal *j, const char *branch, struct tx_error *e);
void journal_list(const struct journal *j, uint64_t now_ms,
                  void (*found)(void *list, const char *branch, uint64_t age_ms), void *list);

#endif
