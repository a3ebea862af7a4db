/* notes: the messages between nodes that are neither Raft's nor greetings. They carry lists of keys, the state
 * of TLS and of the daily backup, bids for the lead, files of the history, and reports of an old copy or
 * a pending restore. Only group.c uses this header. */
#ifndef ASSENT_GROUP_NOTES_H
#define ASSENT_GROUP_NOTES_H

#include "coordinator/group/group.h"

/* The transport's callback `noted`; `ctx` is a struct group. */
bool notes_take(void *ctx, uint64_t from, const uint8_t *key, const void *data, size_t len);

/* Each of these sends its note to the other members, if there is something to report. */

/* Sends the operators of a follower's keys file, and at every fourth call the ledger's keys of coordinators. */
void notes_send_keys(struct group *g);
void notes_send_tls(struct group *g, const struct group_tls *own);
/* Call this before each round of greetings, because a node forgets its content otherwise. */
void notes_send_backup(struct group *g);
/* Keeps the followers from refusing their files "old-image" while the restore waits for another node, or
 * passes on which sessions this node trusts (recovery/restart.h). */
void notes_send_log_state(struct group *g);
/* Sends a follower's bid to the leader alone; see handover.h. */
void notes_send_bid(struct group *g, const struct replog_status *log);

/* Reports that this node is an old copy, to the members and to the last stranger that has greeted it. */
void notes_send_copy(struct group *g);

#endif
