/* message: the format of the messages between the coordinators of a group: libraft's messages and a few
 * additional ones. Pure functions.
 *
 * A message has version u8, type u8, flags u8, group u64, log u64, from u64, to u64 and the sender's address;
 * the rest depends on the type. Numbers are little-endian. Decoding checks every length and number, so a
 * decoded message meets all of libraft's assumptions. libraft would abort the process otherwise.
 */
#ifndef ASSENT_RAFT_MESSAGE_H
#define ASSENT_RAFT_MESSAGE_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"

enum {
    REPLOG_MESSAGE_ADDRESS = 127,     /* longest address, in bytes */
    REPLOG_MESSAGE_NODES = 16,        /* maximum number of nodes in a configuration */
    REPLOG_MESSAGE_ENTRIES = 1 << 16, /* maximum number of entries in a message */
    REPLOG_MESSAGE_CHUNK = 256 << 10, /* largest piece of a snapshot, in bytes */
};

/* Types 1 to 6 are enum raft_message_type. */
enum {
    REPLOG_MESSAGE_PIECE = 16, /* a piece of a snapshot's file; replaces RAFT_INSTALL_SNAPSHOT */
    REPLOG_MESSAGE_PIECE_ACK,
    REPLOG_MESSAGE_REMOVED,   /* the receiver is no longer a member */
    REPLOG_MESSAGE_OTHER_LOG, /* rejects a message that belongs to another log; has no body */
};

/* Bytes [offset, offset + len) of a snapshot's file of `total` bytes. */
struct replog_piece {
    uint64_t term, index, total, offset;
    const uint8_t *data; /* borrowed */
    size_t len;
};

/* Acknowledges the first `received` bytes of a snapshot's file. */
struct replog_piece_ack {
    uint64_t term, index, received;
};

struct replog_message {
    int type;
    uint64_t group, log, from, to;
    const char *address; /* the sender's address; borrowed */
    bool to_voter;       /* the receiver is a voter in the sender's configuration */
    union {
        struct raft_message raft; /* owns append_entries.entries, but borrows their data; sets no `batch` */
        struct replog_piece piece;
        struct replog_piece_ack ack;
        uint64_t removed_index; /* index of the committed configuration without the receiver */
    };
};

/* Appends the message to `out`. There is no format for RAFT_INSTALL_SNAPSHOT: see REPLOG_MESSAGE_PIECE. */
void replog_message_encode(struct buf *out, const struct replog_message *m);

/* Decodes a message, which borrows from `data`. Release it with replog_message_release(). Returns false if it
 * is malformed; then there is nothing to release. */
bool replog_message_decode(const void *data, size_t len, struct replog_message *m);
void replog_message_release(struct replog_message *m);

/* Returns whether libraft can safely decode this configuration. libraft itself checks too little. */
bool replog_message_check_config(const void *data, size_t len);

#endif
