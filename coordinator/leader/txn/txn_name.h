/* txn_name: how the leader knows a transaction's label, the business name from txn_set_name(). No decision
 * depends on it.
 *
 * A label comes with the request for the decision, or earlier with a heartbeat. It is logged with the decision,
 * so that it survives restarts and elections. It takes the first line of the record's free text, before the
 * reason for an abort. A field of its own would need a new version of log and snapshots, and so a single named
 * transaction would rule out a downgrade. An older node shows the whole text as the reason.
 */
#ifndef ASSENT_LEADER_TXN_TXN_NAME_H
#define ASSENT_LEADER_TXN_TXN_NAME_H

#include "coordinator/leader/core/state.h"

/* Returns the text for a decision's record: `reason` itself if there is no label, otherwise `out`, which may
 * cut the reason short. Label and reason may be NULL. */
const char *txn_name_join(const char *label, const char *reason, char out[TEXT_LIMIT + 1]);
/* Returns how many bytes of a reason txn_name_join() keeps. */
size_t txn_name_room(const char *label);
/* Returns a decision's text without the label, for decision_facts.h; NULL: nothing is left. */
const char *txn_name_skip(const struct decision *decision);
/* Returns the reason in a decision's text; NULL: it has none. */
const char *txn_name_reason(const struct decision *decision);

/* Replaces the session's labels by those of its newest heartbeat. */
void txn_name_heard(struct client_session *cs, const struct wire_heartbeat *m);
/* Returns the transaction's label, valid until the leader or `room` changes; NULL: it has none, or the leader
 * does not know it. */
const char *txn_name_find(const struct leader *ld, const struct txid *id, char room[NAME_LIMIT + 1]);
/* If *label is NULL and the label is known, stores a copy there, which the caller frees. */
void txn_name_keep(const struct leader *ld, const struct txid *id, char **label);

#endif
