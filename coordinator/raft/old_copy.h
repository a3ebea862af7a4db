/* old_copy: exchanges watermarks with the other nodes, and stops this node if it runs on an old copy of its
 * data directory. Internal to replog.
 *
 * A node whose log lacks its own watermark (watermarks.h) is *behind*. It has forgotten entries that it has
 * acknowledged, and perhaps a vote. So it must neither vote, campaign nor count for a commit.
 *
 * A node that joins anew under its old number is behind too, until it has caught up. So a node stops only if
 * its directory has been a voter, or if the present leader counts it as one. It then runs for a moment longer,
 * without a part in Raft, so that the group can report it. */
#ifndef ASSENT_RAFT_OLD_COPY_H
#define ASSENT_RAFT_OLD_COPY_H

#include "coordinator/raft/message.h"
#include "coordinator/raft/watermark_list.h"

struct replog;

struct old_copy {
    bool is_stopping;
    bool is_joining; /* in this run, a leader has addressed this node as a member without a vote */
    struct watermark_list offered; /* from the last message that arrived while this node had no log */
};

bool old_copy_is_behind(const struct replog *r);
/* Takes this node out of Raft at once, and calls `fatal` a moment later. */
void old_copy_stop(struct replog *r);
/* Calls old_copy_stop() if this node is behind, and its directory has been a voter. */
void old_copy_check(struct replog *r);
/* ◆ Returns whether this node may act on the message. May answer the message, or stop the node. */
bool old_copy_admit(struct replog *r, const struct replog_message *m);

#endif
