/* receive: checks the messages of other nodes and passes them on (replog_receive()). It lets a node without
 * data join a group, and detects a member that has lost its data. Internal to replog.
 *
 * If a voter forgets its acknowledged entries and its vote, a majority no longer protects committed entries. So
 * a group begins with one node, and any other node starts without entries, group and vote. It learns the group
 * from the leader that adds it, whose messages address it as a non-voter. If they address it as a voter, the
 * node has lost its data after joining, and it stops.
 *
 * A group that is restored from a backup has the old group id but a new log id. Surviving nodes of the old
 * group may still send entries that the restored group never committed. So nodes with different logs refuse
 * each other's messages, and both report it. */
#ifndef ASSENT_RAFT_RECEIVE_H
#define ASSENT_RAFT_RECEIVE_H

#include "libtx/shared/util/err.h"

struct replog;

/* Checks whether a node without data may create a group. Returns TX_EREFUSED if another node counts it as a
 * member. */
int receive_check_bootstrap(const struct replog *r, struct tx_error *e);

#endif
