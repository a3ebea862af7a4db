/* install_snapshot: sends a snapshot from the leader to a follower that is too far behind to catch up from the
 * log. Internal to replog.
 *
 * The file is larger than a message may be, so it is sent in pieces. A few pieces are in flight at a time. The
 * follower acknowledges how much it has; lost pieces are sent again.
 *
 * A transfer continues even if a newer snapshot exists: under load there is always a newer one.
 */
#ifndef ASSENT_RAFT_INSTALL_SNAPSHOT_H
#define ASSENT_RAFT_INSTALL_SNAPSHOT_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/raft/message.h"
#include "coordinator/wal/snapshot.h"

struct replog;
struct replog_snapshot_image; /* a snapshot's file in memory, shared by all transfers that send it */

struct snapshot_sender {
    uint64_t to;
    char address[REPLOG_MESSAGE_ADDRESS + 1];
    struct replog_snapshot_image *image; /* NULL: the file is still being read */
    size_t next, acked;
    uint64_t progress_ms; /* when the follower last acknowledged something new */
    uint64_t sent_ms;     /* when pieces were last sent */
};

struct snapshot_senders {
    struct snapshot_sender items[REPLOG_MESSAGE_NODES];
    size_t n;
    uint64_t term;
    uv_timer_t timer;
};

/* The leader sends */

/* Starts sending the newest snapshot to node `to`, unless a transfer to it is running. */
void install_snapshot_send(struct replog *r, uint64_t to, const char *address);
void install_snapshot_acked(struct replog *r, const struct replog_message *m);
/* The wal calls this when it has read the snapshot file. Takes ownership of `data`, which is NULL if the file
 * is gone. */
void install_snapshot_read(void *ctx, uint64_t index, uint8_t *data, size_t len);
/* Stops all transfers, at the end of a term or when the log closes. */
void install_snapshot_stop(struct replog *r);

/* The follower receives one snapshot at a time. When the file is complete, libraft gets it as one
 * RAFT_INSTALL_SNAPSHOT message. */

/* Stores a piece, and acknowledges how much of the file has arrived. */
void install_snapshot_receive(struct replog *r, const struct replog_message *m);
/* Discards the snapshot that is being received. */
void install_snapshot_discard(struct replog *r);

/* Replaces state and log by the snapshot in r->receiver. libraft has already dropped its own log. */
void install_snapshot_store(struct replog *r, const struct raft_update *u);

#endif
