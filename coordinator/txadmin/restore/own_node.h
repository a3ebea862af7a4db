/* own_node: this machine's coordinator during a restore. Nothing here touches the agent. */
#ifndef ASSENT_TXADMIN_RESTORE_OWN_NODE_H
#define ASSENT_TXADMIN_RESTORE_OWN_NODE_H

#include "coordinator/ledger/backup.h"
#include "coordinator/txadmin/setup/setup.h"

/* Whether the node has a group's data. A restore that was cut short does not count: it has served nobody. */
bool own_node_has_data(const struct setup *s);
/* Starts a node that has data, and waits until it answers at `address`. Gives it a moment to find a leader. */
int own_node_wake(const struct setup *s, const struct arguments *a, const char *address, struct tx_error *e);
/* Stops the node, and keeps a reboot from starting it. Its data stays. */
int own_node_halt(const struct setup *s, struct tx_error *e);
/* Stops the node, and moves the content of its data directory to DATA_DIR.before-restore-NAME. Safe to repeat.
 */
int own_node_retire(const struct setup *s, const char *name, struct tx_error *e);
/* Starts the empty node from this ledger, and waits until it leads. */
int own_node_restore(const struct setup *s, const struct backup *ledger, struct tx_error *e);
/* Removes the setting `restore` and the copy of the ledger, which an interrupted restore may have left. */
int own_node_tidy(const struct setup *s, struct tx_error *e);

#endif
