/* sim_check: checks the guarantees (docs/reference/guarantees.md) whenever a branch changes in its resource, an
 * application gets an answer, a record is applied, or a leader hands out work.
 */
#ifndef ASSENT_SIM_CHECK_H
#define ASSENT_SIM_CHECK_H

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/sim/sim.h"

struct work_item;

/*
 * Notes that an operator has interfered with the transaction. Its branches may differ, but that must be
 * reported.
 */
void check_meddled(const struct txid *id);
/* Notes that an agent could not prove a commit of the transaction. That may end as a hazard. */
void check_unproven(const struct txid *id);
/* Notes that an operator has given up this server's unfinished branches, so that nobody will look at them. */
void check_given_up(const struct ledger *l, unsigned server);
/* Returns whether the transaction's session has ended. */
bool check_has_expired(const struct txid *id);
bool check_is_meddled(const struct txid *id);
/* Returns whether the transaction was reported as committed before `step`. */
bool check_promised_before(const struct txid *id, uint64_t step);
/* Checks the work that a leader sends to an agent. */
void check_orders(const char *node, const struct wire_work *work);
/* Checks that the ledger does not keep growing. */
void check_bounds(const struct ledger *l);
/* Picks a decided transaction at random. Returns false if there is none. */
bool check_pick_decided(uint64_t *session, uint64_t *sequence, enum verdict *stands);
/* Returns a prepared branch of an undecided transaction, or NULL. */
const struct work_item *check_pick_undecided(void);
/* Checks a record that a node has just applied. */
void check_record(const struct record *r, const struct ledger_result *result);
/* These check that a node votes only once in a term, and that a term has only one leader. */
void check_vote(uint64_t node, uint64_t term, uint64_t vote);
void check_leader(uint64_t term, uint64_t node);
/* Forgets the elections and the applied entries, because the whole group has gone back. */
void check_forget_log(void);

#endif
