/* restart: doubts the log after a restart of the whole group, until every database has shown its witness count.
 *
 * The group may have started from an old image, and the only later count may be in a database that is down. The
 * lost log can have committed any transaction from before the restart, so none of those is presumed aborted
 * meanwhile.
 *
 * A process starts by doubting every session. A leader trusts the sessions that it opens, and all once it has
 * seen every count, or an operator says so. The nodes pass this on, so neither a failover nor a rolling restart
 * brings a doubt back. */
#ifndef ASSENT_LEADER_RECOVERY_RESTART_H
#define ASSENT_LEADER_RECOVERY_RESTART_H

#include "coordinator/leader/core/interface.h"

extern const struct leader_part restart_part;

/* ◆ Returns why the transaction may not be presumed aborted yet, with the remedy. Returns NULL if it may, or is
 * decided. The text is valid until the next tick. */
const char *restart_explain_doubt(const struct leader *ld, const struct txid *id);
/* Learns from a heartbeat of an open session which of its transactions began after the restart. */
void restart_note_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m);

/* For the server and operators */

enum { TRUST_ALL = 0 };

/* Returns the lowest session that no lost log can have had: TRUST_ALL without a doubt, and UINT64_MAX at first.
 */
uint64_t leader_get_trusted_from(const struct leader *ld);
/* Trusts the sessions from this number on, on the word of another node or of an operator. */
void leader_trust_from(struct leader *ld, uint64_t session);

#endif
