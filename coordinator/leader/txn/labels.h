/* labels: how the leader knows a transaction's label, the text from txn_set_name(). No decision depends on it.
 * The public interface, the JSON and the stored notes call it "name"; the code says label, because resources,
 * keys and locks have names too.
 *
 * A label comes with the request for the decision, or earlier with a heartbeat. It is logged with the decision,
 * so that it survives restarts and elections. */
#ifndef ASSENT_LEADER_TXN_LABELS_H
#define ASSENT_LEADER_TXN_LABELS_H

#include "coordinator/leader/core/state.h"

/* Replaces the session's labels by those of its newest heartbeat. */
void labels_take_heartbeat(struct client_session *cs, const struct wire_heartbeat *m);
/* Returns the transaction's label, valid until the leader or `room` changes; NULL: it has none, or the leader
 * does not know it. */
const char *labels_find(const struct leader *ld, const struct txid *id, char room[NAME_LIMIT + 1]);
/* If *label is NULL and the label is known, stores a copy there, which the caller frees. */
void labels_keep(const struct leader *ld, const struct txid *id, char **label);

#endif
