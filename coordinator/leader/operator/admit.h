/* admit: the check that precedes every change by an operator. */
#ifndef ASSENT_LEADER_OPERATOR_ADMIT_H
#define ASSENT_LEADER_OPERATOR_ADMIT_H

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/operator/operator.h"

/* Sets the leader's clocks, and checks whether another request may start. TX_ENOTLEADER, TX_EBUSY. */
int operator_admit(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e);
/* Sets and returns the error for a resource that is not in the registry. */
int operator_refuse_unregistered(const char *name, struct tx_error *e);

#endif
