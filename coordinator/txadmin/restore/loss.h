/* loss: checks that a group without a leader may be restored.
 *
 * ◆ Two groups with the same databases would split each other's transactions. So every machine must be
 * accounted for: its node answers, it has retired and handed its salvage over to this machine, or the operator
 * has named it as lost.
 */
#ifndef ASSENT_TXADMIN_RESTORE_LOSS_H
#define ASSENT_TXADMIN_RESTORE_LOSS_H

#include "coordinator/txadmin/restore/ledgers.h"
#include "coordinator/txadmin/restore/record.h"

struct loss {
    const struct setup *setup;
    const struct machines *machines;
    const struct survey *survey;
    const struct ledgers *ledgers;
    const struct restore_record *record;
};

/* Prints a refusal, with its remedy. */
enum exit_status loss_check(const struct loss *l);

#endif
