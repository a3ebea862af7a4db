/* sp: the framing of nanomsg's Scalability Protocols (sp-tcp-mapping-01, sp-ipc-mapping-01) over a plain
 * socket, for tests that must send what nanomsg would not. The REQ/REP header counts as part of the body.
 * Addresses are tcp://127.0.0.1:port or ipc:///path. */
#ifndef ASSENT_SP_H
#define ASSENT_SP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;

enum {
    SP_REQ = 48,   /* the protocol id of a REQ socket */
    SP_HEAD = 8,   /* bytes that open a connection, in each direction */
    SP_HEADER = 4, /* size of the request number at the start of a body */
};

bool sp_is_ipc(const char *address);
/* Returns the size of the frame header that precedes each body. */
size_t sp_frame_size(const char *address);
/* Writes the frame header for a body of `len` bytes. `out` must hold sp_frame_size() bytes. */
void sp_frame(const char *address, size_t len, uint8_t *out);
/* Appends a whole frame with this request, or with the answer to it. */
void sp_put_request(struct buf *out, const char *address, uint32_t number, const void *content, size_t len);
/* Reads the body's length from a frame header. */
uint64_t sp_frame_length(const char *address, const uint8_t *frame);

/* Both return a descriptor, or -1 on failure. Neither sends the protocol's opening bytes. */
int sp_socket_listen(const char *address);
int sp_socket_connect(const char *address);

/* The initiator's end of a connection. */
struct sp {
    int fd; /* -1: closed */
    const char *address;
};
/* Connects and announces a REQ socket. Returns false if the connection is not accepted. */
bool sp_open(struct sp *s, const char *address);
void sp_close(struct sp *s);
/* Writes raw bytes. Returns false if the peer has closed, or reads nothing for a second. */
bool sp_write(struct sp *s, const void *bytes, size_t n);
/* Sends `content` as a request with this number. */
bool sp_request(struct sp *s, uint32_t number, const void *content, size_t len);
/* Waits for raw bytes. Returns their number, or 0 on a timeout or a closed connection. */
size_t sp_read_some(struct sp *s, uint8_t *out, size_t size, unsigned timeout_ms);
/* Returns true if the peer has closed the connection. */
bool sp_closed(const struct sp *s);

#endif
