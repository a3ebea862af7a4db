/* etcd_lock: see etcd_lock.h. One short call at a time needs little of HTTP/2 (RFC 9113). */
#include "tests/bench/etcd_lock.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

enum { H2_DATA, H2_HEADERS, H2_RESET = 3, H2_SETTINGS, H2_PING = 6, H2_GOAWAY, H2_WINDOW };
enum { H2_END_STREAM = 1, H2_ACK = 1, H2_END_HEADERS = 4, H2_HEAD = 9, H2_ROOM = 255 };

static void h2_check(const struct etcd_lock *c, bool holds, const char *what)
{
    if (!holds)
        world_fail(c->world, "etcd: %s failed", what);
}

/* MSG_MORE puts the headers into the same packet as their data. */
static void h2_send(const struct etcd_lock *c, uint8_t type, uint8_t flags, const void *data, size_t len)
{
    uint8_t frame[H2_HEAD + H2_ROOM] = {0, 0, (uint8_t)len, type, flags};
    uint32_t stream = htonl(type <= H2_HEADERS ? c->stream : 0);

    memcpy(frame + 5, &stream, sizeof stream);
    memcpy(frame + H2_HEAD, data, len);
    h2_check(c, send(fileno(c->in), frame, H2_HEAD + len, type == H2_HEADERS ? MSG_MORE : 0) > 0, "send");
}

/* Reads to the end of the answer. A failed call has no data. */
static bool h2_await(const struct etcd_lock *c)
{
    uint8_t head[H2_HEAD], body[1 << 16];
    bool has_data = false;

    do {
        size_t len;

        h2_check(c, fread(head, H2_HEAD, 1, c->in) == 1 && head[3] != H2_RESET && head[3] != H2_GOAWAY,
                 "receive");
        len = (size_t)head[1] << 8 | head[2];
        h2_check(c, fread(body, 1, len, c->in) == len, "receive");
        has_data = has_data || head[3] == H2_DATA;
        if ((head[3] == H2_PING || head[3] == H2_SETTINGS) && head[4] != H2_ACK)
            h2_send(c, head[3], H2_ACK, body, head[3] == H2_PING ? 8 : 0);
    } while (head[3] != H2_HEADERS || (head[4] & H2_END_STREAM) == 0);
    return has_data;
}

/* `message` is a protocol buffer without zero bytes. The headers are POST, http, path and content type, by
 * their numbers in HPACK's static table. */
static void grpc_call(struct etcd_lock *c, const char *path, const char *message)
{
    char text[H2_ROOM];
    int n =
        snprintf(text, sizeof text, "\203\206\004%c%s\017\020\020application/grpc", (int)strlen(path), path);

    h2_send(c, H2_HEADERS, H2_END_HEADERS, text, (size_t)n);
    n = snprintf(text, sizeof text, "%c%c%c%c%c%s", 0, 0, 0, 0, (int)strlen(message), message);
    h2_send(c, H2_DATA, H2_END_STREAM, text, (size_t)n);
    h2_check(c, h2_await(c), path);
    c->stream += 2;
}

void etcd_lock_connect(struct etcd_lock *c, struct world *w, unsigned port, uint8_t lease)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    const char grant[] = {010, '\377', 0177, 020, (char)lease, 0}; /* TTL 16,383 s, ID */
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    *c = (struct etcd_lock){w, fdopen(fd, "r"), 1, lease};
    h2_check(c, c->in != NULL && connect(fd, (const struct sockaddr *)&to, sizeof to) == 0, "connect");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    dprintf(fd, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    h2_send(c, H2_SETTINGS, 0, "", 0);
    h2_send(c, H2_WINDOW, 0, "\177\0\0\0", 4);
    grpc_call(c, "/etcdserverpb.Lease/LeaseGrant", grant);
}

void etcd_lock_take(struct etcd_lock *c, const char *name)
{
    char message[64];

    snprintf(message, sizeof message, "\012%c%s\020%c", (int)strlen(name), name, c->lease);
    grpc_call(c, "/v3lockpb.Lock/Lock", message);
}

void etcd_lock_release(struct etcd_lock *c, const char *name)
{
    char message[64] = "\012";

    message[1] = (char)snprintf(message + 2, sizeof message - 2, "%s/%x", name, c->lease);
    grpc_call(c, "/v3lockpb.Lock/Unlock", message);
}
