/* replog_admit: decides which messages a node acts on. It lets a node without data join a group, and detects a
 * member that has lost its data. Internal to replog.
 *
 * If a voter forgets what it has acknowledged and for whom it has voted, a majority no longer protects
 * committed entries: they can be outvoted. So a group begins with one node, and any other node starts without
 * entries, group and vote. It takes the group from a leader that adds it; that leader's message says that the
 * receiver has no vote yet. If the message says that the receiver already has a vote, the node has lost its
 * data after it had joined, and it stops.
 *
 * A group that begins anew from a backup has the old group's number but another log. Nodes that are left of the
 * old group may still send it entries, which it has never decided. So nodes with different logs refuse each
 * other's messages, and both report it. */
#ifndef ASSENT_REPLOG_ADMIT_H
#define ASSENT_REPLOG_ADMIT_H

#include <stdbool.h>

#include "coordinator/raft/line/replog_message.h"
#include "libtx/shared/util/err.h"

struct replog;

/* Whether a node without data may begin a group. TX_EREFUSED: another node counts it as a member. */
int replog_admit_founding(const struct replog *r, struct tx_error *e);

/* Whether the message belongs to this node's log. Always true if this node has no log yet. */
bool replog_admit_same_log(const struct replog *r, const struct replog_message *m);
/* Handles a message of another log: logs it, and tells the sender. */
void replog_admit_stranger(struct replog *r, const struct replog_message *m);
/* Whether this node may act on the message. Call it only after replog_admit_same_log(). This may give a node
 * without data its group, or make the log fatal. */
bool replog_admit(struct replog *r, const struct replog_message *m);

#endif
