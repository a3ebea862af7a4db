/* send: addresses, encodes and sends messages to other nodes. Internal to replog. */
#ifndef ASSENT_RAFT_SEND_H
#define ASSENT_RAFT_SEND_H

#include "coordinator/raft/replog_internal.h"

/* Sends a message. Fills in group, log, sender, and whether the receiver is a voter. */
void replog_send(struct replog *r, struct replog_message *m, const char *address);
/* Sends libraft's RAFT_APPEND_ENTRIES message, after filling in its entries from the log. */
void replog_send_entries(struct replog *r, struct replog_message *m, const char *address);

#endif
