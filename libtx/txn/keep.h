/* keep: lets a service keep a MariaDB connection after its vote, and finish the branch there. That saves a
 * login, and the agent's work. If the leader gives no decision soon, the service disconnects, and agents finish
 * the branch. See tx_conn_keep(). */
#ifndef ASSENT_LIBTX_TXN_KEEP_H
#define ASSENT_LIBTX_TXN_KEEP_H

#include "libtx/txn/core/txn.h"

/* Ends a joined transaction's vote or rollback: sends `report`, its WIRE_VOTING, to the leader. Afterwards only
 * the prepared branches of a yes vote have a place; the other ones that had one are disconnected. */
void keep_send_report(struct txn *t, struct wire_message *report, bool is_yes);

/* Starts the operation that finishes the branches with a place, if there are any. */
void keep_start(struct txn *t);

/* Gives up their connections, because the transaction is being freed. */
void keep_abandon(struct txn *t);

#endif
