/* joins: admits services to their callers' transactions, and gives each join its branch numbers
 * (docs/internals/architecture.md, "Calls to services").
 *
 * Joins are not logged. Instead, a leader takes a join term of its own from the ledger before it admits the
 * first one, and the branch numbers depend on that term (call_context.h). */
#ifndef ASSENT_LEADER_CALLS_JOINS_H
#define ASSENT_LEADER_CALLS_JOINS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part joins_part;

/* Returns what clients need for their contexts. */
struct wire_leader joins_describe_leader(const struct leader *ld);
/* Answers the request before it returns. */
void joins_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                   const struct wire_join *m);
/* Answers a question before it returns, or takes the service's report about its branches. */
void joins_take_voting(struct leader *ld, const struct reply_to *from, const struct wire_voting *m);
/* Has agents roll back the services' branches that an ABORT does not list. Call it before
 * decisions_applied(). */
void joins_decided(struct leader *ld, const struct record *r);
/* Call it when it is a branch's turn to be finished. If its service has kept the connection, this gives that
 * service the verdict, and returns true for as long as agents must leave the branch alone. */
bool joins_hand_out(struct leader *ld, const struct leader_txn *decided, uint16_t branch);

/* These know only the joins that this leader has admitted, and forget them soon after the decision. */

bool joins_has_any(const struct leader *ld, const struct txid *root);
/* Returns whether a service has joined `root` under this id of its own session. */
bool joins_has_part(const struct leader *ld, const struct txid *root, const struct txid *local);
/* Returns wire_decided.joined_calls, which is `bits` or NULL. */
const uint8_t *joins_list_calls(const struct leader *ld, const struct txid *id, uint8_t bits[CALL_LIMIT / 8]);
/* Returns the service that got this branch number, or NULL. Valid until the next call into the leader. */
const char *joins_find_service(const struct leader *ld, const struct txid *id, uint16_t branch);

#endif
