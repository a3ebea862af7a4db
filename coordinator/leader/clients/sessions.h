/* sessions: which clients are alive, judged by when this leader last heard from them. It opens, closes and
 * expires sessions, and drops them after the retention time.
 *
 * Clients attach two kinds of acknowledgements to their requests: transactions whose direct branches they have
 * finished, and transactions that they will not ask about again. Only the second kind is logged. */
#ifndef ASSENT_LEADER_CLIENTS_SESSIONS_H
#define ASSENT_LEADER_CLIENTS_SESSIONS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part sessions_part;

void sessions_open(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                   const struct wire_open_session *m);
void sessions_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m);
void sessions_close(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m);

/* Handles the acknowledgements in a request. Returns true if acknowledgements of this session wait for the
 * log. */
bool sessions_take_acks(struct leader *ld, struct client_session *cs, const struct wire_acks *acks);

/* Answers the client after its RECORD_OPEN_SESSION was applied. `session` is 0 if the ledger refused it. */
void sessions_opened(struct leader *ld, const struct record *r, uint64_t session);
void sessions_ended(struct leader *ld, uint64_t session);
/* Ends the sessions that the ledger has expired because their key was revoked. */
void sessions_revoked(struct leader *ld);
/* Returns whether the session's end is proposed. Whatever is proposed from now on comes after it in the log. */
bool sessions_ending(const struct leader *ld, uint64_t session);
/* Notes that the group's coordinators or their keys have changed. */
void sessions_nodes_changed(struct leader *ld);

#endif
