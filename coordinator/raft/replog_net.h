/* replog_net: sends the messages that libraft's updates contain, and passes received messages on. Internal to
 * replog.
 */
#ifndef ASSENT_REPLOG_NET_H
#define ASSENT_REPLOG_NET_H

#include <stdbool.h>
#include <stddef.h>

#include "coordinator/raft/line/replog_message.h"

struct replog;

/* Sends a message. Fills in group, log, sender, and whether the receiver has a vote. */
void replog_net_send(struct replog *r, struct replog_message *m, const char *address);
/* Sends the messages of an update. */
void replog_net_send_all(struct replog *r, const struct raft_message *messages, size_t n);
/* Handles a received message. Returns false if it is refused. */
bool replog_net_receive(struct replog *r, const void *data, size_t len);
/* Limits log lines about refused messages: returns true at most once a minute for each sender. */
bool replog_net_may_complain(struct replog *r, uint64_t from);
#endif
