/* restart: doubts the log after a restart of the whole group, until every database has shown its witness count.
 *
 * The group may have started from an old image, and the only later count may be in a database that is down. The
 * lost log can have committed any transaction from before the restart, so none of those is presumed aborted
 * meanwhile.
 *
 * A process starts in doubt. The doubt ends for good when the node has seen all counts as the leader, when it
 * hears from a node without doubt, or when an operator says so. So neither a failover nor a rolling restart
 * brings it back. */
#ifndef ASSENT_LEADER_RECOVERY_RESTART_H
#define ASSENT_LEADER_RECOVERY_RESTART_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part restart_part;

/* ◆ Returns a resource whose count must be seen before the transaction may be presumed aborted, or NULL, as
 * for any decided transaction. A follower cannot tell which transactions began after the restart. */
const char *restart_find_awaited(const struct leader *ld, const struct txid *id);
/* Learns from a heartbeat of an open session which of its transactions began after the restart. */
void restart_note_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m);

/* For the server and operators */

/* Returns whether this node knows that its log is no old image. */
bool leader_is_log_current(const struct leader *ld);
/* Ends the doubt, on the word of another node or of an operator. */
void leader_trust_log(struct leader *ld);

#endif
