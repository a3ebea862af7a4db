/* restore: txadmin restore, which recovers a group from setup --group after the loss of a majority.
 *
 * It runs once on each machine, because txadmin cannot stop another machine's daemon. The first run restores
 * the newest ledger as a group of one, and the others join that. A run decides what to do from what the nodes
 * answer and from its record, so it can be interrupted and repeated. Each file calls only those below it:
 *
 *   restore.c    the steps
 *   finish.c     confirms the restore, resolves what is proven, and lists the rest
 *   loss.c       checks that a majority is lost, and that the operator has said so
 *   ledgers.c    chooses the newest ledger, and writes a survivor's salvage
 *   survey.c     which nodes and agents answer
 *   own_node.c   starts and stops this machine's node, and sets its data aside
 *   record.c     how far this machine has come */
#ifndef ASSENT_TXADMIN_RESTORE_RESTORE_H
#define ASSENT_TXADMIN_RESTORE_RESTORE_H

#include "coordinator/txadmin/txadmin.h"

enum exit_status cmd_restore(const struct arguments *a);
enum exit_status cmd_confirm_restore(const struct arguments *a);

#endif
