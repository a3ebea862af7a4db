/* sim_rehearsal: rehearses a restore beside the running group. A second real leader gets the restored ledger,
 * and its agent scans the running group's databases. Nobody confirms that the original is gone. */
#ifndef ASSENT_SIM_REHEARSAL_H
#define ASSENT_SIM_REHEARSAL_H

#include "coordinator/ledger/ledger.h"

/* Takes ownership of the ledger, which comes from a backup or a restore point. */
void sim_rehearsal_begin(struct ledger *restored);
/* Returns whether a rehearsal's leader is the caller. Its records are not the running group's. */
bool sim_rehearsal_is_running(void);

#endif
