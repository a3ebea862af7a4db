/* frame: how messages follow each other on a connection, in both directions. Pure.
 *
 * A frame is a size in 8 bytes, a request's id in 4 bytes, and the content. Both numbers are big-endian, and
 * the size includes the id. A plain connection has the wire format of nanomsg's REQ and REP sockets (RFCs
 * sp-tcp-mapping-01, sp-ipc-mapping-01): each end first sends a greeting, and on a Unix socket a type byte
 * precedes each frame. Inside TLS there is neither. */
#ifndef ASSENT_NET_FRAME_H
#define ASSENT_NET_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

enum { FRAME_GREETING_SIZE = 8, FRAME_HEAD_MAX = 1 + 8 + 4 };

extern const uint8_t frame_request_greeting[FRAME_GREETING_SIZE], frame_reply_greeting[FRAME_GREETING_SIZE];

struct frame {
    uint32_t id; /* has 31 bits */
    void *data;  /* from malloc(), with room for one more byte */
    size_t len;
};

/* Writes what precedes `len` bytes of content, and returns its size. */
size_t frame_write_head(uint8_t out[FRAME_HEAD_MAX], bool has_type, uint32_t id, size_t len);

/* Set the first two fields, and zero the others. */
struct frame_reader {
    size_t max_bytes; /* of a frame's content */
    bool has_type;
    size_t received; /* bytes of the current frame, with its head */
    uint8_t head[FRAME_HEAD_MAX];
    struct frame frame;
};

enum frame_progress {
    FRAME_PARTIAL,
    FRAME_COMPLETE,
    FRAME_FAILED, /* the head is malformed or announces too much, or memory has run out; end the connection */
};

/* Returns the place for the next bytes of the connection. It never reaches beyond the current frame. */
struct iovec frame_reader_get_room(struct frame_reader *r);
/* Call it after storing n bytes there. With FRAME_COMPLETE, the caller gets *out and must free its data. */
enum frame_progress frame_reader_advance(struct frame_reader *r, size_t n, struct frame *out);
/* Drops a partial frame. */
void frame_reader_reset(struct frame_reader *r);

#endif
