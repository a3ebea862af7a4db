/* leader: two-phase commit at the group's leader. It receives requests from applications and agents, appends
 * records to the log, and sends answers and tasks.
 *
 * Each folder uses only those below it (tests/tools/lint/layers):
 *
 *   leader.c applied.c parts.c   pass requests, applied records and ticks to the parts
 *   operator/    what operators change
 *   view/        what operators see
 *   clients/     sessions, and clients' requests for decisions, locks and agents
 *   agents/      agents' requests for tasks, and their reports
 *   deadlock/    detection of deadlocks across databases
 *   calls/       services that join a transaction
 *   pause/       pauses of commits, for snapshots and restore points
 *   recovery/    branches that scans discover, and whether a server and the log have all commits
 *   txn/         the transactions that are being decided or finished
 *   core/        the shared state, the next log entry, and the queues of tasks for agents
 *   core/reach.c runs on followers too: they list the senders that cannot reach the leader, and the leader
 *                compares that list with those it hears. Only the group's handover uses the result.
 *
 * The leader owns the ledger, and one struct commit_fsm for each transaction under way, whose steps it turns
 * into messages and log records. All records that it proposes in one turn of the event loop go into one log
 * entry (leader_flush()). The server passes it decoded requests and sends its answers; the replicated log calls
 * it with committed entries.
 *
 * Every node has a struct leader, but on a follower it only applies entries, answers look-ups and runs reach.c.
 * Apart from the ledger, everything here is lost when this node stops leading. Clients and agents resend their
 * requests to the next leader.
 *
 * The leader does no I/O, reads no clock and writes no log lines, so the daemon and the simulator run the
 * same code. Time is an argument, in milliseconds: `now` is monotonic, `wall` counts since 1970.
 */
#ifndef ASSENT_LEADER_LEADER_H
#define ASSENT_LEADER_LEADER_H

#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/agents/name_clash.h"
#include "coordinator/leader/core/interface.h"
#include "coordinator/leader/core/nodes.h"
#include "coordinator/leader/core/trust.h"
#include "coordinator/leader/operator/operator.h"
#include "coordinator/leader/recovery/restart.h"
#include "coordinator/leader/recovery/witness.h"
#include "coordinator/leader/view/resources.h"
#include "coordinator/leader/view/transactions.h"

/* Options that are 0 get their defaults. If the group is not known yet, pass 0 and call leader_set_group()
 * before anything is applied or restored. */
int leader_new(struct leader **out, uint64_t group, const struct leader_options *options,
               const struct leader_ops *ops, struct tx_error *e);
void leader_free(struct leader *ld);
void leader_set_group(struct leader *ld, uint64_t group);

/* For the server and the replicated log */

/* Handles any request except WIRE_ADMIN. The caller must have checked the permission (authorize_request()). A
 * node that does not lead answers WIRE_ERROR TX_ENOTLEADER with the leader's address; it answers WIRE_OUTCOME
 * itself if the log that it has applied contains the decision, because that never changes. */
void leader_request(struct leader *ld, uint64_t now, uint64_t wall, const struct sender *sender,
                    const struct reply_to *from, const struct wire_message *m);
/* Handles timeouts, resends and expiry. Call it at short intervals: a timeout is noticed only at the next call,
 * and a gap of over 200 ms counts as a stall. */
void leader_tick(struct leader *ld, uint64_t now, uint64_t wall);
/* Ends a turn of the event loop: proposes the gathered records as one entry, and sends tasks to agents whose
 * PULL is waiting for them. */
void leader_flush(struct leader *ld, uint64_t now);
/* Applies a committed entry. Every node calls this. After TX_ECORRUPT, TX_EPROTO or TX_ENOMEM the node must
 * stop. */
int leader_apply(struct leader *ld, uint64_t now, uint64_t index, const void *data, size_t len,
                 struct tx_error *e);
/* Reports the result of the proposal `proposal_id`. If `committed`, its entry was applied just before.
 * Otherwise the log refused it, or its outcome is unknown. */
void leader_proposed(struct leader *ld, uint64_t now, uint64_t proposal_id, bool committed);
void leader_snapshot(const struct leader *ld, struct buf *out);
int leader_restore(struct leader *ld, const void *data, size_t len, struct tx_error *e);
/* Sets whether this node leads now. A new leader restarts the timeout of every session and continues every
 * unfinished decision. leader_id: 0 if unknown. */
void leader_set_role(struct leader *ld, uint64_t now, uint64_t wall, bool leading, uint64_t leader_id);

/* For operators */

const struct ledger *leader_ledger(const struct leader *ld);
bool leader_is_active(const struct leader *ld);
/* Returns the index of the last entry that leader_apply() got. */
uint64_t leader_applied_index(const struct leader *ld);
/* Returns the current leader's node id; 0 if unknown. */
uint64_t leader_node_id(const struct leader *ld);
void leader_count(const struct leader *ld, struct leader_counters *out);

#endif
