/* sim_check: checks the guarantees (docs/proof.md) whenever a branch changes in its resource, an application
 * gets an answer, a record is applied, or a leader hands out work.
 */
#ifndef ASSENT_SIM_CHECK_H
#define ASSENT_SIM_CHECK_H

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/wire/wire.h"
#include "tests/sim/sim.h"

struct work_item;

/* An operator has acted on it: its branches may differ, and somebody must be told of it. */
void check_meddled(const struct txid *id);
bool check_is_meddled(const struct txid *id);
/* Returns whether it was reported as committed before this step. */
bool check_promised_before(const struct txid *id, uint64_t step);
/* What a leader tells an agent to do. */
void check_orders(const char *node, const struct wire_work *work);
/* The ledger is no larger than what is in flight. */
void check_bounds(const struct ledger *l);
/* A transaction that is decided, by chance; false: none. */
bool check_pick_decided(uint64_t *session, uint64_t *sequence, enum verdict *stands);
/* A prepared branch of a transaction for which no decision stands; NULL: none. */
const struct work_item *check_pick_undecided(void);
/* A record was applied, on any node. */
void check_record(const struct record *r, const struct ledger_result *result);
/* A node votes for another one, or leads. */
void check_vote(uint64_t node, uint64_t term, uint64_t vote);
void check_leader(uint64_t term, uint64_t node);

#endif
